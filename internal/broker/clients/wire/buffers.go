package wire

import (
	"math/bits"
	"sync"
	"unsafe"
)

// BufferPool recycles buffers in powers of two from 512 bytes to 16 MiB. They are used to read, and to collect
// output and messages for other nodes.
type BufferPool [maxBufferBits - minBufferBits + 1]sync.Pool // of pointers to the first byte, because a slice would need an allocation

const (
	minBufferBits = 9
	maxBufferBits = 24
)

// Buffers is the process-wide pool.
var Buffers BufferPool

// bufferClass returns the index of the pool for n bytes, or -1 if n is too small or too large for any.
func bufferClass(n int) int {
	class := bits.Len(uint(n-1)) - minBufferBits
	if n <= 0 || class < 0 || class > maxBufferBits-minBufferBits {
		return -1
	}
	return class
}

// Get returns an empty buffer with a capacity between n and 2n bytes. The caller owns it until Put.
func (p *BufferPool) Get(n int) []byte {
	class := bufferClass(n)
	if class < 0 {
		return make([]byte, 0, n)
	}
	if b := p.Spare(n); b != nil {
		return b
	}
	return make([]byte, 0, 1<<(class+minBufferBits))
}

// Spare is like Get, but returns nil instead of allocating.
func (p *BufferPool) Spare(n int) []byte {
	class := bufferClass(n)
	if class < 0 {
		return nil
	}
	b, _ := p[class].Get().(*byte)
	if b == nil {
		return nil
	}
	return unsafe.Slice(b, 1<<(class+minBufferBits))[:0]
}

// Put returns a buffer to the pool, after which it must not be used. A buffer of any other size is
// left to the garbage collector.
func (p *BufferPool) Put(b []byte) {
	if class := bufferClass(cap(b)); class >= 0 && cap(b) == 1<<(class+minBufferBits) {
		p[class].Put(unsafe.SliceData(b))
	}
}
