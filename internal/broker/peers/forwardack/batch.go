package forwardack

import (
	"time"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/store"
)

// Batch describes messages that their queues have taken, until their ack can be sent.
type Batch struct {
	UpTo    uint64
	Size    int // number of messages
	Refused []uint64
	Unknown []store.Range // nacked because their outcome is unknown
	Missed  []uint64      // see forwardwire.AckMissed; in any order

	LSN      store.LSN
	Waits    []QueueWait
	PassedOn []PassedOn

	added time.Time
}

// PassedOn is a received message that was forwarded to yet another node, because its queue has moved.
type PassedOn struct {
	Index  int // in its batch
	Number uint64
	Acks   *confirm.List
}

// isPlain reports whether nothing has gone wrong with the batch so far.
func (a *Batch) isPlain() bool {
	for i := range a.Waits {
		if a.Waits[i].Replicas.Unknown.Load() {
			return false
		}
	}
	return len(a.Refused)+len(a.Missed)+len(a.Unknown)+len(a.PassedOn) == 0
}

// isHeldUp reports whether some messages of the batch wait for no replica, or no longer.
func (a *Batch) isHeldUp() bool {
	waiting := len(a.PassedOn)
	for _, w := range a.Waits {
		if w.Replicas.Complete() {
			continue
		}
		for _, r := range w.Numbers {
			waiting += int(r.To - r.From + 1)
		}
	}
	return waiting < a.Size
}

// QueueWait is the part of a batch that waits for the replicas of one queue, or for the decision on its delete.
type QueueWait struct {
	Queue    uint64
	Numbers  []store.Range
	Replicas *confirm.Acks // its Waiter is the Writer
	Stamped  bool          // the next leader recognises the messages if it has them
	Deposed  func() bool   // reports whether this node has lost the queue

	Undecided bool // it waits for a delete: Replicas has no Waiter and fails unless the queue stays, and Deposed is nil

	ticket uint64 // set once it is postponed
}

// needsResend reports whether the wait has failed because this node lost the queue. The connection is
// closed then, and the sender resends the messages to the next leader instead of nacking them.
func (w *QueueWait) needsResend() bool {
	return w.Stamped && w.Replicas.Unknown.Load() && (w.Undecided || w.Deposed())
}
