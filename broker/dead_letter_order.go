package broker

import (
	"cmp"
	"slices"
	"time"

	"amqpd/queue"
)

// letterOrder makes the dead letters from a queue's head leave in order, although any goroutine that touches the queue
// may expire or push out some, or continue a requeue that exceeds the delivery limit.
// Each gets a number, and one batch at a time publishes the next ones. A batch whose turn
// has not come leaves its letters in early, from where the timer goroutine gets them.
//
// Rejected and refused messages have no number: their connection orders them, and its commit or confirm waits for them.
//
// The queue's mu guards all fields.
type letterOrder struct {
	issued, begun uint64        // the last number that was given out, and that a batch has taken
	sender        *batch        // is publishing the letters up to begun; nil if they are concluded
	early         []deadLetter  // in any order
	passed        chan struct{} // closed when early is passed on; nil unless it is crowded
}

// crowdedPause limits a publisher's wait for a crowded letterOrder, because the turn may be with its own connection.
const crowdedPause = time.Second

// numberLetters gives new dead letters their places in the order. REQUIRES mu.
func (q *localQueue) numberLetters(letters []deadLetter) {
	for i := range letters {
		d := &letters[i]
		if d.Seq == 0 || d.Reason == queue.Rejected || q.delays != nil {
			continue
		}
		if q.order == nil {
			q.order = new(letterOrder)
		}
		q.order.issued++
		d.number = q.order.issued
	}
}

// crowded reports whether so many letters wait for their turn that those who cause more must pause. o may be nil.
func (o *letterOrder) crowded() bool { return o != nil && len(o.early) > coldLettersMax }

// takeTurns returns the letters that t may publish now, and leaves the others with their queues. If one of those is
// crowded, relief is closed when that is over.
func (t *batch) takeTurns(letters []deadLetter) (now []deadLetter, relief <-chan struct{}) {
	now = letters[:0]
	for some := range byQueue(letters) {
		q := some[0].q
		q.mu.Lock()
		for i := range some {
			if some[i].number == 0 || q.order.begin(t, &some[i]) {
				now = append(now, some[i])
			} else if q.order.crowded() {
				relief = q.order.passed
			}
		}
		q.mu.Unlock()
	}
	return now, relief
}

// begin reports whether it is the turn of t to publish d, and otherwise keeps d.
func (o *letterOrder) begin(t *batch, d *deadLetter) bool {
	if d.number == o.begun+1 && (o.sender == nil || o.sender == t) {
		o.begun, o.sender = d.number, t
		return true
	}
	d.payload = nil // letters that wait must stay small
	o.early = append(o.early, *d)
	if o.crowded() && o.passed == nil {
		o.passed = make(chan struct{})
	}
	return false
}

// end notes that the letters up to number last are concluded. If the turn passes to early ones, it returns them all.
func (o *letterOrder) end(last uint64) (next []deadLetter) {
	if last < o.begun {
		return nil
	}
	o.sender = nil
	slices.SortFunc(o.early, func(a, b deadLetter) int { return cmp.Compare(a.number, b.number) })
	if len(o.early) == 0 || o.early[0].number != last+1 {
		return nil
	}
	if o.passed != nil {
		close(o.passed)
	}
	next = o.early
	o.early, o.passed = nil, nil
	return next
}

// awaitRelief slows down a client or another node that causes dead letters faster than they leave.
func (t *batch) awaitRelief(relief <-chan struct{}) {
	if relief == nil || (t.owner == nil && t.receiver == nil) {
		return
	}
	select {
	case <-relief:
	case <-time.After(crowdedPause):
	}
}
