package broker

import (
	"encoding/binary"
	"time"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardack"
	"amqpd/internal/broker/peers/peer"
)

// A publish waits while a delete with if-empty of its queue is undecided. One goroutine receives what a node forwards to all
// queues, so that waits only briefly. After that the messages wait in the queue itself, which keeps their order and can
// put them on disk, and their ack is postponed until the decision:
//
//   - If the queue stays, they are acknowledged.
//   - Otherwise the connection is closed. The sender resends them, and they miss the queue or find its next leader.
//
// Meanwhile the sender stops reading from the clients that publish to the queue, as the queue's own node does.

// forwardBarrierWait is the age up to which the barrier of a delete holds up a receiver.
const forwardBarrierWait = 400 * time.Millisecond

// awaitDelete makes the ack for the messages just published to q wait for the decision on its delete. REQUIRES q.mu.
func (in *receiver) awaitDelete(q *localQueue, first int32) {
	if q.barrier.passed == nil {
		q.barrier.passed = confirm.NewAcks(q)
	}
	in.waits = append(in.waits, forwardack.QueueWait{
		Queue: q.id, Numbers: in.numbersOf(first), Replicas: q.barrier.passed, Stamped: in.stamped,
		Undecided: true,
	})
}

// endPassed ends the wait of the messages that have passed the barrier. They are resent, unless the queue is known to stay.
func (s *barrier) endPassed(stays bool) {
	if s.passed != nil {
		s.passed.Unknown.Store(!stays)
		s.passed.End(1)
	}
}

// block makes the publishers of the queue in list wait for the end of a ticket.
func (f *forwarder) block(number uint64, list []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	k := f.postponed[number]
	if k == nil || len(list) != 8 {
		return peer.ErrBadReply
	}
	k.blocks = binary.BigEndian.Uint64(list)
	if f.blocked == nil {
		f.blocked = map[uint64]chan struct{}{}
	}
	if f.blocked[k.blocks] == nil {
		f.blocked[k.blocks] = make(chan struct{})
	}
	return nil
}

// unblock undoes block for a ticket that ends. REQUIRES mu.
func (f *forwarder) unblock(k *ticket) {
	decided := f.blocked[k.blocks]
	if decided != nil {
		close(decided)
		delete(f.blocked, k.blocks)
	}
}
