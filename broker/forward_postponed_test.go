package broker

import (
	"maps"
	"slices"
	"testing"

	"amqpd/amqp"
	"amqpd/store"
)

// A queue that waits for a copy does not hold up confirms of its node's other queues, although all of them
// come over one connection. Its own come when the copy has the messages, and never before.
func TestForward_QueueThatWaitsHoldsUpNoOther(t *testing.T) {
	for _, end := range []string{"the copy returns", "the connection is lost"} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			nodes := new(town).settle(t, 2)
			home, waits, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, nodes[1]).guest()
			home.durable(1, "short", replicated(nil))
			home.durable(1, "plain", nil)
			home.bye()
			inSync(t, nodes[0], "short", 2)
			resume := stallCopies(nodes[0])
			waits.confirms(1)
			other.confirms(1)
			const n = 20
			for i := range int64(n) {
				waits.publish(1, "", "short", persistent, "m")
				eventually(t, "the leader has it", func() bool { _, has := nodes[0].queue("/", "short").extent(); return has > i })
				other.publish(1, "", "plain", persistent, "m")
				want[amqp.BasicAck](other, 1)
			}
			call[amqp.BasicQosOk](waits, 1, &amqp.BasicQos{}) // no confirm is in front of it
			if end == "the copy returns" {
				resume()
				for want[amqp.BasicAck](waits, 1).DeliveryTag < n {
				}
			} else {
				nodes[0].cluster.(*townNode).cut()
				for want[amqp.BasicNack](waits, 1).DeliveryTag < n {
				}
			}
			waits.bye()
			other.bye()
		})
	}
}

// A ticket concerns the messages that it names, and not their neighbours of the same batch.
func TestForward_TicketForAPartOfABatch(t *testing.T) {
	f, a := &forwarder{last: 19}, newRemoteAcks()
	f.awaited = []awaited{{from: 10, to: 19, tag: 100, answers: a}}
	s := new(answerer)
	ticket := s.postpone([]store.Range{{From: 8, To: 10}, {From: 14, To: 15}, {From: 19, To: 19}})
	f.postpone(ticket, s.out[answerHead:])
	if err := f.answer(19, nil); err != nil || a.over() {
		t.Fatalf("error %v, over before its ticket: %t", err, a.over())
	}
	f.answerLate(ticket, false)
	if got := slices.Sorted(maps.Keys(a.refused)); !a.over() || !slices.Equal(got, []uint64{100, 104, 105, 109}) {
		t.Errorf("refused %v, over: %t", got, a.over())
	}
}
