package quota

import (
	"sync"
	"time"
)

// Shares of a pool's limit, as divisors.
const (
	reserveShare = 4  // is kept for modest clients
	modestShare  = 64 // a client that has taken less is modest
	measureShare = 16 // may be admitted between two measurements
)

// A measurement is good for minAge, or for ageFactor times as long as it took, up to maxAge.
const (
	minAge    = time.Second
	maxAge    = 10 * time.Second
	ageFactor = 200
)

// Source is the state that a Pool limits. Both results are in bytes.
type Source interface {
	Limit() int64   // 0 means none
	Measure() int64 // may be slow, and must not call the Pool
}

// Pool admits the growth of one Source. The zero value is ready to use, and it is safe for concurrent use.
type Pool struct {
	mu       sync.Mutex
	measured int64 // bytes
	admitted int64 // bytes since that measurement
	staleAt  time.Time
	refused  uint64
}

// Account is one client's record with a Pool, in bytes.
type Account struct {
	Taken   int64 // all that it was ever admitted
	Pending int64 // the part that a measurement cannot see yet; the caller maintains it
}

// Admit reports whether a client may add size bytes, and counts them if so.
func (p *Pool) Admit(s Source, a *Account, size int64) bool {
	limit := s.Limit()
	if limit == 0 {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh(s, limit)
	if a.Taken+size > limit/modestShare {
		limit -= limit / reserveShare
	}
	if p.measured+max(p.admitted, a.Pending)+size > limit {
		p.refused++
		return false
	}
	p.admitted += size
	a.Taken += size
	return true
}

// Usage returns the bytes in use, and the number of refusals so far.
func (p *Pool) Usage(s Source) (used int64, refused uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh(s, s.Limit())
	return p.measured + p.admitted, p.refused
}

// Invalidate makes the next call measure again, after much of the state has ended.
func (p *Pool) Invalidate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.staleAt = time.Time{}
}

// refresh measures s if that is due. REQUIRES mu.
func (p *Pool) refresh(s Source, limit int64) {
	began := time.Now()
	if began.Before(p.staleAt) && p.admitted <= limit/measureShare {
		return
	}
	p.measured, p.admitted = s.Measure(), 0
	p.staleAt = began.Add(max(minAge, min(ageFactor*time.Since(began), maxAge)))
}
