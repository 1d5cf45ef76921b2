package queue

import (
	"math"

	"amqpd/store"
)

// A drop-head queue can have more messages than its limits allow, because those that consumers hold do not count. When a restore
// loads such a queue, or a closing cluster takes the deliveries away from its consumers, all these messages become ready. No
// publisher has added one, so the queue keeps them all. That is an excess.
//
// During an excess, the queue drops its head only while it is over a limit and also has more messages than it has kept. So a
// publish pushes out only as much as it adds. The kept amount shrinks as messages leave, until the queue is within its limits.
//
// An excess note tells the next leader, or the next start, to keep what the queue has then. Its About is excessMark, and its Due and
// Expiry are the limits in messages and in bytes. Release 0.9.0 reads a return note whose message is gone, and settles the note.

// excessMark is higher than any sequence number.
const excessMark = math.MaxInt64

// amount is a number of messages with the total size of their bodies.
type amount struct{ count, bytes int64 }

// over reports whether a exceeds limits, of which a negative one is not set.
func (a amount) over(limits amount) bool {
	return (limits.count >= 0 && a.count > limits.count) || (limits.bytes >= 0 && a.bytes > limits.bytes)
}

// excess is the state of a queue that keeps messages beyond its limits. The zero value means that there is no excess.
type excess struct {
	note   uint64
	limits amount // of the queue, when the excess began
	kept   amount // includes unacknowledged messages
	// slack is the bytes by which the last overflow has dropped more than it had to, because messages are dropped whole.
	// Later publishes use them up, or else many small messages would push out as many large ones.
	slack int64
}

// total returns the ready, waiting and unacknowledged messages.
func (q *Queue) total() amount {
	count, bytes := q.length()
	return amount{count + int64(q.Unacked()), bytes + q.unackedBytes}
}

func (r *rules) limits() amount { return amount{r.maxLength, r.maxBytes} }

// dropsHead reports whether a full queue makes room by dropping its oldest messages.
func (r *rules) dropsHead() bool { return r.limited && !r.rejects }

func (q *Queue) hasExcess() bool { return q.tables != nil && q.tables.excess.note != 0 }

// keepExcess makes the queue keep all its messages, and those that are about to be added, even beyond its limits.
func (q *Queue) keepExcess(now int64, added amount, fx *Effects) {
	total, limits := q.total(), q.rules.limits()
	total.count += added.count
	total.bytes += added.bytes
	if !q.rules.dropsHead() || !total.over(limits) {
		return
	}
	q.useTables(now)
	x := &q.tables.excess
	if x.note == 0 {
		x.note = q.addNote(store.Entry{About: excessMark, Due: limits.count, Expiry: limits.bytes}, fx)
		x.limits = limits
	}
	x.kept, x.slack = total, 0
}

// readExcessNote is the part of Begin for an excess note. The newest note counts. The call of trim that ends Begin
// lowers the kept amount to what the queue has.
func (q *Queue) readExcessNote(seq uint64, fx *Effects) {
	limits := amount{q.ring.detailsOf(seq).due.get(seq), q.ring.at(seq).expiry}
	q.dropNote(q.tables.excess.note, fx)
	q.tables.excess = excess{note: seq, limits: limits, kept: amount{math.MaxInt64, math.MaxInt64}}
}

// shrinkExcess lowers the kept amount after messages have left, and ends the excess once the rest fits the limits.
// REQUIRES: hasExcess.
func (q *Queue) shrinkExcess(fx *Effects) {
	x, total := &q.tables.excess, q.total()
	x.kept = amount{min(x.kept.count, total.count), min(x.kept.bytes, total.bytes+x.slack)}
	if !total.over(x.limits) {
		q.endExcess(fx)
	}
}

// reviewExcess ends an excess if the queue's new settings have room for all messages, or if an operator has asked for a shorter
// queue. Any other change of policies leaves the excess alone.
func (q *Queue) reviewExcess(fx *Effects) {
	if !q.hasExcess() {
		return
	}
	was, is := q.tables.excess.limits, q.rules.limits()
	if !q.total().over(is) || isLower(is.count, was.count) || isLower(is.bytes, was.bytes) {
		q.endExcess(fx)
		q.trim(fx)
	}
}

// isLower reports whether a limit is stricter than an earlier one. A negative limit is not set.
func isLower(limit, earlier int64) bool { return limit >= 0 && (earlier < 0 || limit < earlier) }

// endExcess makes the limits apply in full again. The caller must call trim.
func (q *Queue) endExcess(fx *Effects) {
	q.dropNote(q.tables.excess.note, fx)
	q.tables.excess = excess{}
}

// overflows reports whether a drop-head queue must drop a message, even if the spared ones are about to be delivered.
func (q *Queue) overflows(spared amount) bool {
	count, bytes := q.length()
	length, limits := amount{count - spared.count, bytes - spared.bytes}, q.rules.limits()
	if q.hasExcess() { // a limit applies only to what has come on top of the kept amount
		total, kept := q.total(), q.tables.excess.kept
		if total.count <= kept.count {
			limits.count = -1
		}
		if total.bytes <= kept.bytes {
			limits.bytes = -1
		}
	}
	return length.over(limits)
}
