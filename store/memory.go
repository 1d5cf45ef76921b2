package store

import (
	"bytes"
	"math/bits"
	"sync"
	"sync/atomic"
)

// chunkSize is the default size of a chunk. A larger message gets its own chunk, rounded up to a power
// of two so that the buffer can be reused.
const (
	chunkSize    = 256 << 10
	chunkClasses = 7 // 256 KiB to 16 MiB are pooled; larger buffers are garbage-collected
)

// memory allocates and frees chunk buffers.
//
// The pools are process-wide. The garbage collector empties them, so the memory used by a burst is
// released automatically.
type memory struct {
	inUse atomic.Int64 // bytes currently allocated

	// mangle makes put overwrite freed buffers, which exposes a use after free. Tests set it before
	// use.
	mangle bool
}

// memoryPools holds a pool of *buffer for each size class.
var memoryPools [chunkClasses]sync.Pool

// buffer is a block of memory, owned by one chunk at a time.
type buffer struct {
	b     []byte
	class int8 // index into memoryPools, or -1 if not pooled
}

// mangled is the pattern that overwrites freed buffers.
var mangled = bytes.Repeat([]byte{0xdb}, 4096)

// chunkClass returns the size class for n bytes, or -1 if n is too large to pool.
func chunkClass(n int) int {
	c := max(bits.Len(uint(n-1)), bits.Len(chunkSize-1)) - bits.Len(chunkSize-1)
	if c >= chunkClasses {
		return -1
	}
	return c
}

// get returns a buffer of at least n bytes. The buffer is not zeroed.
func (m *memory) get(n int) *buffer {
	class := chunkClass(n)
	if class >= 0 {
		n = chunkSize << class
	}
	m.inUse.Add(int64(n))
	if class < 0 {
		return &buffer{b: make([]byte, n), class: -1}
	}
	if b, _ := memoryPools[class].Get().(*buffer); b != nil {
		return b
	}
	return &buffer{b: make([]byte, n), class: int8(class)}
}

// put frees b, which must not be used afterwards.
func (m *memory) put(b *buffer) {
	m.inUse.Add(-int64(len(b.b)))
	if m.mangle {
		for p := b.b; len(p) > 0; p = p[copy(p, mangled):] {
		}
	}
	if b.class >= 0 {
		memoryPools[b.class].Put(b)
	}
}
