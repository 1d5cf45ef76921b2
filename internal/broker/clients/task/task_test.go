package task

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// reader is a Host that logs its frames. The frame "wait" starts a task of channel 1.
type reader struct {
	Scheduler
	posted chan func()
	log    []string
}

func newReader() *reader {
	r := &reader{posted: make(chan func(), 16)}
	r.Host, r.Pool = r, new(Pool)
	return r
}

func (r *reader) Post(f func()) { r.posted <- f }
func (r *reader) Idle()         { (<-r.posted)() }

func (r *reader) Passes([]byte) bool { return false }

func (r *reader) HandleHeld(frame []byte) error {
	if string(frame) != "wait" {
		r.log = append(r.log, strings.TrimSpace(string(frame)))
		return nil
	}
	return r.Start(1, func() error {
		r.Suspend(func() {}, nil)
		r.log = append(r.log, "waited")
		return nil
	})
}

func (r *reader) read(t *testing.T, channel uint16, frames ...string) {
	t.Helper()
	for _, frame := range frames {
		held, err := r.Hold(channel, []byte(frame))
		if err == nil && !held {
			err = r.HandleHeld([]byte(frame))
		}
		if err != nil || r.Held() > maxHeld {
			t.Fatalf("%v with %d bytes held", err, r.Held())
		}
	}
}

func (r *reader) endsWith(t *testing.T, want string) {
	t.Helper()
	err := r.Drain()
	if got := strings.Join(r.log, " "); err != nil || got != want || r.Busy() || r.Held() != 0 {
		t.Errorf("got %q, want %q; %v, busy %t, %d bytes held", got, want, err, r.Busy(), r.Held())
	}
}

func TestOnlyTheWaitingChannelIsHeld(t *testing.T) {
	r := newReader()
	r.read(t, 1, "wait", "a", "wait", "b")
	r.read(t, 2, "other")
	r.endsWith(t, "other waited a waited b")
}

func TestHeldFramesAreBounded(t *testing.T) {
	r, half := newReader(), strings.Repeat(" ", maxHeld/2)
	r.read(t, 1, "wait", "a"+half, "wait", "b"+half, "c"+half+half)
	r.endsWith(t, "waited a waited b c")
}

func TestJoinFinishesATaskAndTakesItsChannel(t *testing.T) {
	r := newReader()
	r.read(t, 1, "wait", "a")
	_ = r.Start(2, func() error {
		r.Join(1)
		r.Suspend(func() {}, nil)
		r.log = append(r.log, "both")
		return nil
	})
	r.endsWith(t, "waited both a")
}

func TestCloseCancelsWaitsAndDropsFrames(t *testing.T) {
	r, cancelled := newReader(), make(chan struct{})
	r.read(t, 1, "wait", "a")
	_ = r.Start(2, func() error {
		r.Suspend(func() { <-cancelled }, func() { close(cancelled) })
		return nil
	})
	r.Close()
	r.endsWith(t, "waited")
}

func TestLateErrorEndsTheReplay(t *testing.T) {
	r, broken := newReader(), errors.New("broken")
	_ = r.Start(1, func() error {
		r.Suspend(func() {}, nil)
		return broken
	})
	r.read(t, 1, "a")
	if err := r.Drain(); !errors.Is(err, broken) || len(r.log) > 0 {
		t.Errorf("%v after %q", err, r.log)
	}
}

// A closing connection runs no posted functions, so nothing would resume the task.
func TestTaskEndsAfterTheJoinedOneHasClosed(t *testing.T) {
	r := newReader()
	_ = r.Start(1, func() error {
		r.Suspend(func() {}, nil)
		r.Close()
		return nil
	})
	_ = r.Start(2, func() error {
		r.Join(1)
		cancelled := make(chan struct{})
		r.Suspend(func() { <-cancelled }, func() { close(cancelled) })
		return nil
	})
	if r.Waits(2) {
		t.Error("a task is suspended after Close")
	}
}

// request is a Request made of functions.
type request struct {
	signal      *Signal
	send, await func()
}

func (r request) Await() { r.await() }

func (r request) Send() *Signal {
	r.send()
	return r.signal
}

func TestExpect(t *testing.T) {
	for _, row := range []struct {
		name         string
		answer, took time.Duration // answer is 0 for one during send
		fires        bool
	}{
		{"at once", 0, 0, true},
		{"soon", time.Millisecond, time.Millisecond, true},
		{"at the timeout", signalTimeout, signalTimeout, true},
		{"late", time.Minute, time.Minute, true},
		{"an early failure", time.Millisecond, signalTimeout, false},
		{"a late failure", time.Minute, time.Minute, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, blocks := newReader(), 0
				work := func() error {
					var signal Signal
					done := make(chan struct{})
					answer := func() {
						close(done)
						if row.fires {
							signal.Fire()
						}
					}
					send := answer
					if row.answer > 0 {
						send = func() { time.AfterFunc(row.answer, answer) }
					}
					await := func() {
						<-done
						blocks++
					}
					r.Expect(request{signal: &signal, send: send, await: await}, func() {})
					r.log = append(r.log, "answered")
					return nil
				}
				began := time.Now()
				_ = r.Start(1, work)
				r.read(t, 1, "a")
				r.read(t, 2, "other")
				r.endsWith(t, "other answered a")
				_ = r.Start(1, work)
				r.Close()
				_ = r.Start(1, work)
				took := time.Since(began)
				time.Sleep(time.Hour)
				if blocks != 3 || took != 2*row.took+row.answer { // after Close it waits in place
					t.Errorf("three waits took %v, and called block %d times", took, blocks)
				}
			})
		})
	}
}

func faultyMethod() error { panic("the fault") }

func TestPanicKeepsItsStack(t *testing.T) {
	defer func() {
		text, _ := recover().(string)
		if !strings.HasPrefix(text, "the fault") || !strings.Contains(text, "task.faultyMethod") {
			t.Errorf("the panic says %q", text)
		}
	}()
	_ = newReader().Start(1, faultyMethod)
}
