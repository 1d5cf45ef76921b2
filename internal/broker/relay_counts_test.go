package broker

import (
	"testing"
	"time"

	"amqpd/amqp"
)

// The counts include the client's own publishes. They need a relay only after a timeout.
func TestCounts_NeedNoRelay(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[0], "q")
	k := dial(t, nodes[1]).guest()
	relays := 0
	for i := range uint32(50) {
		began := time.Now()
		declare := amqp.QueueDeclare{Queue: "q", Passive: true}
		k.write(declare.Append(publishing(1, "", "q", false, &amqp.PropertyList{}, "m"), 1))
		if ok := want[amqp.QueueDeclareOk](k, 1); ok.MessageCount != i+1 {
			t.Fatalf("%d of %d messages", ok.MessageCount, i+1)
		}
		if time.Since(began) >= countsTimeout {
			relays = len(nodes[1].peers.relays.nodes())
		}
	}
	if got := len(nodes[1].peers.relays.nodes()); got != relays {
		t.Errorf("%d relays", got)
	}
}
