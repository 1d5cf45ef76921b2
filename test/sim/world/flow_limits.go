package world

import (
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
	w.declare(t.name+".out", "quorum", nil)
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
