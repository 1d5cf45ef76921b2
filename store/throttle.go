package store

import (
	"time"

	"amqpd/internal/plumbing/budget"
)

// throttleSize is the number of unwritten bytes at which Throttle blocks. The limit is lower with little
// memory, and at most one segment, because disk space is reserved in segments.
const throttleSize = 32 << 20

// The unwritten log and its cached tail each get at most this share of the memory limit.
const (
	unwrittenShare = 16
	tailShare      = 8
)

func (s *Store) maxUnwritten() int {
	return budget.Fit(min(throttleSize, s.o.SegmentSize), unwrittenShare)
}

// keepsUp reports whether the disk is close enough behind the appends to take more.
func (s *Store) keepsUp() bool { return s.unwritten() < uint64(s.maxUnwritten()) }

// unwritten returns the bytes that have been appended and not written.
func (s *Store) unwritten() uint64 {
	written := s.committer.written.Load() // first, so that it cannot have passed the end
	return uint64(s.log.end()) - written
}

// ReleaseMemory empties the cache of the log's tail, and spills the transient messages. It is for a memory
// alarm, when no publisher calls Throttle.
func (s *Store) ReleaseMemory() {
	s.log.evict(0, s.committer.evictable())
	if !s.Full() && s.transient.spill.budget.Load() > 0 {
		s.transient.spillDownTo(chunkSize)
	}
}

// Full reports whether the disk is almost full, so that publishers are throttled.
func (s *Store) Full() bool { return s.compactor.low.Load() }

// Throttle applies back pressure to publishers. It first spills transient messages while they exceed
// Options.TransientMemory. It then blocks while the disk is too far behind the appends or is almost
// full. Call it before a batch of publishes, with no locks held. The append methods themselves never
// block, so that acknowledgements, which free space, always get through.
func (s *Store) Throttle() { s.ThrottleTelling(func() {}) }

// ThrottleTelling is like Throttle, but calls full once if it has to wait for disk space.
func (s *Store) ThrottleTelling(full func()) {
	s.AwaitDisk()
	room := func() bool { return !s.Full() && s.keepsUp() || s.unthrottled.Load() }
	if s.Full() && !room() {
		full()
		s.throttleUntil(room)
	}
}

// AwaitDisk is Throttle without the wait for space, which only AwaitRoom lets a caller end.
func (s *Store) AwaitDisk() {
	if !s.Full() { // keep the remaining space for the log
		s.transient.relieve()
	}
	if !s.keepsUp() {
		s.throttleUntil(func() bool { return s.keepsUp() || s.Full() || s.unthrottled.Load() })
	}
}

func (s *Store) throttleUntil(done func() bool) {
	start := time.Now()
	s.stats.throttling.Add(1)
	s.Kick()
	s.committer.waitUntil(done)
	s.stats.throttling.Add(-1)
	s.stats.throttled.Add(uint64(time.Since(start)))
}

// Admit keeps commits short. It blocks a publisher that is about to append n > 0 bytes while the disk has enough to do,
// unless the publisher has only a small part in that. Call it before Throttle, and call Appended afterwards.
// publisher is only compared.
func (s *Store) Admit(publisher any, n int) {
	admitted := s.committer.window.Admit(publisher, n)
	if admitted == nil {
		return
	}
	start := time.Now()
	s.stats.throttling.Add(1)
	s.Kick()
	<-admitted
	s.stats.throttling.Add(-1)
	s.stats.throttled.Add(uint64(time.Since(start)))
}

// Appended follows Admit, with the same publisher and n. logged is false if nothing was appended after all.
func (s *Store) Appended(publisher any, n int, logged bool) {
	var end LSN
	if logged {
		end = s.End()
	}
	s.committer.window.Sent(publisher, n, uint64(end))
	if s.stats.throttling.Load() > 0 { // others wait for the commit of these bytes
		s.Kick()
	}
}

// Pace is Throttle for work that frees space, and so must not wait for any. It blocks only while the disk is
// too far behind.
func (s *Store) Pace() {
	if !s.Full() {
		s.transient.relieve()
	}
	if !s.keepsUp() {
		s.Kick()
		s.committer.waitUntil(func() bool { return s.keepsUp() || s.unthrottled.Load() })
	}
}

// Unthrottle makes all current and future calls of Throttle return immediately. It is for shutdown,
// when goroutines must not wait for disk space.
func (s *Store) Unthrottle() {
	s.unthrottled.Store(true)
	s.committer.wakeWaiters()
}
