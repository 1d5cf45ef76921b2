package amqpclient

import (
	"slices"
	"sync"
	"time"
)

// batch holds encoded publishes that are written together.
type batch struct {
	frames   []byte
	messages []entry
	first    uint64 // the destination's number for messages[0]
	scanned  int    // messages before this index are settled
	open     int    // messages that are not settled
	users    int    // the writer and window.sent, while they need it
}

type entry struct {
	tag      uint64 // the source's delivery tag
	end      int    // where the message ends in frames
	settled  bool
	returned bool // the destination has routed it to no queue
}

var batches = sync.Pool{New: func() any { return new(batch) }}

func newBatch() *batch { return batches.Get().(*batch) }

// add records a message. frames is b.frames with the message appended.
func (b *batch) add(tag uint64, frames []byte) {
	b.frames, b.messages = frames, append(b.messages, entry{tag: tag, end: len(frames)})
	b.open++
}

func (b *batch) message(i int) []byte {
	if i == 0 {
		return b.frames[:b.messages[0].end]
	}
	return b.frames[b.messages[i-1].end:b.messages[i].end]
}

func (b *batch) release() {
	if b.users--; b.users <= 0 && cap(b.frames) <= maxHeld {
		*b = batch{frames: b.frames[:0], messages: b.messages[:0]}
		batches.Put(b)
	}
}

// window tracks a pump's messages from their delivery to their acknowledgement:
//
//	queue ─► pending ─► take ─► sent ─► confirm ─► settled ─► appendAcks
//	                     ▲                 │ nack
//	                     └──── retries ◄───┘
type window struct {
	pending  []*batch // nil if empty
	sent     []*batch
	retries  retries
	open     []uint64        // tags that are not acknowledged, ascending
	settled  []uint64        // those of them that may be
	rejected map[uint64]bool // those of the settled ones that the source is told to reject
	held     int             // bytes of the messages that are not settled

	queued, published, acknowledged uint64

	retried uint64 // the destination's number for the last message of the latest attempt of retries
}

// retrying reports whether the destination has yet to answer an attempt.
func (w *window) retrying() bool { return len(w.sent) > 0 && w.sent[0].first <= w.retried }

// refusing reports whether a message was refused, and has not been taken since.
func (w *window) refusing() bool { return len(w.retries.waiting) > 0 || w.retrying() }

func (w *window) queue(b *batch) {
	w.pending = append(w.pending, b)
	w.held += len(b.frames)
	w.queued += uint64(len(b.messages))
	for _, m := range b.messages {
		w.open = append(w.open, m.tag)
	}
}

// take returns the next batch, which the caller writes and releases, or else how long to wait. 0 means until the
// next confirm. New messages wait behind refused ones.
func (w *window) take(confirms bool) (b *batch, wait time.Duration) {
	switch {
	case w.retrying():
		return nil, 0
	case w.refusing():
		if wait := w.retries.pause(); wait > 0 {
			return nil, wait
		}
		for _, later := range w.pending {
			for i := range later.messages {
				w.retries.add(later, i)
			}
			later.release()
		}
		b, w.pending = w.retries.attempt(), nil
		w.retried = w.published + uint64(len(b.messages))
	case len(w.pending) == 1:
		b, w.pending = w.pending[0], nil
	case len(w.pending) > 1:
		b, w.pending = w.pending[0], w.pending[1:]
	default:
		return nil, 0
	}
	b.first, b.users = w.published+1, 1
	w.published += uint64(len(b.messages))
	if confirms {
		b.users++
		w.sent = append(w.sent, b)
	}
	return b, 0
}

// confirm applies the destination's answer to the publishes from first to last, and returns how many were open.
func (w *window) confirm(first, last uint64, taken bool) (n int) {
	for _, b := range w.sent {
		if b.first > last {
			break
		}
		for i := max(first, b.first+uint64(b.scanned)) - b.first; i <= last-b.first && i < uint64(len(b.messages)); i++ {
			if !b.messages[i].settled {
				w.settle(b, int(i), taken)
				n++
			}
		}
		for b.scanned < len(b.messages) && b.messages[b.scanned].settled {
			b.scanned++
		}
	}
	w.sent = slices.DeleteFunc(w.sent, func(b *batch) bool {
		done := b.open == 0
		if done {
			b.release()
		}
		return done
	})
	return n
}

func (w *window) settle(b *batch, i int, taken bool) {
	m := &b.messages[i]
	m.settled = true
	b.open--
	if taken {
		w.settled = append(w.settled, m.tag)
		if m.returned {
			w.rejected[m.tag] = true
		}
		w.held -= len(b.message(i))
		w.retries.backoff = 0 // a queue that has room for some is being read
		return
	}
	w.retries.refuse(b, i)
}

// appendAcks appends the acknowledgements of the first count settled messages.
func (w *window) appendAcks(b []byte, count int, source wire) []byte {
	encode := func(b []byte, tags []uint64, oldest bool) []byte {
		b, tags = w.withoutRejected(b, tags, source) // first, because an acknowledgement may cover all earlier tags
		if len(tags) == 0 {
			return b
		}
		return source.appendAcks(b, tags, oldest)
	}
	slices.Sort(w.settled)
	n := 0
	for n < count && w.settled[n] == w.open[n] {
		n++
	}
	if n > 0 {
		b = encode(b, w.open[:n], true)
		w.open = slices.Delete(w.open, 0, n)
	}
	if rest := w.settled[n:count]; len(rest) > 0 {
		b = encode(b, rest, false)
		w.open = slices.DeleteFunc(w.open, func(tag uint64) bool { _, found := slices.BinarySearch(rest, tag); return found })
	}
	w.settled = slices.Delete(w.settled, 0, count)
	w.acknowledged += uint64(count)
	return b
}
