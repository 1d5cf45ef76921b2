package store

import (
	"bytes"
	"sync/atomic"

	"amqpd/internal/plumbing/block"
)

// chunkSize is the default size of a chunk. A larger message gets its own chunk.
const chunkSize = 256 << 10

// memory allocates and frees chunk buffers, and counts them.
type memory struct {
	inUse atomic.Int64 // bytes currently allocated

	// mangle makes put overwrite freed buffers, which exposes a use after free. Tests set it before
	// use.
	mangle bool
}

// buffer is the memory of one chunk, with a reference to the block that it is part of. Sockets that
// are still sending a message may keep the block after the chunk has freed it.
type buffer struct {
	b     []byte
	block *block.Block
}

// mangled is the pattern that overwrites freed buffers.
var mangled = bytes.Repeat([]byte{0xdb}, 4096)

// get returns a buffer of at least n bytes. The buffer is not zeroed.
func (m *memory) get(n int) *buffer { return m.getExact(max(n, chunkSize)) }

// getExact is get for a buffer that need not have the size of a chunk.
func (m *memory) getExact(n int) *buffer {
	b := block.Get(n)
	m.inUse.Add(int64(len(b.Bytes())))
	return &buffer{b.Bytes(), b}
}

// adopt returns a buffer that starts with head free bytes and the concatenation of a, b and c, without
// copying the body in from. It returns nil if that is not possible.
func (m *memory) adopt(from *block.Block, head int, a, b, c []byte) *buffer {
	p := from.Claim(head, a, b, c)
	if p == nil {
		return nil
	}
	m.inUse.Add(int64(cap(p)))
	return &buffer{p[:cap(p)], from}
}

// put frees b, which must not be used afterwards.
func (m *memory) put(b *buffer) {
	m.inUse.Add(-int64(len(b.b)))
	if m.mangle && !b.block.Shared() {
		for p := b.b; len(p) > 0; p = p[copy(p, mangled):] {
		}
	}
	b.block.Release()
}
