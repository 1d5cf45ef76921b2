package store

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// copyOutside is the size above which a message is copied outside the lock, after its space has
	// been reserved.
	copyOutside = 4 << 10
	// messageMax is the maximum payload size of a record. It keeps a segment's size within 32 bits.
	messageMax = 1<<31 - 1
	// kickSize is the number of appended bytes that triggers a commit even if no caller is waiting.
	kickSize = 1 << 20
	// largeChunk is the size above which a commit closes the current chunk. That chunk cannot be
	// evicted, so a quiet log would keep the buffer of its last large message whatever the budget.
	largeChunk = 4 << 20
)

// appendLog is the in-memory tail of the log, to which records are appended.
//
// Its lock is a leaf, because callers hold queue locks. The lock covers only reserving a record's
// space and copying small payloads; the committer computes checksums, writes and syncs. A record is
// copied once, into memory that the committer writes to the file and that readers read directly.
//
//	       taken by the committer                 taken at the next commit
//	|------------------------------------|------------------------------------|.......|
//	chunk           chunk           chunk           chunk           chunk       free
type appendLog struct {
	memory      *memory
	segments    *table[segment]
	segmentSize int
	wake        func() // wakes the committer; called with mu held, so it must not block
	wakeSealer  func() // likewise
	arm         func() // schedules a delayed wake; must not block either

	// tail is endLocked for callers without mu. Every batch of publishes reads it several times, and would otherwise wait
	// for the appends of all other connections.
	tail atomic.Uint64

	mu       sync.Mutex
	seg      *segment // the segment being appended to
	chunk    *chunk   // the last chunk of seg
	free     []byte   // unused part of chunk, limited to seg's size
	freeEnd  uint32   // offset in seg of the end of free
	group    uint32   // groupBit while a group is open
	last     []byte   // header of the last record of the open group
	takenEnd LSN      // the committer has taken everything before this LSN
	marked   LSN      // end of the last mark, and so of the last batch
	offered  LSN      // wakeSealer has been called for everything before this LSN
	kicked   LSN      // wake has been called for everything before this LSN
	armed    bool     // arm has been called since the last mark
	waiting  []*chunk // chunks with bytes not yet taken, ending with chunk
	copies   *copies  // copies started outside the lock since the last take

	resident struct { // log chunks in memory, oldest first
		chunks []*chunk
		bytes  int
		// keepFrom is the end of the last replica message in a chunk larger than largeChunk. Chunks leave
		// in order, so all that start before it are evicted, even within the budget.
		keepFrom LSN
		budget   int // as of the last evict
		synced   LSN // likewise
	}
}

// copies counts the payloads being copied outside the log's lock. The count includes one for the
// committer, which releases it in wait.
type copies struct {
	running atomic.Int64
	idle    chan struct{} // signalled when running drops to zero
}

func newCopies() *copies {
	c := &copies{idle: make(chan struct{}, 1)}
	c.running.Store(1)
	return c
}

func (c *copies) done() {
	if c.running.Add(-1) == 0 {
		c.idle <- struct{}{}
	}
}

// wait blocks until every copy has finished and then resets c. No new copy may start on c meanwhile.
func (c *copies) wait() {
	c.done()
	<-c.idle
	c.running.Store(1)
}

// offset returns the segment offset of the next record. The caller holds mu.
func (l *appendLog) offset() uint32 { return l.freeEnd - uint32(len(l.free)) }

// endLocked returns the LSN of the end of the last record. The caller holds mu.
func (l *appendLog) endLocked() LSN { return l.seg.base + LSN(l.offset()) }

// end returns the LSN of the end of the last record. While a group is open, that may be inside the group, and then it
// becomes durable with the whole group.
func (l *appendLog) end() LSN { return LSN(l.tail.Load()) }

// showEnd lets end cover all records that are reserved. The caller holds mu.
func (l *appendLog) showEnd() { l.tail.Store(uint64(l.endLocked())) }

// record reserves a record and writes its header. It returns the record's offset in seg and the n
// payload bytes for the caller to fill. The caller holds mu.
func (l *appendLog) record(k kind, n int) (off uint32, payload []byte) {
	off, payload = l.reserve(k, n)
	l.showEnd()
	return off, payload
}

// reserve is record for one of many, and saves an atomic operation. The caller holds mu, and calls showEnd after the last.
func (l *appendLog) reserve(k kind, n int) (off uint32, payload []byte) {
	size := recordHeaderSize + n
	if size > len(l.free) {
		l.extend(size)
	}
	off = l.offset()
	p := l.free[:size:size]
	l.free = l.free[size:]
	putRecordHeader(p, k|kind(l.group), l.seg.id, n)
	if l.group != 0 {
		l.last = p[:recordHeaderSize]
	}
	if !l.armed {
		l.armed = true
		l.arm()
	}
	return off, p[recordHeaderSize:]
}

// append appends a non-message record with a copy of p, and returns the LSN of its end.
func (l *appendLog) append(k kind, p []byte) LSN {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.appendLocked(k, p)
	l.kickIfDue()
	return end
}

// appendLocked implements append. The caller holds mu.
func (l *appendLog) appendLocked(k kind, p []byte) LSN {
	_, payload := l.record(k, len(p))
	copy(payload, p)
	return l.endLocked()
}

// put appends a message and returns its position with one reference.
func (l *appendLog) put(a, b, c []byte) Pos {
	n := len(a) + len(b) + len(c)
	if n > copyOutside {
		return l.putLarge(a, b, c, n, 0)
	}
	l.mu.Lock()
	pos := l.putLocked(a, b, c, n)
	l.mu.Unlock()
	return pos
}

// putCopy is like put, for a replica's message, which is unlikely to be read.
func (l *appendLog) putCopy(message []byte) Pos {
	if len(message) > copyOutside {
		return l.putLarge(message, nil, nil, len(message), uint32(len(message)))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	pos := l.putLocked(message, nil, nil, len(message))
	l.chunk.copied += uint32(len(message))
	return pos
}

// putLocked appends a copy of a message. The caller holds mu.
func (l *appendLog) putLocked(a, b, c []byte, n int) Pos {
	off, p := l.record(kindMessage, n)
	p = p[copy(p, a):]
	p = p[copy(p, b):]
	copy(p, c)
	l.seg.retain(1)
	return makePos(l.seg.id, off)
}

// putLarge reserves a record and copies the message after releasing the lock. This is safe because the
// committer waits for the copy, and no other goroutine knows the position yet. copied is added to
// chunk.copied with the reservation, because another chunk may be open once the copy is done.
func (l *appendLog) putLarge(a, b, c []byte, n int, copied uint32) Pos {
	if n > messageMax {
		panic("BUG: message longer than the log can hold")
	}
	l.mu.Lock()
	pos, p := l.reserveLarge(n, copied)
	running := l.copies
	running.running.Add(1)
	l.mu.Unlock()
	p = p[copy(p, a):]
	p = p[copy(p, b):]
	copy(p, c)
	running.done()
	return pos
}

// reserveLarge reserves the record of a message that is copied outside the lock. The caller holds mu.
func (l *appendLog) reserveLarge(n int, copied uint32) (pos Pos, payload []byte) {
	off, p := l.record(kindMessage, n)
	l.seg.retain(1)
	l.chunk.copied += copied
	if copied > 0 && len(l.chunk.mem.b) > largeChunk {
		l.resident.keepFrom = l.endLocked()
	}
	return makePos(l.seg.id, off), p
}

// putCarried appends a message that is carried from position pos, and returns the location of the new
// record.
func (l *appendLog) putCarried(pos Pos, message []byte) Pos {
	l.mu.Lock()
	defer l.mu.Unlock()
	off, p := l.record(kindCarried, carriedHead+len(message))
	binary.LittleEndian.PutUint64(p, uint64(pos))
	copy(p[carriedHead:], message)
	return makePos(l.seg.id, off)
}

// extend makes room for size contiguous bytes. The caller holds mu.
func (l *appendLog) extend(size int) {
	l.rollFor(size)
	if size > len(l.free) {
		l.newChunk(size)
	}
	l.kickIfDue()
}

// rollFor starts the next segment if size bytes do not fit into the current one. The caller holds mu.
func (l *appendLog) rollFor(size int) {
	if int(l.offset())+size > int(l.seg.size) {
		l.roll(max(l.segmentSize, segmentHeaderSize+size))
	}
}

// kickIfDue wakes the sealer after every sealSize bytes, and the committer after every kickSize bytes. The caller
// holds mu.
func (l *appendLog) kickIfDue() {
	end := l.endLocked()
	if end-l.offered >= sealSize {
		l.offered = end
		l.wakeSealer()
	}
	if end-l.kicked >= kickSize {
		l.kicked = end
		l.wake()
	}
}

// roll seals the current segment and starts the next. The caller holds mu.
func (l *appendLog) roll(size int) {
	old, end := l.seg, l.offset()
	l.startSegment(segmentHeader{
		segment:  old.id + 1,
		size:     uint32(size),
		base:     old.base + LSN(end),
		previous: old.id,
		prevEnd:  end,
	})
	old.seal(end)
}

// startSegment directs appends to the segment that h describes. The committer creates the file when it
// reaches the segment. The caller holds mu.
func (l *appendLog) startSegment(h segmentHeader) {
	if h.segment >= transientSegment {
		panic("FATAL: the log has used up its segment numbers")
	}
	if l.chunk != nil {
		l.chunk.end.Store(l.offset())
		l.chunk = nil
	}
	l.seg = newSegment(h)
	l.segments.set(h.segment, l.seg)
	l.free, l.freeEnd = nil, 0
	l.newChunk(segmentHeaderSize)
	h.put(l.free)
	l.free = l.free[segmentHeaderSize:]
	l.showEnd()
}

// newChunk closes the current chunk and starts a new one at its end. The caller holds mu.
func (l *appendLog) newChunk(size int) { l.openChunk(l.memory.get(size)) }

// openChunk is newChunk with the given memory.
func (l *appendLog) openChunk(mem *buffer) {
	off := l.offset()
	if l.chunk != nil {
		l.chunk.end.Store(off)
	}
	l.evictLocked() // what is appended during a slow sync must not come on top of the budget
	c := &chunk{
		segment: l.seg.id,
		base:    off,
		lengths: 4,
		head:    recordHeaderSize,
		mem:     mem,
		owner:   l.seg,
	}
	c.word.Store(oneHold)
	n := min(len(c.mem.b), int(l.seg.size-off))
	c.end.Store(off + uint32(n))
	l.chunk, l.free, l.freeEnd = c, c.mem.b[:n], off+uint32(n)
	l.waiting = append(l.waiting, c)
	l.seg.addChunk(c)
	l.resident.chunks = append(l.resident.chunks, c)
	l.resident.bytes += len(c.mem.b)
}

// span is a part of a chunk that is to be written to the chunk's segment.
type span struct {
	c        *chunk
	from, to uint32 // offsets in the segment
}

// bytes returns the memory of the span.
func (p span) bytes() []byte { return p.c.mem.b[p.from-p.c.base : p.to-p.c.base] }

// mark ends a batch with a mark record, unless the batch is empty. The caller holds mu.
func (l *appendLog) mark(synced LSN) {
	if l.endLocked() == l.marked {
		return
	}
	if len(l.chunk.mem.b) > largeChunk && len(l.free) >= recordHeaderSize+markSize { // otherwise the mark closes it
		l.newChunk(recordHeaderSize + markSize)
	}
	_, p := l.record(kindMark, markSize)
	binary.LittleEndian.PutUint64(p, uint64(synced))
	l.marked, l.armed = l.endLocked(), false
	l.kicked = l.marked
}

// take appends a mark if asked to, and returns, in order, the spans that have not been taken yet, along
// with the LSN of their end. It reuses spans, and returns none if nothing is new. The caller must
// wait for the returned copies before it reads the bytes.
func (l *appendLog) take(spans []span, mark bool, synced LSN, fresh *copies) ([]span, LSN, *copies) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if mark {
		l.mark(synced)
	}
	spans = spans[:0]
	if l.endLocked() == l.takenEnd {
		return spans, l.takenEnd, fresh
	}
	for _, c := range l.waiting {
		to := c.end.Load()
		if c == l.chunk {
			to = l.offset()
		}
		if from := c.base + c.taken; to > from {
			spans = append(spans, span{c, from, to})
			c.taken = to - c.base
		}
	}
	clear(l.waiting)
	l.waiting = append(l.waiting[:0], l.chunk)
	l.takenEnd = l.endLocked()
	l.offered = l.takenEnd
	running := l.copies
	l.copies = fresh
	return spans, l.takenEnd, running
}

// halfFull reports whether g is the current segment and is more than half full.
func (l *appendLog) halfFull(g *segment) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seg == g && l.offset() > g.size/2
}

// finish seals the current segment at the end of the committer's last write and returns it. The
// committer must have exited.
func (l *appendLog) finish() *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seg.seal(uint32(l.takenEnd - l.seg.base))
	return l.seg
}

// evict frees the oldest synced chunks until the rest fit into budget. It also frees chunks that hold
// mostly replica messages, and those up to a large one. Evicted messages are read from the file.
func (l *appendLog) evict(budget int, synced LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resident.budget, l.resident.synced = budget, synced
	l.evictLocked()
}

// evictLocked repeats the last evict. The caller holds mu.
func (l *appendLog) evictLocked() {
	n, budget, synced := 0, l.resident.budget, l.resident.synced
	for ; n < len(l.resident.chunks); n++ {
		c := l.resident.chunks[n]
		wanted := c.copied < (c.end.Load()-c.base)/2 && c.owner.base+LSN(c.base) >= l.resident.keepFrom
		if wanted && l.resident.bytes <= budget || c == l.chunk || c.owner.base+LSN(c.end.Load()) > synced {
			break
		}
		l.resident.bytes -= len(c.mem.b)
		c.owner.removeFirstChunk()
		l.dropChunk(c)
	}
	if n > 0 {
		l.resident.chunks = slices.Delete(l.resident.chunks, 0, n)
	}
}

// dropChunk releases a hold on c, and frees its memory if that was the last hold.
func (l *appendLog) dropChunk(c *chunk) {
	if c.drop(1) {
		l.memory.put(c.mem)
	}
}
