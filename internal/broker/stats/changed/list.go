package changed

import (
	"math"
	"sync"
	"sync/atomic"

	"amqpd/internal/plumbing/linkedlist"
)

// List is safe for concurrent use, and its lock is a leaf. The zero value is empty.
type List[T any] struct {
	visits atomic.Uint64 // the epoch is one more; written under mu

	mu    sync.Mutex
	marks linkedlist.List[*Mark[T]] // guarded by mu
}

// Mark is an object's place in a List. The list's lock guards all writes to it.
type Mark[T any] struct {
	stamp  atomic.Uint64 // the epoch of the last change; the maximum after Forget
	link   linkedlist.Link[*Mark[T]]
	object T
}

// Touch records a change. It must follow the change, or share a lock with it that visitors take.
func (l *List[T]) Touch(m *Mark[T], object T) {
	if m.stamp.Load() > l.visits.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.stamp.Load() <= l.visits.Load() {
		m.stamp.Store(l.visits.Load() + 1)
		m.object = object
		l.marks.MoveToFront(&m.link, m)
	}
}

// Forget removes an object for good.
func (l *List[T]) Forget(m *Mark[T]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m.stamp.Store(math.MaxUint64)
	l.marks.Remove(&m.link)
}

// Since appends the objects that changed at or after cursor to list, and returns it with the next cursor. The first is 0.
func (l *List[T]) Since(cursor uint64, list []T) ([]T, uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for m := range l.marks.All {
		if m.stamp.Load() < cursor {
			break
		}
		list = append(list, m.object)
	}
	return list, l.visits.Add(1) + 1
}
