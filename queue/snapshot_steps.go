package queue

import (
	"math"
	"math/bits"

	"amqpd/internal/plumbing/seqset"
	"amqpd/store"
)

// A snapshot of a backlog is taken in steps, between which the queue goes on working. Each step copies a few chunks. The
// last step, EndSnapshot, compares the bitmaps of all chunks with the copies: it copies what has arrived since, and drops
// what has left. So the snapshot has the entries of the last step's moment, although that step visits few of them.

// Selection says which entries a Snapshot leaves out. The zero value leaves out none.
type Selection struct {
	// Held has the entries that the snapshot's reader has already. Notes has the notes on those messages that the reader
	// knows. A held message with another note has been committed or returned since, and so is taken again.
	Held, Notes seqset.Set
	// Entries and Bytes end the snapshot early, unless they are 0. It has at least one entry, whatever its size.
	Entries int
	Bytes   int64
}

const (
	// snapshotStep is the budget of a step. Looking at a chunk's bitmaps costs 1, and visiting its entries costs their number.
	snapshotStep = 4096
	// entryOverhead stands for the envelope and properties of a message, whose size an entry does not know.
	entryOverhead = 100
)

// NewSnapshot returns an empty snapshot, for FillSnapshot and EndSnapshot of one queue.
func NewSnapshot(of Selection) *Snapshot {
	if of.Entries == 0 {
		of.Entries = math.MaxInt
	}
	if of.Bytes == 0 {
		of.Bytes = math.MaxInt64
	}
	return &Snapshot{selection: of}
}

// Arrived estimates what a reader lacks that has the entries up to a sequence number: the number of later entries, and
// their bytes. It also returns the number that the next entry will get.
func (q *Queue) Arrived(after uint64) (entries, bytes int64, next uint64) {
	for i := len(q.ring.dir) - 1; i >= q.ring.first && q.ring.dir[i].num >= after>>slotBits; i-- {
		c := &q.ring.dir[i]
		entries += int64(bits.OnesCount64(c.live & within(c.num, after+1, math.MaxUint64)))
	}
	average := (q.readyBytes + q.unackedBytes) / int64(max(q.ring.live, 1))
	if q.tables != nil {
		average += q.tables.waitingBytes / int64(max(q.ring.live, 1))
	}
	return entries, entries * (average + entryOverhead), q.ring.next
}

// FillSnapshot takes the next step, and reports whether another one is needed before EndSnapshot. Before the queue changes
// again, the caller must take a reference to each of the positions, which stay valid until the next call.
func (q *Queue) FillSnapshot(s *Snapshot) (positions []store.Pos, more bool) {
	s.fresh = s.fresh[:0]
	budget := snapshotStep
	for i := q.ring.seek(s.next); i < len(q.ring.dir); i++ {
		c := &q.ring.dir[i]
		if c.num == q.ring.next>>slotBits { // this chunk is still being filled
			break
		}
		if budget <= 0 {
			return s.fresh, true
		}
		s.next = c.num + 1
		budget -= 1 + s.findChanged(q, c)
		if missing := s.missing(q, c); missing != 0 && !s.isFull() {
			s.chunks = append(s.chunks, s.copyChunk(q, c, missing))
			budget -= slotsPerChunk
		}
	}
	return s.fresh, false
}

// EndSnapshot takes the last step, and returns positions as FillSnapshot does. The snapshot leaves out the entries in except.
// Afterwards the caller releases the positions of Snapshot.Dropped, for which it needs no lock.
func (q *Queue) EndSnapshot(s *Snapshot, except seqset.Set) (positions []store.Pos) {
	s.fresh, s.except = s.fresh[:0], except
	s.seen, s.quorum = q.seen, q.kind.moves
	earlier := s.chunks
	s.chunks = make([]copiedChunk, 0, len(earlier)+1)
	for i := q.ring.first; i < len(q.ring.dir); i++ {
		c := &q.ring.dir[i]
		for len(earlier) > 0 && earlier[0].num < c.num {
			s.drop(&earlier[0], earlier[0].taken)
			earlier = earlier[1:]
		}
		if c.num >= s.next {
			s.findChanged(q, c)
		}
		var copied copiedChunk
		if len(earlier) > 0 && earlier[0].num == c.num {
			copied, earlier = earlier[0], earlier[1:]
		}
		s.complete(q, c, copied)
	}
	for i := range earlier {
		s.drop(&earlier[i], earlier[i].taken)
	}
	return s.fresh
}

// complete adds chunk c to the ended snapshot, and counts its entries. copied is the earlier copy of c, if there is one.
func (s *Snapshot) complete(q *Queue, c *chunk, copied copiedChunk) {
	d := q.ring.detailsAt(c.num)
	missing, wanted := s.missing(q, c), s.wanted(c, d)
	s.Entries += int64(bits.OnesCount64(wanted))
	s.Messages += int64(bits.OnesCount64(wanted &^ d.marks[markNote]))
	s.Kept.AddWord(c.num, wanted&^missing)
	s.KeptNotes.AddWord(c.num, c.live&d.marks[markNote]&s.selection.Notes.Word(c.num))
	if missing&^copied.taken != 0 && !s.isFull() {
		s.selection.Entries += bits.OnesCount64(copied.taken)
		s.selection.Bytes += copied.bytes
		s.drop(&copied, copied.taken)
		copied = s.copyChunk(q, c, missing)
	}
	s.drop(&copied, copied.taken&^missing)
	if copied.taken != 0 {
		s.chunks = append(s.chunks, copied)
	}
}

// wanted returns the bitmap of the messages and remembered keys of c, whose details are d.
func (s *Snapshot) wanted(c *chunk, d *details) uint64 {
	otherNotes := d.marks[markNote] &^ d.marks[markRemembered]
	return c.live &^ c.purged &^ otherNotes &^ s.except.Word(c.num)
}

// missing returns the bitmap of the entries of c that the reader lacks, or has in an earlier state.
func (s *Snapshot) missing(q *Queue, c *chunk) uint64 {
	current := s.selection.Held.Word(c.num) &^ s.changed.Word(c.num)
	return s.wanted(c, q.ring.detailsAt(c.num)) &^ current
}

// findChanged adds the held messages of c that have an unknown note to s.changed. It returns how many it has visited.
func (s *Snapshot) findChanged(q *Queue, c *chunk) (visited int) {
	d := q.ring.detailsAt(c.num)
	noted := (d.keyNote.has | d.returnNote.has) &^ d.marks[markNote]
	if noted == 0 {
		return 0
	}
	for left := noted & s.selection.Held.Word(c.num); left != 0; left &= left - 1 {
		seq := c.seq(lowest(left))
		for _, note := range d.notesOn(seq) {
			if note != 0 && !s.selection.Notes.Has(note) {
				s.changed.Add(seq)
			}
		}
		visited++
	}
	return visited
}

// notesOn returns the numbers of the notes that determine the state of message seq. 0 stands for none.
func (d *details) notesOn(seq uint64) [2]uint64 {
	return [2]uint64{d.keyNote.get(seq), d.returnNote.get(seq)}
}

func (s *Snapshot) isFull() bool { return s.selection.Entries <= 0 || s.selection.Bytes <= 0 }

// copyChunk copies c with as many of the entries in a bitmap as the snapshot has room for, and adds their positions to s.fresh.
func (s *Snapshot) copyChunk(q *Queue, c *chunk, set uint64) copiedChunk {
	copied := copiedChunk{chunk: *c, details: &noDetails}
	if d := q.ring.detailsAt(c.num); d != &noDetails {
		copied.details = &details{
			marks: d.marks, due: d.due.clone(), group: d.group.clone(), key: d.key.clone(),
			keyNote: d.keyNote.clone(), returnNote: d.returnNote.clone(),
		}
	}
	if c.slots != nil { // the queue changes these in place, whereas it never changes a packed form
		copied.slots, copied.packed = nil, pack(c.slots, c.live)
		if copied.packed == nil {
			copied.slots = new(*c.slots)
		}
	}
	var spare slots
	entries := c.view(&spare)
	for ; set != 0 && !s.isFull(); set &= set - 1 {
		slot := lowest(set)
		e := &entries[slot&slotMask]
		size := int64(entryOverhead)
		if copied.details.marks[markNote]>>slot&1 == 0 {
			s.fresh = append(s.fresh, e.pos)
			size += int64(e.size)
		}
		copied.taken |= 1 << slot
		copied.bytes += size
		s.selection.Entries--
		s.selection.Bytes -= size
	}
	return copied
}

// drop removes the entries in a bitmap from a copy, and keeps them for Dropped.
func (s *Snapshot) drop(c *copiedChunk, set uint64) {
	if set != 0 {
		gone := *c
		gone.taken = set
		s.dropped = append(s.dropped, gone)
		c.taken &^= set
	}
}
