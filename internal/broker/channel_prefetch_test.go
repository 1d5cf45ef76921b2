package broker

import (
	"fmt"
	"testing"

	"amqpd/amqp"
)

// A channel-wide limit holds across nodes, leaves the other messages ready, and starves no queue.
func TestPrefetch_GlobalAcrossNodes(t *testing.T) {
	t.Parallel()
	const each = 20
	for _, limit := range []int{1, 4} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			nodes := new(testCluster).settle(t, 3)
			k, sender := dial(t, nodes[0]).guest(), dial(t, nodes[0]).guest()
			call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: uint16(limit), Global: true})
			sender.confirms(1)
			for i, b := range nodes {
				declareOn(t, b, fmt.Sprint(i))
				k.consume(1, fmt.Sprint(i), false)
			}
			for i := range 3 * each {
				sender.publish(1, "", fmt.Sprint(i%3), persistent, "m")
			}
			answers(t, sender, 3*each)
			var held []uint64
			from := map[string]int{}
			for acked := range 3 * each {
				for len(held) < min(limit, 3*each-acked) {
					d := k.deliver(1)
					held = append(held, d.DeliveryTag)
					from[d.ConsumerTag]++
				}
				ready := 0
				for i, b := range nodes {
					n, _ := b.queue("/", fmt.Sprint(i)).counters()
					ready += n
				}
				if ready != 3*each-acked-len(held) {
					t.Fatalf("after %d acks the client has %d messages, and %d are ready", acked, len(held), ready)
				}
				if acked == 2*each && len(from) < 3 {
					t.Fatalf("a queue has had no turn: %v", from)
				}
				k.send(1, &amqp.BasicAck{DeliveryTag: held[0]})
				held = held[1:]
			}
			sender.bye()
			k.bye()
		})
	}
}

// The room that a lost node was given, and the room of its deliveries, is free again.
func TestPrefetch_GlobalAfterALostNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[0]).guest()
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1, Global: true})
	for i, b := range nodes {
		declareOn(t, b, fmt.Sprint(i))
		k.consume(1, fmt.Sprint(i), false)
	}
	k.publish(1, "", "1", persistent, "remote")
	k.deliver(1)
	k.publish(1, "", "0", persistent, "local")
	fence(t, nodes[0], nodes[1])
	want[amqp.BasicCancel](k, 1)
	if d := k.deliver(1); d.body != "local" {
		t.Errorf("got %q", d.body)
	}
	k.bye()
}
