package queue

import "slices"

// heap is a binary min-heap.
type heap []uint64

func (h *heap) push(n uint64) {
	s := append(*h, n)
	for i := len(s) - 1; i > 0; {
		up := (i - 1) / 2
		if s[up] <= s[i] {
			break
		}
		s[up], s[i] = s[i], s[up]
		i = up
	}
	*h = s
}

// pop removes the smallest number. REQUIRES: h is not empty.
func (h *heap) pop() {
	s := *h
	last := len(s) - 1
	s[0] = s[last]
	s = s[:last]
	s.sink(0)
	if last == 0 {
		s = slim(s)
	}
	*h = s
}

// sink moves the element at i down until the heap property holds.
func (h heap) sink(i int) {
	for {
		down := 2*i + 1
		if down >= len(h) {
			return
		}
		if down+1 < len(h) && h[down+1] < h[down] {
			down++
		}
		if h[i] <= h[down] {
			return
		}
		h[i], h[down] = h[down], h[i]
		i = down
	}
}

// drop removes the n numbers for which gone returns true. It pops them while they are at the top, and
// removes any others in a single pass over the heap.
func (h *heap) drop(n int, gone func(uint64) bool) {
	for ; n > 0 && gone((*h)[0]); n-- {
		h.pop()
	}
	if n == 0 {
		return
	}
	s := slices.DeleteFunc(*h, gone)
	for i := len(s)/2 - 1; i >= 0; i-- {
		s.sink(i)
	}
	if len(s) == 0 {
		s = slim(s)
	}
	*h = s
}
