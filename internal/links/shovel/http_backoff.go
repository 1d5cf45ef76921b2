package shovel

import (
	"context"
	"sync"
	"time"
)

// The pause after a failed request doubles from firstPause to longestPause.
const firstPause, longestPause = 500 * time.Millisecond, time.Minute

// pauseAfterFailures returns the pause after a number of failures in a row, from 1.
func pauseAfterFailures(n int) time.Duration { return min(firstPause<<min(n-1, 16), longestPause) }

// backoff makes a whole shovel wait while its endpoint is unavailable. After each pause one request, the probe, finds out whether
// the endpoint is back. The waiting messages take turns as the probe, so one that always times out does not hold up the others.
type backoff struct {
	turn chan struct{} // has an element while a message is the probe, or waits to be it

	mu       sync.Mutex
	failures int       // guarded by mu: 0 while the endpoint is available
	until    time.Time // guarded by mu: the time of the next probe
}

func (b *backoff) state() (failures int, until time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failures, b.until
}

// await returns when a request may be made, or the context has ended. After a probe, the caller must call endProbe.
func (b *backoff) await(ctx context.Context) (probe bool) {
	if failures, _ := b.state(); failures == 0 {
		return false
	}
	select {
	case b.turn <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	for {
		failures, until := b.state() // a late answer to an earlier request may extend the pause
		if failures > 0 && !time.Now().Before(until) {
			return true
		}
		if failures == 0 || !sleep(ctx, time.Until(until)) {
			<-b.turn
			return false
		}
	}
}

func (b *backoff) endProbe() { <-b.turn }

// record takes note of an answer. The requests that were under way when the pause began neither double it nor end it.
func (b *backoff) record(a answer, probe bool, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !a.unavailable() {
		if probe && !now.Before(b.until) {
			b.failures = 0
		}
		return
	}
	pause := a.retryAfter
	if probe || b.failures == 0 {
		b.failures++
		pause = max(pause, pauseAfterFailures(b.failures))
	}
	if until := now.Add(pause); until.After(b.until) {
		b.until = until
	}
}
