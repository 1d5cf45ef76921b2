package broker

import (
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
)

// The counts include the client's own publishes. They need a relay only with an earlier release, or after a timeout.
func TestCounts_NeedNoRelay(t *testing.T) {
	t.Parallel()
	for on, relays := range map[bool]int{true: 0, false: 1} {
		nodes := new(testCluster).settle(t, 2)
		if !on {
			nodes[1].hideFeatures(peer.FeatureQueueCounts.String())
		}
		declareOn(t, nodes[0], "q")
		k := dial(t, nodes[1]).guest()
		for i := range uint32(50) {
			began := time.Now()
			declare := amqp.QueueDeclare{Queue: "q", Passive: true}
			k.write(declare.Append(publishing(1, "", "q", false, &amqp.PropertyList{}, "m"), 1))
			if ok := want[amqp.QueueDeclareOk](k, 1); ok.MessageCount != i+1 {
				t.Fatalf("feature %t: %d of %d messages", on, ok.MessageCount, i+1)
			}
			if on && time.Since(began) >= countsTimeout {
				relays = len(nodes[1].peers.relays.nodes())
			}
		}
		if got := len(nodes[1].peers.relays.nodes()); got != relays {
			t.Errorf("feature %t: %d relays", on, got)
		}
	}
}
