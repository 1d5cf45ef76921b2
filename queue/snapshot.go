package queue

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"

	"amqpd/internal/plumbing/seqset"
	"amqpd/store"
)

// Snapshot is a queue's entries at one moment. It shares the packed chunks with the queue, so it costs
// about a byte per entry of a backlog. It holds no references to positions; the caller takes them.
// snapshot_steps.go says how a snapshot is taken.
type Snapshot struct {
	// Entries counts the messages and remembered keys that the queue had, and Messages only the former. Both include
	// those that the Selection leaves out.
	Entries, Messages int64
	// Kept has the entries of Selection.Held that the queue still had unchanged, and KeptNotes the same for Selection.Notes.
	Kept, KeptNotes seqset.Set

	chunks []copiedChunk
	seen   uint64 // see Queue.seen
	quorum bool   // returnedLevel is not a priority

	// The state between the steps.
	selection Selection     // its limits count down
	next      uint64        // the number of the first chunk that no step has visited
	changed   seqset.Set    // the held messages that have a new note
	except    seqset.Set    // see EndSnapshot
	fresh     []store.Pos   // the positions of the latest step
	dropped   []copiedChunk // the entries that a step has copied, and that have left the queue since
}

// copiedChunk is a chunk as it was when a step visited it.
type copiedChunk struct {
	chunk
	details *details
	taken   uint64 // the bitmap of the entries that belong to the snapshot
	bytes   int64  // what those have cost of Selection.Bytes
}

// messages returns the bitmap of the messages that belong to the snapshot.
func (c *copiedChunk) messages() uint64 { return c.taken &^ c.details.marks[markNote] }

// Snapshot returns the messages and the remembered keys, in one step. Later operations do not change the result.
func (q *Queue) Snapshot() *Snapshot {
	s := NewSnapshot(Selection{})
	q.EndSnapshot(s, nil)
	s.fresh = nil
	return s
}

// Len returns the number of messages that All yields.
func (s *Snapshot) Len() (n int64) {
	for i := range s.chunks {
		n += int64(bits.OnesCount64(s.chunks[i].messages()))
	}
	return n
}

// Positions yields the positions of all entries, a few at a time, in a slice that it reuses.
func (s *Snapshot) Positions() iter.Seq[[]store.Pos] { return positionsIn(s.chunks) }

// Dropped is like Positions for the entries that left the queue between their step and the last one.
func (s *Snapshot) Dropped() iter.Seq[[]store.Pos] { return positionsIn(s.dropped) }

func positionsIn(chunks []copiedChunk) iter.Seq[[]store.Pos] {
	return func(yield func([]store.Pos) bool) {
		var spare slots
		var buffer [slotsPerChunk]store.Pos
		for i := range chunks {
			c := &chunks[i]
			entries, list := c.view(&spare), buffer[:0]
			for left := c.messages(); left != 0; left &= left - 1 {
				list = append(list, entries[lowest(left)&slotMask].pos)
			}
			if len(list) > 0 && !yield(list) {
				return
			}
		}
	}
}

// All yields the entries in the order in which to publish them to an empty queue, to get the same queue.
// An unacknowledged entry is flagged as redelivered.
func (s *Snapshot) All() iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		if !s.quorum || s.each(true, yield) {
			s.each(false, yield)
		}
	}
}

// AtFront reports whether an entry of All was requeued at the front of a quorum queue, and so comes before older entries.
func (s *Snapshot) AtFront(e *store.Entry) bool { return s.quorum && e.Priority == returnedLevel }

// NotesOn returns the numbers of the notes from which an entry of All has its state. 0 stands for none.
func (s *Snapshot) NotesOn(e *store.Entry) [2]uint64 {
	i, _ := slices.BinarySearchFunc(s.chunks, e.Seq>>slotBits, func(c copiedChunk, num uint64) int { return cmp.Compare(c.num, num) })
	return s.chunks[i].details.notesOn(e.Seq)
}

// Remembered yields the notes with the keys of messages that have left, oldest first.
func (s *Snapshot) Remembered() iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		var spare slots
		for i := range s.chunks {
			c := &s.chunks[i]
			keys := c.taken &^ c.messages()
			if keys == 0 {
				continue
			}
			entries := c.view(&spare)
			for ; keys != 0; keys &= keys - 1 {
				var r store.Entry
				entries[lowest(keys)&slotMask].record(&r, c.seq(lowest(keys)))
				c.details.describe(&r)
				if !yield(r) {
					return
				}
			}
		}
	}
}

// each yields, in Seq order, either the entries that were requeued at the front of a quorum queue or all
// others. It returns false if yield does.
func (s *Snapshot) each(returned bool, yield func(store.Entry) bool) bool {
	var spare slots
	for i := range s.chunks {
		c := &s.chunks[i]
		entries, d := c.view(&spare), c.details
		for left := c.messages(); left != 0; left &= left - 1 {
			slot := lowest(left)
			e := &entries[slot&slotMask]
			if returned != (s.quorum && e.level == returnedLevel) {
				continue
			}
			var r store.Entry
			isHeld := (c.ready|d.inactive())>>slot&1 == 0
			d.recordWhole(&r, e, c.seq(slot), isHeld || c.seq(slot) < s.seen)
			if !yield(r) {
				return false
			}
		}
	}
	return true
}
