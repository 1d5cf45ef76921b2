package task

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/internal/plumbing/budget"
)

const (
	// maxHeld limits the held frames of a connection, in bytes. On a small node the limit is 1/heldShare of its memory.
	maxHeld   = 1 << 20
	heldShare = 1024
	// frameOverhead is the memory of a held frame besides its bytes.
	frameOverhead = 48
)

// Host is the connection of a Scheduler.
type Host interface {
	// Post makes the reader call f. Any goroutine may call it.
	Post(f func())
	// Start is Scheduler.Start with what the connection adds to a task.
	Start(channel uint16, work func() error) error
	// Idle blocks the reader until it has run some posted functions, or FinishAll.
	Idle()
	// HandleHeld handles a frame that was held.
	HandleHeld(frame []byte) error
	// Passes reports whether a held frame may be handled while the reader is blocked.
	Passes(frame []byte) bool
}

// Scheduler runs the tasks of one connection. protocol.Scheduler documents the methods that codecs use. Only the reader
// and its tasks may call it. Host and Pool must be set before the first Start.
type Scheduler struct {
	Host Host
	Pool *Pool

	current    *task            // the task that runs and may be suspended, or nil
	lines      map[uint16]*line // the channels that have a task or held frames
	tails      map[uint16]Tail  // of channels without a line
	ready      []uint16         // channels with held frames whose tasks have ended
	unlaunched []*task          // suspended tasks whose waits have not begun
	held       int              // bytes
	due        bool             // a task that had waited has ended since the last Replay
	err        error            // of the first such task that failed
	passing    bool             // replayPassing is posted or running
	closed     bool
	draining   atomic.Bool

	mu    sync.Mutex
	ended []*wait // guarded by mu: the waits that resumeEnded will find

	expected expected
}

// line is the state of a channel that waits.
type line struct {
	task   *task // nil once it has ended
	frames [][]byte
}

type task struct {
	*coroutine // nil once it has ended

	s        *Scheduler
	work     func() error
	channels []uint16
	wait     *wait // nil unless it is suspended
	err      error

	// Most tasks have one channel and one wait, which need no allocations of their own.
	firstChannel [1]uint16
	firstWait    wait
}

func (t *task) perform() {
	defer keepStack()
	t.s.join(t.firstChannel[0])
	t.err = t.work()
}

// keepStack adds a task's stack to its panic. iter.Pull repeats the panic in the reader, whose stack lacks the faulty line.
func keepStack() {
	fault := recover()
	if fault != nil {
		panic(fmt.Sprintf("%v\n\nin a task, %s", fault, debug.Stack()))
	}
}

// wait is one call of Suspend or Expect. It is never reused, because ended may still list it.
type wait struct {
	task          *task
	block, cancel func()         // of Suspend
	request       Request        // of Expect, like the next three
	flush         func()         // writes the task's output
	claimed       atomic.Bool    // by its Signal or by a goroutine, whichever ends it
	late          bool           // that was the goroutine
	over          sync.WaitGroup // done when the wait has ended
}

func (t *task) newWait() *wait {
	w := &t.firstWait
	if w.task != nil {
		w = new(wait)
	}
	w.task = t
	w.over.Add(1)
	return w
}

// Start runs work until it ends or is suspended.
func (s *Scheduler) Start(channel uint16, work func() error) error {
	t := &task{s: s, work: work, firstChannel: [1]uint16{channel}}
	t.channels, t.coroutine = t.firstChannel[:0], s.Pool.coroutine(t)
	s.step(t)
	return t.err
}

// step runs t until it ends or is suspended.
func (s *Scheduler) step(t *task) {
	outer := s.current
	s.current, t.wait = t, nil
	t.wait, _ = t.next()
	s.current = outer
	if t.wait != nil {
		s.unlaunched = append(s.unlaunched, t)
		return
	}
	s.Pool.coroutines.put(t.coroutine)
	t.coroutine = nil
	for _, channel := range t.channels {
		l := s.lines[channel]
		l.task = nil
		if len(l.frames) == 0 {
			delete(s.lines, channel)
		} else {
			s.ready = append(s.ready, channel)
		}
	}
}

// resume continues the task of w, unless that has happened already.
func (s *Scheduler) resume(w *wait) {
	t := w.task
	if t.wait != w {
		return
	}
	s.step(t)
	if t.wait == nil {
		s.due, s.err = true, cmp.Or(s.err, t.err)
	}
}

// InTask reports whether the caller may Suspend.
func (s *Scheduler) InTask() bool { return s.current != nil }

// Suspend returns when block has run on another goroutine. cancel, which may be nil, is called if the reader cannot go on
// without the task. After Close nothing would resume the task, so it waits in place.
func (s *Scheduler) Suspend(block, cancel func()) {
	if !s.closed {
		w := s.current.newWait()
		w.block, w.cancel = block, cancel
		s.current.yield(w)
		return
	}
	if cancel != nil {
		cancel()
	}
	block()
}

// Launch begins the waits of the tasks that were suspended since the last call. They share a sync or a write. The reader
// calls it before it blocks for long.
func (s *Scheduler) Launch() {
	for _, t := range s.unlaunched {
		w, others := t.wait, len(s.lines) > 1
		if w.request != nil {
			s.send(w)
			continue
		}
		s.Pool.run(func() {
			w.block()
			s.end(w, others)
		})
	}
	clear(s.unlaunched)
	s.unlaunched = s.unlaunched[:0]
}

// end has the reader resume the task of w. One sync or reply usually ends many waits. If they have goroutines, the first
// yields to the others before it wakes the reader, which Go would run next, so that all their replies share a write.
func (s *Scheduler) end(w *wait, yield bool) {
	w.over.Done()
	s.mu.Lock()
	s.ended = append(s.ended, w)
	first := len(s.ended) == 1
	s.mu.Unlock()
	if !first {
		return
	}
	if yield {
		runtime.Gosched()
	}
	s.Host.Post(s.resumeEnded)
}

func (s *Scheduler) resumeEnded() {
	s.mu.Lock()
	ended := s.ended
	s.ended = nil
	s.mu.Unlock()
	for _, w := range ended {
		s.resume(w)
	}
}

// AsReader runs f outside the current task, if any. It is for work on the whole connection, which must not be suspended.
func (s *Scheduler) AsReader(f func()) {
	outer := s.current
	s.current = nil
	f()
	s.current = outer
}

// Suspended reports whether a channel is in the middle of a task that is not running.
func (s *Scheduler) Suspended(channel uint16) bool {
	l := s.lines[channel]
	return l != nil && l.task != nil && l.task.wait != nil
}

// Join finishes the suspended task of a channel, and gives the channel to the current task, if any.
func (s *Scheduler) Join(channel uint16) {
	if s.current != nil || len(s.lines)+len(s.tails) > 0 { // inlined, because every settlement passes here
		s.join(channel)
	}
}

func (s *Scheduler) join(channel uint16) {
	s.finish(channel)
	if s.current == nil {
		return
	}
	if s.lines == nil {
		s.lines = map[uint16]*line{}
	}
	if s.lines[channel] == nil {
		s.lines[channel] = new(line)
	}
	if l := s.lines[channel]; l.task == nil {
		l.task = s.current
		l.task.channels = append(l.task.channels, channel)
	}
}

// finish blocks until a channel has no suspended task and no tail.
func (s *Scheduler) finish(channel uint16) {
	for s.Suspended(channel) {
		t := s.lines[channel].task
		s.Launch()
		if t.wait.cancel != nil {
			t.wait.cancel()
		}
		t.wait.over.Wait()
		s.resume(t.wait)
	}
	s.finishTail(channel)
}

// FinishAll blocks until no task is suspended, and no tail is left.
func (s *Scheduler) FinishAll() {
	for channel := range s.lines {
		s.finish(channel)
	}
	for channel := range s.tails {
		s.finishTail(channel)
	}
}

// Close finishes the suspended tasks, and drops the held frames.
func (s *Scheduler) Close() {
	s.FinishAll()
	for channel, l := range s.lines {
		l.frames = nil
		if l.task == nil {
			delete(s.lines, channel)
		}
	}
	s.held, s.closed = 0, true
}

// Busy reports whether frames have to be passed to Hold.
func (s *Scheduler) Busy() bool { return s.Working() || s.anyTail() }

// Working reports whether a channel Waits, or Replay is Due.
func (s *Scheduler) Working() bool { return len(s.lines) > 0 || s.due }

// Alone reports whether at most one channel Waits, and no other task has just ended.
func (s *Scheduler) Alone() bool { return len(s.lines) <= 1 && !s.due }

// Due reports whether a task has ended since the last Replay.
func (s *Scheduler) Due() bool { return s.due }

// Waits reports whether a channel has a task or held frames.
func (s *Scheduler) Waits(channel uint16) bool { return s.lines[channel] != nil }

// Held returns the memory of the held frames, in bytes.
func (s *Scheduler) Held() int { return s.held }

// Hold keeps a copy of a frame if its channel Waits, or has a tail whose reply is due.
func (s *Scheduler) Hold(channel uint16, frame []byte) (held bool, err error) {
	size := len(frame) + frameOverhead
	fits := func() bool { return s.held+size <= budget.Fit(maxHeld, heldShare) }
	for {
		err = s.startTail(channel) // in a later round, the last of its held frames may have left one
		if err != nil || !s.Waits(channel) {
			return false, err
		}
		if fits() {
			break
		}
		err = s.RunUntil(func() bool { return !s.Waits(channel) || fits() })
		if err != nil {
			return false, err
		}
	}
	l := s.lines[channel]
	l.frames = append(l.frames, slices.Clone(frame))
	s.held += size
	return true, nil
}

// Drain waits for all tasks and tails, and replays all frames.
func (s *Scheduler) Drain() (err error) {
	s.draining.Store(true)
	defer s.draining.Store(false)
	for err == nil && s.Busy() {
		err = s.startTails()
		if err == nil {
			err = s.RunUntil(func() bool { return !s.Working() })
		}
	}
	return err
}

// Draining reports whether the reader is in Drain, so that a wait without a timeout should give up. Any goroutine may call it.
func (s *Scheduler) Draining() bool { return s.draining.Load() }

// RunUntil resumes tasks and replays frames until done returns true.
func (s *Scheduler) RunUntil(done func() bool) (err error) {
	for err == nil && !done() {
		if !s.due {
			s.Launch()
			s.Host.Idle()
		}
		err = s.Replay()
	}
	return err
}

// Replay handles the held frames of each channel, up to the next that has to wait.
func (s *Scheduler) Replay() error {
	for len(s.ready) > 0 && s.err == nil {
		channel := s.ready[0]
		l := s.lines[channel]
		if l == nil || l.task != nil {
			s.ready = s.ready[1:]
			continue
		}
		s.replayFirst(channel)
	}
	s.ready, s.due = nil, false
	return s.err
}

// replayFirst handles the first held frame of a channel.
func (s *Scheduler) replayFirst(channel uint16) {
	l := s.lines[channel]
	frame := l.frames[0]
	l.frames[0], l.frames = nil, l.frames[1:]
	s.held -= len(frame) + frameOverhead
	if len(l.frames) == 0 {
		delete(s.lines, channel)
	}
	err := s.Host.HandleHeld(frame)
	s.err = cmp.Or(s.err, err)
}

// PostPassing is for a blocked reader, which runs posted functions but cannot Replay. It posts the replay of the frames
// that pass: they may be the acknowledgements that end the wait. The next Replay returns an error.
func (s *Scheduler) PostPassing() {
	if !s.passing && slices.ContainsFunc(s.ready, s.passes) {
		s.passing = true
		s.Host.Post(s.replayPassing)
	}
}

func (s *Scheduler) replayPassing() {
	for _, channel := range s.ready {
		for s.passes(channel) {
			s.replayFirst(channel)
		}
	}
	s.passing = false
}

func (s *Scheduler) passes(channel uint16) bool {
	l := s.lines[channel]
	return s.err == nil && l != nil && l.task == nil && s.Host.Passes(l.frames[0])
}
