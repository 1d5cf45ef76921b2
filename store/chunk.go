package store

import (
	"encoding/binary"
	"sync/atomic"
)

// chunk is a buffer of consecutive messages: part of the log's tail, a transient segment, or data read
// from a segment file.
//
// A chunk is reference-counted with holds. It starts with one hold, owned by the segment, the
// transient allocator or the cache. A reader takes a hold while it uses the chunk, and in a transient
// chunk every message reference is also a hold. When the last hold is released, the memory returns to
// the pool. The chunk struct is never reused, so a stale pointer only finds a chunk without holds.
type chunk struct {
	segment uint32
	base    uint32 // offset in the segment of the first byte of mem
	lengths uint8  // distance from a message's offset to its length field
	head    uint8  // distance from a message's offset to its payload

	// end is the segment offset at which the chunk ends. It covers all of mem while the chunk is open,
	// and only the used part once it is closed. Messages at or beyond end are in other chunks.
	end atomic.Uint32

	// word is holds<<32 | reserved. Only transient chunks use reserved: it counts the bytes allocated
	// to messages, and exceeds the capacity once the chunk is full.
	word atomic.Uint64

	mem *buffer

	// disk is non-nil if the chunk was read from a file. Its records may then be truncated or damaged,
	// and are verified on every read.
	disk *diskRead

	// These fields are for transient chunks. used is the number of bytes allocated to messages, or 0
	// until that is final, and filled is the number copied in so far. out is set when the chunk is
	// spilled. pins counts the active readers, each of which also has a hold; a spilled chunk's mem is
	// freed, once, when pins is 0.
	used, filled atomic.Uint32
	pins         atomic.Int32
	out          atomic.Pointer[spilled]
	emptied      atomic.Bool
	before, next *chunk // list of resident chunks; guarded by transient.mu
	listed       bool

	// These fields are for log chunks and are guarded by the log's lock. taken is the number of bytes
	// handed to the committer, and copied is the size of the replica messages, which other nodes
	// deliver.
	owner  *segment
	taken  uint32
	copied uint32
}

const oneHold = 1 << 32

// hold takes a hold on c. It returns false if c has already been freed.
func (c *chunk) hold() bool {
	for {
		w := c.word.Load()
		if w < oneHold {
			return false
		}
		if c.word.CompareAndSwap(w, w+oneHold) {
			return true
		}
	}
}

// drop releases n holds and reports whether they were the last.
func (c *chunk) drop(n int) bool {
	holds := c.word.Add(-uint64(n)*oneHold) >> 32
	if int32(holds) < 0 {
		panic("BUG: a message in memory was released more often than retained")
	}
	return holds == 0
}

// contains reports whether the message at off is in c. The caller has a hold on c.
func (c *chunk) contains(off uint32) bool { return off >= c.base && off < c.end.Load() }

// payload returns the message at off without copying it. The caller has a hold on c.
func (c *chunk) payload(off uint32) []byte {
	p := c.mem.b[off-c.base:]
	n := int(binary.LittleEndian.Uint32(p[c.lengths:]))
	at := int(c.head)
	return p[at : at+n : at+n]
}
