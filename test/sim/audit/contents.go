package audit

import (
	"iter"
	"math/bits"
	"slices"

	"amqpd/internal/stream"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// selection is a set of sequence numbers. It returns the bitmap of those from 64*word on.
type selection func(word uint64) uint64

func everything(uint64) uint64 { return ^uint64(0) }

func notIn(q *queue.Queue) selection {
	return func(word uint64) uint64 { return ^q.LiveAt(word) }
}

// below returns the bitmap of a word's sequence numbers below end.
func below(word, end uint64) uint64 { return 1<<(end-min(end, 64*word)) - 1 }

func has(q *queue.Queue, seq uint64) bool { return q.LiveAt(seq/64)>>(seq%64)&1 != 0 }

// held reports whether a consumer holds a message.
func held(q *queue.Queue, seq uint64) bool {
	return any(q).(interface{ SimHeld(seq uint64) bool }).SimHeld(seq)
}

// isGrouped reports whether a queue has ordered groups.
func isGrouped(q *queue.Queue) bool {
	return any(q).(interface{ SimGrouped() bool }).SimGrouped()
}

func entry(q *queue.Queue, seq uint64) store.Entry {
	return q.AppendEntries(nil, seq/64, 1<<(seq%64))[0]
}

// numbers yields the selected sequence numbers that a replica has.
func numbers(q *queue.Queue, selected selection) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for word, set := range q.Live(0) {
			for set &= selected(word); set != 0; set &= set - 1 {
				if !yield(64*word + uint64(bits.TrailingZeros64(set))) {
					return
				}
			}
		}
	}
}

// entries is like numbers, but yields whole entries.
func entries(q *queue.Queue, selected selection) iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		for word, set := range q.Live(0) {
			set &= selected(word)
			if set == 0 {
				continue
			}
			for _, e := range q.AppendEntries(nil, word, set) {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// logState describes a stream's replica.
type logState struct {
	commit, end uint64
	epochs      []stream.Epoch
}

func stateOf(log mirror.StreamLog) (s logState) {
	s.commit, s.end, s.epochs = log.(streamLog).SimState()
	return s
}

// epochAt returns the epoch of a record, or 0 if the log begins later.
func (s logState) epochAt(position uint64) uint64 {
	for _, e := range slices.Backward(s.epochs) {
		if e.First <= position {
			return e.Epoch
		}
	}
	return 0
}
