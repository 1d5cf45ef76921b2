package stream

import (
	"maps"
	"slices"
	"time"
)

// A replica can outlive its stream, so that the deletion can be undone. This file has what the owner of such a replica needs.

// Freeze keeps the replica as it is, after the last append. Retention removes nothing any more, whatever is configured later. No
// leader will cut the records that replication has not committed, so they are committed as soon as they are durable.
func (l *Log) Freeze() {
	l.mu.Lock()
	l.retention, l.oversized, l.frozen = Retention{-1, -1, -1}, nil, true
	l.mu.Unlock()
	l.OnRemoval(func() {})
	l.Allow(Unlimited)
}

// Number returns the replica's queue number in the store.
func (l *Log) Number() uint64 { return l.number }

// Erase is Delete, but it waits until the store's log says that the replica is dropped. Whatever the caller writes to the store
// afterwards is durable only together with that. It must not be called before Set.RecoveryDone.
func (l *Log) Erase() {
	l.Delete()
	for s := l.set; s.find(l.number) == l && !s.mover.failed.Load(); {
		select {
		case <-s.stop:
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// Unclaimed returns the numbers of the replicas that Log has not been called for, in order. It may be called only before RecoveryDone.
func (s *Set) Unclaimed() []uint64 {
	s.opening.Lock()
	defer s.opening.Unlock()
	r := s.recovery
	found := maps.Clone(r.folders)
	for _, number := range s.store.Unclaimed() { // a young replica has only its tail
		if r.has(number) {
			found[number] = true
		}
		s.store.Disclaim(number)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(n uint64) bool { return r.dropped[n] || s.find(n) != nil })
}
