package queue

import "math/bits"

// A backlog expires or overflows far faster than it can be published elsewhere, and a dead letter on its way takes far
// more memory than an entry. So a queue with LimitSteps has only a few under way. The others are owed: they have left
// the queue, but stay packed in its index until SendOwed lists them, in order.
//
// Rejected and refused messages are never owed, because their client waits until they are published.

// owedLetters lists entries of one chunk that left in the order of their numbers.
type owedLetters struct {
	slotSet
	why Reason
}

// parkedSteps times stepEntries is the number of parked dead letters from which further ones are owed. It is large,
// because from then on a target that takes none also holds up the others.
const parkedSteps = 64

// CountUnderway counts n dead letters, with a total of size bytes, that the caller has taken from Effects and not yet
// published or parked. Negative arguments undo this.
func (q *Queue) CountUnderway(n int, size int64) {
	a := q.postpone()
	a.underway += n
	a.underwayBytes += size
}

// Owed returns the number and the total body size of the dead letters that await SendOwed.
func (q *Queue) Owed() (n int, size int64) { return q.left().owed, q.left().owedBytes }

// Owes reports whether dead letters are owed, or may result from unfinished work.
func (q *Queue) Owes() bool { return q.left().owed > 0 || q.rules.deadLetter && q.unfinished }

// OwedBefore returns a sequence number above all entries for which Owes is true.
func (q *Queue) OwedBefore() uint64 {
	if q.rules.deadLetter && (q.shedding || q.Requeuing()) { // expiry needs no bound, since it repeats itself
		return q.ring.next
	}
	return q.left().owedBefore
}

// MaySendOwed reports whether SendOwed would list dead letters. It waits until half of the room is free, because each
// group costs a read and maybe a sync.
func (q *Queue) MaySendOwed() bool {
	return q.left().owed > 0 && !q.congested(stepEntries/4, int64(stepBytes/2))
}

// SendOwed lists the oldest owed dead letters in fx, as many as may be under way. It does so even if the queue has lost
// its dead-letter exchange since they left.
func (q *Queue) SendOwed(fx *Effects) {
	if !q.MaySendOwed() {
		return
	}
	a, before := q.arrears, q.arrears.owed
	for a.owed > 0 && !q.congested(len(fx.DeadLetter), fx.used.letterBytes) {
		q.sendOldest(fx)
	}
	a.prepaid = min(a.prepaid+(before-a.owed)/2, a.owed, stepEntries)
	q.trim(fx)
}

// SendAllOwed is SendOwed without a limit, for dead letters that must outlast the call of Detach that follows.
func (q *Queue) SendAllOwed(fx *Effects) {
	for q.left().owed > 0 {
		q.sendOldest(fx)
	}
	q.trim(fx)
}

// congested reports whether no dead letter may follow those under way and n more, of size bytes.
func (q *Queue) congested(n int, size int64) bool {
	a := q.left()
	return a.underway+n >= stepEntries/2 || a.underwayBytes+size >= int64(stepBytes) || q.parkedFull()
}

func (q *Queue) parkedFull() bool { return q.left().parked >= parkedSteps*stepEntries }

// mustOwe reports whether the next dead letter would be owed. The messages of a delay queue go on waiting instead.
func (q *Queue) mustOwe(fx *Effects) bool {
	return q.stepped && !q.delaysAll && (q.left().owed > 0 || q.congested(len(fx.DeadLetter), fx.used.letterBytes))
}

// readsToExpire reports whether a message must be in memory before it expires.
func (q *Queue) readsToExpire(fx *Effects) bool { return q.rules.deadLetter && !q.mustOwe(fx) }

// owe makes unacknowledged entries owed dead letters. REQUIRES: c was touched.
func (q *Queue) owe(c *chunk, set uint64, why Reason) {
	if q.tables != nil {
		q.depart(c, set, why, true)
	}
	a, size := q.postpone(), c.bytes(set)
	a.owed += bits.OnesCount64(set)
	a.owedBytes += size
	a.owedBefore = max(a.owedBefore, c.seq(highest(set))+1)
	q.unackedBytes -= size
	if len(a.letters) > 0 {
		last := &a.letters[len(a.letters)-1]
		if last.num == c.num && last.why == why && highest(last.set) < lowest(set) {
			last.set |= set
			return
		}
	}
	a.letters = append(a.letters, owedLetters{slotSet{c.num, set}, why})
}

// repay lists an owed dead letter for a publish that has caused one, unless SendOwed is twice as fast as the publishers.
// That slows them to the speed of the targets. They never get an expired message that needs the disk. The caller must
// call trim.
func (q *Queue) repay(fx *Effects) {
	if q.left().owed == 0 || fx.used.repaid >= fx.used.offered || q.parkedFull() {
		return
	}
	fx.used.repaid++
	if q.arrears.prepaid > 0 {
		q.arrears.prepaid--
		return
	}
	first := &q.arrears.letters[0]
	if first.why == MaxLen || q.source == nil || q.source.Has(q.ring.at(first.num<<slotBits|lowest(first.set)).pos) {
		q.sendOldest(fx)
	}
}

// sendOldest lists the oldest owed dead letter. The caller must call trim.
func (q *Queue) sendOldest(fx *Effects) {
	a := q.arrears
	first := &a.letters[0]
	c, one, why := &q.ring.dir[q.ring.find(first.num)], first.set&-first.set, first.why
	first.set &^= one
	switch {
	case first.set != 0:
	case len(a.letters) == 1:
		a.letters = slim(a.letters)
	default:
		a.letters = a.letters[1:]
	}
	q.ring.touch(c)
	size := c.bytes(one)
	a.owed--
	a.owedBytes -= size
	q.unackedBytes += size
	if q.keepsDeadLetters {
		q.keepDeadLetters(c, one, why, fx)
	} else {
		q.removeEntries(c, one, why, true, fx)
	}
}
