package stream

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"amqpd/internal/plumbing/disk"
)

// rebuild recovers the segments of one replica.
type rebuild struct {
	l     *Log
	files *files
	must  uint64                   // the records before this position were synced
	stop  uint64                   // those from here on are in the store, and whatever the files have of them is ignored
	tail  func() ([]stored, error) // reads those

	sealed   bool // the last segment is incomplete, and must not be appended to
	unread   bool // its file has more than was read
	changed  bool // the summary is out of date
	inDoubt  bool // the store is damaged, so must and stop may be wrong
	direct   bool // the tail begins with a direct record
	marked   bool // see markLoss
	noFolder bool
	readOnly bool
	unlisted []uint64 // see findUnlisted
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
		err = b.ignore(firsts[n:])
	}
	if err != nil {
		return err
	}
	if l.end.position < b.must {
		b.lose("its segments end at record %d instead of %d", l.end.position, b.must)
		l.end.position, b.sealed = b.must, true
	}
	err = b.reserveDirect()
	b.finish()
	return err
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

// withFile calls do with a segment's file, and again if it cannot be read now.
func (b *rebuild) withFile(first uint64, do func(f disk.File, size int64) error) error {
	return disk.Retry(func() error {
		f, err := disk.Open(b.files.fs, b.files.path(b.l.number, first, segmentSuffix))
		if err != nil {
			return err
		}
		defer f.Close()
		size, err := f.Size()
		if err != nil {
			return disk.Unreadable(err)
		}
		return do(f, size)
	})
}

// fromSummary adopts the segments of a summary, unless it is nil or outdated, and returns the files that follow them.
func (b *rebuild) fromSummary(s *summary) (later []uint64, err error) {
	firsts, err := b.list()
	if s == nil || err != nil {
		return firsts, err
	}
	first, end := s.position, s.position
	if n := len(s.segments); n > 0 {
		first, end = s.segments[0].first, max(end, s.segments[n-1].first+1)
	}
	earlier, found := slices.BinarySearch(firsts, first)
	if len(s.segments) > 0 && s.position < b.must && !found {
		return firsts, nil // the summary is old, and retention may have passed it
	}
	if s.expiring {
		if err := b.remove(firsts[:earlier]); err != nil {
			return nil, err
		}
		firsts = firsts[earlier:]
	}
	b.must = max(b.must, s.position)
	b.stop = max(b.stop, b.must)
	known, _ := slices.BinarySearch(firsts, end)
	if err := b.findUnlisted(s, firsts[:known]); err != nil || len(b.unlisted) > 0 {
		return firsts, err
	}
	return firsts[known:], b.adopt(s)
}

// adopt takes over the segments of a summary, as far as their files have them.
func (b *rebuild) adopt(s *summary) error {
	l := b.l
	l.adopt(s.head)
	for _, g := range s.segments {
		size, err := b.files.size(l.number, g.first)
		if size > g.end.place {
			err = b.findEnd(g)
		}
		if ignoreMissing(err) != nil {
			return err
		}
		if size < g.start { // no record is left in it
			if err := b.remove([]uint64{g.first}); err != nil {
				return err
			}
			b.lose("segment %d is missing", g.first)
			b.giveUp(g.offset, g.end.offset)
			if b.sealed = true; len(l.segments) > 0 { // its records become a hole at the end of the one before
				l.last().end = point{g.end.position, g.end.offset, g.end.time, l.last().end.place}
			}
			continue
		}
		l.segments, b.sealed, b.unread = append(l.segments, g), false, size > g.end.place
		g.outgrown = b.unread && g != s.segments[len(s.segments)-1] // a split was interrupted
		if size < g.end.place {
			b.lose("segment %d has %d bytes instead of %d", g.first, size, g.end.place)
			g.end.place, b.sealed = size, true
		}
	}
	return nil
}

// list returns the first positions of the segment files.
func (b *rebuild) list() ([]uint64, error) {
	if b.noFolder {
		return nil, nil
	}
	return b.files.segments(b.l.number)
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
		// The head was written without knowledge of the segments before it, if those were missing then.
		h.offset, h.time = max(h.offset, l.end.offset), max(h.time, l.end.time)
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
		if err != nil || !whole && l.end.position == first { // any further records were cut or split off
			g.outgrown = size > g.end.place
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
	if err != nil {
		return err
	}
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
	return nil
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
	if err != nil && !errors.Is(err, errDamaged) {
		return false, err
	}
	if err == nil && r.kind() != kindBegin { // the front has all that recovery needs
		l.apply(r)
		c.pass(r)
		return true, nil
	}
	next, err := c.resync()
	if err == nil && next == c.limit && next.position == b.stop {
		next, err = b.findTail(c)
	}
	if err != nil || next == c.limit {
		return false, err
	}
	c.point, l.end.position, l.end.offset = next, next.position, next.offset
	return true, nil
}

// stored describes a record of the tail.
type stored struct {
	front  Record
	direct bool
}

func storedOf(r Record) stored { return stored{slices.Clone(r[:r.frontSize()]), len(r) < r.size()} }

// findTail returns the point at which the tail begins, when damage at the cursor reaches beyond that. It counts back
// from the first intact record, because the places of the direct ones depend on it. Otherwise it returns the limit.
func (b *rebuild) findTail(c *cursor) (point, error) {
	beyond := cursor{file: c.file, point: c.point, limit: c.limit}
	defer beyond.drop()
	beyond.limit.position = math.MaxUint64
	at, err := beyond.resync()
	if err != nil || at == beyond.limit {
		return c.limit, err
	}
	tail, err := b.tail()
	for _, s := range slices.Backward(tail) {
		if r := s.front; r.Position()+1 == at.position && at.position > b.stop {
			at = point{r.Position(), r.First(), c.time, at.place - int64(r.size())}
		}
	}
	if at.position != b.stop || at.place <= c.place {
		return c.limit, err
	}
	return at, err
}
