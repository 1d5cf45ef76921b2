package broker

import (
	"testing"

	"amqpd/amqp"
)

func TestForward_WaitCountsAgainstTTL(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "dead", nil)
	home.durable(1, "plain", fields("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead"))
	home.durable(1, "ttl", fields("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead", "x-message-ttl", 50))
	home.consume(1, "plain", true)
	home.consume(1, "ttl", true)
	crash(nodes[0])
	k.publish(1, "", "plain", &amqp.PropertyList{Expiration: "50"}, "expired")
	k.publish(1, "", "ttl", nil, "expired")
	k.publish(1, "", "plain", &amqp.PropertyList{Expiration: "600000"}, "lasting")
	k.publish(1, "", "plain", &amqp.PropertyList{Expiration: "0"}, "immediate")
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
	published := nodes[1].uptime()
	eventually(t, "the TTL has passed", func() bool { return nodes[1].uptime() > published+leastWait })
	revive(nodes[0])
	for _, want := range []string{"lasting", "immediate"} {
		if d := home.deliver(1); d.body != want {
			t.Fatalf("got %q, want %q", d.body, want)
		}
	}
	home.awaitGet(1, "dead")
	home.awaitGet(1, "dead")
}

func TestSenderClock(t *testing.T) {
	t.Parallel()
	// 7 s pass here and none for the sender: either this node was frozen, or the sender's machine was suspended.
	for stalled, want := range map[bool]uint32{true: 6992, false: 0} {
		c := senderClock{now: 1000}
		c.report(500_000, false)
		c.now += 7000
		c.report(500_000, stalled)
		if got := c.waited(500_000); got != want {
			t.Errorf("stalled %v: waited %d ms, want %d", stalled, got, want)
		}
	}
}
