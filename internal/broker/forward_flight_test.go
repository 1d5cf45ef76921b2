package broker

import (
	"fmt"
	"net"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster"
)

// suspend makes a node read no forwarded messages until the returned function is called.
func suspend(t *testing.T, b *Broker) (resume func()) {
	resumed := make(chan struct{})
	b.cluster.Handle(serviceForward, func(p cluster.Peer, conn net.Conn) {
		select {
		case <-resumed:
			b.serveForward(p, conn)
		case <-t.Context().Done():
		}
	})
	return func() { close(resumed) }
}

// onceInOrder checks that a queue has had the messages "0" to n-1, without the redelivered flag.
func (k *client) onceInOrder(queue string, n int) {
	k.t.Helper()
	for i := range n {
		if d := k.awaitGet(1, queue); d.body != fmt.Sprint(i) || d.Redelivered {
			k.t.Fatalf("message %d is %q with redelivered %t", i, d.body, d.Redelivered)
		}
	}
}

// Dead letters for a frozen node hold up neither a worker nor the timers, and are not sent twice.
func TestDeadLetter_DoesNotWaitForAFrozenNode(t *testing.T) {
	t.Parallel()
	atLeastOnce := replicated(amqp.Table{
		{Key: "x-dead-letter-strategy", Value: amqp.LongStr("at-least-once")}, {Key: "x-overflow", Value: amqp.LongStr("reject-publish")},
	})
	for name, args := range map[string]amqp.Table{"at most once": nil, "at least once": atLeastOnce} {
		t.Run(name, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 2)
			declareOn(t, nodes[1], "dead")
			k := dial(t, nodes[0]).guest()
			to := func(queue string) amqp.Table {
				return amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr(queue)}}
			}
			k.durable(1, "work", append(to("dead"), args...))
			k.durable(1, "near", nil)
			k.durable(1, "to-near", append(to("near"), amqp.Field{Key: "x-message-ttl", Value: amqp.Long(1)}))
			resume := suspend(t, nodes[1])
			for i := range 3 {
				k.publish(1, "", "work", persistent, fmt.Sprint(i))
				k.send(1, &amqp.BasicReject{DeliveryTag: k.awaitHeld(1, "work")})
			}
			k.publish(1, "", "to-near", persistent, "0")
			k.onceInOrder("near", 1)
			resume()
			eventually(t, "no letter waits", func() bool { return nodes[0].DeadLettersWaiting() == 0 })
			k.onceInOrder("dead", 3)
			if d, ok := k.get(1, "dead", true); ok {
				t.Errorf("%q came twice", d.body)
			}
			k.bye()
		})
	}
}

// The same holds for delayed messages.
func TestDelayed_DoesNotWaitForAFrozenNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[1], "far")
	declareOn(t, nodes[0], "near")
	k := dial(t, nodes[0]).guest()
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{
		Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: amqp.Table{{Key: "x-delayed-type", Value: amqp.LongStr("fanout")}},
	})
	for _, q := range []string{"far", "near"} {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: q, Exchange: "later"})
	}
	resume := suspend(t, nodes[1])
	for i := range 3 {
		k.publish(1, "later", "", &amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{{Key: "x-delay", Value: amqp.Long(1)}}}, fmt.Sprint(i))
		if d := k.awaitGet(1, "near"); d.body != fmt.Sprint(i) {
			t.Fatalf("message %d is %q", i, d.body)
		}
	}
	resume()
	eventually(t, "no message waits", func() bool { return nodes[0].Delayed() == 0 })
	k.onceInOrder("far", 3)
	if d, ok := k.get(1, "far", true); ok {
		t.Errorf("%q came twice", d.body)
	}
	k.bye()
}
