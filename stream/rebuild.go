package stream

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"amqpd/disk"
)

// rebuild recovers the segments of one replica.
type rebuild struct {
	l     *Log
	files *files
	must  uint64 // the records before this position were synced
	stop  uint64 // those from here on are in the store, and whatever the files have of them is ignored

	sealed   bool // the last segment is incomplete, and must not be appended to
	unread   bool // its file has more than was read
	changed  bool // the summary is out of date
	noFolder bool
	readOnly bool
	losses   []string
}

func (b *rebuild) lose(format string, args ...any) {
	b.losses = append(b.losses, fmt.Sprintf(format, args...))
}

// segments recovers the log up to its tail, given its encoded summary, which may be nil.
func (b *rebuild) segments(summary []byte) error {
	l := b.l
	l.segments = nil
	firsts, err := b.fromSummary(parseSummary(summary))
	if err != nil {
		return err
	}
	// A later file is ignored unless it is the first, which is synced before anything depends on it.
	n := 0
	for n < len(firsts) && (firsts[n] < b.stop || len(l.segments) == 0 && n == 0 && firsts[0] > 1) {
		n++
	}
	for i := 0; i < n && err == nil; i++ {
		var entered bool
		if entered, err = b.enter(firsts[i]); !entered && err == nil {
			n = i
		}
	}
	if err == nil && b.unread && !b.sealed && l.end.position < b.stop {
		err = b.withFile(l.last().first, func(f disk.File, size int64) error { return b.scan(f, size, b.stop, false) })
	}
	if err == nil {
		err = b.remove(firsts[n:])
	}
	if err != nil {
		return err
	}
	if l.end.position < b.must {
		b.lose("its segments end at record %d instead of %d", l.end.position, b.must)
		l.end.position, b.sealed = b.must, true
	}
	b.finish()
	return nil
}

// finish derives the counts of the segments, and ensures that the last can be appended to.
func (b *rebuild) finish() {
	l := b.l
	l.bytes = 0
	for i, g := range l.segments {
		g.bytes = g.end.place - g.start
		l.bytes += g.bytes
		if i > 0 {
			before := l.segments[i-1]
			g.ordinal = before.ordinal + before.end.offset - before.offset
		}
	}
	if n := len(l.segments); n > 0 && b.sealed {
		if g := l.last(); g.first == l.end.position {
			l.segments = l.segments[:n-1]
		} else {
			g.end = l.end.at(g.end.place)
		}
	}
	if len(l.segments) == 0 || b.sealed {
		l.addSegment()
	}
	l.rest()
}

func (b *rebuild) remove(firsts []uint64) error {
	for _, first := range firsts {
		if b.readOnly {
			break
		}
		if err := b.files.removeSegment(b.l.number, first); err != nil {
			return err
		}
	}
	return nil
}

func (b *rebuild) withFile(first uint64, do func(f disk.File, size int64) error) error {
	f, err := b.files.fs.Open(b.files.path(b.l.number, first, segmentSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return do(f, size)
}

// fromSummary adopts the segments of a summary, and returns the files that follow them.
func (b *rebuild) fromSummary(s *summary) (later []uint64, err error) {
	if s == nil {
		return b.list()
	}
	l, h, segments := b.l, s.head, s.segments
	if len(segments) > 0 && h.position < b.must && b.lacks(segments[0].first) {
		return b.list() // the summary is old, and retention may have passed it
	}
	l.adopt(h)
	b.must = max(b.must, h.position)
	b.stop = max(b.stop, b.must)
	for _, g := range segments {
		size, err := b.files.size(l.number, g.first)
		if ignoreMissing(err) != nil {
			return nil, err
		}
		if size < g.start {
			if err := b.remove([]uint64{g.first}); err != nil {
				return nil, err
			}
			b.lose("segment %d is missing", g.first)
			if b.sealed = true; len(l.segments) > 0 { // its records become a hole at the end of the one before
				l.last().end = point{g.end.position, g.end.offset, g.end.time, l.last().end.place}
			}
			continue
		}
		l.segments, b.sealed, b.unread = append(l.segments, g), false, size > g.end.place
		if size < g.end.place {
			b.lose("segment %d has %d bytes instead of %d", g.first, size, g.end.place)
			g.end.place, b.sealed = size, true
		}
	}
	// A later file would begin where the summary ends. Listing 10,000 folders would slow down a start.
	if !s.expiring && !b.unread && len(b.losses) == 0 && h.position == b.must && b.lacks(h.position) {
		return nil, nil
	}
	firsts, err := b.list()
	if err != nil {
		return nil, err
	}
	first, end := h.position, h.position
	if len(segments) > 0 {
		first, end = segments[0].first, max(end, segments[len(segments)-1].first+1)
	}
	expired, _ := slices.BinarySearch(firsts, first)
	known, _ := slices.BinarySearch(firsts, end)
	return firsts[known:], b.remove(firsts[:expired])
}

// list returns the first positions of the segment files.
func (b *rebuild) list() ([]uint64, error) {
	if b.noFolder {
		return nil, nil
	}
	return b.files.segments(b.l.number)
}

// lacks reports whether no segment file begins at a position.
func (b *rebuild) lacks(first uint64) bool {
	_, err := b.files.size(b.l.number, first)
	return errors.Is(err, fs.ErrNotExist)
}

// head returns the head of a segment and its size, or nil if it is damaged.
func (b *rebuild) head(first uint64) (h *head, size int64, err error) {
	err = b.withFile(first, func(f disk.File, _ int64) error {
		found, raw, err := readHead(f, first)
		if h, size = found, int64(len(raw)); errors.Is(err, errDamaged) {
			return nil
		}
		return err
	})
	return h, size, err
}

// enter completes the last segment and adds the one that begins at first. It reports false for a file
// that was never completely written.
func (b *rebuild) enter(first uint64) (entered bool, err error) {
	l := b.l
	h, start, err := b.head(first)
	if err != nil {
		return false, err
	}
	if h == nil && first >= b.must && (first == 1 || len(l.segments) > 0) {
		return false, nil
	}
	if err := b.leave(h, first); err != nil {
		return false, err
	}
	if h != nil {
		if len(l.segments) > 0 { // h lacks the epochs of segments that had expired, but were not removed
			n := slices.IndexFunc(append(l.epochs, h.epochs[0]), func(e Epoch) bool { return e.First >= h.epochs[0].First })
			h.epochs = append(l.epochs[:n], h.epochs...)
		}
		l.adopt(h)
	}
	l.end.position = first
	if len(l.segments) > 0 {
		l.last().end = l.end.at(l.last().end.place)
	}
	g := l.addSegment()
	g.start, g.end.place = max(start, 1), max(start, 1)
	b.sealed, b.unread, b.changed = false, true, true
	if h == nil {
		err = b.withFile(first, b.findStart)
	}
	return true, err
}

// leave completes the last segment, given the position and the head, or nil, of the next one.
func (b *rebuild) leave(h *head, first uint64) error {
	l := b.l
	if len(l.segments) == 0 || b.sealed {
		return nil
	}
	return b.withFile(l.last().first, func(f disk.File, size int64) error {
		g := l.last()
		whole := h != nil && h.previous == g.first && h.previousSize == size
		err := b.scan(f, size, first, whole)
		if !whole && l.end.position == first { // any further bytes are direct records that were cut
			return err
		}
		if g.end.place = max(size, g.start); !whole && l.end.position < first {
			b.lose("records %d to %d are missing", l.end.position, first-1)
		}
		return err
	})
}

// findStart finds the first intact record of the last segment, whose head is damaged.
func (b *rebuild) findStart(f disk.File, size int64) error {
	l, g := b.l, b.l.last()
	c := cursor{file: f, point: l.end.at(1), limit: point{math.MaxUint64, math.MaxUint64, 0, size}}
	defer c.drop()
	c.position--
	found, err := c.resync()
	if len(l.segments) == 1 && g.first > 1 {
		b.lose("the head of segment %d is damaged, and with it sequences and stored offsets", g.first)
		if found != c.limit {
			g.offset, l.end.offset = found.offset, found.offset
		}
	}
	if found.position == g.first {
		g.start = found.place
	}
	g.end = l.end.at(g.start)
	return err
}

// scan applies the records of the last segment up to a position. With peek it stops after the first
// chunk, because the next segment's head has the rest.
func (b *rebuild) scan(f disk.File, size int64, until uint64, peek bool) error {
	l, g := b.l, b.l.last()
	c := cursor{file: f, point: g.end, limit: point{until, math.MaxUint64, 0, size}}
	defer c.drop()
	for c.position < until && c.place < size && !(peek && g.firstTime != 0) {
		r, err := c.next()
		switch {
		case err == nil && (r.kind() != kindBegin || r.Position() == g.first):
			l.apply(r)
			l.updates = l.updates[:0]
		case err == nil: // it begins a segment whose file was lost
			l.end.position, l.end.offset = c.position, c.offset
		case !errors.Is(err, errDamaged):
			return err
		case c.position >= b.must && until == b.stop: // a torn write
			return nil
		default:
			if found, err := b.skip(&c); err != nil || !found {
				return err
			}
		}
		g.end, b.changed = c.point, true
	}
	return nil
}

// skip moves the cursor and the log's end past damage, and reports whether anything follows it. The
// readers deal with the damage itself.
func (b *rebuild) skip(c *cursor) (found bool, err error) {
	l := b.l
	r, err := c.front()
	if err == nil && r.kind() != kindBegin { // the front has all that recovery needs
		l.apply(r)
		c.pass(r)
		return true, nil
	}
	next, err := c.resync()
	if err != nil || next == c.limit {
		return false, err
	}
	c.point, l.end.position, l.end.offset = next, next.position, next.offset
	return true, nil
}
