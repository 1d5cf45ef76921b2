package mirror

import (
	"cmp"
	"slices"

	"amqpd/queue"
)

// simOrigin is the origin of all simulated publishes.
const simOrigin = 1

// accept enqueues a message, unless the queue recognises it.
func (s *sim) accept(r *replica, value int, again bool) {
	stamp := s.messages[value].stamp
	if r.receipts().Has(simOrigin, stamp) {
		s.tell("%s recognises message %d", r.n, value)
		s.seen["recognised"]++
		return
	}
	if m := s.messages[value]; again && m.settled { // a purged original may return behind this duplicate
		m.loose = true
	}
	pos := r.n.disk.PutDurable([]byte{byte(value >> 8)}, []byte{byte(value)}, nil)
	s.tell("%s: message %d gets number %x", r.n, value, r.core.NextSeq())
	r.core.Publish(s.now, queue.Message{Pos: pos, TTL: -1, Size: 2, Persistent: s.rnd.IntN(2) == 0, Redelivered: again}, &r.fx)
	if stamp != 0 {
		r.receipts().Add(Receipt{simOrigin, stamp, stamp})
		r.leader.Received(simOrigin, stamp)
	}
}

func (r *replica) receipts() *Receipts {
	if r.leader != nil {
		return r.leader.receipts
	}
	return cmp.Or(r.copy.Receipts, new(Receipts))
}

func (s *Receipts) includes(other *Receipts) bool {
	return !slices.ContainsFunc(other.list, func(k keptReceipt) bool { return !s.Has(k.Origin, k.From) || !s.Has(k.Origin, k.To) })
}

// verifyReceipts checks that an in-sync node, which could become the leader, has each message for which it
// has a receipt. live tells which messages its replica has.
func (s *sim) verifyReceipts(n *simNode, id uint64, live []bool) {
	r := n.queues[id]
	if r == nil || !n.up {
		return
	}
	receipts := r.receipts()
	for value, m := range s.messages {
		if m.queue == id && !m.settled && !live[value] && receipts.Has(simOrigin, m.stamp) {
			s.check(false, "%s is in sync and has a receipt for message %d, but not the message", n, value)
		}
	}
}
