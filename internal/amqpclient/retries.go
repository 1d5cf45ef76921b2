package amqpclient

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"amqpd/amqp"
)

// After a refusal the next attempt waits for a pause that doubles between these limits.
const minBackoff, maxBackoff = 50 * time.Millisecond, 2 * time.Second

// retries holds the messages that the destination has refused, and those that wait behind them.
//
// A message that one queue refuses still reaches the other queues of its route, at every attempt. So an attempt has
// only the oldest message of a route that was refused, and twice as many each time that all are taken. Other routes
// are not limited, so a full queue does not hold them up.
type retries struct {
	waiting []waitingMessage
	quota   map[string]int // by route, how many messages the next attempt may have; no entry means all
	refused bool           // a message was refused since the last pause began
	backoff time.Duration
	at      time.Time // of the next attempt
}

type waitingMessage struct {
	tag    uint64
	route  string // the encoded basic.publish, which has the exchange and the routing key
	frames []byte
}

// add copies message i of b, and returns its route.
func (r *retries) add(b *batch, i int) string {
	var method amqp.Frame
	if bytes.HasPrefix(b.message(i), []byte{amqp.FrameMethod}) { // messages of AMQP 1.0 all have one route
		method, _, _ = amqp.ParseFrame(b.message(i), 0)
	}
	m := waitingMessage{b.messages[i].tag, string(method.Payload), slices.Clone(b.message(i))}
	r.waiting = append(r.waiting, m)
	return m.route
}

// refuse adds a message that the destination has refused.
func (r *retries) refuse(b *batch, i int) {
	if r.quota == nil {
		r.quota = map[string]int{}
	}
	r.quota[r.add(b, i)], r.refused = 1, true
}

// pause returns how long the next attempt has to wait.
func (r *retries) pause() time.Duration {
	if r.refused {
		r.backoff = min(max(2*r.backoff, minBackoff), maxBackoff)
		r.refused, r.at = false, time.Now().Add(r.backoff)
	}
	return time.Until(r.at)
}

// attempt removes the messages of the next attempt, and returns them in the order of their delivery.
func (r *retries) attempt() *batch {
	slices.SortFunc(r.waiting, func(a, b waitingMessage) int { return cmp.Compare(a.tag, b.tag) })
	b, taken, next := newBatch(), map[string]int{}, map[string]int{}
	r.waiting = slices.DeleteFunc(r.waiting, func(m waitingMessage) bool {
		if quota, limited := r.quota[m.route]; limited && taken[m.route] == quota {
			next[m.route] = 2 * quota
			return false
		}
		taken[m.route]++
		b.add(m.tag, append(b.frames, m.frames...))
		return true
	})
	r.quota = next
	return b
}
