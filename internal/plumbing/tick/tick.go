package tick

import "time"

// Until returns the time until the next multiple of interval on the wall clock. However that clock is set, the result is
// above 0 and at most interval.
func Until(interval time.Duration) time.Duration {
	now := time.Now()
	return interval - now.Sub(now.Truncate(interval))
}

// Next returns a channel that receives after Until(interval).
func Next(interval time.Duration) <-chan time.Time { return time.After(Until(interval)) }
