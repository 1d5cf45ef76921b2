package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// sleeper simulates a machine that can be suspended: its uptime jumps while the monotonic clock does
// not.
type sleeper struct {
	boot  time.Time
	slept atomic.Int64
}

func newSleeper() *sleeper                 { return &sleeper{boot: time.Now()} }
func (s *sleeper) suspend(d time.Duration) { s.slept.Add(int64(d)) }
func (s *sleeper) uptime() time.Duration   { return time.Since(s.boot) + time.Duration(s.slept.Load()) }

func TestClock_SuspensionEndsTheLease(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		machine := newSleeper()
		with := func(c *Config) { c.Expect, c.uptime = 3, machine.uptime }
		nodes := []*testNode{w.start("a", with), w.start("b", with), w.start("c", with)}
		w.ready(nodes...)
		leased := func() bool { return nodes[0].Leased() && nodes[1].Leased() && nodes[2].Leased() }
		w.until("leases", leased)
		synctest.Wait()
		machine.suspend(15 * time.Second)
		for _, n := range nodes { // the leader and the followers
			if n.Leased() || n.LeaseUntil().After(time.Now()) {
				t.Errorf("%s has a lease for %v more", n.config.Name, time.Until(n.LeaseUntil()))
			}
		}
		w.until("new leases", leased)
	})
}

// A heartbeat sent before a suspension grants no lease, even if its answer is read afterwards.
func TestClock_AnswerFromBeforeSuspension(t *testing.T) {
	machine := newSleeper()
	s := newSession(newClock(machine.uptime), func() heartbeat { return heartbeat{} })
	beat := s.next()
	machine.suspend(time.Minute)
	s.answered(answer{Seq: beat.Seq})
	if s.leased(0) {
		t.Error("the process has a lease")
	}
}

func TestClock_LeaseResumesAfterSuspension(t *testing.T) {
	machine := newSleeper()
	s := newSession(newClock(machine.uptime), func() heartbeat { return heartbeat{} })
	for range 2 {
		s.answered(answer{Seq: s.next().Seq})
	}
	if at := s.leaseResumed(); !at.IsZero() {
		t.Errorf("a lease that never expired has resumed at %v", at)
	}
	machine.suspend(time.Minute)
	woke := time.Now()
	s.answered(answer{Seq: s.next().Seq})
	if at := s.leaseResumed(); at.Before(woke) {
		t.Errorf("the lease has resumed at %v, before %v", at, woke)
	}
}

// A node does not bootstrap if it was suspended after the others yielded to it.
func TestClock_SuspensionEndsTheYield(t *testing.T) {
	machine := newSleeper()
	f := &formation{
		clock: newClock(machine.uptime), prepare: func() error { return nil }, bootstrap: func() error { return nil },
		ask: func(context.Context, string, question) (*reply, error) {
			machine.suspend(yieldTime)
			return &reply{}, nil
		},
	}
	if err := f.try(t.Context(), []*reply{{}}); !errors.Is(err, errAgain) {
		t.Errorf("%v", err)
	}
}

// The broker identifies a lease by its end time, so that time must not depend on when the clocks are
// read.
func TestClock_SystemTimeIsStable(t *testing.T) {
	c := newClock(systemUptime)
	first := c.time(time.Second)
	for range 1000 {
		if again := c.time(time.Second); !again.Equal(first) {
			t.Fatalf("the time has moved by %v", again.Sub(first))
		}
	}
}

// A cluster forms, keeps its leases and fails over with intercontinental latency.
func TestLongRoundTrip(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		w.network.Delay = 175 * time.Millisecond // each way
		a, b, c := w.three()
		leader := w.leader(a, b, c)
		rest := others(leader, a, b, c)
		rest[0].propose(t, "before")
		// The first renewal that needs the new voters may have to connect to them, which takes most of a lease here.
		pass(leaseTime)
		for range 100 {
			if pass(70 * time.Millisecond); !rest[1].Leased() {
				t.Fatal("a follower has no lease")
			}
		}
		leader.kill()
		rest[1].propose(t, "after")
	})
}
