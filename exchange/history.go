package exchange

import "iter"

// History keeps the most recent items routed through an x-recent-history exchange, for replay to a
// queue that binds later (amqp-behaviour §3.5). The caller chooses the item type and which messages to
// add (see [WantsHistory]).
//
// A History is not safe for concurrent use. It grows as items are added instead of preallocating,
// because the limit comes from a client.
type History[T any] struct {
	limit int
	ring  []T // head is the index of the oldest item, and 0 until ring is full
	head  int
	added uint64 // total number of items ever added
	evict func(T)
}

// NewHistory returns an empty history that holds at most limit items (at least 1). If evict is not
// nil, it is called for every item that Add or Clear removes.
func NewHistory[T any](limit int, evict func(T)) *History[T] {
	if evict == nil {
		evict = func(T) {}
	}
	return &History[T]{limit: max(1, limit), evict: evict}
}

// Add appends item, evicting the oldest item if the history is full.
func (h *History[T]) Add(item T) {
	h.added++
	if len(h.ring) < h.limit {
		h.ring = append(h.ring, item)
		return
	}
	oldest := h.ring[h.head]
	h.ring[h.head] = item
	h.head = (h.head + 1) % h.limit
	h.evict(oldest)
}

// Len returns the number of items held.
func (h *History[T]) Len() int { return len(h.ring) }

// Added returns the total number of items ever added.
func (h *History[T]) Added() uint64 { return h.added }

// All yields the items, oldest first. The history must not change during the iteration.
func (h *History[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, item := range h.Between(0, h.added) {
			if !yield(item) {
				return
			}
		}
	}
}

// Between yields the retained items whose numbers are in [from, to), with their numbers. Items are
// numbered from 0 in the order in which they were added.
func (h *History[T]) Between(from, to uint64) iter.Seq2[uint64, T] {
	return func(yield func(uint64, T) bool) {
		oldest := h.added - uint64(len(h.ring))
		for n := max(from, oldest); n < min(to, h.added); n++ {
			if !yield(n, h.ring[(h.head+int(n-oldest))%len(h.ring)]) {
				return
			}
		}
	}
}

// Clear evicts every item, oldest first.
func (h *History[T]) Clear() {
	for item := range h.All() {
		h.evict(item)
	}
	h.ring, h.head = nil, 0
}
