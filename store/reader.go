package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store/permuted"
)

// Reader reads messages. It keeps a hold on the chunk it last read from, whether that is part of the
// log's tail, a transient chunk or cached file data. Reading the next message of the same queue then
// usually costs one comparison.
//
// Read may wait for the disk. A caller that holds a lock or serves others uses a Window.
//
// A Reader is not safe for concurrent use. The zero Reader is usable after Init.
type Reader struct {
	s *Store
	c *chunk // the held chunk, or nil
	k *chunk // if c was read from the spill file, the held original; else nil

	expected *expected // see Expect; nil if no message needs the disk

	keeping bool        // between Keep and EndKeep
	kept    *keptChunks // nil until it is first needed
}

// NewReader returns a reader, which holds no memory until it is used.
func (s *Store) NewReader() *Reader { return &Reader{s: s} }

// Init makes a zero Reader read from s.
func (r *Reader) Init(s *Store) { r.s = s }

// Read returns the payload at p, to which the caller must hold a reference. The bytes belong to the
// store and must not be modified. They stay valid until the next Read or Done, even if the reference
// is released earlier.
//
// The error wraps ErrCorrupt if the message is damaged on disk, or ErrGone if it was lost to earlier
// damage. Lost distinguishes these two from I/O errors.
func (r *Reader) Read(p Pos) ([]byte, error) {
	if r.c.hasInMemory(p) {
		return r.c.payload(p.offset()), nil
	}
	return r.readSlow(p)
}

// ReadRetrying is Read with disk.Retry, for a caller that cannot come back later.
func (r *Reader) ReadRetrying(p Pos) (payload []byte, err error) {
	err = disk.Retry(func() error {
		payload, err = r.Read(p)
		return err
	})
	return payload, err
}

// Done releases the memory that the reader holds. The reader remains usable.
func (r *Reader) Done() {
	r.EndKeep()
	r.release()
	if r.expected != nil {
		r.expected.window.Close()
		r.expected = nil
	}
}

// release gives up the current chunk. While the reader is keeping, one in memory stays held.
func (r *Reader) release() {
	switch {
	case r.c == nil:
	case !r.keeping || r.c.disk != nil:
		r.s.dropHold(r.c)
	case r.kept == nil:
		r.kept = &keptChunks{list: []*chunk{r.c}}
	default:
		r.kept.list = append(r.kept.list, r.c)
	}
	r.c = nil
	if r.k != nil {
		r.s.transient.drop(r.k, 1)
		r.k = nil
	}
}

// readTransient reads a transient message that missed the fast path in Read, because it is in another
// chunk or has been spilled.
func (r *Reader) readTransient(p Pos) ([]byte, error) {
	off := p.offset()
	if c := r.c; r.k != nil && c != nil && c.segment == p.segment() && c.contains(off) { // the hold on r.k prevents reuse of the segment number
		if payload, _ := c.spilledPayload(off); payload != nil {
			return payload, nil
		}
	}
	r.release()
	k := r.s.transient.at(p.segment())
	if r.s.transient.pin(k) {
		r.c = k
		return k.payload(off), nil
	}
	k.hold() // cannot fail, because the caller has a reference
	r.k = k
	c, want := r.s.cache.get(k.segment, off)
	if c != nil {
		r.c = c
		if payload, _ := c.spilledPayload(off); payload != nil {
			return payload, nil
		}
		if c.drop(1) {
			r.s.memory.put(c.mem)
		}
		r.c, want = nil, readMax
	}
	c, err := r.s.readSpilled(k, off, want)
	if err != nil {
		r.release()
		return nil, err
	}
	r.c = c
	return c.payload(off), nil
}

func (r *Reader) readSlow(p Pos) ([]byte, error) {
	if r.kept != nil && r.returnToKept(p) {
		return r.c.payload(p.offset()), nil
	}
	if r.expected != nil && r.expected.load(p) {
		return r.expected.window.Read(r, p)
	}
	payload, err := r.readStored(p)
	if err == nil && r.c.disk != nil {
		r.s.stats.diskMessages.Add(1)
	}
	return payload, err
}

// readStored reads message p from wherever the store has it. On success, r.c is the chunk that has the payload.
func (r *Reader) readStored(p Pos) ([]byte, error) {
	if p.Transient() {
		return r.readTransient(p)
	}
	g := r.s.segments.get(p.segment())
	if g == nil {
		return nil, fmt.Errorf("message %v: %w", p, ErrGone)
	}
	for {
		moved := g.moved.Load()
		payload, err := r.readFrom(g, moved, p)
		// Retry if the message was carried again during the read, since its old file may have been
		// recycled.
		if err == nil || moved == g.moved.Load() && !errors.Is(err, fs.ErrClosed) {
			return payload, err
		}
	}
}

// readFrom reads message p of segment g. moved is a recent snapshot of g's move table.
func (r *Reader) readFrom(g *segment, moved *moves, p Pos) ([]byte, error) {
	now, carried := moved.find(p.offset())
	if !carried {
		return r.readAt(g, p.offset(), kindMessage)
	}
	host := r.s.segments.get(now.segment())
	if host == nil {
		return nil, fmt.Errorf("message %v carried to %v: %w", p, now, ErrGone)
	}
	return r.readCarried(host, now.offset(), p)
}

// readCarried reads message p from the record at off in host.
func (r *Reader) readCarried(host *segment, off uint32, p Pos) ([]byte, error) {
	payload, err := r.readAt(host, off, kindCarried)
	if err != nil {
		return nil, err
	}
	was, payload, err := parseCarried(payload)
	if err != nil || was != p {
		return nil, fmt.Errorf("message %v carried to %v: %w", p, makePos(host.id, off), ErrCorrupt)
	}
	return payload, nil
}

// readAt returns the payload of the record at off in g. It tries the held chunk, the in-memory tail,
// the read cache and the file, in that order.
func (r *Reader) readAt(g *segment, off uint32, k kind) ([]byte, error) {
	if c := r.c; c != nil && c.segment == g.id && c.contains(off) {
		if payload, ok := c.checked(off, k); ok {
			return payload, nil
		}
	}
	r.release()
	if c := g.chunkAt(off); c != nil {
		r.c = c
		return c.payload(off), nil
	}
	c, want := r.s.cache.get(g.id, off)
	if c != nil {
		r.c = c
		if payload, ok := c.checked(off, k); ok {
			return payload, nil
		}
		r.release() // truncated, or cached before the record was written
		want = readMax
	}
	var err error
	if r.s.serving.Load() {
		c, err = r.s.readChunk(g, off, want)
	} else { // a start has no other way to wait
		err = disk.Retry(func() error {
			c, err = r.s.readChunk(g, off, want)
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("message %v: %w", makePos(g.id, off), err)
	}
	r.c = c
	if payload, ok := c.checked(off, k); ok {
		return payload, nil
	}
	d := Damage{File: inLog(segmentName(g.id)), From: int64(off), To: int64(off + recordHeaderSize), What: "a requested message is corrupt"}
	if r.s.hasFile(g) && r.s.damage(d) {
		r.s.saveCorrupt(g, off, c.mem.b[:c.end.Load()-off])
	}
	return nil, fmt.Errorf("message %v: %w", makePos(g.id, off), ErrCorrupt)
}

// checked returns the payload of the record at off if the record is intact and of kind k. The caller
// has a hold on c, which contains off.
func (c *chunk) checked(off uint32, k kind) ([]byte, bool) {
	if c.disk == nil {
		return c.payload(off), true
	}
	p := c.mem.b[off-c.base : c.end.Load()-c.base]
	rec, err := parseRecord(p, c.segment, off, len(p))
	if err != nil || rec.kind != k {
		return nil, false
	}
	c.disk.used.Add(uint32(rec.size()))
	if !c.disk.recent.Load() {
		c.disk.recent.Store(true)
	}
	return rec.payload, true
}

// readAheadSize is the read-ahead requested for sequential reads, enough to keep deliveries going
// while the disk works. By default the kernel reads ahead only half of one of our reads.
const readAheadSize = 1 << 20

// readChunk reads want bytes at off from g's file, or more if the record there is longer. The caller
// gets a hold on the chunk, which is also cached unless it is oversized.
func (s *Store) readChunk(g *segment, off uint32, want int) (*chunk, error) {
	f, err := s.files.openForRead(g)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, s.fileMissing(g)
	}
	if err != nil {
		return nil, err
	}
	g.missingSince.Store(0)
	from := g.bad.Around(f.File, s.grace())
	if sorted, is := f.File.(*permuted.File); is {
		from = sorted.Via(g.bad.Around(sorted.File, s.grace()))
		want = recordHeaderSize // the bytes behind a record are elsewhere
	}
	c := &chunk{segment: g.id, base: off, lengths: 4, head: recordHeaderSize, mem: s.memory.get(want), disk: &diskRead{}}
	c.word.Store(oneHold)
	n, err := s.readInto(c.mem.b, from, off, min(want, int(g.size-off)))
	if ahead, ok := f.File.(disk.AheadReader); ok && want == readMax {
		ahead.ReadAhead(int64(off)+int64(n), readAheadSize)
	}
	if err == nil {
		_, _, length, bad := parseRecordHeader(c.mem.b[:n], g.id, int(g.size-off))
		if whole := recordHeaderSize + length; bad == nil && whole > n {
			s.memory.put(c.mem)
			c.mem = s.memory.get(whole)
			n, err = s.readInto(c.mem.b, from, off, min(whole, int(g.size-off)))
		}
	}
	if err != nil {
		s.memory.put(c.mem)
		return nil, err
	}
	c.end.Store(off + uint32(n))
	if len(c.mem.b) <= readMax && !isSorted(f.File) {
		s.cache.put(c)
	}
	return c, nil
}

// damageGrace is how long a block must stay bad, or a file missing, before its messages are given up.
const damageGrace = 5 * time.Second

// grace returns damageGrace, or 0 during a start, which would otherwise wait that long for each bad block.
func (s *Store) grace() time.Duration {
	if !s.serving.Load() {
		return 0
	}
	return damageGrace
}

// hasFile reports whether g should have a file. A read may be overtaken by the carrying of its message.
func (s *Store) hasFile(g *segment) bool { return !g.gone.Load() && s.segments.get(g.id) == g }

// fileMissing returns the error for a message whose file does not exist.
func (s *Store) fileMissing(g *segment) error {
	if !s.hasFile(g) {
		return ErrGone
	}
	now, name := time.Now().UnixNano(), inLog(segmentName(g.id))
	g.missingSince.CompareAndSwap(0, now)
	if since := g.missingSince.Load(); since == 0 || time.Duration(now-since) < s.grace() {
		return fmt.Errorf("%w: %s is missing", disk.ErrUnreadable, name)
	}
	s.damage(Damage{File: name, What: "missing, along with its messages"})
	s.keepSegment(g.id) // it may be put back
	return ErrGone
}

// readInto reads up to n bytes at off from f. A short read at the end of the file is not an error.
func (s *Store) readInto(p []byte, f io.ReaderAt, off uint32, n int) (int, error) {
	got, err := f.ReadAt(p[:n], int64(off))
	s.countRead(got)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return got, err
}

// countRead counts a read of n bytes of messages from a file.
func (s *Store) countRead(n int) {
	s.stats.diskReads.Add(1)
	s.stats.diskRead.Add(uint64(n))
}
