package cluster

import "sync"

// notifier wakes all goroutines that are waiting for a change.
type notifier struct {
	mu sync.Mutex
	ch chan struct{}
}

// next returns a channel that the next notify closes. Call it before checking the condition.
func (b *notifier) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// notify wakes all waiters.
func (b *notifier) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}
