package queue

import (
	"cmp"
	"slices"
)

// keySizes lists the keys that have messages, in no order. The console asks for a fair queue's largest keys every few seconds, and
// the queue is locked meanwhile. A pass through this list is many times faster than a visit to each key, and unlike a sorted
// structure, the list costs a message only one write.
type keySizes []sizedKey

// sizedKey repeats what orders a key, so that a search stays within the list's memory.
type sizedKey struct {
	size int // the key's lined and unacknowledged messages
	hash uint64
	key  *fairKey
}

// largerFirst orders keys by their size. The hash keeps keys of the same size in the same order from one answer to the next.
func largerFirst(a, b sizedKey) int {
	if a.size != b.size {
		return cmp.Compare(b.size, a.size)
	}
	return cmp.Compare(a.hash, b.hash)
}

// update records the size of a key that may have changed. A key without messages leaves the list.
func (s *keySizes) update(k *fairKey) {
	size := k.line.length + k.unacked
	switch {
	case size == k.size:
	case k.size == 0:
		k.sizeIndex = len(*s)
		*s = append(*s, sizedKey{size, k.hash, k})
	case size == 0:
		last := len(*s) - 1
		(*s)[last].key.sizeIndex = k.sizeIndex
		(*s)[k.sizeIndex] = (*s)[last]
		*s = slices.Delete(*s, last, last+1)
	default:
		(*s)[k.sizeIndex].size = size
	}
	k.size = size
}

// largest returns up to n keys, the largest first. REQUIRES: n > 0.
func (s *keySizes) largest(n int) (largest []sizedKey) {
	for _, k := range *s {
		if len(largest) == n && largerFirst(k, largest[n-1]) > 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(largest, k, largerFirst)
		largest = slices.Insert(largest, at, k)
		largest = largest[:min(len(largest), n)]
	}
	return largest
}
