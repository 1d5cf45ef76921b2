package stream

import (
	"cmp"
	"slices"
	"time"
)

// Retention limits a stream. A negative field is not set.
type Retention struct {
	MaxBytes     int64 // size of all records
	MaxAge       int64 // in milliseconds
	SegmentBytes int64 // size at which the leader begins a new segment
}

// Retention removes only whole segments, so the limits also decide when a segment ends.
const (
	defaultSegmentBytes = 500_000_000
	segmentsInMaxBytes  = 8
	minSegmentBytes     = 1 << 20 // unless SegmentBytes is set
	segmentsInMaxAge    = 4
	overshoot           = 16 << 20 // bytes by which its last record may take a segment beyond its size
	minSegmentAge       = 1000     // milliseconds
)

func (r Retention) segmentBytes() int64 {
	switch {
	case r.SegmentBytes >= 0:
		return r.SegmentBytes
	case r.MaxBytes >= 0:
		return min(max(r.MaxBytes/segmentsInMaxBytes, minSegmentBytes), defaultSegmentBytes)
	}
	return defaultSegmentBytes
}

// Configure sets the limits, which apply at once. A leader must then ask for its Deadline again.
func (l *Log) Configure(r Retention) { l.ConfigureKeeping(r, nil) }

// ConfigureKeeping is Configure, but what a lowered limit removes at once goes to keeper, unless that is nil (lowering.go).
func (l *Log) ConfigureKeeping(r Retention, keeper Keeper) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.retention != r && !l.frozen {
		l.noteOversized(r)
		l.noteLowering(r, keeper)
		l.retention = r
		if len(l.segments) > 1 {
			l.enqueue()
		}
	}
	l.configured = true
}

// noteOversized marks the newest segment for an early end if it has grown under a higher limit than that of r. The
// next append would end it too, but a disk alarm allows none. The caller holds mu.
func (l *Log) noteOversized(r Retention) {
	g, was := l.last(), l.retention.MaxBytes
	lowered := l.oversized == g || was < 0 || r.MaxBytes < was
	if !l.configured { // the limit before this start is not known
		lowered = g.bytes-overshoot > r.segmentBytes()
	}
	l.oversized = nil
	if lowered && r.MaxBytes >= 0 && g.bytes > r.MaxBytes {
		l.oversized, g.outgrown = g, true
	}
}

// OnRemoval sets a function that is called, without a lock, after retention has removed segments.
func (l *Log) OnRemoval(f func()) { l.onRemoval.Store(&f) }

// Deadline returns the time, in Unix milliseconds, at which the leader must call Tick, or 0. It can
// change with each append.
func (l *Log) Deadline() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if deadline := l.deadline(); deadline != 0 {
		return max(deadline, l.copiedUntil.Load())
	}
	return 0
}

// noteChunkAhead records that the newest chunk has a later time than now.
func (l *Log) noteChunkAhead(now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.last()
	g.aheadAt = cmp.Or(g.aheadAt, now)
}

func (l *Log) deadline() int64 {
	first := l.last().firstTime
	if at := l.last().aheadAt; at != 0 {
		first = min(first, at)
	}
	switch {
	case first == 0 || l.deleted.Load():
		return 0
	case l.oversized == l.last():
		return first
	case l.retention.MaxAge < 0:
		return 0
	}
	return first + max(l.retention.MaxAge/segmentsInMaxAge, minSegmentAge)
}

// Tick begins a new segment if the Deadline has passed, so that retention can empty a quiet stream.
// Call Logged afterwards.
func (l *Log) Tick(to Appender, now int64) {
	l.mu.Lock()
	epoch, deadline := l.epoch, l.deadline()
	l.mu.Unlock()
	if deadline != 0 && now >= max(deadline, l.copiedUntil.Load()) {
		l.beginSegment(to, epoch, l.end.offset, l.end.jumps)
	}
}

// segmentDue reports whether the next record belongs in a new segment. The caller holds mu.
func (l *Log) segmentDue(now int64) bool {
	g, limit := l.last(), l.retention.segmentBytes()
	if g.firstTime == 0 { // stored offsets and queries alone do not justify tiny files
		limit = max(limit, minSegmentBytes)
	}
	deadline := l.deadline()
	return g.bytes >= limit || deadline != 0 && now >= deadline
}

// expire removes the oldest segments while they exceed the limits, and returns them. A segment goes
// only when the next one's head is synced, because recovery needs a head. timed says that time alone
// may make another segment expire.
func (l *Log) expire(now int64) (removed []*segment, timed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, _ := l.expired(now, hasFile); n > 0 {
		removed = l.removeOldest(n)
	}
	return removed, l.retention.MaxAge >= 0 && len(l.segments) > 1
}

// remnant says what must stay of a segment that exceeds the size limit.
type remnant struct {
	bytes  int64 // that the limit leaves for it
	newest bool  // it has the stream's newest chunk, which stays whatever its size
}

// expired counts the oldest segments that exceed the limits and whose successor is ready. keep is not nil if the next
// one does too, but has to be split first. The caller holds mu.
func (l *Log) expired(now int64, ready func(next *segment) bool) (n int, keep *remnant) {
	r, committed := l.retention, l.bytes
	if len(l.segments) == 1 || r.MaxBytes < 0 && r.MaxAge < 0 {
		return 0, nil
	}
	for p := l.commit.position; p < l.end.position; p++ {
		committed -= int64(l.item(p).size)
	}
	for i := len(l.segments) - 1; i > 0 && l.segments[i].seenAt.IsZero(); i-- {
		l.segments[i].seenAt = time.Now()
	}
	for ; n+1 < len(l.segments) && ready(l.segments[n+1]); n++ {
		g := l.segments[n]
		newest := g.end.time
		if end := l.segments[n+1].first; end > l.synced.position {
			newest = l.item(end - 1).time
		}
		committed -= g.bytes
		if r.MaxAge >= 0 && max(now-newest, l.segments[n+1].seenFor()) > r.MaxAge {
			continue
		}
		after, left := l.segments[n+1].ordinal, r.MaxBytes-committed
		switch {
		case r.MaxBytes < 0 || g.bytes <= left:
			return n, nil
		case after == g.ordinal: // it has no messages
		case after == l.ordinal(l.end.offset) && !g.single:
			return n, &remnant{left, true}
		case after >= l.ordinal(l.commit.offset): // no later message is committed
			return n, nil
		case left > 0 && (g.outgrown || g.bytes/2 > max(r.segmentBytes(), minSegmentBytes)):
			return n, &remnant{left, false}
		}
	}
	return n, nil
}

// seenFor returns the milliseconds since seenAt. The caller holds Log.mu.
func (g *segment) seenFor() int64 {
	if g.seenAt.IsZero() { // a split has put it between older segments
		g.seenAt = time.Now()
	}
	return time.Since(g.seenAt).Milliseconds()
}

// ExpiredMessages returns the number of messages that retention has removed from this node's replicas since Open.
func (s *Set) ExpiredMessages() uint64 { return s.expiredMessages.Load() }

// removeOldest takes n segments out of the log. The caller holds mu.
func (l *Log) removeOldest(n int) (removed []*segment) {
	removed = slices.Clone(l.segments[:n])
	l.set.expiredMessages.Add(l.segments[n].ordinal - l.segments[0].ordinal)
	for _, g := range removed {
		l.bytes -= g.bytes
		g.gone.Store(true)
	}
	l.segments = slices.Delete(l.segments, 0, n)
	l.epochs = slices.Delete(l.epochs, 0, l.epochIndex(l.segments[0].first-1))
	return removed
}
