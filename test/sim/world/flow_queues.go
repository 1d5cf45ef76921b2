package world

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// consumers starts a publisher and n consumers.
func consumers(n int) func(*traffic) {
	return func(t *traffic) {
		t.publish()
		go func() {
			t.awaitOpening()
			if t.late && t.fifo && t.kind == "classic" && t.mayRemove == nil {
				t.w.must(t.w.anyNode().visit(portAMQP, time.Minute, onChannel(t.shuffleBack)))
			}
			for range n {
				t.drain(t.name)
			}
		}()
	}
}

// shuffleBack twice takes the head of a classic queue's backlog, and requeues it in a random order. Each message must
// return to its place.
func (t *traffic) shuffleBack(ch *amqp.Channel) error {
	var heads [2][]*message
	for i := range heads {
		var held []amqp.Delivery
		for range 8 {
			d, found, err := ch.Get(t.name, false)
			if err != nil {
				return err
			}
			if found {
				held, heads[i] = append(held, d), append(heads[i], t.w.identify(d.Body))
			}
		}
		for _, at := range rand.Perm(len(held)) {
			err := held[at].Reject(true)
			if err != nil {
				return err
			}
		}
	}
	if !slices.Equal(heads[0], heads[1]) {
		t.w.violate("no message overtakes another", "%v return as %v", heads[0], heads[1])
	}
	return ch.Close()
}

// onward is for messages that get from the flow's queue to a second one, NAME.out.
func onward(t *traffic) {
	t.publish()
	t.drain(t.name + ".out")
}

// crowded has many publishers that each wait for every confirm. They often publish at the same moment, so that one sync or
// one answer of a replica confirms on many connections, which a node then shares among goroutines.
func crowded(t *traffic) {
	const publishers = 10
	for i := range publishers {
		t.w.client(fmt.Sprintf("publisher %d of %s", i, t.name), portAMQP, confirming(func(ch *amqp.Channel) error {
			return t.oneByOne(func(m *message) (bool, error) {
				time.Sleep(3*time.Second - t.w.now()%(3*time.Second))
				return true, t.publishAndWait(ch, t.publishing(m))
			})
		}))
	}
	t.drain(t.name)
}

// retryDelay is the least wait of a message that the flow retried has requeued.
const retryDelay = 200 * time.Millisecond

// rejecting has two consumers that requeue many messages.
func rejecting(t *traffic) {
	w, requeued := t.w, map[int]time.Duration{}
	t.publish()
	for range 2 {
		t.consume(t.name, nil, func(m *message, _ amqp.Delivery) bool {
			if t.arguments["x-delayed-retry-min"] != nil && w.now() < requeued[m.Number]+retryDelay-time.Millisecond && w.calmSince(m.sent) {
				w.violate("no message is early", "the retry of %v", m)
			}
			requeued[m.Number] = w.now()
			return rand.N(3) > 0
		})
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
				t.interrupt()
				return errors.Join(d.Ack(false), ch.Close(), errors.New("its shift is over"))
			})
		}))
	}
}

// polling takes all messages with basic.get, and acknowledges them after a pause.
func polling(t *traffic) {
	t.publish()
	t.w.client("poller of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
		var held []*message
		for {
			d, found, err := ch.Get(t.name, false)
			if found {
				held = append(held, t.deliver(d.Body, d.Redelivered))
				continue
			}
			time.Sleep(rand.N(time.Second))
			for _, m := range held {
				t.accept(m)
			}
			held = nil
			err = errors.Join(err, ch.Ack(0, true))
			if err != nil {
				return err
			}
		}
	}))
}

// sifting has a backlog that grows ever sparser, so that stores compact it again and again.
func sifting(t *traffic) {
	consumers(1)(t)
	t.surge(80, time.Minute)
	go func() {
		for !t.w.ending {
			t.w.session("sifter of "+t.name, portAMQP, onChannel(t.sift))
			time.Sleep(rand.N(20 * time.Second))
		}
	}()
}

// sift takes the whole backlog, accepts and requeues parts of it in one transaction, and leaves with the rest.
func (t *traffic) sift(ch *amqp.Channel) error {
	defer t.interrupt()
	s := &channelSubscription{t: t, ch: ch, queue: t.name, transacted: true}
	err := inTurn(ch.Tx, s.subscribe)
	if err != nil {
		return err
	}
	var chosen []*delivery
	for {
		d, err := s.next(100 * time.Millisecond)
		if err != nil {
			return err
		}
		if d == nil {
			break
		}
		switch {
		case rand.N(1+d.Number%8) == 0: // some stay much longer than their neighbours
			chosen = append(chosen, d)
			err = ch.Ack(d.tag, false)
		case rand.N(8) == 0:
			err = ch.Nack(d.tag, false, true)
		}
		if err != nil {
			return err
		}
	}
	for _, d := range chosen {
		d.mayBeLost = true
	}
	err = s.commit()
	for _, d := range chosen {
		d.withdrawn = err == nil && t.w.plan.alone()
	}
	return err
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
			if m.withdrawn {
				continue
			}
			m.transaction = nil // its arrival no longer says anything about the others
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
			p.Headers[header] = strconv.Itoa(m.Number)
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
	t.w.settle()
	consumers(1)(t)
}

func (t *traffic) httpMessage(m *message) object {
	return object{"routing_key": t.name, "properties": object{"delivery_mode": 2}, "payload": string(m.body()), "payload_encoding": "string"}
}

func overHTTP(t *traffic) {
	t.drain(t.name)
	go t.publishOverHTTP()
}

func (t *traffic) publishOverHTTP() {
	post := func(m *message) (bool, error) {
		var result struct{ Routed bool }
		err := t.w.anyNode().request("POST", "exchanges/%2F/amq.default/publish", t.httpMessage(m), &result)
		return result.Routed, err
	}
	for {
		t.w.logf("  publisher of %s: %v", t.name, t.oneByOne(post))
	}
}

// The flow bulk keeps a backlog that fits the disks once, but not twice.
const (
	bulkBody    = 15 << 10
	bulkBacklog = 540 // messages
	bulkDisk    = 16 << 20
)

// bulk replaces its whole backlog in each round in which one node is down for long.
func bulk(t *traffic) {
	w, stored := t.w, 0
	t.mayRemove = t.mayBePurged
	t.drain(t.name)
	var replacedIn *round
	w.client("publisher of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		for {
			down := slices.ContainsFunc(w.nodes, func(n *node) bool { return n.keptDown > 0 })
			if w.ending {
				select {}
			}
			if down && w.round.theme.lasts && replacedIn != w.round {
				began := w.now()
				err := t.purge(ch)
				if err != nil {
					return err
				}
				t.purgedBefore(began)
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

// sometimesMirrored has an operator who removes the queue's mirror policy, and sets it again.
func sometimesMirrored(t *traffic) {
	consumers(1)(t)
	change := func(method string, body object) {
		time.Sleep(rand.N(12 * time.Second))
		t.w.awaitSafeDisks()
		t.interrupt()
		t.w.anyNode().order(method, "policies/%2F/"+t.name, body)
	}
	go func() {
		for !t.w.ending {
			change("DELETE", nil)
			change("PUT", t.policy)
		}
	}()
}

// transferring has an operator who moves the messages to the second queue.
func transferring(t *traffic) {
	t.w.bind("amq.direct", t.name, t.name+".out")
	onward(t)
	go func() {
		for {
			time.Sleep(rand.N(4 * time.Second))
			go t.w.anyNode().startTransfer(t.name)
		}
	}()
}

// startTransfer moves a queue's messages to amq.direct. A transfer pauses when its destination is down, and keeps its place among
// the few that a node allows. If no place is left, the operator does what the refusal says, and resumes the paused transfers.
func (n *node) startTransfer(queue string) {
	err := n.request("POST", queuePath(queue)+"/transfers", object{"action": "move", "destination": object{"exchange": "amq.direct"}}, nil)
	n.w.logf("  operator at %v: starts a transfer from %s: %v", n, queue, err)
	if err == nil || !strings.Contains(err.Error(), "including paused ones") {
		return
	}
	var transfers []struct{ ID, State string }
	if n.request("GET", "transfers", nil, &transfers) != nil {
		return // the next refusal leads here again
	}
	for _, t := range transfers {
		if t.State == "paused" {
			n.order("POST", "transfers/"+t.ID+"/resume", nil)
		}
	}
}
