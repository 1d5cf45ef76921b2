package stream

import (
	"sync/atomic"

	"amqpd/store"
)

// mark says that the records before end are durable when the store is durable up to lsn.
type mark struct {
	lsn store.LSN
	end uint64
}

// Logged reports that the appends so far are in the store's log, so that they become durable with its
// current end. The caller must not hold the store's lock. If a reader waits, Logged asks for a sync.
func (l *Log) Logged() {
	st := l.set.store
	l.mu.Lock()
	end, cuts := l.end.position, l.cuts
	known := end == l.durable || len(l.marks) > 0 && end == l.marks[len(l.marks)-1].end
	l.mu.Unlock()
	if known || l.deleted.Load() {
		return
	}
	lsn := st.End()

	l.mu.Lock()
	if cuts != l.cuts { // end may now name records that were appended after lsn
		l.mu.Unlock()
		l.Logged()
		return
	}
	l.marks = append(l.marks, mark{lsn, end})
	if !l.waiting {
		l.waiting = true
		l.set.await(l)
	}
	watched := len(l.watchers) > 0
	l.mu.Unlock()
	if durable := st.Durable(); durable >= lsn { // the committer may have missed the mark
		l.reach(durable, false)
	} else if watched {
		st.Kick()
	}
}

// await lists a log for Durable.
func (s *Set) await(l *Log) {
	s.mu.Lock()
	s.waiting = append(s.waiting, l)
	s.anyWaiting.Store(true)
	s.mu.Unlock()
}

// Durable commits the records that have become durable, and wakes their watchers. Call it from
// store.Options.Durable, before any confirm is sent. It does not block.
func (s *Set) Durable(lsn store.LSN) {
	if !s.anyWaiting.Load() {
		return
	}
	s.mu.Lock()
	logs := s.waiting
	s.waiting, s.spare = s.spare, nil
	s.anyWaiting.Store(false)
	s.mu.Unlock()
	for _, l := range logs {
		l.reach(lsn, true)
	}
	clear(logs)
	s.mu.Lock()
	s.spare = logs[:0]
	s.mu.Unlock()
}

// reach applies the marks up to lsn. unlisted says that the caller has taken l from Set.waiting.
func (l *Log) reach(lsn store.LSN, unlisted bool) {
	l.mu.Lock()
	n := 0
	for _, m := range l.marks {
		if m.lsn <= lsn {
			l.durable = max(l.durable, m.end)
		} else {
			l.marks[n] = m
			n++
		}
	}
	l.marks = l.marks[:n]
	if unlisted {
		if l.waiting = n > 0; l.waiting {
			l.set.await(l)
		}
	}
	l.advanceAndUnlock()
}

// Allow reports replication's commit: the position before which no record can be cut any more. A lower
// value than before has no effect.
func (l *Log) Allow(position uint64) {
	l.mu.Lock()
	l.allowed = max(l.allowed, position)
	l.advanceAndUnlock()
}

// advanceAndUnlock raises the commit as far as it may go, releases mu and wakes the watchers.
func (l *Log) advanceAndUnlock() {
	to := min(l.durable, l.allowed)
	if to <= l.commit.position || l.deleted.Load() {
		l.mu.Unlock()
		return
	}
	weight := int64(0)
	for l.commit.position < to {
		it := l.item(l.commit.position)
		weight += it.weight()
		l.commit.add(it)
		l.load.add(it)
	}
	l.load.commit(l.set.limits.busy)
	l.addMovable(weight)

	var few [8]*Watcher
	woken := few[:0]
	for i := len(l.watchers) - 1; i >= 0; i-- {
		if w := l.watchers[i]; w.offset < l.commit.offset {
			woken = append(woken, w)
			l.unwatch(i)
		}
	}
	l.mu.Unlock()
	wake(woken)
}

// Watcher waits for messages of one Log at a time.
type Watcher struct {
	// Wake is called once for each successful Watch, without a lock of the Log. It must not block.
	Wake func()

	offset uint64
	index  atomic.Int32 // in Log.watchers, if it is there
}

func wake(watchers []*Watcher) {
	for _, w := range watchers {
		w.Wake()
	}
}

// Watch arranges for w to be woken when a message at or after offset is committed, or the replica is
// deleted. It reports false, and does nothing, if that has already happened. Watching again before w
// is woken only changes the offset.
func (l *Log) Watch(w *Watcher, offset uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < l.commit.offset || l.deleted.Load() {
		return false
	}
	if w.offset = offset; !l.watched(w) {
		w.index.Store(int32(len(l.watchers)))
		l.watchers = append(l.watchers, w)
	}
	return true
}

// Unwatch cancels Watch. A call of Wake that was already due may still follow.
func (l *Log) Unwatch(w *Watcher) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.watched(w) {
		l.unwatch(int(w.index.Load()))
	}
}

func (l *Log) watched(w *Watcher) bool {
	i := int(w.index.Load())
	return i < len(l.watchers) && l.watchers[i] == w
}

// unwatch removes a watcher by moving the last one to its place. The caller holds mu.
func (l *Log) unwatch(i int) {
	last := len(l.watchers) - 1
	l.watchers[i] = l.watchers[last]
	l.watchers[i].index.Store(int32(i))
	l.watchers[last] = nil
	l.watchers = l.watchers[:last]
}
