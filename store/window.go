package store

import (
	"iter"
	"time"

	"amqpd/internal/plumbing/disk"
)

// Upcoming yields the positions and body sizes of messages, in the order in which they will be read.
type Upcoming = iter.Seq2[Pos, uint32]

const (
	// A window's first fetch has windowFirst messages. The number doubles up to windowMost, unless a fetch needs
	// windowMisses reads from the disk: its first message waits for all of them.
	windowFirst  = 32
	windowMost   = 2048
	windowMisses = 64
)

// Resident reports whether reading the message at p, to which the caller has a reference, needs no file. That can
// change at any time, so a caller whose read must not fail uses Reader.Keep.
func (s *Store) Resident(p Pos) bool {
	if p.Transient() {
		return s.transient.spill.bytes.Load() == 0 || s.transient.at(p.segment()).out.Load() == nil
	}
	g := s.segments.get(p.segment())
	if g == nil {
		return true // the read fails at once
	}
	chunks := g.chunks.Load()
	return chunks != nil && (*chunks)[0].base <= p.offset()
}

// Window holds the next messages of one queue in memory, for an owner that must not wait for the disk. The owner uses
// a message only if it is Resident or the window Has it. Otherwise it calls Fill, and goes on when that is done.
// A message that cannot be read now stays out of the window, so the owner calls Fill again. The window paces that.
//
// A Window is not safe for concurrent use. Has and Read also work on a nil one.
type Window struct {
	// Scattered means that the owner jumps through its messages, and soon comes back for their neighbours. A read from the disk then
	// brings the surroundings into the page cache.
	Scattered bool

	s            *Store
	older, newer *fetch // finished
	pending      *fetch
	most, extra  int  // for the next fetch
	last         bool // nothing was worth reading ahead of newer

	failure      error // of the last fetch, or nil
	failingSince time.Time
}

// NewWindow returns an empty window. Call Close at the end.
func (s *Store) NewWindow() *Window {
	s.fetches.windows.Add(1)
	return &Window{s: s, most: windowFirst, extra: usualExtra}
}

// Close releases the window's memory, and abandons a Fill.
func (w *Window) Close() {
	w.older.release()
	w.newer.release()
	w.pending.release()
	w.older, w.newer, w.pending = nil, nil, nil
	w.s.fetches.windows.Add(-1)
}

// Has reports whether Read has the message at p, or knows that it is Lost.
func (w *Window) Has(p Pos) bool {
	_, it := w.find(p)
	return it != nil
}

func (w *Window) find(p Pos) (*fetch, *fetchItem) {
	if w == nil {
		return nil, nil
	}
	if it := w.newer.find(p); it != nil {
		return w.newer, it
	}
	return w.older, w.older.find(p)
}

// Read is r.Read, but takes the message from the window if it is there.
func (w *Window) Read(r *Reader, p Pos) ([]byte, error) {
	f, it := w.find(p)
	if it == nil {
		return r.Read(p)
	}
	if r.c != it.c {
		r.release()
		if it.c != nil && it.c.hold() {
			r.c = it.c
		}
	}
	err := it.err
	it.err = nil // the message may be repaired before the next attempt
	f.used++
	return it.payload, err
}

// Failing returns for how long and why the owner's next message has been unreadable, or a nil error.
func (w *Window) Failing() (time.Duration, error) {
	if w.failure == nil {
		return 0, nil
	}
	return time.Since(w.failingSince), w.failure
}

// Reach returns the most messages that Fill looks at.
func (w *Window) Reach() int { return 3 * w.most }

// Filling reports whether a Fill has begun, and Advance has not taken over its messages yet.
func (w *Window) Filling() bool { return w.pending != nil }

// Filled reports whether a Fill is done, so that Advance succeeds.
func (w *Window) Filled() bool { return w.pending != nil && w.pending.finished.Load() }

// Low reports whether it is time to read ahead.
func (w *Window) Low() bool {
	return w.pending == nil && !w.last && w.newer != nil && 2*w.newer.used >= len(w.newer.items)
}

// Fill begins to read the first upcoming messages that are not in memory, and calls done from another goroutine when
// it has. needed means that the owner waits for that. Otherwise Fill may decide to do nothing. The caller has a
// reference to the messages during the call, and the window must not be Filling.
func (w *Window) Fill(upcoming Upcoming, needed bool, done func()) {
	if w.choose(upcoming, needed) {
		w.s.fetches.start(w.pending, done)
	}
}

// choose sets up the next fetch, and reports whether there is one.
func (w *Window) choose(upcoming Upcoming, needed bool) bool {
	for _, held := range []**fetch{&w.older, &w.newer} {
		if f := *held; f != nil && f.used >= len(f.items) {
			f.release()
			*held = nil
		}
	}
	f, share, left := &fetch{s: w.s, extra: w.extra, scattered: w.Scattered}, w.s.fetches.share(), w.Reach()
	for p, size := range upcoming {
		if left--; left < 0 || len(f.items) == w.most {
			break
		}
		if w.s.Resident(p) || w.newer.find(p) != nil {
			continue
		}
		bytes := int(size) + w.extra
		if f.expected+bytes > share && (len(f.items) > 0 || !needed) {
			break
		}
		if f.items == nil {
			f.first, f.items = p, make([]fetchItem, 0, min(w.most, share/bytes+1))
		}
		f.items, f.expected = append(f.items, fetchItem{pos: p, size: size}), f.expected+bytes
	}
	w.last = len(f.items) == 0
	if w.last && !needed {
		return false
	}
	f.oversized = f.expected > max(share, mergeGap)
	failing, _ := w.Failing()
	f.pause = disk.RetryPause(failing)
	f.owners.Store(2)
	f.eachSegment(w.s.Retain)
	w.pending = f
	return true
}

// Advance makes the messages of a Fill available, in place of the oldest. It reports whether one was done.
func (w *Window) Advance() bool {
	if !w.Filled() {
		return false
	}
	f := w.pending
	w.older.release()
	w.older, w.newer, w.pending = w.newer, f, nil
	w.noteFailure(f.failure.Load())
	switch {
	case f.misses > 2*windowMisses:
		w.most = max(w.most/2, windowFirst)
	case f.misses < windowMisses && len(f.items) == w.most:
		w.most = min(2*w.most, windowMost)
	}
	w.extra = usualExtra
	for i := range f.items {
		w.extra = max(w.extra, len(f.items[i].payload)-int(f.items[i].size)+usualExtra/4)
	}
	return true
}

// failureLogPause is the least time between two log lines about failed fetches, of however many windows.
const failureLogPause = 10 * time.Second

// noteFailure records the outcome of a fetch.
func (w *Window) noteFailure(err *error) {
	if err == nil {
		w.failure = nil
		return
	}
	now := time.Now()
	if w.failure == nil {
		w.failingSince = now
	}
	w.failure = *err
	logged := &w.s.fetches.failureLogged
	last := logged.Load()
	if now.UnixNano()-last >= int64(failureLogPause) && logged.CompareAndSwap(last, now.UnixNano()) {
		w.s.logger.Error("the disk cannot be read: the messages are kept, and their queues wait", "err", *err)
	}
}

// expected is the list of messages that a Reader is about to read.
type expected struct {
	window *Window
	list   []expectedMessage
}

type expectedMessage struct {
	pos  Pos
	size uint32
}

// Expect announces messages that the caller is about to Read, in that order, though it may skip some. Those that need
// the disk are then read many at a time. The caller must keep its reference to each until it has read that or a later
// one, or has called Done or Expect.
func (r *Reader) Expect(upcoming Upcoming) {
	if r.expected != nil {
		r.expected.list = nil
	}
	for p, size := range upcoming {
		if r.s.Resident(p) {
			continue
		}
		if r.expected == nil {
			r.expected = &expected{window: r.s.NewWindow()}
		}
		r.expected.list = append(r.expected.list, expectedMessage{p, size})
	}
}

// load reports whether the window has p. If p is expected, it first reads p and the messages behind it.
func (e *expected) load(p Pos) bool {
	w := e.window
	if has := w.Has(p); has || w.s.Resident(p) {
		return has
	}
	for i := range e.list {
		if e.list[i].pos == p {
			e.list = e.list[i:]
			w.choose(e.upcoming, true)
			w.pending.run()
			w.pending.finished.Store(true)
			w.pending.release()
			w.Advance()
			break
		}
	}
	return w.Has(p)
}

func (e *expected) upcoming(yield func(Pos, uint32) bool) {
	for _, m := range e.list {
		if !yield(m.pos, m.size) {
			return
		}
	}
}

// Messages returns the upcoming messages of a list, whose elements of describes. A position of 0 is left out.
func Messages[T any](list []T, of func(*T) (Pos, uint32)) Upcoming {
	return func(yield func(Pos, uint32) bool) {
		for i := range list {
			if p, size := of(&list[i]); p != 0 && !yield(p, size) {
				return
			}
		}
	}
}

// Message returns the position and the body size of e's message, as Messages needs them.
func (e *Entry) Message() (Pos, uint32) { return e.Pos, e.Size }
