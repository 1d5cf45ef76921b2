package stream

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// errRepairing is returned instead of waiting for a repair. Two replicas that asked each other for the
// same record would otherwise wait for each other.
var errRepairing = errors.New("a damaged record is being fetched from another replica")

// badGrace is how long a running node waits for a block that fails or a missing file, before it takes its records for damaged.
const badGrace = 5 * time.Second

// readFailure is a read that has to be tried again.
type readFailure struct {
	err error
	at  time.Time
}

// failureAge is how long ReadError reports a failure. All who wait for a read repeat it sooner.
const failureAge = 6 * time.Second

func (l *Log) noteRead(err error) {
	if errors.Is(err, disk.ErrUnreadable) {
		l.readFailure.Store(&readFailure{err, time.Now()})
	}
}

// ReadError returns why a reader or the mover waits for the disk, or "" if none does.
func (l *Log) ReadError() string {
	if f := l.readFailure.Load(); f != nil && time.Since(f.at) < failureAge {
		return f.err.Error()
	}
	return ""
}

// openToRead opens the file of g. One that has only just gone missing cannot be read now.
func (l *Log) openToRead(g *segment) (*file, error) {
	f, err := l.set.files.open(l.number, g)
	if !isMissing(err) || g.gone.Load() || l.set.store == nil {
		g.missing.Store(0)
		return f, err
	}
	now := time.Now().UnixNano()
	g.missing.CompareAndSwap(0, now)
	if since := g.missing.Load(); since == 0 || time.Duration(now-since) < badGrace {
		return nil, fmt.Errorf("%w: %s is missing", disk.ErrUnreadable, l.set.files.path(l.number, g.first, segmentSuffix))
	}
	return nil, err
}

// around returns a reader of f for which bad blocks are zeros.
func (s *Set) around(f *file) io.ReaderAt {
	if s.store == nil { // a check drops nothing
		return f.File
	}
	return f.of.bad.Around(f.File, badGrace)
}

// purpose says why a record is read, and so what the read waits for if the record is damaged.
type purpose int

const (
	toCopy    purpose = iota // for another replica or the scan: it waits for nothing
	toMove                   // for the mover: it waits for a repair that is in progress
	toDeliver                // for a client, which would never return to a skipped record: it also waits for replicas that are down
)

func (r *Reader) purpose() purpose {
	if r.position == 0 {
		return toDeliver
	}
	return toCopy
}

// lockRepairs takes l.repairing.
func (l *Log) lockRepairs(why purpose) error {
	if why != toCopy {
		l.repairing.Lock()
	} else if !l.repairing.TryLock() {
		return errRepairing
	}
	return nil
}

// fetch returns another replica's copy of the record at from, whose messages end at or before the
// offset next, or nil. After an error the read must be tried again. The caller holds repairing.
func (l *Log) fetch(from point, next uint64, why purpose) (Record, error) {
	if l.set.o.FetchRecord == nil {
		return nil, nil
	}
	b, err := l.set.o.FetchRecord(l.number, from.position)
	if err != nil && why == toDeliver {
		return nil, fmt.Errorf("%w: %w", disk.ErrUnreadable, err)
	}
	return l.parseFetched(b, from, next), nil
}

// parseFetched returns b if it is the record that fetch has asked for, and otherwise nil.
func (l *Log) parseFetched(b []byte, from point, next uint64) Record {
	r, err := ParseRecord(b)
	if err != nil || r.kind() == kindLost || r.Position() != from.position || r.First() < from.offset || r.Next() > next ||
		r.Epoch() != l.epochOf(from.position) {
		return nil
	}
	return r
}

// IntactRecord returns a copy of the record at a position, or nil if it is missing or damaged.
// It serves the Options.FetchRecord of another replica. keepTrying is for disk.RetryWhile.
func (l *Log) IntactRecord(position uint64, keepTrying func(time.Duration, error) bool) []byte {
	reader := l.Records(position)
	defer reader.Done()
	var record Record
	_ = disk.RetryWhile(keepTrying, func() (err error) {
		record, err = reader.Next()
		return err
	})
	if record != nil && !record.Lost() {
		return slices.Clone(record)
	}
	return nil
}

// replace returns another replica's copy of the record that a segment has a stand-in for, or else the
// stand-in.
func (l *Log) replace(standIn Record, position, next uint64) (Record, error) {
	l.repairing.Lock()
	defer l.repairing.Unlock()
	if r, err := l.fetch(point{position: position}, next, toDeliver); r != nil || err != nil {
		return r, err
	}
	l.set.skipped.Add(1)
	return standIn, nil
}

func (l *Log) epochOf(position uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochAt(position)
}

// readTail returns a record of the tail, to which the caller has a reference. If the store has lost
// it, readTail returns another replica's copy or a stand-in. The store reports its own damage.
func (l *Log) readTail(from *store.Reader, position uint64, it *item, why purpose) (Record, error) {
	if it.pos != 0 {
		if b, err := from.Read(it.pos); !store.Lost(err) {
			return b, err
		}
	}
	if err := l.lockRepairs(why); err != nil {
		return nil, err
	}
	defer l.repairing.Unlock()
	at := point{position: position, offset: it.next - uint64(it.messages), time: it.time}
	if r, err := l.fetch(at, it.next, why); r != nil || err != nil {
		return r, err
	}
	if it.kind == kindBegin {
		return beginRecord(at, l.epochOf(position), it.jumps), nil
	}
	l.set.skipped.Add(1)
	l.giveUp(at.offset, it.next)
	return lostRecord(at, it.next, l.epochOf(position), minRecord), nil
}

// fromDamagedDirect reports a damaged direct record of the tail, and returns another replica's copy or a stand-in.
// The file is repaired when the record is read after it has left the tail.
func (r *Reader) fromDamagedDirect(g *segment, position uint64, it *item) (Record, error) {
	l := r.l
	record, err := l.readTail(&r.tail, position, it, r.purpose())
	if err == nil {
		err = l.lockRepairs(r.purpose())
	}
	if err != nil {
		return nil, err
	}
	defer l.repairing.Unlock()
	if _, known := g.holes[position]; !known {
		l.set.damaged.Add(1)
		g.suspect.Store(true)
		l.noteHole(g, point{position, record.First(), 0, it.place}, point{offset: it.next, place: it.place + int64(it.size)}, !record.Lost())
	}
	return record, nil
}

// fromHole passes one record of the damaged part of a segment that ends at r.hole. It returns another
// replica's copy, with which it repairs the file, or else a stand-in.
func (r *Reader) fromHole() (Record, error) {
	l, c, g := r.l, &r.c, r.g
	if err := l.lockRepairs(r.purpose()); err != nil {
		return nil, err
	}
	defer l.repairing.Unlock()
	record, err := l.fetch(c.point, r.hole.offset, r.purpose())
	if err != nil {
		return nil, err
	}
	_, known := g.holes[c.position]
	if !known {
		l.set.damaged.Add(1)
	}
	last := c.position+1 == r.hole.position
	if record != nil && r.rewrite(record) {
		delete(g.holes, c.position)
		l.set.repaired.Add(1)
		l.set.log.Warn("a damaged record of a stream was repaired from another replica",
			"file", l.set.files.path(l.number, g.first, segmentSuffix), "position", c.position)
	} else {
		g.suspect.Store(true)
		if !known {
			l.noteHole(g, c.point, r.hole, record != nil)
		}
		if record == nil {
			record = r.standIn(last)
		}
		c.place = r.hole.place // the places of the records up to there are unknown now
	}
	l.giveUp(c.offset, record.First()) // those of the stand-ins before a fetched record
	if c.pass(record); last {
		c.point = point{r.hole.position, max(c.offset, r.hole.offset), c.time, r.hole.place}
	}
	c.place, c.held = min(c.place, r.hole.place), nil
	return record, nil
}

// standIn returns the stand-in for the record at the cursor. That for the last record of a hole takes
// the offsets of all, because their distribution is unknown.
func (r *Reader) standIn(last bool) Record {
	next := r.c.offset
	if last {
		next = max(next, r.hole.offset)
	}
	r.l.set.skipped.Add(1)
	r.l.giveUp(r.c.offset, next)
	return lostRecord(r.c.point, next, r.l.epochOf(r.c.position), minRecord)
}

// noteHole remembers an unrepaired record, and logs the first of a run. The caller holds repairing.
func (l *Log) noteHole(g *segment, from, to point, fetched bool) {
	if g.holes == nil {
		g.holes = map[uint64]struct{}{}
	}
	g.holes[from.position] = struct{}{}
	if _, logged := g.holes[from.position-1]; logged {
		return
	}
	text := "a stream has damaged records that no other replica can supply; readers skip them"
	if fetched {
		text = "a stream has damaged records that cannot be rewritten; readers get them from another replica"
	}
	l.set.log.Error(text, "file", l.set.files.path(l.number, g.first, segmentSuffix),
		"bytes", fmt.Sprintf("%d to %d", from.place, to.place), "first_offset", from.offset, "next_offset", to.offset)
}

// rewrite writes an intact record over the damaged one at the cursor, and reports whether it could.
func (r *Reader) rewrite(record Record) bool {
	if r.file == nil || r.c.place+int64(len(record)) > r.hole.place {
		return false
	}
	// The kernel reports a failed write once to each descriptor, so this sync hides none from the mover.
	f, err := r.l.set.files.fs.Open(r.l.set.files.path(r.l.number, r.g.first, segmentSuffix))
	if err != nil {
		return false
	}
	defer f.Close()
	if err = disk.WriteOver(f, record, r.c.place); err == nil {
		err = f.Sync()
	}
	return err == nil
}
