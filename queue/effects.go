package queue

import (
	"amqpd/store"
)

// Reason is the reason why a message is dead-lettered (amqp-behaviour §5.8).
type Reason uint8

// The reasons for dead-lettering a message. The zero value, settled, is for an entry that leaves
// normally: it was acknowledged, purged or delivered to a no-ack consumer.
const (
	settled       Reason = iota
	Rejected             // basic.reject or basic.nack without requeue
	Expired              // its TTL ran out
	MaxLen               // the queue was full
	DeliveryLimit        // requeued too often (quorum queues)

	Reasons int = iota // the number of reasons
)

// These two stand in Effects.LeftFor. Nothing is dead-lettered for them, so they are not among Reasons.
const (
	Taken = Reason(Reasons) + iota // the settlement Take
	Acked                          // the settlement Ack, or a delivery that needs none
)

var reasons = [...]string{
	settled:       "settled",
	Rejected:      "rejected",
	Expired:       "expired",
	MaxLen:        "maxlen",
	DeliveryLimit: "delivery_limit",
	Taken:         "taken",
	Acked:         "acked",
}

// String returns the value for the reason field of an x-death entry.
func (r Reason) String() string { return reasons[r] }

// Delivery hands one message to one consumer, or to the caller of Get.
type Delivery struct {
	Consumer    *Consumer // nil for basic.get
	Seq         uint64    // used to settle the delivery; 0 if the message never became an entry
	CopyOf      uint64    // only for a browser: the message's sequence number
	Pos         store.Pos // position in the message store
	Due         int64     // see Queue.Due
	Size        uint32    // body size in bytes
	Acquired    uint32    // see Queue.Acquired
	Count       uint16    // earlier deliveries, for x-delivery-count (amqp-behaviour §5.5)
	Redelivered bool
	Stays       bool // a no-ack delivery that remains an entry until Queue.Remove
}

// Dead is a message to be republished to the dead-letter exchange. It owns one reference to Pos, which
// the broker releases after republishing.
type Dead struct {
	Pos        store.Pos
	Seq        uint64 // 0 if the message never became an entry
	Expiry     int64  // its deadline in Unix ms; 0 means none
	Size       uint32 // body size in bytes
	Count      uint16 // earlier deliveries
	Reason     Reason
	Persistent bool // it was logged for this queue; unless Stays is set, Seq is in Settled of the same Effects
	Seen       bool // it may have been delivered, by this leader or an earlier one
	Stays      bool // it remains an unsettled entry, with its own reference, until Queue.EndLetters
	Undecided  bool // it was prepared or cancellable and not committed, so it counts as rolled back
}

// Deaths counts new dead letters.
type Deaths struct {
	All      int
	ByReason [Reasons]int
	Refused  int // those of ByReason[MaxLen] that the queue never accepted
}

func (d *Deaths) add(why Reason, n int) {
	d.All += n
	d.ByReason[why] += n
}

// Effects collects the work that queue operations ask the broker to do. Operations append to it; the
// broker performs the work and calls Reset to reuse it. Several operations on one queue may share an
// Effects before it is performed.
//
// The order matters. Deliver comes before Release, because a message for a no-ack consumer has already
// left the queue (unless Stays is set), and its bytes must be held until they are written. Persist
// comes before Settled, so that a requeued message with a new sequence number is always in the store
// under one of its numbers. DeadLetter also comes before Settled, so that a crash between the two
// duplicates a message instead of losing it.
type Effects struct {
	// Persist lists the entries to log, normally those of persistent messages in a durable queue. An
	// entry that was added and removed since the last Reset is also in Settled.
	Persist []store.Entry
	// DeadLetter lists messages for the dead-letter exchange, in the order in which they left the
	// queue.
	DeadLetter []Dead
	// Died counts the messages that have become owed dead letters; see LimitSteps.
	Died Deaths
	// Settled lists the sequence numbers of logged entries that were removed. Adjacent numbers are
	// merged into ranges.
	Settled []store.Range
	// Delivered, if not 0, means that entries with a smaller Seq may have been delivered. The broker
	// logs it so that those entries are marked as redelivered after a crash. Only logged entries
	// advance it.
	Delivered uint64
	// Deliver lists deliveries in dispatch order, which for each consumer is the order of its delivery
	// tags.
	Deliver []Delivery
	// Release lists store positions. The broker drops one reference for each element.
	Release []store.Pos
	// Purged and Left describe those of the released messages that the broker's bin may keep (removed.go). Left has every message
	// that the queue has dropped or that was settled with Take, and with bin-keeps=all those that were acknowledged. LeftFor has the
	// reason for each, and LeftBy the consumer that has settled it, which is nil for Get and for a drop.
	Purged, Left []store.Entry
	LeftFor      []Reason
	LeftBy       []*Consumer
	settler      *Consumer // whose deliveries are being settled
	// Unmet lists the IDs of the rollbacks that hold, although they have found no message. The bin may have such a message.
	Unmet []store.Key
	// Cancelled lists the consumers that Delete or Follow unsubscribed. The broker notifies those that
	// support cancel notifications.
	Cancelled []*Consumer
	// Ask lists the undecided messages to ask the application about. They own no reference, so the broker reads
	// them before it unlocks the queue.
	Ask []store.Entry
	// Moved means that entries in Persist replace some in Settled: messages got new sequence numbers, or notes
	// took over. No replica may get the settlement without the new entry.
	Moved bool
	// Renumbered lists the messages among them, in the order of their new numbers.
	Renumbered []Renumbered
	// Delete means that the queue has been unused for longer than x-expires. The queue is still
	// intact; the broker should call Queue.Delete.
	Delete bool

	// Trace is set by the broker to ask for Steps, and survives Reset. StepsSkipped counts those that did not fit.
	Trace        bool
	Steps        []Step
	StepsSkipped int

	// Reader, unless nil, is what the broker reads the deliveries with, and survives Reset. The queue has it Keep
	// the message of each entry before it takes that, because a delivery cannot be undone.
	Reader *store.Reader

	used   stepUse
	moving []numbered // scratch space for Queue.requeueMoved; empty between operations
}

// Offered returns the number of publishes since the last Reset.
func (f *Effects) Offered() int { return f.used.offered }

// keepsInMemory reports whether the message of e is in memory, and stays there for its delivery.
func (f *Effects) keepsInMemory(e *entry) bool { return f.Reader != nil && f.Reader.Keep(e.pos) }

// keepMax is the largest list capacity that Reset keeps for reuse, so that purging a long queue does
// not pin its memory for ever.
const keepMax = 1 << 14

// Reset empties f and keeps its lists for reuse, unless they are unusually large. REQUIRES: the caller
// no longer refers to any of the lists.
func (f *Effects) Reset() {
	f.Renumbered = emptied(f.Renumbered)
	f.Persist = emptied(f.Persist)
	f.DeadLetter = emptied(f.DeadLetter)
	f.Settled = emptied(f.Settled)
	f.Release = emptied(f.Release)
	f.Ask = emptied(f.Ask)
	f.Unmet = emptied(f.Unmet)
	f.Purged, f.Left, f.LeftFor = emptied(f.Purged), emptied(f.Left), emptied(f.LeftFor)
	clear(f.LeftBy)
	f.LeftBy = emptied(f.LeftBy)
	clear(f.Deliver) // drop the pointers to consumers
	f.Deliver = emptied(f.Deliver)
	clear(f.Cancelled)
	f.Cancelled = emptied(f.Cancelled)
	f.Delivered, f.Moved, f.Delete = 0, false, false
	f.used, f.Died = stepUse{}, Deaths{}
	if f.Steps != nil {
		f.ResetSteps()
	}
}

// ResetSteps empties Steps and frees its memory, since traces are rare.
func (f *Effects) ResetSteps() {
	f.Steps, f.StepsSkipped = nil, 0
}

func emptied[T any](s []T) []T {
	if cap(s) > keepMax {
		return nil
	}
	return s[:0]
}

// grow extends a list by one element and returns a pointer to it. The element may hold stale data, so
// the caller must set every field. Filling in a large element in place is cheaper than copying it.
func grow[T any](list *[]T) *T {
	n := len(*list)
	if n < cap(*list) {
		*list = (*list)[:n+1]
	} else {
		var none T
		*list = append(*list, none)
	}
	return &(*list)[n]
}

// Empty reports whether there is nothing to perform.
func (f *Effects) Empty() bool {
	return len(f.Deliver)|len(f.Release)|len(f.Persist)|len(f.Settled)|
		len(f.DeadLetter)|len(f.Cancelled)|len(f.Ask)|len(f.Unmet)|f.Died.All == 0 &&
		f.Delivered == 0 && !f.Delete
}

// settle adds seq to Settled, extending the last range if seq directly follows it.
func (f *Effects) settle(seq uint64) { f.Settled = appendSeq(f.Settled, seq) }

// appendSeq appends seq to rs, extending the last range if seq directly follows it.
func appendSeq(rs []store.Range, seq uint64) []store.Range {
	if n := len(rs); n > 0 && rs[n-1].To+1 == seq {
		rs[n-1].To = seq
		return rs
	}
	return append(rs, store.Range{From: seq, To: seq})
}
