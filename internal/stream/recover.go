package stream

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"slices"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// recovery holds what Open found, until RecoveryDone.
type recovery struct {
	s         *Set
	folders   map[uint64]bool
	summaries map[uint64][]byte
	dropped   map[uint64]bool // by the store
	reader    store.Reader
	damaged   bool // the store has lost data
	lost      bool // Options.Lost was called
}

func (s *Set) beginRecovery() (*recovery, error) {
	r := &recovery{s: s, folders: map[uint64]bool{}, summaries: s.summaries(), dropped: map[uint64]bool{}}
	r.reader.Init(s.store)
	r.damaged = len(s.store.Damage()) > 0
	numbers, err := s.files.replicas()
	for _, number := range numbers {
		r.folders[number] = true
	}
	for _, number := range s.store.Dropped() {
		r.dropped[number] = true
	}
	return r, err
}

// summaries returns the content of the checkpoint, or nothing if that is damaged, which kv logs.
func (s *Set) summaries() map[uint64][]byte {
	all := map[uint64][]byte{}
	if s.mover.checkpoint.Ascend(nil, func(key, value []byte) bool {
		if len(key) == 8 {
			all[be.Uint64(key)] = bytes.Clone(value)
		}
		return true
	}) != nil {
		return nil
	}
	return all
}

// has reports whether a number has a folder, or else whether its first readable message is a record.
func (r *recovery) has(number uint64) bool {
	found, decided := r.folders[number], r.folders[number]
	r.s.store.RecoveredEach(number, func(some []store.Entry) {
		for i := 0; i < len(some) && !decided; i++ {
			b, err := r.reader.ReadRetrying(some[i].Pos)
			if err != nil && !store.Lost(err) { // a wrong answer would drop the tail
				r.s.fail(err)
				decided = true
				return
			}
			found, decided = err == nil && Record(b).intact(), err == nil
		}
	})
	return found
}

// inDoubt reports whether a replica that was not asked for may have lost its definition to damage.
func (r *recovery) inDoubt(number uint64) bool { return r.damaged && !r.dropped[number] }

// finish returns the numbers that have files or a summary, but were not asked for.
func (r *recovery) finish() []uint64 {
	r.reader.Done()
	if st := r.s.store; r.lost { // the next checkpoint hides the loss, so its report must be durable
		st.Wait(st.End())
	}
	for number := range r.folders {
		if r.s.find(number) == nil && !r.dropped[number] {
			r.s.log.Warn("removing a stream replica that no definition refers to", "folder", r.s.files.folder(number),
				"set_aside", r.inDoubt(number))
		}
	}
	for number := range r.summaries {
		r.folders[number] = true
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.folders)), func(n uint64) bool { return r.s.find(n) != nil })
}

// recover fills an empty log from its summary, its segments and its tail.
func (r *recovery) recover(l *Log) error {
	s := r.s
	if r.dropped[l.number] {
		return s.files.removeFolder(l.number, false)
	}
	entries, next := s.store.Recovered(l.number)
	l.seq = next
	b := rebuild{l: l, files: &s.files, must: s.store.DeliveredUpTo(l.number), stop: math.MaxUint64, noFolder: !r.folders[l.number]}
	b.inDoubt = r.damaged
	b.tail = func() ([]stored, error) { return r.fronts(entries) }
	delivered := b.must
	if delivered > 0 && !r.damaged { // what the files have beyond the store's knowledge was cut, or never confirmed
		b.stop = delivered
	}
	for _, e := range entries {
		record, err := r.read(e)
		if err != nil {
			return err
		}
		if record != nil {
			b.stop = max(b.must, record.Position())
			b.direct = len(record) < record.size()
			break
		}
		b.stop = math.MaxUint64
	}
	if err := b.segments(r.summaries[l.number]); err != nil {
		return err
	}
	if l.synced.position > max(delivered, 1) { // before tail settles what the segments have
		s.store.Delivered(l.number, l.synced.position)
	}
	if err := r.tail(&b, entries); err != nil {
		return err
	}
	if err := b.saveRests(); err != nil {
		return err
	}
	l.durable, l.epoch = l.end.position, l.lastEpoch
	if b.changed || len(b.losses) > 0 {
		s.mover.changed[l] = struct{}{}
	}
	for _, loss := range b.losses {
		s.log.Error("a stream replica has lost messages", "folder", s.files.folder(l.number), "what", loss)
	}
	if len(b.losses) > 0 && s.o.Lost != nil {
		r.lost = true
		s.o.Lost(l.number)
	}
	return nil
}

// read returns the record of an entry, or nil if the store has lost it.
func (r *recovery) read(e store.Entry) (Record, error) {
	b, err := r.reader.ReadRetrying(e.Pos)
	if store.Lost(err) || err == nil && !Record(b).frontIntact() {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return b, Record(b).checkKind()
}

// fronts describes the records of those entries that the store has not lost.
func (r *recovery) fronts(entries []store.Entry) (tail []stored, err error) {
	for _, e := range entries {
		record, err := r.read(e)
		if err != nil {
			return nil, err
		}
		if record != nil {
			tail = append(tail, storedOf(record))
		}
	}
	return tail, nil
}

// tail appends the store's records that follow the segments, and settles the others.
func (r *recovery) tail(b *rebuild, entries []store.Entry) error {
	l, st := b.l, r.s.store
	l.tail = make([]item, 0, len(entries))
	for _, e := range entries {
		it, taken := l.plainItem(e)
		if !taken {
			record, err := r.read(e)
			if err != nil {
				return err
			}
			if it, taken, err = b.take(record, e.Seq); err != nil {
				return err
			}
		}
		if !taken {
			st.Settle(l.number, []store.Range{{From: e.Seq, To: e.Seq}})
			st.Release(e.Pos)
			continue
		}
		it.seq, it.pos = e.Seq, e.Pos
		l.tail = append(l.tail, it)
		r.s.tailBytes.Add(int64(it.size))
	}
	return nil
}

// plainItem applies a record without reading it, if it only adds messages and directly follows the last
// of the tail. Its entry then has its time as Expiry, and its number of messages as Deliveries. The
// tails of many quiet streams are scattered over the log, and reading them all would take seconds.
func (l *Log) plainItem(e store.Entry) (it item, applied bool) {
	if e.Deliveries == 0 || len(l.tail) == 0 || l.tail[len(l.tail)-1].seq+1 != e.Seq {
		return it, false
	}
	it = item{
		next: l.end.offset + uint64(e.Deliveries), time: max(e.Expiry, l.end.time), size: e.Size,
		messages: uint32(e.Deliveries), jumps: l.end.jumps, kind: kindChunk,
	}
	l.extend(&it)
	return it, true
}

// take applies a record of the tail, unless it is lost or a segment has it.
func (b *rebuild) take(r Record, seq uint64) (it item, applied bool, err error) {
	l := b.l
	switch {
	case r != nil && r.Position() < l.end.position: // it was moved, but a crash took its settle record
		return it, false, nil
	case r == nil || r.First() < l.end.offset:
		b.lose("a record of its tail, at position %d or later, is damaged", l.end.position)
		return it, false, nil
	case r.Position() > l.end.position:
		b.lose("records %d to %d of its tail are missing", l.end.position, r.Position()-1)
		l.skipTo(r, seq)
	}
	place := int64(0)
	if len(r) < r.size() {
		if place, err = b.findDirect(r); place == 0 {
			b.lose("its segment lacks record %d", r.Position())
			b.giveUp(r.First(), r.Next())
			l.directAfter = r.Position()
			if ignoreMissing(err) != nil {
				return it, false, err
			}
			return it, false, b.markLoss(r.Position())
		}
		l.last().directEnd = place + int64(r.size())
	}
	it = l.apply(r)
	it.place = place
	return it, true, nil
}

// findDirect returns the place of the next record, of which the store has only the front, or 0 if the last segment
// lacks it. Its bytes are checked when they are read, as all in a segment are.
func (b *rebuild) findDirect(front Record) (place int64, err error) {
	l, g := b.l, b.l.last()
	size, err := b.files.size(l.number, g.first)
	if place = g.start + g.bytes; err != nil || g.start == 0 || place+int64(front.size()) > size {
		return 0, err
	}
	var unknown []*item // lost records, whose sizes are missing from place
	for p := max(g.first, l.synced.position); p <= l.directAfter && p < l.end.position; p++ {
		if it := l.item(p); it.size == 0 {
			unknown = append(unknown, it)
		}
	}
	if len(unknown) == 0 {
		return place, nil
	}
	gap := int64(0)
	err = b.withFile(g.first, func(f disk.File, size int64) error {
		c := cursor{file: f, limit: point{front.Position(), front.First(), 0, size}}
		defer c.drop()
		c.position, c.place = front.Position()-1, place+int64(len(unknown)*minRecord)
		found, err := c.resync()
		if err != nil {
			return err
		}
		r, err := c.frontAt(found.place)
		if bytes.Equal(r, front) {
			gap = found.place - place
		}
		if errors.Is(err, errDamaged) {
			return nil
		}
		return err
	})
	if err != nil || gap == 0 || gap > math.MaxUint32 {
		return 0, err
	}
	for _, it := range unknown {
		it.size = minRecord
	}
	unknown[0].size += uint32(gap) - uint32(len(unknown)*minRecord)
	g.bytes, l.bytes = g.bytes+gap, l.bytes+gap
	l.set.tailBytes.Add(gap)
	return place + gap, nil
}

// skipTo fills the tail with lost records, up to one that the store has under seq.
func (l *Log) skipTo(r Record, seq uint64) {
	for l.end.position < r.Position() {
		it := item{seq: max(seq, 1) - 1, next: l.end.offset, time: l.end.time, jumps: l.end.jumps, kind: kindLost}
		if l.end.position+1 == r.Position() && r.First()-l.end.offset <= math.MaxUint32 {
			it.next, it.messages = r.First(), uint32(r.First()-l.end.offset)
		}
		l.directAfter = l.end.position
		l.end.add(&it)
		l.tail = append(l.tail, it)
	}
}
