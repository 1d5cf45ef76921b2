package statekinds

import (
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

// A stream's groups and named producers work over AMQP through a node of another version.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, amqpd, 2, nil, func(t *testing.T, nodes []*node.Node) {
		for _, name := range []string{"stream messages", "stored offsets", "producer sequences"} {
			samples[name].make(connect(t, nodes[0]))
			samples[name].check(connect(t, nodes[1]))
		}
	})
}
