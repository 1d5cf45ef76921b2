package world

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The limits of the queues that remove messages.
const (
	shortLength = 6
	shortTTL    = 3 * time.Second
)

// mayBeDisplaced reports whether enough messages can have got behind m to fill a queue of shortLength.
func (t *traffic) mayBeDisplaced(m *message) bool {
	behind := 0
	for _, other := range t.messages {
		earlier := other.confirmed != 0 && other.confirmed < m.sent
		if other != m && !earlier {
			behind++
		}
	}
	return behind >= shortLength
}

// capped has a queue that drops its head, and must keep its newest messages.
func capped(t *traffic) {
	t.mayRemove = t.mayBeDisplaced
	consumers(1)(t)
}

// overflowing has a queue without consumers. Each message must become a dead letter, for a reason that is true.
func overflowing(t *traffic) {
	w := t.w
	t.publish()
	t.consume(t.name+".out", nil, func(m *message, d amqp.Delivery) bool {
		switch reason := d.Headers["x-first-death-reason"]; {
		case reason == "expired" && !w.early(m, shortTTL):
		case reason == "maxlen" && t.mayBeDisplaced(m):
		default:
			w.violate("a dead letter has a true reason", "%v: %v", m, reason)
		}
		return true
	})
}

// lifetime returns the expiration of a message: every third has a short one, and every third none.
func lifetime(m *message) string {
	return [...]string{strconv.FormatInt(shortTTL.Milliseconds(), 10), strconv.Itoa(hour), ""}[m.Number%3]
}

// shortLived has a backlog in which only some messages expire.
func shortLived(t *traffic) {
	w := t.w
	t.mayRemove = func(m *message) bool { return m.Number%3 == 0 && !w.early(m, shortTTL) }
	t.publish()
	t.consume(t.name, nil, func(m *message, _ amqp.Delivery) bool {
		// Downtime need not count, so a message is sure to be too old only if its time has passed without a fault.
		if m.Number%3 == 0 && m.confirmed != 0 && m.confirmed+shortTTL < t.opened && w.calm(m.sent, m.confirmed+shortTTL+time.Second) {
			w.violate("an expired message is not delivered", "%v", m)
		}
		return true
	})
}

// deliveryLimit is that of the flow poisoned.
const deliveryLimit = 2

// poisoned has a worker that fails at every message. It discards some, and requeues the others until the queue gives up.
func poisoned(t *traffic) {
	w := t.w
	discards := func(m *message) bool { return m.Number%2 == 0 }
	t.publish()
	failed := map[int]time.Duration{} // when that last happened, by message
	w.client("worker of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
		return receive(ch, t.name, nil, func(d amqp.Delivery) error {
			m := w.identify(d.Body)
			m.failures++
			failed[m.Number] = w.now()
			return d.Reject(!discards(m))
		})
	}))
	t.consume(t.name+".out", nil, func(m *message, d amqp.Delivery) bool {
		switch reason := d.Headers["x-first-death-reason"]; {
		case !w.calm(m.sent, max(m.sent, failed[m.Number])+aftermath):
		case reason == "rejected" && discards(m) && m.failures == 1:
		case reason == "delivery_limit" && m.failures == deliveryLimit+1:
		default:
			w.violate("a dead letter has a true reason", "%v: %v after %d failures", m, reason, m.failures)
		}
		return true
	})
}

// spilling sends bursts of transient messages, which may be lost only with a process.
func spilling(t *traffic) {
	w := t.w
	t.mayRemove = func(m *message) bool { return m.sent <= w.lastExit }
	consumers(1)(t)
	t.surge(80, time.Minute)
}

// mixingModes has a publisher whose persistent and transient messages share batches. Only the former must arrive.
func mixingModes(t *traffic) {
	t.drain(t.name)
	t.surge(6, 6*time.Second)
	t.w.client("publisher of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		return t.inBatches(func(batch []*message) error {
			var answers sync.WaitGroup
			defer answers.Wait()
			for _, m := range batch {
				m.transient = rand.N(2) == 0
				m.mayBeLost = m.transient
				confirm, err := ch.PublishWithDeferredConfirm(t.exchange, t.name, false, false, t.publishing(m))
				if err != nil {
					return err
				}
				answers.Go(func() { t.answer(m, confirm.Wait()) })
			}
			if t.leavesNow() { // for another node
				return errLeaves
			}
			return nil
		})
	}))
}
