package store

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
)

// transient stores the messages that need not survive a restart. Each chunk is its own segment. A
// chunk's memory returns to the pool when its last message is released or when it is spilled
// (spill.go).
//
// Storing a message takes no lock. One atomic update of the current chunk's word reserves the bytes
// and takes the hold, and the bytes are then copied while other goroutines reserve theirs. A goroutine
// that finds the chunk full replaces it under mu.
type transient struct {
	memory *memory
	chunks table[chunk]          // indexed by segment number without the transientSegment bit
	cur    atomic.Pointer[chunk] // the chunk being filled, on which transient has one hold
	spill  spill
	cache  *diskCache

	resident atomic.Int64 // total size of the chunks in memory

	mu struct {
		sync.Mutex
		slots    uint32       // count of segment numbers ever allocated
		free     []uint32     // segment numbers available for reuse
		resident residentEnds // the chunks in memory, oldest first
	}
}

// residentEnds holds the ends of the linked list of chunks in memory.
type residentEnds struct{ first, last *chunk }

const (
	transientHead = 4              // size of the length prefix
	transientMax  = chunkSize >> 2 // larger messages get a chunk of their own
)

func (t *transient) put(a, b, c []byte) Pos {
	n := transientHead + len(a) + len(b) + len(c)
	if n > transientMax {
		mem := t.memory.get(n)
		fillTransient(mem.b, a, b, c)
		return t.putAlone(mem, n-transientHead)
	}
	for {
		k := t.cur.Load()
		if k != nil {
			if off, ok := t.reserve(k, n); ok {
				fillTransient(k.mem.b[off:], a, b, c)
				k.filled.Add(uint32(n))
				return makePos(k.segment, off)
			}
		}
		t.replace(k)
	}
}

// putAlone makes mem the chunk of one message, whose n bytes it already has behind the length prefix.
func (t *transient) putAlone(mem *buffer, n int) Pos {
	binary.LittleEndian.PutUint32(mem.b, uint32(n))
	k := t.open(mem)
	k.used.Store(uint32(transientHead + n))
	k.filled.Store(uint32(transientHead + n))
	return makePos(k.segment, 0)
}

// fillTransient writes a message to p.
func fillTransient(p, a, b, c []byte) {
	binary.LittleEndian.PutUint32(p, uint32(len(a)+len(b)+len(c)))
	p = p[transientHead:]
	p = p[copy(p, a):]
	p = p[copy(p, b):]
	copy(p, c)
}

// reserve allocates n bytes in k and takes a hold on it. It fails if the bytes do not fit.
//
// k may have been replaced and freed since the caller loaded it. It is then permanently full, so no
// new hold can be taken.
func (t *transient) reserve(k *chunk, n int) (off uint32, ok bool) {
	for {
		w := k.word.Load()
		end := uint32(w) + uint32(n)
		if end > chunkSize {
			return 0, false
		}
		if k.word.CompareAndSwap(w, w+oneHold+uint64(n)) {
			return end - uint32(n), true
		}
	}
}

// replace installs a new current chunk, unless another goroutine has already replaced k.
func (t *transient) replace(k *chunk) {
	next := t.open(t.memory.get(chunkSize))
	if !t.cur.CompareAndSwap(k, next) {
		t.drop(next, 1)
		return
	}
	if k != nil {
		k.used.Store(uint32(k.word.Add(chunkSize)) - chunkSize) // mark k as full
		t.drop(k, 1)
	}
}

// open creates a chunk in mem, with one hold.
func (t *transient) open(mem *buffer) *chunk {
	k := &chunk{lengths: 0, head: transientHead, mem: mem}
	k.end.Store(uint32(len(k.mem.b)))
	k.word.Store(oneHold)
	t.resident.Add(int64(len(k.mem.b)))
	t.mu.Lock()
	if last := len(t.mu.free) - 1; last >= 0 {
		k.segment = t.mu.free[last] | transientSegment
		t.mu.free = t.mu.free[:last]
	} else {
		k.segment = t.mu.slots | transientSegment
		t.mu.slots++
	}
	t.list(k)
	t.mu.Unlock()
	t.chunks.set(k.segment&^transientSegment, k)
	return k
}

// list appends k to the list of chunks in memory. The caller holds mu.
func (t *transient) list(k *chunk) {
	k.listed = true
	if k.before = t.mu.resident.last; k.before == nil {
		t.mu.resident.first = k
	} else {
		k.before.next = k
	}
	t.mu.resident.last = k
}

// unlist removes k from the list of chunks in memory, if it is listed.
func (t *transient) unlist(k *chunk) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !k.listed {
		return
	}
	if k.before == nil {
		t.mu.resident.first = k.next
	} else {
		k.before.next = k.next
	}
	if k.next == nil {
		t.mu.resident.last = k.before
	} else {
		k.next.before = k.before
	}
	k.before, k.next, k.listed = nil, nil, false
}

// at returns the chunk of a position that the caller holds a reference to.
func (t *transient) at(segment uint32) *chunk {
	k := t.chunks.get(segment &^ transientSegment)
	if k == nil {
		panic("BUG: message in memory used after it was released")
	}
	return k
}

// retain adds n references. The caller already holds one.
func (t *transient) retain(segment uint32, n int) { t.at(segment).word.Add(uint64(n) * oneHold) }

// release releases n references to messages of one segment.
func (t *transient) release(segment uint32, n int) { t.drop(t.at(segment), n) }

// pin takes a hold on k and keeps its memory for a reader. It returns false, without a hold, if k has
// been spilled. The caller has a reference.
func (t *transient) pin(k *chunk) bool {
	if !k.hold() {
		panic("BUG: message in memory read after it was released")
	}
	k.pins.Add(1)
	if k.out.Load() == nil {
		return true
	}
	t.unpin(k)
	return false
}

// unpin undoes pin.
func (t *transient) unpin(k *chunk) {
	if k.pins.Add(-1) == 0 && k.out.Load() != nil {
		t.empty(k)
	}
	t.drop(k, 1)
}

// empty frees k's memory, at most once. No reader may be using it.
func (t *transient) empty(k *chunk) {
	if !k.emptied.CompareAndSwap(false, true) {
		return
	}
	m := k.mem
	k.mem = nil
	t.resident.Add(-int64(len(m.b)))
	t.memory.put(m)
}

// drop releases n holds. The last one frees the chunk's memory or its slots in the spill file.
func (t *transient) drop(k *chunk, n int) {
	if !k.drop(n) {
		return
	}
	slot := k.segment &^ transientSegment
	t.chunks.set(slot, nil)
	t.unlist(k)
	t.empty(k)
	if out := k.out.Load(); out != nil {
		t.cache.forgetSegment(k.segment)
		t.spill.bytes.Add(-int64(out.bytes))
		t.spill.free(out.slot, out.n)
	}
	t.mu.Lock()
	t.mu.free = append(t.mu.free, slot)
	t.mu.Unlock()
}
