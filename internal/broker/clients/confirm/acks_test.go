package confirm

import (
	"sync/atomic"
	"testing"
)

// countingWaiter counts its calls, and those in which one of its counters was still incomplete.
type countingWaiter struct {
	acks         []*Acks
	calls, early atomic.Int32
}

func (w *countingWaiter) Acknowledged() {
	w.calls.Add(1)
	for _, a := range w.acks {
		if !a.Complete() {
			w.early.Add(1)
		}
	}
}

func TestEndAll_TellsEachConnectionOnceOfAllItsBatches(t *testing.T) {
	waiters := make([]countingWaiter, 5*WritesPerGoroutine)
	internal, unfinished := NewAcks(nil), NewAcks(nil)
	unfinished.Left.Add(1)
	unfinished.Waiter = &waiters[0]
	list := []*Acks{internal}
	for i := range waiters {
		for range 3 {
			a := NewAcks(nil)
			a.Waiter = &waiters[i]
			waiters[i].acks = append(waiters[i].acks, a)
			list = append(list, a)
		}
	}
	EndAll(append(list, unfinished))
	for i := range waiters {
		if w := &waiters[i]; w.calls.Load() != 1 || w.early.Load() != 0 {
			t.Errorf("connection %d was told %d times, and %d of its batches were incomplete then", i, w.calls.Load(), w.early.Load())
		}
	}
	if !internal.Complete() || unfinished.Complete() {
		t.Errorf("complete: the counter without a connection %t, the counter that expects two acks %t", internal.Complete(), unfinished.Complete())
	}
}
