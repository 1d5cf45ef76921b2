package retry

// The pauses between attempts, in milliseconds.
const (
	Brief = 50     // after progress
	Soon  = 200    // the most after a new letter has joined
	First = 1000   // after a failure; it doubles with each further one
	Max   = 30_000 // where the doubling ends
)

// Pause returns the pause that follows one of last ms. transient means that the obstacle is about to go.
func Pause(last int64, progress, transient bool) int64 {
	switch {
	case progress:
		return Brief
	case transient:
		return min(2*last, First)
	}
	return min(max(2*last, First), Max)
}

// Short is the length up to which a list is cheap to sweep.
const Short = 512

// Sweep is the progress through a list of letters without a route. R identifies a state of the routes, and is
// never zero.
type Sweep[R comparable] struct {
	Next int // index of the next letter to try

	begun R // of the sweep in progress, or zero
	swept R // with these routes, all letters of the list have failed
}

// Active reports whether a sweep is in progress.
func (s *Sweep[R]) Active() bool { return s.begun != *new(R) }

// Begin starts a sweep of n letters, unless one is in progress, or they are many and would fail as before.
func (s *Sweep[R]) Begin(routes R, n int) {
	if !s.Active() && (n <= Short || routes != s.swept) {
		s.begun = routes
	}
}

// Advance passes the letters that have failed in an attempt, after which the list has n.
func (s *Sweep[R]) Advance(failed, n int) {
	if !s.Active() {
		return
	}
	s.Next += failed
	if s.Next >= n {
		*s = Sweep[R]{swept: s.begun}
	}
}

// Untried notes that a letter has joined the list which may have a route.
func (s *Sweep[R]) Untried() { s.swept = *new(R) }

// Abort ends a sweep early. The next one starts from the oldest letter.
func (s *Sweep[R]) Abort() { *s = Sweep[R]{} }

// Precedes reports whether a new letter should wait for a sweep of the n older ones. They may have a route by now,
// and it would overtake them. A long list is not worth that wait.
func (s *Sweep[R]) Precedes(routes R, n int) bool { return n <= Short && routes != s.swept }
