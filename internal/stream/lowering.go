package stream

import (
	"errors"
	"time"

	"amqpd/internal/plumbing/steady"
)

// A lowered limit may be a mistake, so the segments that it removes at once can go to a Keeper instead of being deleted.
//
// Retention takes those segments out of the stream as usual, but in several steps, because the newest segment has to be ended
// and perhaps split. Their files wait in the stream's folder until the stream fits its limits. Then the mover renames them into
// the folder of a new replica, at the moment at which it would have deleted them. To the stream a rename is a deletion, so a
// crash leaves the stream as it would without a Keeper. The next start finds the renamed files as an unclaimed replica.

const (
	// ageGrace is the time, in milliseconds, within which a segment must reach a lowered age limit to count as removed at once.
	ageGrace = 3000
	// longestLowering ends the wait for a stream that cannot end its newest segment, for example because it has too few replicas.
	longestLowering = time.Minute
)

// Keeper takes what a lowered limit removes from a stream. The mover calls its methods, without a lock.
type Keeper interface {
	// HasRoom reports whether the Keeper would take that much now. After the answer false, the segments are deleted.
	HasRoom(messages uint64, bytes int64) bool
	// Number returns a queue number that the store has never had.
	Number() uint64
	// Keep takes over a frozen replica that has the removed messages at their offsets. If it returns false, the replica is deleted.
	Keep(removed *Log) bool
}

// lowering collects the segments that a lowered limit removes.
type lowering struct {
	keeper Keeper

	// Log.mu guards these fields.
	end      uint64    // the stream's end when the limit was lowered
	horizon  int64     // segments that are too old at this time belong to the lowering; 0 unless the age limit was lowered
	deadline time.Time // see longestLowering

	// These fields belong to the mover.
	segments []*segment // consecutive, oldest first
	hasEnded bool
}

func isLowered(limit, was int64) bool { return limit >= 0 && (was < 0 || limit < was) }

// noteLowering begins or prolongs a lowering, if r has a lower limit than the stream had so far. The caller holds mu.
func (l *Log) noteLowering(r Retention, keeper Keeper) {
	byAge := isLowered(r.MaxAge, l.retention.MaxAge)
	if keeper == nil || !l.configured || l.deleted.Load() || (!byAge && !isLowered(r.MaxBytes, l.retention.MaxBytes)) {
		return
	}
	if l.lowering == nil {
		l.lowering = &lowering{keeper: keeper}
		l.set.lowerings.Add(1)
	}
	l.lowering.end, l.lowering.deadline = l.end.position, time.Now().Add(longestLowering)
	if byAge {
		l.lowering.horizon = steady.Now().UnixMilli() + ageGrace
	}
	l.enqueue()
}

// removesMore reports whether retention is about to remove further segments for a lowering. The caller holds mu.
func (l *Log) removesMore(w *lowering) bool {
	oldest := l.segments[0]
	if oldest.first >= w.end || time.Now().After(w.deadline) {
		return false
	}
	if oldest == l.last() { // the leader has to end it first
		isTooOld := l.retention.MaxAge >= 0 && w.horizon-l.end.time > l.retention.MaxAge
		return l.deadline() != 0 && (l.oversized == oldest || isTooOld)
	}
	n, keep := l.expired(max(steady.Now().UnixMilli(), w.horizon), func(*segment) bool { return true })
	return n > 0 || keep != nil
}

// followLowering ends the lowering of l once the stream fits its limits, or as soon as the disk needs the space. It reports
// whether the lowering goes on.
func (m *mover) followLowering(l *Log) bool {
	l.mu.Lock()
	w := l.lowering
	goesOn := w != nil && l.removesMore(w)
	if !goesOn {
		l.lowering = nil
	}
	l.mu.Unlock()
	if w == nil {
		return false
	}
	if len(w.segments) > 0 && (!w.keeper.HasRoom(w.size()) || m.short) {
		w.segments, goesOn = nil, false
		l.endLowering()
	}
	if !goesOn {
		w.conclude(m.s)
	}
	if !goesOn && len(w.segments) > 0 {
		m.savedAt = time.Time{} // the files wait for the next checkpoint, and a user waits for the files
	}
	return goesOn
}

// endLowering ends the lowering of l early, if there is one. Only the mover may call it.
func (l *Log) endLowering() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lowering != nil {
		l.lowering.conclude(l.set)
		l.lowering = nil
	}
}

// conclude lets the mover dispose of the lowering's segments.
func (w *lowering) conclude(s *Set) {
	if !w.hasEnded && len(w.segments) == 0 {
		s.lowerings.Add(-1)
	}
	w.hasEnded = true
}

// AwaitKeepers waits, for at most some time, until the Keepers have what lowered limits remove at once.
func (s *Set) AwaitKeepers(most time.Duration) {
	deadline := time.Now().Add(most)
	for s.lowerings.Load() > 0 && time.Now().Before(deadline) {
		select {
		case <-s.stop:
			return
		case <-time.After(shortWait):
		}
	}
}

func (w *lowering) size() (messages uint64, bytes int64) {
	for _, g := range w.segments {
		messages += g.end.offset - g.offset
		bytes += g.bytes
	}
	return messages, bytes
}

// handOver gives the segments of a lowering that has ended to its Keeper. The caller deletes the files that are left in l's folder.
func (c *saver) handOver(l *Log, w *lowering) {
	s, segments := c.set, w.segments
	if len(segments) == 0 {
		return
	}
	defer s.lowerings.Add(-1)
	messages, _ := w.size()
	w.segments = nil
	if messages == 0 || l.deleted.Load() {
		return
	}
	number := w.keeper.Number()
	err := s.files.moveSegments(l.number, number, segments)
	if err != nil {
		err = errors.Join(err, s.files.removeFolder(number, false))
		s.log.Warn("the messages that a lowered limit has removed from a stream cannot be kept", "folder", s.files.folder(l.number), "err", err)
		return
	}
	kept := s.logOfSegments(number, segments)
	s.store.Delivered(number, kept.end.position) // the file of a segment that was split has further records
	c.changed[kept] = struct{}{}
	s.mu.Lock()
	s.logs[number] = kept
	s.mu.Unlock()
	if !w.keeper.Keep(kept) {
		kept.Delete()
	}
}

// logOfSegments returns a frozen replica that consists of segments which have left another. The producers' sequences and the
// stored offsets stay with that other replica.
func (s *Set) logOfSegments(number uint64, segments []*segment) *Log {
	l := s.newLog(number)
	l.segments = nil
	for _, g := range segments { // readers of the other replica may still have g, which must stay gone for them
		l.segments = append(l.segments, &segment{
			first: g.first, offset: g.offset, ordinal: g.ordinal, firstTime: g.firstTime, bytes: g.bytes, start: g.start, end: g.end,
		})
		l.bytes += g.bytes
	}
	end := l.last().end
	l.end = state{position: end.position, offset: end.offset, time: end.time}
	l.rest()
	l.Freeze()
	return l
}

// moveSegments moves segments with their indexes into the folder of a new replica. It goes in order, as removeExpired does.
func (c *files) moveSegments(from, to uint64, segments []*segment) error {
	err := c.fs.MkdirAll(c.folder(to))
	if err != nil {
		return err
	}
	for _, g := range segments {
		_ = c.fs.Rename(c.path(from, g.first, indexSuffix), c.path(to, g.first, indexSuffix)) // only a hint
		err = c.fs.Rename(c.path(from, g.first, segmentSuffix), c.path(to, g.first, segmentSuffix))
		if err != nil {
			return err
		}
	}
	return errors.Join(c.syncNames(to, true), c.syncNames(from, false))
}
