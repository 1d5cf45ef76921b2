package world

import (
	"math/rand/v2"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The flow squeezed has two short drop-head queues, which several transfers fill at the same time.
const (
	squeezedLength = 4
	squeezedBody   = 200 // bytes
)

// sometimesDelayed delays every fourth message for long enough that a transfer finds it waiting.
func sometimesDelayed(m *message) amqp.Table {
	if m.Number%4 != 0 {
		return nil
	}
	m.delay = 2 * time.Second
	return amqp.Table{"x-delay": m.delay.Milliseconds()}
}

// squeezing moves the messages into a queue with a limit in bytes, both directly and through a queue with a limit in messages.
// Another client publishes to the last queue too, but only empty messages, which push nothing out. So any message that is missing
// was dropped for a transfer. The consumer requeues some messages, which must find their places free.
func squeezing(t *traffic) {
	w, middle, last := t.w, t.name+".middle", t.name+".last"
	w.declare(middle, "quorum", object{"x-max-length": squeezedLength})
	w.declare(last, "quorum", object{"x-max-length-bytes": squeezedLength * squeezedBody})
	w.bind("amq.direct", middle, middle)
	w.bind("amq.direct", last, last)
	w.settle()
	t.publish()
	w.client("publisher of "+last, portAMQP, onChannel(func(ch *amqp.Channel) error {
		for {
			time.Sleep(rand.N(2 * time.Second))
			if w.ending {
				select {}
			}
			err := ch.Publish("", last, false, false, amqp.Publishing{})
			if err != nil {
				return err
			}
		}
	}))
	w.client("consumer of "+last, portAMQP, onChannel(func(ch *amqp.Channel) error {
		return receive(ch, last, nil, func(d amqp.Delivery) error {
			if len(d.Body) == 0 {
				return d.Ack(false)
			}
			m := t.deliver(d.Body, d.Redelivered)
			if rand.N(8) == 0 {
				return t.requeue(m, d)
			}
			t.accept(m)
			return d.Ack(false)
		})
	}))
	go w.keepMoving(t.name, middle)
	go w.keepMoving(t.name, last)
	go w.keepMoving(middle, last)
}

// keepMoving starts one transfer after another between two queues. It resumes a transfer that has paused.
// The messages get a new routing key on their way, by which checkRemoval tells the queues apart.
func (w *World) keepMoving(from, to string) {
	type transfer struct {
		ID, Queue, State string
		Destination      struct {
			RoutingKey string `json:"routing_key"`
		}
	}
	for {
		time.Sleep(rand.N(2 * time.Second))
		n := w.anyNode()
		var all []transfer
		if n.request("GET", "transfers", nil, &all) != nil {
			continue
		}
		i := slices.IndexFunc(all, func(t transfer) bool {
			return t.Queue == from && t.Destination.RoutingKey == to && (t.State == "running" || t.State == "paused")
		})
		switch {
		case i < 0:
			destination := object{"exchange": "amq.direct", "routing_key": to}
			n.order("POST", queuePath(from)+"/transfers", object{"action": "move", "destination": destination})
		case all[i].State == "paused":
			n.order("POST", "transfers/"+all[i].ID+"/resume", nil)
		}
	}
}
