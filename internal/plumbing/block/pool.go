package block

import (
	"math/bits"
	"slices"
	"sync"
	"weak"
)

// Blocks of up to 16 MiB come in four sizes for each power of two, and each size has a pool. Larger ones are huge, and
// their size is a multiple of hugeStep.
const (
	minBits  = 15
	maxBits  = 24
	hugeStep = 1 << 20
)

var pools [4 * (maxBits - minBits)]sync.Pool // of *Block

// huge lists the free huge blocks. Its pointers are weak, so that the next garbage collection frees them all, and
// until then a series of huge messages reuses the same memory.
var huge struct {
	sync.Mutex
	free []weak.Pointer[Block]
}

// classOf returns the size of a block for n bytes and the index of its pool, which is -1 for a huge block.
func classOf(n int) (size, class int) {
	if n > 1<<maxBits {
		return (n + hugeStep - 1) / hugeStep * hugeStep, -1
	}
	n = max(n-1, 1<<minBits)
	power := bits.Len(uint(n)) - 1
	quarters := n >> (power - 2) // 4 to 7
	return (quarters + 1) << (power - 2), 4*(power-minBits) + quarters - 4
}

// Get returns a block of at least n bytes, with one reference. Its memory is not zeroed.
func Get(n int) *Block {
	size, class := classOf(n)
	b := pooled(n)
	if class < 0 {
		b = freeHuge(size)
	}
	if b == nil {
		b = &Block{mem: make([]byte, size)}
	}
	return b.reset()
}

// pooled takes a block for n bytes from its pool, or returns nil.
func pooled(n int) (b *Block) {
	if _, class := classOf(n); class >= 0 {
		b, _ = pools[class].Get().(*Block)
	}
	return b
}

// freeHuge takes a free huge block that is at most a quarter larger than size, or returns nil.
func freeHuge(size int) (found *Block) {
	huge.Lock()
	defer huge.Unlock()
	huge.free = slices.DeleteFunc(huge.free, func(w weak.Pointer[Block]) bool {
		b := w.Value()
		if found == nil && b != nil && len(b.mem) >= size && len(b.mem) <= size+size/4 {
			found = b
		}
		return b == nil || b == found
	})
	return found
}

func recycle(b *Block) {
	if _, class := classOf(len(b.mem)); class >= 0 {
		pools[class].Put(b)
		return
	}
	huge.Lock()
	defer huge.Unlock()
	huge.free = append(huge.free, weak.Make(b))
}
