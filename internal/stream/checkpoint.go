package stream

import (
	"path/filepath"
	"slices"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/kv"
	"amqpd/internal/plumbing/varint"
)

// checkpoint holds, under each replica's number, a summary of its segments and the state at their end.
// It only saves recovery from reading them, so it may be old or missing. *kv.DB implements it.
type checkpoint interface {
	Ascend(from []byte, f func(key, value []byte) bool) error
	Write(changes []kv.Pair) error
	Clear() error
	Close()
}

// noCheckpoint serves file systems other than the operating system's, because kv needs a real file.
type noCheckpoint struct{}

func (noCheckpoint) Ascend([]byte, func(key, value []byte) bool) error { return nil }
func (noCheckpoint) Write([]kv.Pair) error                             { return nil }
func (noCheckpoint) Clear() error                                      { return nil }
func (noCheckpoint) Close()                                            {}

const (
	// saveAfter is the number of moved bytes that brings the next checkpoint forward. It bounds what
	// recovery reads.
	saveAfter = 128 << 20
	// A summary larger than largeSummary is written only after as many bytes have been moved.
	largeSummary = 64 << 10
)

// saver is the part of the mover that writes the checkpoint. It also removes the files of expired
// segments, because that must follow the checkpoint: recovery takes a missing segment for a loss if
// the checkpoint lists it.
type saver struct {
	set        *Set
	checkpoint checkpoint
	changed    map[*Log]struct{}
	deleted    []uint64 // replicas to remove from the checkpoint
	expired    []expired
	stuck      map[*Log]bool // the last attempt to remove an expired segment failed
	moved      int64         // bytes since the last checkpoint
	savedAt    time.Time
}

type expired struct {
	l  *Log
	g  *segment
	by *lowering // nil for ordinary retention
}

// savedSize decides when a large summary is written again.
type savedSize struct {
	size, moved int64
}

func (c *saver) init(s *Set) {
	c.set, c.changed, c.checkpoint = s, map[*Log]struct{}{}, s.o.checkpoint
	if _, system := s.files.fs.(disk.SystemFS); c.checkpoint == nil && system {
		c.checkpoint = kv.New(filepath.Join(s.files.dir, checkpointName), kv.Options{Log: s.log})
	} else if c.checkpoint == nil {
		c.checkpoint = noCheckpoint{}
	}
}

// note records that some bytes of l have been synced.
func (c *saver) note(l *Log, bytes int64) {
	saved := &l.moving.saved
	c.moved += bytes
	if saved.moved += bytes; saved.size <= largeSummary || saved.moved >= saved.size {
		c.changed[l] = struct{}{}
	}
}

// discard schedules the removal of segments that have expired.
func (c *saver) discard(l *Log, segments []*segment) {
	if len(segments) == 0 {
		return
	}
	l.mu.Lock()
	by := l.lowering
	l.mu.Unlock()
	if by != nil {
		by.segments = append(by.segments, segments...)
	}
	c.changed[l] = struct{}{}
	for _, g := range segments {
		c.expired = append(c.expired, expired{l, g, by})
	}
}

func (c *saver) unsaved() bool { return len(c.changed)+len(c.deleted)+len(c.expired) > 0 }

func (c *saver) saveDue() bool {
	return c.unsaved() && (c.moved >= saveAfter || time.Since(c.savedAt) >= c.set.limits.checkpoint)
}

// save writes the changes to the checkpoint, and then removes the expired segments. With all, it
// includes the large summaries.
func (c *saver) save(all bool) {
	if all {
		for _, l := range c.set.all() {
			if l.moving.saved.moved > 0 {
				c.changed[l] = struct{}{}
			}
		}
	}
	expiring := map[*Log]bool{}
	for _, e := range c.expired {
		expiring[e.l] = true
	}
	var changes []kv.Pair
	for l := range c.changed {
		summary := l.summary(expiring[l])
		l.moving.saved = savedSize{size: int64(len(summary))}
		changes = append(changes, kv.Pair{Key: be.AppendUint64(nil, l.number), Value: summary})
	}
	for _, number := range c.deleted {
		changes = append(changes, kv.Pair{Key: be.AppendUint64(nil, number)})
	}
	c.moved, c.savedAt = 0, time.Now()
	if len(changes) == 0 || c.checkpoint.Write(changes) == nil {
		clear(c.changed)
		c.deleted = nil
	} else if len(c.expired) == 0 || c.checkpoint.Clear() != nil { // a full disk needs the removal most
		return
	}
	c.removeExpired()
}

// removeExpired removes the files in order, because recovery takes a gap between two for a loss.
func (c *saver) removeExpired() {
	stuck := map[*Log]bool{}
	c.expired = slices.DeleteFunc(c.expired, func(e expired) bool {
		if stuck[e.l] || (e.by != nil && !e.by.hasEnded) {
			return false
		}
		if e.by != nil {
			c.handOver(e.l, e.by)
		}
		err := c.set.files.removeSegment(e.l.number, e.g.first)
		if err != nil && !c.stuck[e.l] {
			c.set.log.Warn("an expired segment of a stream cannot be removed", "err", err)
		}
		c.set.files.forget(e.g)
		if err != nil {
			stuck[e.l] = true
		}
		return err == nil
	})
	c.stuck = stuck
}

// summary is a replica's value in the checkpoint.
type summary struct {
	expiring bool       // files of earlier segments may be left
	segments []*segment // those that have a file
	*head               // the state at their end
}

// summary encodes the replica's summary. Only the mover may call it.
func (l *Log) summary(expiring bool) []byte {
	b := []byte{0}
	if expiring {
		b[0] = 1
	}
	l.mu.Lock()
	n := 0
	for n < len(l.segments) && l.segments[n].start > 0 {
		n++
	}
	b = appendUvarints(b, uint64(n))
	for _, g := range l.segments[:n] {
		offset, firstTime := min(g.offset, g.end.offset), g.firstTime
		if offset == g.end.offset { // its first chunk is in the tail
			firstTime = 0
		}
		b = appendUvarints(b, g.first, offset, uint64(firstTime), uint64(g.start),
			g.end.position, g.end.offset, uint64(g.end.time), uint64(g.end.place))
	}
	h := l.syncedHead()
	h.epochs = append([]Epoch(nil), h.epochs...)
	l.mu.Unlock()
	return append(b, h.encode()...)
}

// parseSummary is the inverse of Log.summary. It returns nil for an invalid summary.
func parseSummary(b []byte) *summary {
	d := varint.NewReader(b)
	expiring := d.Uint8() != 0
	var segments []*segment
	before := point{position: 1}
	for i := range d.Count(1) {
		g := &segment{first: d.Uvarint(), offset: d.Uvarint(), firstTime: d.Int63(), start: d.Int63()}
		g.end = point{d.Uvarint(), d.Uvarint(), d.Int63(), d.Int63()}
		if d.Failed() || g.first < before.position || i > 0 && (g.first != before.position || g.first == segments[i-1].first) ||
			g.offset < before.offset || g.end.position < g.first || g.end.offset < g.offset || g.start == 0 || g.end.place < g.start {
			return nil
		}
		segments, before = append(segments, g), g.end
	}
	h, err := parseHead(d.Rest())
	if err != nil || len(segments) > 0 && (h.position != before.position || h.offset != before.offset) {
		return nil
	}
	return &summary{expiring, segments, h}
}
