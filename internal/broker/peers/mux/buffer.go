package mux

import "sync"

// buffer holds a stream's unread bytes in pooled blocks. An empty buffer holds no memory.
type buffer struct {
	first, last *block
	size        int
}

type block struct {
	data []byte
	read int // offset of the first unread byte
	next *block
	pool *sync.Pool
}

// smallBlock is the size of a first block for little data. Thousands of streams may each get a few
// bytes at once.
const smallBlock = 1 << 10

var smallBlocks, largeBlocks sync.Pool

func newBlock(pool *sync.Pool, size int) *block {
	if k, _ := pool.Get().(*block); k != nil {
		return k
	}
	return &block{data: make([]byte, 0, size), pool: pool}
}

func (b *buffer) write(p []byte) {
	b.size += len(p)
	for len(p) > 0 {
		switch {
		case b.last == nil && len(p) <= smallBlock:
			b.last = newBlock(&smallBlocks, smallBlock)
			b.first = b.last
		case b.last == nil:
			b.last = newBlock(&largeBlocks, maxData)
			b.first = b.last
		case len(b.last.data) == cap(b.last.data):
			b.last.next = newBlock(&largeBlocks, maxData)
			b.last = b.last.next
		}
		k := b.last
		n := min(len(p), cap(k.data)-len(k.data))
		k.data, p = append(k.data, p[:n]...), p[n:]
	}
}

func (b *buffer) read(p []byte) (n int) {
	for n < len(p) && b.first != nil {
		k := b.first
		copied := copy(p[n:], k.data[k.read:])
		n += copied
		if k.read += copied; k.read == len(k.data) {
			if b.first = k.next; b.first == nil {
				b.last = nil
			}
			k.data, k.read, k.next = k.data[:0], 0, nil
			k.pool.Put(k)
		}
	}
	b.size -= n
	return n
}
