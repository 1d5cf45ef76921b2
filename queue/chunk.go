package queue

import (
	"math/bits"
	"sync"
)

const (
	slotBits      = 6
	slotsPerChunk = 1 << slotBits // one bit per slot in a uint64 bitmap
	slotMask      = slotsPerChunk - 1
)

type slots [slotsPerChunk]entry

// slotPool holds unused slot arrays. All queues of the process share it, so a queue that empties after
// every message allocates nothing and an idle queue holds no memory. Slots taken from the pool are not
// zeroed. The pool does not affect the behaviour of a queue.
var slotPool = sync.Pool{New: func() any { return new(slots) }}

// chunk holds the entries for 64 consecutive sequence numbers of a ring.
//
// A slot is free (neither bit set), ready (both bits) or unacknowledged (live only). Invariants: ready
// is a subset of live. Exactly one of slots and packed is set, except in a hole, which has neither and
// no live entries. The chunk being filled is never packed.
type chunk struct {
	num    uint64 // its first sequence number >> slotBits
	ready  uint64 // bitmap of entries waiting for a consumer
	live   uint64 // bitmap of slots in use
	purged uint64 // bitmap of live entries that only wait to be settled; see Queue.Purge
	dead   uint64 // bitmap of live entries that are dead letters; see letters.go
	slots  *slots
	packed packed // compressed form of slots; see cold.go
}

// hole reports whether c has no storage, and therefore no entries.
func (c *chunk) hole() bool { return c.slots == nil && c.packed == nil }

// seq returns the sequence number of a slot.
func (c *chunk) seq(slot uint64) uint64 { return c.num<<slotBits | slot }

// unacked returns the bitmap of the slots that are unacknowledged or inactive (details.go).
func (c *chunk) unacked() uint64 { return c.live &^ (c.ready | c.purged | c.dead) }

// bytes returns the total body size of the entries in set. REQUIRES: c was touched.
func (c *chunk) bytes(set uint64) (size int64) {
	for ; set != 0; set &= set - 1 {
		size += int64(c.slots[lowest(set)&slotMask].size)
	}
	return size
}

// anyLogged reports whether an entry in set is logged. REQUIRES: c was touched.
func (c *chunk) anyLogged(set uint64) bool {
	for ; set != 0; set &= set - 1 {
		if c.slots[lowest(set)&slotMask].logged() {
			return true
		}
	}
	return false
}

// free releases the storage of c, which becomes a hole. REQUIRES: live is 0.
func (c *chunk) free() {
	if c.live != 0 {
		panic("BUG: queue: a chunk with live entries is freed")
	}
	switch {
	case c.slots != nil:
		slotPool.Put(c.slots)
		c.slots = nil
	case c.packed != nil:
		c.packed = nil
	}
}

// within returns the bitmap of the slots of chunk num whose sequence numbers are in from..to.
func within(num, from, to uint64) uint64 {
	set := ^uint64(0)
	if from>>slotBits >= num {
		set <<= from & slotMask
	}
	if to>>slotBits <= num {
		set &= ^uint64(0) >> (slotMask - to&slotMask)
	}
	return set
}

// lowest returns the lowest slot in a non-empty bitmap.
func lowest(set uint64) uint64 { return uint64(bits.TrailingZeros64(set)) }

// lowestOf returns the lowest n slots of a bitmap.
func lowestOf(set uint64, n int) uint64 {
	for bits.OnesCount64(set) > max(n, 0) {
		set &^= 1 << highest(set)
	}
	return set
}

// highest returns the highest slot in a non-empty bitmap.
func highest(set uint64) uint64 { return uint64(63 - bits.LeadingZeros64(set)) }
