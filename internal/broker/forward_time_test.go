package broker

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/forwardwire"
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
	eventually(t, "the TTL has passed", func() bool { return nodes[1].uptime() > published+forwardwire.LeastWait })
	revive(nodes[0])
	for _, want := range []string{"lasting", "immediate"} {
		if d := home.deliver(1); d.body != want {
			t.Fatalf("got %q, want %q", d.body, want)
		}
	}
	home.awaitGet(1, "dead")
	home.awaitGet(1, "dead")
}
