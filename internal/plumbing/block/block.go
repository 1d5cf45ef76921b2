package block

import (
	"slices"
	"sync/atomic"
	"unsafe"
)

const (
	// Large is the size in bytes from which a body is shared. A smaller one is cheaper to copy.
	Large = 64 << 10
	// headRoom is the space before a body, in bytes. It is enough for all but the longest headers.
	headRoom = 4 << 10
)

// Block is a reference-counted buffer. Its methods are safe for concurrent use.
type Block struct {
	mem       []byte
	refs      atomic.Int32
	claimable atomic.Bool // it is from ForBody, and Claim has not succeeded
}

// ForBody returns a block with one reference, and an empty slice of it to which at least n bytes can be appended.
func ForBody(n int) (*Block, []byte) { return Get(headRoom + n).forBody() }

// SpareForBody is like ForBody, but returns nil unless a pool has the block.
func SpareForBody(n int) (*Block, []byte) {
	if b := pooled(headRoom + n); b != nil {
		return b.reset().forBody()
	}
	return nil, nil
}

func (b *Block) forBody() (*Block, []byte) {
	b.claimable.Store(true)
	return b, b.mem[headRoom:headRoom]
}

func (b *Block) reset() *Block {
	b.refs.Store(1)
	b.claimable.Store(false)
	return b
}

// Bytes returns all of the block's memory.
func (b *Block) Bytes() []byte { return b.mem }

// Retain adds n references. The caller must hold one.
func (b *Block) Retain(n int) { b.refs.Add(int32(n)) }

// Release drops a reference. It does nothing if b is nil.
func (b *Block) Release() {
	if b == nil {
		return
	}
	switch left := b.refs.Add(-1); {
	case left == 0:
		recycle(b)
	case left < 0:
		panic("BUG: a block was released more often than retained")
	}
}

// Shared reports whether there is a reference other than the caller's.
func (b *Block) Shared() bool { return b.refs.Load() > 1 }

// Contains reports whether p is a slice of b. It is false if b is nil.
func (b *Block) Contains(p []byte) bool { return b != nil && b.offset(p) < uintptr(len(b.mem)) }

// Lends reports whether p is a slice of b that is worth a reference: it is large, and keeps at most about four times
// its size alive.
func (b *Block) Lends(p []byte) bool {
	return len(p) >= Large && b.Contains(p) && len(p) >= len(b.mem)/4
}

// offset returns where p starts in b. For other memory the result is beyond b's end.
func (b *Block) offset(p []byte) uintptr {
	return uintptr(unsafe.Pointer(unsafe.SliceData(p))) - uintptr(unsafe.Pointer(unsafe.SliceData(b.mem))) //nolint:gosec // only compares addresses
}

// Claim returns head bytes for the caller to fill, followed by the concatenation of parts, and adds a reference. The
// last parts must be the block's whole body, which is not copied. The result's spare capacity is the caller's too.
//
// Claim returns nil if b is nil or already claimed, if the body is elsewhere, or if the rest does not fit before it.
func (b *Block) Claim(head int, parts ...[]byte) []byte {
	if b == nil {
		return nil
	}
	first := slices.IndexFunc(parts, func(p []byte) bool { return b.offset(p) == headRoom })
	if first < 0 {
		return nil
	}
	from, to := headRoom-head, headRoom
	for _, p := range parts[:first] {
		from -= len(p)
	}
	for _, p := range parts[first:] {
		if len(p) > 0 && b.offset(p) != uintptr(to) {
			return nil
		}
		to += len(p)
	}
	if from < 0 || !b.claimable.CompareAndSwap(true, false) {
		return nil
	}
	at := from + head
	for _, p := range parts[:first] {
		at += copy(b.mem[at:], p)
	}
	b.Retain(1)
	return b.mem[from:to]
}
