package stream

import (
	"fmt"
	"math"
	"math/bits"
	"sort"

	"amqpd/store"
)

// Appender is a *store.Store or a *store.Group.
type Appender interface {
	PutDurable(a, b, c []byte) store.Pos
	Enqueue(queue uint64, entries []store.Entry)
	Settle(queue uint64, ranges []store.Range)
}

// jumpSize is the number of offsets that one jump skips.
const jumpSize = 1 << 40

// Lead sets the epoch of the records that this replica makes from now on. jumps counts the events
// that may have lost committed messages. For each that the stream has not seen, the next message's
// offset jumps by 2^40, so that no offset names two messages.
func (l *Log) Lead(epoch uint64, jumps uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epoch, l.jumps = epoch, jumps
}

// Take appends a record of the leader unchanged.
func (l *Log) Take(to Appender, record []byte) error {
	r, err := ParseRecord(record)
	switch {
	case err != nil:
		return err
	case l.deleted.Load():
		return ErrDeleted
	case r.Position() != l.end.position || r.First() < l.end.offset:
		return fmt.Errorf("record %d with offset %d does not continue a stream that ends at position %d, offset %d",
			r.Position(), r.First(), l.end.position, l.end.offset)
	}
	l.append(to, r, r, nil, nil)
	return nil
}

// append adds the record a+b+c to the store and the tail. r has its front, and all of a begin record.
func (l *Log) append(to Appender, r Record, a, b, c []byte) {
	if l.deleted.Load() {
		return
	}
	e := &l.entry[0]
	f, place := l.placeDirect(to, r)
	if f != nil {
		l.set.flusher.add(directWrite{f, place, int64(r.size()), l.set.store.PutTransient(a, b, c), l.set.store.Hold(r.size())})
		a, b, c = r[:r.frontSize()], nil, nil
	}
	*e = store.Entry{Seq: l.seq, Pos: to.PutDurable(a, b, c), Expiry: r.Time(), Size: uint32(len(a) + len(b) + len(c))}
	if f == nil && r.kind() == kindChunk && len(r.updates()) == 0 && r.Epoch() == l.lastEpoch && r.First() == l.end.offset &&
		r.messages() <= math.MaxUint16 {
		e.Deliveries = uint16(r.messages()) // the entry then says all that recovery needs; see plainItem
	}
	l.seq++
	to.Enqueue(l.number, l.entry[:])
	l.mu.Lock()
	before := l.forgotten
	it := l.apply(r)
	it.seq, it.pos, it.place = e.Seq, e.Pos, place
	l.tail = append(l.tail, it)
	forgotten := l.forgotten
	l.mu.Unlock()
	l.set.tailBytes.Add(int64(it.size))
	l.set.appended.Add(uint64(it.size))
	if bits.Len(uint(forgotten)) > bits.Len(uint(before)) { // at each power of two
		l.set.log.Warn("a stream has too many producer names or stored offsets, and forgets those unused for longest",
			"replica", l.number, "limit", maxNames, "forgotten", forgotten)
	}
}

// apply advances end past r, and returns r's description. The caller holds mu.
func (l *Log) apply(r Record) item {
	it := item{
		next: r.Next(), time: max(r.Time(), l.end.time), size: uint32(r.size()), messages: r.messages(),
		jumps: l.end.jumps, kind: r.kind(),
	}
	if it.kind == kindBegin {
		if l.last().first != l.end.position {
			l.addSegment()
		}
		l.last().offset, it.jumps = it.next, be.Uint32(r.data())
	}
	if epoch := r.Epoch(); epoch != l.lastEpoch {
		l.epochs, l.lastEpoch = append(l.epochs, Epoch{epoch, l.end.position}), epoch
	}
	eachUpdate(r.updates(), func(op operation, t table, name []byte, value uint64) {
		u := update{
			position: l.end.position, last: lastBefore(it.next), fits: r[atFlags]&flagNamesFit != 0,
			op: op, table: t, name: l.tracking[t].intern(name), value: value,
		}
		l.updates = append(l.updates, u)
		if l.tracking.applyOne(&u) {
			l.forgotten++
		}
	})
	l.extend(&it)
	return it
}

// extend advances end past a record of the last segment. The caller holds mu.
func (l *Log) extend(it *item) {
	g := l.last()
	if it.kind == kindChunk && g.firstTime == 0 {
		g.firstTime = it.time
	}
	g.bytes += int64(it.size)
	l.bytes += int64(it.size)
	l.end.add(it)
}

// beginSegment appends the record that begins a segment at an offset.
func (l *Log) beginSegment(to Appender, epoch, offset uint64, jumps uint32) {
	r := beginRecord(point{position: l.end.position, offset: offset, time: l.end.time}, epoch, jumps)
	l.append(to, r, r, nil, nil)
}

// Cut removes the records from a position on, with their sequences and stored offsets. It returns
// ErrCommitted if one of them is committed, and so may have been read or moved to a segment.
func (l *Log) Cut(to Appender, position uint64) error {
	l.mu.Lock()
	cut, err := l.cutLocked(position)
	l.mu.Unlock()
	if len(cut) > 0 {
		to.Settle(l.number, []store.Range{{From: cut[0].seq, To: cut[len(cut)-1].seq}})
		l.set.release(cut)
	}
	return err
}

// cutLocked returns the items that it removes. They are valid until the next append.
func (l *Log) cutLocked(position uint64) ([]item, error) {
	switch {
	case l.deleted.Load():
		return nil, ErrDeleted
	case position < l.commit.position:
		return nil, ErrCommitted
	case position >= l.end.position:
		return nil, nil
	}
	for p := position; p < l.end.position; p++ {
		size := int64(l.item(p).size)
		l.segments[l.segmentIndex(p)].bytes -= size
		l.bytes -= size
	}
	for l.end = l.commit; l.end.position < position; {
		l.end.add(l.item(l.end.position))
	}
	last := l.segmentIndex(position)
	if last > 0 && l.segments[last].first == position && l.item(position).kind == kindBegin {
		last--
	}
	l.segments = l.segments[:last+1]
	if g := l.last(); g.first == position || g.offset == l.end.offset {
		g.offset, g.firstTime = l.end.offset, 0
	}
	keep := position - l.synced.position
	cut := l.tail[keep:]
	l.tail = l.tail[:keep]
	l.epochs = l.epochs[:l.epochIndex(position-1)+1]
	l.lastEpoch = l.epochAt(position - 1)
	if n := l.updatesBefore(position); n < len(l.updates) {
		l.updates, l.tracking = l.updates[:n], l.syncedTracking.clone()
		l.tracking.apply(l.updates)
	}
	l.cuts++
	l.directAfter = max(l.directAfter, position)
	l.durable = min(l.durable, position)
	if l.allowed != Unlimited {
		l.allowed = min(l.allowed, position)
	}
	for i := range l.marks {
		l.marks[i].end = min(l.marks[i].end, position)
	}
	return cut, nil
}

// updatesBefore counts the tail's updates before a position. The caller holds mu.
func (l *Log) updatesBefore(position uint64) int {
	return sort.Search(len(l.updates), func(i int) bool { return l.updates[i].position >= position })
}

// Delete deletes the replica and wakes its watchers. The mover drops its tail and removes its files.
func (l *Log) Delete() { l.delete(false) }

// SetAside is like Delete, but the segment files stay for the operator, in a folder whose name ends in
// ".aside". They lack the tail.
func (l *Log) SetAside() { l.delete(true) }

func (l *Log) delete(aside bool) {
	l.mu.Lock()
	woken := l.watchers
	if !l.deleted.Swap(true) {
		l.aside, l.watchers, l.marks = aside, nil, nil
		l.enqueue()
	}
	l.mu.Unlock()
	wake(woken)
}
