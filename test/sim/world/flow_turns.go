package world

import (
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	extension "amqpd/internal/protocol"
)

// The flows with a delivery rate and with turns. An operator policy sets both, so that the flow's own policy still mirrors the queue.
// While the upgrade is held, the operator tries again and again.

// deliveryRate is the rate of the flow rated, in deliveries a second. It is low, so that each surge of the publisher leaves a backlog.
const deliveryRate = 5

// govern sets the flow's operator policy, and returns when a node has accepted that after the end of any hold.
func (t *traffic) govern(definition object) {
	w := t.w
	policy := object{"pattern": "^" + t.name + "$", "apply-to": "queues", "definition": definition}
	for (w.plan.Held && w.upgrade.final == 0) || !w.anyNode().order("PUT", "operator-policies/%2F/"+t.name, policy) {
		time.Sleep(time.Second)
	}
}

// outrunsRate reports whether the flow's queue needs a minute for its backlog at its delivery rate. The publishers then wait.
// Otherwise a few floods could leave more messages than the rate lets through in the two minutes in which all must arrive.
func (t *traffic) outrunsRate() bool {
	const longest = 60 // seconds
	if t.rate == 0 {
		return false
	}
	backlog := 0
	for _, m := range t.messages {
		if (m.waiting || m.confirmed != 0) && !m.arrived && !m.mayBeLost {
			backlog++
		}
	}
	return backlog >= longest*t.rate
}

// rated has two consumers that take no time. Together they must not get more than the rate, unless a fault has bunched the deliveries.
func rated(t *traffic) {
	const window, burst = 2, 2 // seconds; one message, and one more for the jitter of the network
	w := t.w
	t.rate = deliveryRate
	var governed time.Duration
	var received []time.Duration
	go func() {
		t.govern(object{"max-delivery-rate": "5/s"})
		governed = w.now()
	}()
	handle := func(d amqp.Delivery) error {
		t.accept(t.inspect(d.Body, d.Redelivered))
		received = append(received, w.now())
		first := received[max(0, len(received)-1-window*deliveryRate-burst)]
		applies := governed != 0 && first > governed+aftermath && w.remembers(governed) && w.calmSince(first)
		if applies && len(received) > window*deliveryRate+burst && w.now()-first < window*time.Second {
			w.violate("a queue keeps its rate", "%s has delivered at %v", t.name, received[len(received)-1-window*deliveryRate-burst:])
		}
		return d.Ack(false)
	}
	t.publish()
	t.surge(30, time.Minute)
	for range 2 {
		w.client("consumer of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error { return receive(ch, t.name, nil, handle) }))
	}
}

// fairKey gives three messages in four the same key, so that those of the two other keys overtake them.
func fairKey(m *message) int {
	if m.Number%4 != 0 {
		return 0
	}
	return 1 + m.Number/4%2
}

func fairHeader(m *message) amqp.Table { return amqp.Table{"tenant": int32(fairKey(m))} }

// takingTurns has one consumer, which must get the messages of each key in order.
func takingTurns(t *traffic) {
	t.rate = 10
	go t.govern(object{"fair-by": "tenant", "max-delivery-rate": "10/s"})
	consumers(1)(t)
	t.surge(30, time.Minute)
}

// limitingKeys has consumers that requeue many messages, and an operator who keeps changing and removing the limits of the keys.
func limitingKeys(t *traffic) {
	rejecting(t)
	t.surge(30, time.Minute)
	go func() {
		for !t.w.ending {
			t.govern(object{"fair-by": anyOf("tenant", "tenant", "correlation_id"), "fair-max-unacked": 1 + rand.N(3), "fair-max-rate": "10/s"})
			time.Sleep(rand.N(time.Minute))
			t.w.anyNode().order("DELETE", "operator-policies/%2F/"+t.name, nil)
			time.Sleep(rand.N(5 * time.Second))
		}
	}()
}

// turningABacklog has a rate that leaves a backlog, and an operator who keeps setting and removing fair-by. Its one consumer must get
// the messages of each key in order, whether or not they have arrived with their keys.
func turningABacklog(t *traffic) {
	t.rate = 10
	consumers(1)(t)
	t.surge(30, time.Minute)
	go func() {
		for !t.w.ending {
			t.govern(object{"max-delivery-rate": "10/s"})
			time.Sleep(rand.N(5 * time.Second))
			t.govern(object{"max-delivery-rate": "10/s", "fair-by": "tenant"})
			time.Sleep(rand.N(15 * time.Second))
		}
	}()
}

// retrying has a fair queue whose consumers give a message back with a wait, as an HTTP shovel and amqpd consume --exec do.
func retrying(t *traffic) {
	const wait = 300 * time.Millisecond
	w, returned := t.w, map[*message]time.Duration{}
	go t.govern(object{"fair-by": "tenant"})
	t.publish()
	for range 2 {
		w.client("consumer of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
			return receive(ch, t.name, amqp.Table{extension.AttemptsArgument: true}, func(d amqp.Delivery) error {
				m := t.deliver(d.Body, d.Redelivered)
				at, hasFailed := returned[m]
				if hasFailed && w.now() < at+wait-time.Millisecond && w.calmSince(m.sent) {
					w.violate("no message is early", "the retry of %v", m)
				}
				if hasFailed || rand.N(4) > 0 || d.Headers[extension.AttemptHeader] == nil {
					t.accept(m)
					return d.Ack(false)
				}
				returned[m] = w.now()
				_, err := ch.QueueDeclarePassive("", false, false, false, true, amqp.Table{
					extension.RetryTag: int64(d.DeliveryTag), extension.RetryAfter: wait.Milliseconds(), extension.RetryCounts: rand.N(2) == 0,
				})
				return err
			})
		}))
	}
}
