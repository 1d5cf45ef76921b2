package tenant

import (
	"math"
	"sync"
	"sync/atomic"
)

// An allowance is 1/roomShare of a node's part of the room, and at least 1/limitShare of the limit.
const (
	roomShare  = 2
	limitShare = 100
)

// space is this node's view of one max-stored-bytes. It allows nothing before its first measurement.
type space struct {
	allowance atomic.Int64 // bytes that may be published before the next measurement

	mu       sync.Mutex
	limit    int64
	full     bool
	outdated bool          // the limit has changed since the last measurement
	changed  chan struct{} // closed when publishers should look again; nil while none waits
}

// check returns nil if a publisher may go on, and otherwise a channel to wait for.
func (s *space) check() (changed <-chan struct{}, full bool, limit int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.allowance.Load() > 0 {
		return nil, false, s.limit
	}
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed, s.full && !s.outdated, s.limit
}

// measured renews the allowance, and reports whether the space has just become full. A negative
// limit means none. If stored may be too low, a full space stays so until its limit changes.
func (s *space) measured(stored, limit int64, nodes int, mayBeLow bool) (filled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	full := limit >= 0 && stored >= limit || s.full && mayBeLow && limit == s.limit
	filled = full && !s.full
	s.limit, s.full = limit, full
	switch {
	case full:
		s.allowance.Store(0)
	case limit < 0:
		s.allowance.Store(math.MaxInt64)
	default:
		s.allowance.Store(max((limit-stored)/int64(roomShare*nodes), limit/limitShare, 1))
	}
	if s.changed != nil && (filled || s.outdated || !full) {
		close(s.changed)
		s.changed = nil
	}
	s.outdated = false
	return filled
}

// expect makes publishers wait for a measurement if the last one was for another limit.
func (s *space) expect(limit int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outdated = limit != s.limit; s.outdated {
		s.allowance.Store(0)
	}
}
