package clientrate

// Usage tracks when a queue was last active and how long messages waited although it had consumers. It
// is updated once per operation.
type Usage struct {
	Active  int64 // unix ms of the last operation, or of the queue's start
	waited  int64 // total ms with both ready messages and consumers, up to since
	since   int64 // unix ms
	waiting bool  // that has been the case from since until now

	// The current measuring window began at from, when waited was before.
	from, before int64
	last         float64 // capacity in the previous window
}

// usageWindow is the shortest window over which capacity is measured, in milliseconds.
const usageWindow = 5000

// Note records an operation that ended at now. waiting means that it left ready messages although
// there are consumers.
func (u *Usage) Note(now int64, waiting bool) {
	u.settle(now)
	u.Active, u.waiting = now, waiting
}

// settle advances waited to now.
func (u *Usage) settle(now int64) {
	if u.waiting {
		u.waited += max(now-u.since, 0)
	}
	u.since = now
}

// Capacity returns the share of the last window in which a new message could have been delivered
// immediately. It starts a new window if the current one is long enough.
func (u *Usage) Capacity(now int64) float64 {
	u.settle(now)
	if u.from == 0 {
		u.from, u.before, u.last = now, u.waited, 1
		if u.waiting {
			u.last = 0
		}
		return u.last
	}
	if span := now - u.from; span >= usageWindow {
		u.last = 1 - min(float64(u.waited-u.before)/float64(span), 1)
		u.from, u.before = now, u.waited
	}
	return u.last
}
