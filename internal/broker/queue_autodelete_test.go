package broker

import (
	"slices"
	"testing"

	"amqpd/amqp"
)

// After a failover, an auto-delete queue is deleted only if its consumers went down with the leader.
func TestAutoDelete_AfterAFailover(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	mirrorAll(t, nodes[0])
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	names := []string{"abandoned", "never consumed", "still consumed"}
	for _, name := range names {
		call[amqp.QueueDeclareOk](home, 1, &amqp.QueueDeclare{Queue: name, Durable: true, AutoDelete: true})
		inSync(t, nodes[0], name, 3)
	}
	home.consume(1, "abandoned", false)
	home.get(1, "never consumed", false)
	k.consume(1, "still consumed", false)
	for _, b := range nodes {
		eventually(t, "the replicas know of the consumers", func() bool {
			return b.vhost("/").queue("abandoned").consumed.Load() && b.vhost("/").queue("still consumed").consumed.Load()
		})
	}
	nodes[0].cluster.(*testNode).cluster.cutOff(nodes[0])
	fence(t, nodes[1], nodes[0])
	eventually(t, "the abandoned queue is deleted", func() bool { return nodes[1].vhost("/").queue("abandoned") == nil })
	for _, name := range names[1:] {
		if nodes[1].vhost("/").queue(name) == nil {
			t.Errorf("the queue %q was deleted", name)
		}
	}
	k.bye()
}

// A lost connection between two nodes does not delete the queue of a consumer that is still there.
func TestAutoDelete_SurvivesALostRelay(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	call[amqp.QueueDeclareOk](home, 1, &amqp.QueueDeclare{Queue: "q", AutoDelete: true})
	k.consume(1, "q", true)
	for _, c := range nodes[0].connections() {
		if c.session.Load() != nil && c.origin.relayed {
			c.hangUp()
			eventually(t, "the relay has ended", func() bool { return !slices.Contains(nodes[0].connections(), c) })
		}
	}
	home.publish(1, "", "q", nil, "m")
	k.fresh("m")
	k.bye()
	eventually(t, "the queue is deleted", func() bool { return nodes[0].vhost("/").queue("q") == nil })
	home.bye()
}
