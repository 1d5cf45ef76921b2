package stream

import (
	"errors"
	"io"
	"io/fs"
	"sort"
	"strings"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// skipMax is the number of bytes that one call skips for a filter, so that it returns soon.
const skipMax = 16 << 20

// Reader reads the records of a Log in order, from its segments and then from its tail. It is not safe
// for concurrent use.
type Reader struct {
	l *Log
	// A reader from Records wants the record at position. For one from Read, position is 0, and it
	// wants the first chunk that ends after offset and is not older than time.
	position uint64
	offset   uint64
	time     int64

	g    *segment // the segment that c is in, or nil
	file *file    // that of g, or nil
	c    cursor
	hole point // the end of the damage that c is in, if its position is above c's

	tail   store.Reader
	direct cursor // for the direct records of the tail
}

// Extent is the part of a segment file that holds the entries of a chunk. The zero value is none.
type Extent struct {
	File   sendable
	Offset int64
	Size   int
}

type sendable = interface {
	io.ReaderAt
	disk.Sender
}

// Read returns a reader of the committed chunks, from the one that holds offset or follows it. If
// retention overtakes the reader, it continues with the first chunk.
func (l *Log) Read(offset uint64) *Reader {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &Reader{l: l, offset: max(offset, l.firstOffset())}
	r.tail.Init(l.set.store)
	return r
}

// Records returns a reader of all records from a position on, including those that are not committed.
// If retention overtakes the reader, it returns ErrRetained.
func (l *Log) Records(position uint64) *Reader {
	r := &Reader{l: l, position: max(position, 1)}
	r.tail.Init(l.set.store)
	return r
}

// OffsetAt returns the first offset of the first committed chunk whose time, in Unix milliseconds, is
// not before the given one. Without such a chunk it returns the next offset.
func (l *Log) OffsetAt(time int64) (uint64, error) {
	r := l.Read(0)
	defer r.Done()
	r.time = time
	record, _, err := r.NextExtent(nil)
	if record == nil {
		return r.offset, err
	}
	return record.First(), nil
}

// Offset returns the offset at which a reader from Read continues. Pass it to Log.Watch: it is also
// past the offsets that the reader has skipped.
func (r *Reader) Offset() uint64 { return r.offset }

// Next returns the next record, or nil if the reader has caught up. The record is valid until the next
// call. After an error other than ErrDeleted and ErrRetained, a later call may succeed.
func (r *Reader) Next() (Record, error) {
	record, _, err := r.read(nil, false)
	r.l.noteRead(err)
	return record, err
}

// InMemory reports whether Next, on a reader from Records, needs no file. A record that leaves memory before that
// call has just been written, and so is in the page cache.
func (r *Reader) InMemory() bool {
	l, st := r.l, r.l.set.store
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deleted.Load() || r.position >= l.end.position {
		return true
	}
	if r.position < l.synced.position {
		return false
	}
	pos, _ := l.retain(r.position)
	if pos == 0 {
		return false
	}
	defer st.Release(pos)
	return st.Resident(pos)
}

// NextExtent is like Next, but skips the chunks that f rules out. It may also return nil after
// skipping many, and Log.Watch then reports that there is more.
//
// Of a large chunk in a segment file it returns only the front, which ends with the chunk header, and
// an Extent for the entries. They are not checked. The Extent is valid until the next call.
func (r *Reader) NextExtent(f *Filter) (Record, Extent, error) {
	record, extent, err := r.read(f, true)
	r.l.noteRead(err)
	return record, extent, err
}

// Done releases the reader's memory and its file. The reader remains usable.
func (r *Reader) Done() {
	r.tail.Done()
	r.c.drop()
	r.direct.drop()
	if r.file != nil {
		r.l.set.files.release(r.file)
	}
	r.file, r.c.file = nil, nil
}

func (r *Reader) read(f *Filter, extents bool) (Record, Extent, error) {
	for skipped := 0; skipped < skipMax; {
		var record Record
		var extent Extent
		var err error
		switch {
		case r.l.deleted.Load():
			r.Done()
			return nil, Extent{}, ErrDeleted
		case r.g != nil && r.c.position < r.c.limit.position && !r.g.gone.Load():
			record, extent, err = r.fromSegment(f, extents)
		default:
			if record, err = r.locate(); record == nil && r.g == nil {
				return nil, Extent{}, err
			}
		}
		if err != nil {
			return nil, Extent{}, err
		}
		if record == nil {
			continue
		}
		wanted := r.wants(record, f)
		if r.position == 0 {
			r.offset = max(r.offset, record.Next())
		}
		if wanted {
			if r.position != 0 {
				r.position++
			}
			return record, extent, nil
		}
		if f != nil {
			skipped += record.size()
		}
	}
	return nil, Extent{}, nil
}

// wants reports whether the reader returns a record, of which only the front is needed.
func (r *Reader) wants(record Record, f *Filter) bool {
	if r.position != 0 {
		return record.Position() == r.position
	}
	return record.kind() == kindChunk && record.Next() > r.offset && record.Time() >= r.time && record.Matches(f)
}

// before reports whether the reader wants no record before p.
func (r *Reader) before(p point) bool {
	if r.position != 0 {
		return p.position <= r.position
	}
	return p.offset <= r.offset || p.time < r.time
}

// locate finds the next record. If that is in a segment, it points the cursor at or before it and
// returns nil. Otherwise it leaves the segments, and returns the record of the tail if there is one.
func (r *Reader) locate() (Record, error) {
	l := r.l
	l.mu.Lock()
	switch first := l.segments[0]; {
	case l.deleted.Load(): // the mover may have released the tail
		l.mu.Unlock()
		r.leave()
		return nil, ErrDeleted
	case r.position != 0 && r.position < first.first:
		l.mu.Unlock()
		r.leave()
		return nil, ErrRetained
	case r.position == 0 && r.offset < first.offset && first.offset <= l.commit.offset:
		r.offset = first.offset
		l.set.overtaken.Add(1)
	}
	if !r.before(l.synced.at(0)) {
		files := l.segments[:l.segmentIndex(l.synced.position-1)+1]
		if i := sort.Search(len(files), func(i int) bool { return !r.before(files[i].end) }); i < len(files) {
			g := files[i]
			start, end := g.begin(), g.end
			l.mu.Unlock()
			return nil, r.enter(g, start, end)
		}
	}
	from, it, found := r.inTail()
	var g *segment
	if found {
		it.pos, g = l.retain(from)
	}
	l.mu.Unlock()
	r.leave()
	if !found {
		return nil, nil
	}
	return r.fromTail(g, from, &it)
}

// retain returns a new reference to a whole record of the tail, or 0 if the store does not have it. For a direct
// record it also returns the segment. The caller holds mu.
func (l *Log) retain(position uint64) (store.Pos, *segment) {
	it := l.item(position)
	if it.place == 0 {
		if it.pos != 0 {
			l.set.store.Retain(it.pos, 1)
		}
		return it.pos, nil
	}
	g := l.segments[l.segmentIndex(position)]
	if position < l.durable {
		return 0, g
	}
	return l.set.flusher.retain(g, it.place), g
}

// fromTail returns a record of the tail, and releases it.pos unless that is 0. g is the segment of a direct record.
func (r *Reader) fromTail(g *segment, position uint64, it *item) (Record, error) {
	if it.pos != 0 {
		defer r.l.set.store.Release(it.pos)
	} else if g != nil {
		switch record, err := r.readDirect(g, position, it); {
		case err == nil && record.Lost(): // a repair has left it, and another replica may have the original
		case !errors.Is(err, errDamaged):
			return record, err
		case g.gone.Load():
			return r.locate()
		default:
			return r.fromDamagedDirect(g, position, it)
		}
	}
	return r.l.readTail(&r.tail, position, it, r.purpose())
}

// inTail returns the position and the description of the next record in the tail. The caller holds mu.
func (r *Reader) inTail() (position uint64, it item, found bool) {
	l := r.l
	if r.position != 0 {
		if r.position >= l.end.position {
			return 0, item{}, false
		}
		return r.position, *l.item(r.position), true
	}
	committed := l.tail[:l.commit.position-l.synced.position]
	i := sort.Search(len(committed), func(i int) bool { return committed[i].next > r.offset && committed[i].time >= r.time })
	if i == len(committed) {
		r.offset = max(r.offset, l.commit.offset)
		return 0, item{}, false
	}
	return l.synced.position + uint64(i), committed[i], true
}

// leave forgets the segment that the reader was in.
func (r *Reader) leave() {
	if r.g != nil {
		r.Done()
		r.g, r.c, r.hole = nil, cursor{}, point{}
	}
}

// enter points the cursor at or before the next record, which is in g between start and end.
func (r *Reader) enter(g *segment, start, end point) error {
	if r.g == g && r.c.position < end.position { // the segment has grown
		r.c.limit = end
		return nil
	}
	if r.g == g { // its last records were lost, with their offsets
		r.offset = max(r.offset, end.offset)
		r.leave()
		r.g, r.c = g, cursor{point: end, limit: end}
		return nil
	}
	r.leave()
	r.g, r.c = g, cursor{point: start, limit: end}
	atStart := r.position == start.position || r.position == 0 && r.offset <= start.offset && r.time == 0
	if atStart || end.place < indexStep {
		return nil
	}
	if err := r.open(); err != nil {
		r.leave()
		return err
	}
	index := r.l.set.files.readIndex(r.l.number, g.first, end.place)
	for range 4 { // a slot may be stale, or point at damage
		if r.c.point = searchIndex(index, start, end, r.before); r.c.point == start {
			return nil
		}
		if _, err := r.c.front(); err == nil {
			return nil
		}
		end = r.c.point
	}
	r.c.point = start
	return nil
}

// open opens the segment's file. A missing file reads as an empty one, so all its records are damaged.
func (r *Reader) open() (err error) {
	switch r.file, err = r.l.openToRead(r.g); {
	case err == nil:
		r.c.file = r.l.set.around(r.file)
	case errors.Is(err, fs.ErrNotExist):
		r.c.file, err = strings.NewReader(""), nil
	}
	return err
}

// fromSegment passes the record at the cursor. It returns nil if the segment has just been removed.
func (r *Reader) fromSegment(f *Filter, extents bool) (record Record, extent Extent, err error) {
	c := &r.c
	if c.file == nil {
		if err := r.open(); err != nil || r.g.gone.Load() {
			return nil, Extent{}, err
		}
	}
	if c.position < r.hole.position {
		record, err = r.fromHole()
		return record, Extent{}, err
	}
	if record, extent, err = r.peek(f, extents); errors.Is(err, errDamaged) {
		r.Done() // it may have been repaired since it was read ahead, or have a new file
		if err := r.open(); err != nil {
			return nil, Extent{}, err
		}
		record, extent, err = r.peek(f, extents)
	}
	if errors.Is(err, errDamaged) {
		end, err := c.resync()
		if err != nil || r.g.gone.Load() { // a split truncates the file
			return nil, Extent{}, err
		}
		r.hole = end
		record, err = r.fromHole()
		return record, Extent{}, err
	}
	if err != nil {
		return nil, Extent{}, err
	}
	stored := record
	if stored.kind() == kindLost && r.position == 0 {
		if record, err = r.l.replace(stored, c.position, c.limit.offset); err != nil {
			return nil, Extent{}, err
		}
	}
	c.pass(stored)
	return record, extent, nil
}

// peek returns the record at the cursor. It reads only the front of one that is not wanted, or that it
// can return an Extent for.
func (r *Reader) peek(f *Filter, extents bool) (record Record, extent Extent, err error) {
	c := &r.c
	if record, err = c.front(); err != nil {
		return nil, Extent{}, err
	}
	large, wanted := record.dataSize() >= extentMin, r.wants(record, f)
	if extents && wanted && large && r.canSend() {
		extent = Extent{r.file, c.place + int64(len(record)), record.dataSize()}
	} else if wanted {
		record, err = c.whole(c.place, record.size())
		return record, Extent{}, err
	}
	if large {
		c.ahead = 0 // the next record is probably large too, and only its front is needed
	}
	return record, extent, nil
}

// canSend reports whether chunks may go from the segment's file to a socket unchecked.
func (r *Reader) canSend() bool {
	_, can := r.file.File.(disk.Sender)
	return can && !r.g.suspect.Load()
}
