package stream

import (
	"errors"
	"io"
	"slices"
	"time"

	"amqpd/internal/plumbing/steady"
)

// A segment that has grown under a higher limit may hold most of what the present one allows. Before it is removed,
// the mover splits its newest records off into segments of their own, one piece at a time and from the end. While space
// is short it truncates the old file before each piece, so it needs room for only one.
//
// A piece is durable before the old file changes. Recovery then finds a file that the summary lacks, reads the heads,
// and ignores what a segment has beyond the start of the next.

const (
	maxPiece = 16 << 20 // bytes that the mover copies in one step
	// splitAlign is a multiple of the page size. Truncating inside a page would zero bytes that sendfile has queued.
	splitAlign = 64 << 10
)

// splitOldest takes one step towards removing the oldest segment, if retention waits for that.
func (m *mover) splitOldest(l *Log, now time.Time) error {
	l.mu.Lock()
	n, keep := l.expired(steady.Now().UnixMilli(), hasFile)
	g, size := l.segments[0], min(max(l.retention.MaxBytes/segmentsInMaxBytes, minSegmentBytes), maxPiece)
	l.mu.Unlock()
	if n > 0 || keep == nil {
		return nil
	}
	m.active[l] = struct{}{} // for another attempt
	if now.Before(m.splitAt) {
		return nil
	}
	if m.s.store.Tight() { // only then, because it disconnects a client that gets those bytes by sendfile
		m.freeSplit(l, g)
	}
	err := m.split(l, g, *keep, size)
	for size = minSegmentBytes; noSpace(err) && size >= smallChunk; size /= 4 {
		m.freeSplit(l, g)
		err = m.s.store.WithReserve(func() error { return m.split(l, g, *keep, size) })
	}
	if !m.givesUp(l, err) && !errors.Is(err, errNothingToKeep) {
		return err
	}
	l.mu.Lock()
	removed := l.removeOldest(1)
	l.enqueue()
	l.mu.Unlock()
	m.retire(l, removed)
	return nil
}

// givesUp notes the result of a write that a split needs. It reports whether those have lacked space for so long that
// the limit has to delete more than it asks for, which is then the only way to free the disk.
func (m *mover) givesUp(l *Log, err error) bool {
	switch {
	case !noSpace(err) || len(m.expired) > 0: // their removal makes room
		l.noRoomSince = time.Time{}
		return false
	case l.noRoomSince.IsZero():
		l.noRoomSince = time.Now()
	}
	if time.Since(l.noRoomSince) < m.s.limits.splitWait {
		return false
	}
	m.s.log.Warn("a stream keeps less than its size limit, because the disk has no room to rewrite its newest messages",
		"folder", m.s.files.folder(l.number))
	return true
}

var errNothingToKeep = errors.New("no chunk of the segment is within the limit")

// split makes about the last size bytes of g, the oldest segment, a segment of their own.
func (m *mover) split(l *Log, g *segment, keep remnant, size int64) error {
	files := &m.s.files
	f, err := l.openToRead(g)
	if isMissing(err) {
		return errNothingToKeep
	}
	if err != nil {
		return err
	}
	defer files.release(f)
	from := m.s.around(f)
	cut, firstTime, err := findCut(from, files.readIndex(l.number, g.first, g.end.place), g, g.end.place-min(size, keep.bytes))
	switch {
	case err != nil:
		return err
	case firstTime == 0, g.end.place-cut.place > keep.bytes && !keep.newest:
		return errNothingToKeep
	case cut.position == g.first:
		l.mu.Lock()
		g.single = true
		l.mu.Unlock()
		return nil
	}
	piece, err := m.writePiece(l, from, cut, g.end)
	if err != nil {
		return err
	}
	piece.firstTime = firstTime
	l.replaceOldest(cut, piece)
	files.forget(g)
	m.changed[l] = struct{}{}
	m.s.store.CheckSpace()
	return nil
}

// freeSplit frees the space of what has been split off g. After a failure it is freed with the file.
func (m *mover) freeSplit(l *Log, g *segment) {
	f, err := m.s.files.fs.Open(m.s.files.path(l.number, g.first, segmentSuffix))
	if err != nil {
		return
	}
	defer f.Close()
	end := (g.end.place/splitAlign + 1) * splitAlign
	if size, _ := f.Size(); size > end {
		_ = errors.Join(f.Truncate(end), f.Sync())
	}
}

// findCut returns the point before the first chunk of g that begins at or after a place, or else before its last
// chunk, and that chunk's time. The time is 0 if it finds no chunk.
func findCut(f io.ReaderAt, index []byte, g *segment, place int64) (cut point, time int64, err error) {
	c := cursor{file: f, limit: g.end}
	defer c.drop()
	c.point = searchIndex(index, g.begin(), g.end, func(p point) bool { return p.place <= place && p.offset < g.end.offset })
	err = c.walk(func(at point, front Record) bool {
		if front.kind() == kindChunk {
			cut, time = at, front.Time()
		}
		return time == 0 || cut.place < place
	})
	if err == nil && time == 0 && len(index) > 0 { // all is damaged from the indexed point on
		return findCut(f, nil, g, place)
	}
	return cut, time, err
}

// writePiece creates a segment with the bytes of a file between two points.
func (m *mover) writePiece(l *Log, from io.ReaderAt, cut, end point) (*segment, error) {
	head := l.substituteHead(cut)
	g := &segment{first: cut.position, offset: cut.offset, start: int64(len(head)), bytes: end.place - cut.place, end: end}
	g.end.place = g.start + g.bytes
	room, err := m.claim(g.end.place)
	if err != nil {
		return nil, err
	}
	defer room.Release()
	var index slots
	c := cursor{file: from, point: cut, limit: end}
	defer c.drop()
	if err := c.walk(func(at point, front Record) bool {
		at.place += g.start - cut.place
		after := at
		after.pass(front)
		index.add(at.place, after)
		return true
	}); err != nil {
		return nil, err
	}
	err = m.s.files.createSegment(l.number, g.first, func(f io.WriterAt) error {
		if _, err := f.WriteAt(head, 0); err != nil {
			return err
		}
		return copyRest(io.NewOffsetWriter(f, g.start), io.NewSectionReader(from, 0, end.place), cut.place)
	}, nil)
	if err != nil { // it may have its name, and the next attempt may cut elsewhere
		return nil, errors.Join(err, m.s.files.removeSegment(l.number, g.first))
	}
	_ = m.s.files.writeIndex(l.number, g.first, index) // only a hint
	return g, nil
}

// replaceOldest replaces the oldest segment with its part before cut and the piece that has the rest. The first keeps
// the file but is a new value, so that readers look for their places again.
func (l *Log) replaceOldest(cut point, piece *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.segments[0]
	rest := &segment{
		first: g.first, offset: g.offset, ordinal: g.ordinal, firstTime: g.firstTime, start: g.start, end: cut,
		bytes: g.bytes - piece.bytes, outgrown: true,
	}
	piece.ordinal = g.ordinal + cut.offset - g.offset
	piece.suspect.Store(g.suspect.Load())
	g.gone.Store(true)
	l.segments = slices.Replace(l.segments, 0, 1, rest, piece)
	l.enqueue()
}

// splitTail begins a segment at the oldest chunk of the oldest segment that is to be kept and that the store has, for a disk
// on which nothing can be copied. The caller holds mu.
func (l *Log) splitTail(keep remnant) {
	g, bytes := l.segments[0], int64(0)
	var piece *segment
	for p := l.segments[1].first - 1; p >= l.synced.position && p > g.first && l.item(p).place == 0; p-- {
		it := l.item(p)
		bytes += int64(it.size)
		if bytes > keep.bytes && (piece != nil || !keep.newest) {
			break
		}
		if it.kind == kindChunk {
			piece = &segment{first: p, offset: it.next - uint64(it.messages), firstTime: it.time, bytes: bytes}
		}
	}
	if piece != nil {
		piece.ordinal, g.bytes = g.ordinal+piece.offset-g.offset, g.bytes-piece.bytes
		l.segments = slices.Insert(l.segments, 1, piece)
	}
}
