package broker

import (
	"slices"

	"amqpd/store"
)

// An expired message is read before it leaves its queue. One that is rejected or pushed out leaves at once, so its dead
// letter may need the disk. A client's reader then reads it itself, which slows only that client. Shared goroutines
// hand it to a worker, and from then on all dead letters of that queue follow it there, to stay in order.

// coldLettersMax is the number of a queue's dead letters with the worker at which those who cause more must wait.
const coldLettersMax = 8192

// toRead returns the position and size of d's message, or 0 if it has been read.
func (d *deadLetter) toRead() (store.Pos, uint32) {
	if d.payload != nil {
		return 0, 0
	}
	return d.Pos, d.Size
}

// takePayloads gives dead letters the messages that the queue has read for them. REQUIRES mu.
func (q *localQueue) takePayloads(t *batch, letters []deadLetter) {
	if q.cold == nil || q.coldLetters.Load() > 0 { // letters that wait must stay small
		return
	}
	for i := range letters {
		if d := &letters[i]; q.cold.window.Has(d.Pos) {
			payload, _ := q.readLocked(t, d.Pos) // addDeadLetter meets an error again
			d.payload = slices.Clone(payload)
		}
	}
}

// mustNotRead reports whether letters need the disk, and others would wait while this batch reads it.
func (t *batch) mustNotRead(letters []deadLetter) bool {
	if t.owner != nil || t.readsDisk {
		return false
	}
	for i := range letters {
		if letters[i].payload == nil && !t.b.store.Resident(letters[i].Pos) {
			return true
		}
	}
	return false
}

// withDisk runs f on the worker that may wait for the disk. It returns false if that has stopped.
func (b *Broker) withDisk(f func(t *batch)) bool {
	return b.workers.coldLetters.Add(func(t *batch) {
		t.readsDisk = true
		f(t)
		t.end()
		t.readsDisk = false
	})
}

// handOverCold gives the worker the dead letters that are its job, and returns the others.
func (t *batch) handOverCold(letters []deadLetter) []deadLetter {
	if t.readsDisk {
		return letters
	}
	kept := letters[:0]
	for some := range byQueue(letters) {
		if q := some[0].q; q.coldLetters.Load() == 0 && !t.mustNotRead(some) || !q.handOver(t, slices.Clone(some)) {
			kept = append(kept, some...)
		}
	}
	return kept
}

// handOver gives dead letters to the worker, and reports whether it took them. If the node stops before their turn,
// they are entries of q again at the next start.
func (q *localQueue) handOver(t *batch, letters []deadLetter) bool {
	n, done := int32(len(letters)), make(chan struct{})
	behind := q.coldLetters.Add(n) > coldLettersMax
	taken := q.b.withDisk(func(t *batch) {
		t.deadLetters = letters
		t.publishDeadLetters()
		q.coldLetters.Add(-n)
		close(done)
	})
	if taken && behind && (t.owner != nil || t.receiver != nil) {
		select {
		case <-done:
		case <-q.b.node.Context().Done():
		}
	}
	return taken
}
