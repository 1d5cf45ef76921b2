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

// reserveShare is the inverse of the part of a limit that the reserves of all nodes add to it.
const reserveShare = 10

// reserve is the room above a full space for workers: publishers whose acknowledgements would wait behind a held
// publish. Without it, a virtual host whose consumers publish their results would stay full for ever.
type reserve struct {
	space
	used    atomic.Bool // a worker has drawn on it since the space became full
	of      int64       // the space's limit; guarded by Quotas.mu
	ceiling int64       // in bytes; likewise
}

// follow is like measured, for the limit of the space below. The ceiling moves with the stored bytes until the
// reserve is first used, because other publishers may have overshot the limit.
func (r *reserve) follow(stored, limit int64, nodes int, mayBeLow bool) {
	if stored < limit && !mayBeLow || limit != r.of {
		r.of = limit
		r.used.Store(false)
	}
	switch {
	case limit <= 0 || limit > math.MaxInt64/2:
		r.ceiling = limit
	case !r.used.Load():
		r.ceiling = max(stored, limit) + limit/int64(reserveShare*nodes)
	}
	r.measured(stored, r.ceiling, nodes, mayBeLow)
}
