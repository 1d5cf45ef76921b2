package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	// sparse is the live fraction at or below which a segment's messages are carried to the end of the
	// log. Reclaiming a byte then costs at most a third of a byte in writes.
	sparse = 0.25
	// carryAtOnce is the maximum number of segments carried in one pass. It bounds memory use.
	carryAtOnce = 8
	// carryPause is the interval between scans for sparse segments. A segment that is draining quickly
	// from one scan to the next is left alone.
	carryPause    = time.Second
	carryMaxPause = 5 * time.Minute
)

// Carrying
//
// A single long-lived message must not pin a 64 MiB segment. The live messages of a sparse segment are
// therefore appended to the log again. Each keeps its position, so the queues that hold it are
// unaffected. The segment shrinks to a small table of new locations, and its file is recycled.
//
// Finding the live messages takes some care, because references are counted per segment, not per
// message. The index runs list the entries, and every live entry has its own reference, so each
// message has at least as many references as entries. If a segment's reference count equals the number
// of entries for its messages, the two are equal for every message, and a message without an entry is
// dead. A reference without an entry (a message in transit, or one in a non-durable queue) makes the
// totals differ, and the segment is skipped. segment.refs counts changes as well as references, so an
// equal value before and after the entries are read proves that nothing changed in between. The
// compactor first waits for the index to catch up: an entry that is settled in the log but not yet in
// the index has already released its reference, and would be matched with another message's.

// survivors collects the live messages of a segment.
type survivors struct {
	g       *segment
	word    uint64   // g.refs before the entries were read
	offsets []uint32 // the message offset of each live entry, with duplicates
}

// exact reports whether offsets includes every live message of the segment.
func (v *survivors) exact() bool {
	return v.g.refs.Load() == v.word && references(v.word) == len(v.offsets)
}

// carried describes a message that is being carried.
type carried struct {
	pos      Pos // the message's position, which does not change
	from, to Pos // old and new location of its record
}

// carrySparse carries the messages out of sparse segments. It backs off when it makes no progress,
// because a scan reads much of the index. The caller holds mu.
func (k *compactor) carrySparse() error {
	if k.s.committer.shortage.Load() != nil {
		return nil // the committer wakes the compactor when it resumes
	}
	if wait := k.carryWait - time.Since(k.lastCarry); wait > 0 {
		k.wakeAfter(wait)
		return nil
	}
	k.lastCarry = time.Now()
	chosen := k.sparseSegments()
	if len(chosen) == 0 {
		k.carryWait = k.carryEvery
		return nil
	}
	k.carryWait = min(2*k.carryWait, carryMaxPause)
	k.wakeAfter(k.carryWait)
	found, err := k.survivors(chosen)
	if err != nil {
		return err
	}
	for _, g := range chosen {
		if !found[g.id].exact() {
			continue
		}
		if err := k.carry(g, found); err != nil {
			return fmt.Errorf("carrying the messages of log segment %d: %w", g.id, err)
		}
		k.carryWait = k.carryEvery
	}
	return nil
}

// sparseSegments returns up to carryAtOnce segments that have been sparse since the previous scan.
func (k *compactor) sparseSegments() []*segment {
	var gs []*segment
	before := k.seen
	k.seen = map[uint32]int{}
	k.s.segments.each(func(id uint32, g *segment) bool {
		live := g.live()
		if id >= k.rooted || g.stuck || g.gone.Load() || live == 0 || !g.isSparse(live) {
			return true
		}
		k.seen[id] = live
		if was, ok := before[id]; ok && live > was/2 && len(gs) < carryAtOnce {
			gs = append(gs, g)
		}
		return true
	})
	if len(k.seen) > 0 {
		k.wakeAfter(k.carryWait)
	}
	return gs
}

// survivors reads the live entries of the chosen segments, and of the segments whose messages were
// carried into them.
func (k *compactor) survivors(chosen []*segment) (map[uint32]*survivors, error) {
	found := map[uint32]*survivors{}
	oldest := uint32(math.MaxUint32)
	add := func(g *segment) {
		found[g.id] = &survivors{g: g, word: g.refs.Load()}
		oldest = min(oldest, g.id)
	}
	for _, g := range chosen {
		add(g)
	}
	k.s.segments.each(func(_ uint32, g *segment) bool {
		if moved := g.moved.Load(); moved != nil && found[g.id] == nil {
			if slices.ContainsFunc(moved.now, func(now Pos) bool { return found[now.segment()] != nil }) {
				add(g)
			}
		}
		return true
	})
	if !k.s.o.off(guardCaughtUp) {
		if err := k.catchUp(); err != nil {
			return nil, err
		}
	}
	note := func(e *Entry) {
		if v := found[e.Pos.segment()]; v != nil {
			v.offsets = append(v.offsets, e.Pos.offset())
		}
	}
	for _, r := range k.runs {
		if r.last < oldest {
			continue // an entry is never in an older segment than its message
		}
		err := k.s.eachBlock(r, func(b runBlock, payload []byte) error { return k.s.eachLive(b, payload, note) })
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// carry appends the live messages in g's file to the log and recycles the file. If a message cannot be
// read, the file is kept.
func (k *compactor) carry(g *segment, found map[uint32]*survivors) error {
	list := k.liveMessages(g, found)
	if err := k.copyCarried(g, list); err != nil {
		g.stuck = true
		return err
	}
	if !k.s.o.off(guardCarried) {
		if err := k.catchUp(); err != nil {
			return err
		}
	}
	k.publishMoves(g, list, found)
	g.gone.Store(true)
	k.s.stats.reclaimed.Add(uint64(g.size))
	return k.s.files.recycle(g, uint32(k.s.o.SegmentSize))
}

// copyCarried reads the listed messages from g's file and appends them to the log.
func (k *compactor) copyCarried(g *segment, list []carried) error {
	r := k.s.NewReader()
	defer r.Done()
	for i := range list {
		c := &list[i]
		message, err := r.readRecord(g, c)
		if err != nil {
			return err
		}
		c.to = k.s.log.putCarried(c.pos, message)
		k.s.stats.carried.Add(uint64(len(message)))
	}
	return nil
}

// readRecord reads a message that is to be carried from the file of g.
func (r *Reader) readRecord(g *segment, c *carried) ([]byte, error) {
	r.release()
	if c.pos == c.from {
		return r.readAt(g, c.from.offset(), kindMessage)
	}
	payload, err := r.readAt(g, c.from.offset(), kindCarried)
	if err != nil {
		return nil, err
	}
	was, message, err := parseCarried(payload)
	if err != nil || was != c.pos {
		return nil, fmt.Errorf("message %v carried to %v: %w", c.pos, c.from, ErrCorrupt)
	}
	return message, nil
}

// liveMessages lists, in file order, the messages that must be carried out of g's file: its own live
// messages, and the carried-in messages that are not known to be dead.
func (k *compactor) liveMessages(g *segment, found map[uint32]*survivors) []carried {
	var list []carried
	for _, v := range found {
		slices.Sort(v.offsets)
		exact, live := v.exact(), slices.Compact(slices.Clone(v.offsets))
		moved := v.g.moved.Load()
		if v.g == g {
			for _, off := range live {
				if _, repaired := moved.find(off); !repaired {
					list = append(list, carried{pos: makePos(g.id, off), from: makePos(g.id, off)})
				}
			}
		}
		if moved == nil {
			continue
		}
		for i, now := range moved.now {
			if now.segment() != g.id {
				continue
			}
			if _, alive := slices.BinarySearch(live, moved.offsets[i]); alive || !exact {
				list = append(list, carried{pos: makePos(v.g.id, moved.offsets[i]), from: now})
			}
		}
	}
	slices.SortFunc(list, func(a, b carried) int { return cmp.Compare(a.from, b.from) })
	return list
}

// publishMoves records the new locations of the carried messages. All other messages in g's file are
// dead and are dropped from the move tables.
func (k *compactor) publishMoves(g *segment, list []carried, found map[uint32]*survivors) {
	moved := map[uint32][]movedMessage{}
	for id, v := range found {
		old := v.g.moved.Load()
		if old == nil {
			continue
		}
		moved[id] = []movedMessage{}
		for i, now := range old.now {
			if now.segment() != g.id {
				moved[id] = append(moved[id], movedMessage{makePos(id, old.offsets[i]), now})
			}
		}
		k.s.addCarriedIn(old, -1)
	}
	for _, c := range list {
		moved[c.pos.segment()] = append(moved[c.pos.segment()], movedMessage{c.pos, c.to})
	}
	for id, list := range moved {
		fresh := newMoves(list)
		k.s.addCarriedIn(fresh, 1)
		found[id].g.moved.Store(fresh)
	}
}
