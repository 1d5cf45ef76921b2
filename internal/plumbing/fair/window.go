package fair

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// Target is the default time that bytes spend in flight on a saturated path. It covers two commits: the one
	// that is running, and their own.
	Target = 44 * time.Millisecond
	// latencyFactor times the latency of the unloaded path is the least target, so that a disk with slow syncs or a
	// distant node keeps most of its throughput.
	latencyFactor = 8
	// slowestByte is the time for a byte on a very slow path, of 20 MB/s. What it does not explain is latency.
	slowestByte = 50 * time.Nanosecond
	// latencyStep is the most that one observation adds to a small latency.
	latencyStep = 500 * time.Microsecond
	// nearlyEmpty is the number of bytes in flight up to which a batch of any size is admitted.
	nearlyEmpty = 64 << 10

	minSize   = 512 << 10 // bytes
	minShare  = 8 << 10   // bytes that a sender may have in flight however many others there are
	openSlack = 2 << 20   // bytes beyond the size at which Open refuses everybody, since any sender may send a lot

	// A path is stalled once it completes nothing for minStall more than expected, or for maxStall.
	minStall = 200 * time.Millisecond
	maxStall = 3 * time.Second
)

// Window limits the bytes in flight on one path. K identifies a sender. Positions on the path only grow, and have
// any unit. The zero value is ready to use, and safe for concurrent use.
type Window[K comparable] struct {
	// Target replaces the default if it is not zero. Set it before use.
	Target time.Duration

	mu       sync.Mutex
	inFlight int       // bytes admitted and not done
	bySender map[K]int // the same by sender, without zeros
	flights  []flight[K]
	done     uint64 // position
	line     []waiter[K]
	stalled  bool
	watchdog *time.Timer // sets stalled; runs while line is not empty

	size    int           // bytes that the path completes in the target time
	latency time.Duration // of the unloaded path
	sample  sample
}

// flight is what one call of Sent has reported.
type flight[K comparable] struct {
	sender   K
	bytes    int
	position uint64
	at       time.Time
}

type waiter[K comparable] struct {
	sender   K
	bytes    int
	admitted chan struct{}
}

// sample is the measurement of throughput that is under way.
type sample struct {
	own, all int           // completed bytes: those that were admitted, and all that are known
	busy     time.Duration // time with bytes in flight
	upTo     time.Time     // end of the time that busy covers
}

// Admit asks to send n bytes, which must be more than 0. It returns nil if the sender may go ahead, and otherwise a
// channel that is closed once it may. Sent must follow.
func (w *Window[K]) Admit(sender K, n int) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.admits(sender, n) {
		w.count(sender, n)
		return nil
	}
	admitted := make(chan struct{})
	w.line = append(w.line, waiter[K]{sender, n, admitted})
	if len(w.line) == 1 {
		w.watch()
	}
	return admitted
}

// Sent reports that n admitted bytes are in flight until the path reaches position. Position 0 means that they were
// not sent after all.
func (w *Window[K]) Sent(sender K, n int, position uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if position > w.done {
		w.flights = append(w.flights, flight[K]{sender, n, position, time.Now()})
		return
	}
	w.count(sender, -n)
	w.release()
}

// Open reports whether a sender may send more. Open and Add replace Admit and Sent for a caller that serves many
// senders, and so cannot wait. It asks again after Done.
func (w *Window[K]) Open(sender K) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.admits(sender, 0) && w.inFlight < max(w.size, minSize)+openSlack
}

// Add is Sent for bytes that did not pass Admit.
func (w *Window[K]) Add(sender K, n int, position uint64) {
	w.mu.Lock()
	w.count(sender, n)
	w.mu.Unlock()
	w.Sent(sender, n, position)
}

// Done reports that the path has completed everything up to position.
func (w *Window[K]) Done(position uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.flights) > 0 && w.flights[0].position <= position {
		w.noteLatency(time.Since(w.flights[0].at), w.inFlight)
	}
	w.complete(position, 0)
}

// Committed is Done for a log: a path whose positions are bytes, which also carries bytes that were not admitted, and
// which may delay what nobody waits for. took is the time that it worked on this step.
func (w *Window[K]) Committed(position uint64, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if position <= w.done {
		return
	}
	bytes := int(position - cmp.Or(w.done, position))
	own := w.complete(position, bytes)
	w.noteLatency(took, max(bytes, own))
}

// The methods below require mu.

func (w *Window[K]) admits(sender K, n int) bool {
	if len(w.line) == 0 && w.fits(n) {
		return true
	}
	share := max(w.size, minSize) / (len(w.bySender) + len(w.line) + 1)
	return w.bySender[sender]+n <= max(share/2, minShare)
}

func (w *Window[K]) fits(n int) bool {
	return w.inFlight <= nearlyEmpty || w.inFlight+n/2 <= max(w.size, minSize) || w.stalled
}

func (w *Window[K]) count(sender K, n int) {
	if w.bySender == nil {
		w.bySender = map[K]int{}
	}
	w.inFlight += n
	if sum := w.bySender[sender] + n; sum > 0 {
		w.bySender[sender] = sum
	} else {
		delete(w.bySender, sender)
	}
}

func (w *Window[K]) target() time.Duration {
	return max(cmp.Or(w.Target, Target), latencyFactor*w.latency)
}

// noteLatency lets the latency fall at once and rise slowly, because most delays are not the path's own.
func (w *Window[K]) noteLatency(took time.Duration, bytes int) {
	if excess := took - time.Duration(bytes)*slowestByte - w.latency; excess > 0 {
		w.latency += min(excess/2, max(w.latency/8, latencyStep))
	}
	w.latency = min(w.latency, took)
}

// complete ends the flights up to position, and returns their bytes. all is the number of bytes that the path has
// completed, if known.
func (w *Window[K]) complete(position uint64, all int) (own int) {
	w.done, w.stalled = max(w.done, position), false
	if len(w.flights) == 0 {
		return 0
	}
	began := w.flights[0].at
	w.flights = slices.DeleteFunc(w.flights, func(f flight[K]) bool {
		if f.position <= position {
			own += f.bytes
			w.count(f.sender, -f.bytes)
		}
		return f.position <= position
	})
	w.measure(began, own, all)
	w.release()
	return own
}

// measure adds completed bytes to the sample, and resizes the window once that is long enough. A window that is too
// small for the path is completed in less than the target time, and so grows.
func (w *Window[K]) measure(began time.Time, own, all int) {
	s, now, target := &w.sample, time.Now(), w.target()
	s.busy += min(now.Sub(began), now.Sub(s.upTo))
	s.own, s.all, s.upTo = s.own+own, s.all+all, now
	size := max(w.size, minSize)
	if s.busy < target && s.own < size {
		return
	}
	bytes := max(s.own, s.all/2) // traffic that bypasses the window must not starve the rest
	measured := float64(bytes) * float64(target) / float64(max(s.busy, 1))
	w.size = (3*size + int(min(measured, float64(8*size)))) / 4
	*s = sample{upTo: now}
}

// release admits the waiting senders that fit.
func (w *Window[K]) release() {
	if len(w.line) == 0 {
		return
	}
	n := 0
	for ; n < len(w.line) && w.fits(w.line[n].bytes); n++ {
		w.count(w.line[n].sender, w.line[n].bytes)
		close(w.line[n].admitted)
	}
	w.line = slices.Delete(w.line, 0, n)
	if len(w.line) == 0 {
		w.watchdog.Stop()
	} else if n > 0 {
		w.watch()
	}
}

// watch restarts the watchdog.
func (w *Window[K]) watch() {
	expected := w.target() * time.Duration(w.inFlight/max(w.size, minSize)+1)
	timeout := min(minStall+2*expected, maxStall)
	if w.watchdog != nil {
		w.watchdog.Reset(timeout)
		return
	}
	w.watchdog = time.AfterFunc(timeout, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.stalled = true
		w.release()
	})
}
