package world

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// consumers starts a publisher and n consumers.
func consumers(n int) func(*traffic) {
	return func(t *traffic) {
		t.publish()
		for range n {
			t.consume(t.name, nil, nil)
		}
	}
}

// onward is for messages that get from the flow's queue to a second one, NAME.out.
func onward(t *traffic) {
	t.w.declare(t.name+".out", "quorum", nil)
	t.publish()
	t.consume(t.name+".out", nil, nil)
}

func rejecting(t *traffic) {
	t.publish()
	for range 2 {
		t.consume(t.name, nil, func(*message, amqp.Delivery) bool { return rand.N(3) > 0 })
	}
}

// inShifts has a slow consumer, and two that often disconnect right after an acknowledgement. No node repeats that one
// to the next leader.
func inShifts(t *traffic) {
	t.publish()
	t.consume(t.name, nil, func(*message, amqp.Delivery) bool {
		time.Sleep(rand.N(200 * time.Millisecond))
		return true
	})
	for range 2 {
		t.w.client("worker of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
			return receive(ch, t.name, nil, func(d amqp.Delivery) error {
				t.deliver(d.Body, d.Redelivered).arrived = true
				if rand.N(3) > 0 {
					return d.Ack(false)
				}
				return errors.Join(d.Ack(false), ch.Close(), errors.New("its shift is over"))
			})
		}))
	}
}

// polling takes all messages with basic.get, and acknowledges them after a pause.
func polling(t *traffic) {
	t.publish()
	t.w.client("poller of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
		for {
			d, found, err := ch.Get(t.name, false)
			if found {
				t.deliver(d.Body, d.Redelivered).arrived = true
				continue
			}
			time.Sleep(rand.N(time.Second))
			err = errors.Join(err, ch.Ack(0, true))
			if err != nil {
				return err
			}
		}
	}))
}

func selecting(t *traffic) {
	t.publish()
	for half := range 2 {
		t.consume(t.name, amqp.Table{"x-selector": fmt.Sprintf("half = '%d'", half)}, func(m *message, _ amqp.Delivery) bool {
			if m.Number%2 != half {
				t.w.violate("a selector selects", "%v", m)
			}
			return true
		})
	}
}

// paused has an operator who pauses and resumes the queue.
func paused(t *traffic) {
	consumers(1)(t)
	go func() {
		for {
			time.Sleep(2 * time.Second)
			if !t.w.ending {
				t.w.anyNode().order("PUT", queuePath(t.name)+"/pause", nil)
			}
			time.Sleep(time.Second)
			t.w.anyNode().order("PUT", queuePath(t.name)+"/resume", nil)
		}
	}()
}

// repeating has a second publisher, which sends recent messages again.
func repeating(t *traffic) {
	consumers(1)(t)
	t.w.client("repeater of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		for {
			time.Sleep(rand.N(time.Second))
			if len(t.messages) < 5 || t.w.ending {
				continue
			}
			m := t.messages[len(t.messages)-1-rand.N(5)]
			if err := t.publishAndWait(ch, t.publishing(m)); err != nil {
				return err
			}
			t.answer(m, true)
		}
	}))
}

// deciding has a second publisher, which prepares messages and rolls back every third, some before their confirm.
// After an error it rolls back the one that is in doubt.
func deciding(t *traffic) {
	consumers(1)(t)
	var inDoubt *message
	t.w.client("publisher of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		send := func(m *message, header string) error {
			p := t.publishing(m)
			p.Headers = amqp.Table{header: strconv.Itoa(m.Number)}
			if header == "x-prepare" && m.Number%6 == 0 {
				return ch.Publish("", t.name, false, false, p)
			}
			return t.publishAndWait(ch, p)
		}
		if inDoubt != nil && send(inDoubt, "x-rollback") == nil {
			inDoubt.withdrawn = true
			if inDoubt.arrived && t.w.remembers(inDoubt.sent) {
				t.w.violate("a withdrawn message stays so", "%v was delivered before its rollback", inDoubt)
			}
		}
		return t.oneByOne(func(m *message) (bool, error) {
			inDoubt = m
			m.withdrawn = m.Number%3 == 0
			if err := send(m, "x-prepare"); err != nil {
				return false, err
			}
			if m.withdrawn {
				return false, send(m, "x-rollback")
			}
			return true, send(m, "x-commit")
		})
	}))
}

func delayedExchange(t *traffic) {
	t.w.put("exchanges/%2F/"+t.exchange, object{"type": "x-delayed-message", "durable": true, "arguments": object{"x-delayed-type": "direct"}})
	t.w.bind(t.exchange, t.name, t.name)
	consumers(1)(t)
}

func overHTTP(t *traffic) {
	t.consume(t.name, nil, nil)
	go func() {
		for m := range t.outgoing() {
			var result struct{ Routed bool }
			err := t.w.anyNode().request("POST", "exchanges/%2F/amq.default/publish", object{
				"routing_key": t.name, "properties": object{"delivery_mode": 2}, "payload": string(m.body()), "payload_encoding": "string",
			}, &result)
			t.answer(m, err == nil && result.Routed)
		}
	}()
}

// The flow bulk keeps a backlog that fits the disks once, but not twice.
const (
	bulkBody    = 15 << 10
	bulkBacklog = 540 // messages
	bulkDisk    = 16 << 20
)

// bulk replaces its whole backlog in each round in which one node is down for long. Its messages are never read.
func bulk(t *traffic) {
	w, stored := t.w, 0
	var replacedIn *round
	w.client("publisher of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		for {
			down := slices.ContainsFunc(w.nodes, func(n *node) bool { return n.keptDown > 0 })
			if w.ending || down && w.round.theme.lasts && replacedIn != w.round {
				if _, err := ch.QueuePurge(t.name, false); err != nil {
					return err
				}
				stored, replacedIn = 0, w.round
				time.Sleep(2 * time.Second) // until the space is free
				continue
			}
			m := t.newMessage("")
			stored++
			if stored > bulkBacklog {
				m.size = 0
				time.Sleep(time.Second)
			}
			err := t.publishAndWait(ch, t.publishing(m))
			t.answer(m, err == nil)
			if err != nil {
				return err
			}
		}
	}))
}

// fanningOut routes each message to three queues, which share its body on a node. It has arrived when all have delivered it.
func fanningOut(t *traffic) {
	w := t.w
	queues := []string{t.name, t.name + ".pair", t.name + ".three"}
	w.declare(queues[1], "classic", nil)
	w.declare(queues[2], "quorum", object{"x-quorum-initial-group-size": 3})
	delivered := map[int]int{} // by message: a bit for each queue
	for i, queue := range queues {
		w.bind(t.exchange, "", queue)
		w.client("consumer of "+queue, portAMQP, onChannel(func(ch *amqp.Channel) error {
			return receive(ch, queue, nil, func(d amqp.Delivery) error {
				m := t.deliver(d.Body, d.Redelivered)
				delivered[m.Number] |= 1 << i
				m.arrived = m.arrived || delivered[m.Number] == 1<<len(queues)-1
				return d.Ack(false)
			})
		}))
	}
	w.settle()
	t.publish()
}

// sometimesMirrored has an operator who removes the queue's mirror policy, and sets it again.
func sometimesMirrored(t *traffic) {
	consumers(1)(t)
	change := func(method string, body object) {
		time.Sleep(rand.N(12 * time.Second))
		t.w.awaitSafeDisks()
		t.w.anyNode().order(method, "policies/%2F/"+t.name, body)
	}
	go func() {
		for !t.w.ending {
			change("DELETE", nil)
			change("PUT", t.policy)
		}
	}()
}
