package store

import "slices"

// waitingCall is a waiter without a goroutine.
type waitingCall struct {
	done func() bool
	f    func()
}

// released reports whether a waiter may go on: done returns true, or the committer has failed or exited.
func (c *committer) released(done func() bool) bool {
	return done() || c.failed.Load() != nil || c.over.Load()
}

// waitUntil blocks until done returns true or the committer has failed or exited. done is evaluated
// after each commit.
func (c *committer) waitUntil(done func() bool) {
	c.waiters.n.Add(1)
	defer c.waiters.n.Add(-1)
	c.waiters.Lock()
	defer c.waiters.Unlock()
	for !c.released(done) {
		c.waiters.cond.Wait()
	}
}

// callWhen calls f once, when waitUntil would return.
func (c *committer) callWhen(done func() bool, f func()) {
	c.waiters.n.Add(1) // before done is evaluated, so that a later commit finds the call
	c.waiters.Lock()
	if !c.released(done) {
		c.waiters.calls = append(c.waiters.calls, waitingCall{done, f})
		c.waiters.Unlock()
		return
	}
	c.waiters.Unlock()
	c.waiters.n.Add(-1)
	f()
}

// wakeWaiters lets all waiters evaluate their conditions.
func (c *committer) wakeWaiters() {
	if c.waiters.n.Load() == 0 {
		return
	}
	due := make([]func(), 0, 8)
	c.waiters.Lock()
	c.waiters.cond.Broadcast()
	c.waiters.calls = slices.DeleteFunc(c.waiters.calls, func(call waitingCall) bool {
		released := c.released(call.done)
		if released {
			due = append(due, call.f)
		}
		return released
	})
	c.waiters.Unlock()
	c.waiters.n.Add(-int32(len(due)))
	for _, f := range due {
		f()
	}
}
