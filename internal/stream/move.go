package stream

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

const (
	moveItems = 4096 // records that the mover takes from a tail at a time

	// The store's commits wait behind the mover's syncs, so each should take about burstTime.
	burstTime = 10 * time.Millisecond
	minBurst  = 1 << 20
)

// moving is the mover's state for one Log. Readers see none of its work before the sync.
type moving struct {
	syncBy time.Time // when the tail is synced at the latest; zero if none of it is committed

	g       *segment // the segment with unsynced writes, or nil
	file    disk.File
	start   int64 // size of g's head
	end     point // of the writes
	weight  int64 // of the written records
	dirty   int64 // bytes written since the last sync
	index   slots
	syncing bool // listed in mover.syncing

	saved savedSize
	seen  progress
}

func (v *moving) sync() error {
	return cmp.Or(v.g.syncs.sync(v.file, v.g.trimmedAfter), checkName(v.file, v.g))
}

// progress says when the mover first saw the commit at a position.
type progress struct {
	position uint64
	at       time.Time
}

// errTail is wrapped by errors from reading the tail, which cast no doubt on what was written.
var errTail = errors.New("reading the message store")

func isTailError(err error) bool { return errors.Is(err, errTail) }

// move writes committed records of l to one segment. It schedules a sync if asked to, if the segment is
// complete, or if enough is written. With hurry, a new segment gets only its first record before the sync.
func (m *mover) move(l *Log, due, hurry bool) error {
	v := &l.moving
	if v.g == nil {
		if err := m.open(l); err != nil {
			return err
		}
	}
	for v.weight < m.s.limits.sync {
		complete := m.takeItems(l)
		if hurry && !complete && v.g.start == 0 {
			m.items = m.items[:min(len(m.items), 1)]
		}
		if err := m.write(l); err != nil {
			return err
		}
		if due = due || complete; len(m.items) < moveItems {
			break
		}
	}
	if due || v.weight >= m.s.limits.sync || m.held > m.maxHeld {
		v.syncing = true
		m.syncing = append(m.syncing, l)
		return nil
	}
	l.mu.Lock()
	l.written = v.weight
	l.mu.Unlock()
	return nil
}

// open opens or creates the segment that the tail continues.
func (m *mover) open(l *Log) error {
	files := &m.s.files
	l.mu.Lock()
	g := l.segments[l.segmentIndex(l.synced.position)]
	start, end := g.start, g.end
	var h head
	if start == 0 {
		h = *l.syncedHead()
		h.epochs = append([]Epoch(nil), h.epochs...)
	}
	l.mu.Unlock()

	open := func(path string) (disk.File, error) { return disk.Open(files.fs, path) }
	path := files.path(l.number, g.first, segmentSuffix)
	if start == 0 {
		if err := m.s.claim(); err != nil {
			return err
		}
		if err := files.fs.MkdirAll(files.folder(l.number)); err != nil {
			return err
		}
		open = files.fs.Create
	}
	f, err := open(path)
	if outOfDescriptors(err) {
		files.closeIdle(0)
		f, err = open(path)
	}
	if start > 0 && isMissing(err) {
		f, err = m.recreate(l, g)
	}
	if err != nil {
		return err
	}
	v := &l.moving
	v.g, v.file, v.start, v.end = g, f, start, end
	m.held++
	failure := g.syncs.failure.Load()
	if start > 0 && (!g.trimmed || g.trimmedAfter != failure) {
		err = m.trim(l)
	}
	g.trimmed, g.trimmedAfter = true, failure
	if start > 0 {
		return err
	}
	b := h.encode() // without mu, because only the mover changes syncedTracking
	v.start, v.end = int64(len(b)), h.at(int64(len(b)))
	_, err = f.WriteAt(b, 0)
	return err
}

// recreate gives a segment whose file was removed an empty one. Readers treat what it had as damaged.
func (m *mover) recreate(l *Log, g *segment) (disk.File, error) {
	files := &m.s.files
	path := files.path(l.number, g.first, segmentSuffix)
	m.endDirect(l)
	defer files.forget(g)
	if err := files.createSegment(l.number, g.first, func(io.WriterAt) error { return nil }, nil); err != nil {
		return nil, err
	}
	m.s.log.Error("a segment of a stream was removed; its messages are lost unless another replica has them",
		"file", path, "first_offset", g.offset, "next_offset", g.end.offset)
	return disk.Open(files.fs, path)
}

// trim removes what an earlier attempt wrote behind the synced size and the direct records. Its sync may have
// failed, and then later writes to the same pages would not reach the disk without a reload.
func (m *mover) trim(l *Log) error {
	m.endDirect(l)
	f, g := l.moving.file, l.moving.g
	l.mu.Lock()
	synced, keep := g.end.place, max(g.end.place, g.directEnd)
	l.mu.Unlock()
	size, err := f.Size()
	if err != nil || size <= synced {
		return err
	}
	if err := f.Reload(); err != nil || size <= keep {
		return err
	}
	return f.Truncate(keep)
}

// takeItems copies the next committed items for the open segment, and reports whether they complete it.
func (m *mover) takeItems(l *Log) (complete bool) {
	v := &l.moving
	l.mu.Lock()
	defer l.mu.Unlock()
	to := min(l.commit.position, v.end.position+moveItems)
	if i := l.segmentIndex(v.g.first) + 1; i < len(l.segments) && l.segments[i].first <= to {
		to, complete = l.segments[i].first, true
	}
	m.items = append(m.items[:0], l.tail[v.end.position-l.synced.position:to-l.synced.position]...)
	return complete
}

// write appends the taken records to the file, until enough is written to settle them. It passes the direct ones.
func (m *mover) write(l *Log) error {
	v := &l.moving
	room, err := m.claim(m.toWrite(v))
	if err != nil {
		return err
	}
	defer room.Release()
	out := gatherer{to: segmentWriter{v.file, v.g}, buffer: &m.buffer}
	m.prefetch()
	m.reader.Expect(store.Messages(m.items, m.ahead.message))
	defer m.reader.Done()
	for i := 0; i < len(m.items) && v.weight < m.s.limits.sync; i++ {
		it, from := &m.items[i], v.end.place
		size := int64(it.size)
		if it.place == 0 {
			r, err := m.read(l, it)
			if err == nil {
				err = m.put(v, &out, r)
			}
			if err != nil {
				return err
			}
			size = int64(len(r))
		} else if it.place != from {
			return fmt.Errorf("BUG: record %d is at byte %d instead of %d", v.end.position, it.place, from)
		}
		v.end = point{v.end.position + 1, it.next, it.time, from + size}
		v.index.add(from, v.end)
		v.weight += it.weight()
	}
	return out.flush()
}

// toWrite returns the bytes that write is about to add to the file.
func (m *mover) toWrite(v *moving) (bytes int64) {
	for i, weight := 0, v.weight; i < len(m.items) && weight < m.s.limits.sync; i++ {
		_, size := m.items[i].message()
		bytes, weight = bytes+int64(size), weight+m.items[i].weight()
	}
	return bytes
}

// claim claims room for a write to a segment, which must not take the space that the store's log counts on.
func (m *mover) claim(bytes int64) (room store.Claim, err error) {
	if !m.s.store.Extend(&room, store.Need{Bytes: int(bytes)}) {
		err = syscall.ENOSPC
	}
	return room, err
}

// message returns the position and the size of a record in the store, or 0 if it is not to be read there.
func (it *item) message() (store.Pos, uint32) {
	if it.place != 0 {
		return 0, 0
	}
	return it.pos, it.size
}

// read returns the next record to write. What stands in for a lost one gets its size, because direct records may follow.
func (m *mover) read(l *Log, it *item) (Record, error) {
	if r := m.ahead.records[it.pos]; r != nil {
		return r, nil
	}
	position := l.moving.end.position
	r, err := l.readTail(&m.reader, position, it, toMove)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errTail, err)
	}
	if it.size != 0 && len(r) != int(it.size) {
		r = lostRecord(point{position, r.First(), it.time, 0}, r.Next(), r.Epoch(), int(it.size))
	}
	return r, nil
}

// put writes the next record, after a sync if a burst is complete.
func (m *mover) put(v *moving, out *gatherer, r Record) error {
	if v.dirty >= m.burst {
		if err := out.flush(); err != nil {
			return err
		}
		began := time.Now()
		if err := v.sync(); err != nil {
			return err
		}
		m.pace(v.dirty, time.Since(began))
		v.dirty = 0
	}
	v.dirty += int64(len(r))
	return out.add(r, v.end.place)
}

// pace adjusts the burst to the time that a sync of so many bytes took.
func (m *mover) pace(bytes int64, took time.Duration) {
	if bytes >= minBurst {
		m.burst = max(min(bytes*int64(burstTime)/int64(max(took, 1)), 2*m.burst, m.s.limits.sync), minBurst)
	}
}

// unsynced returns the number of bytes that syncAll would sync.
func (m *mover) unsynced() (bytes int64) {
	for _, l := range m.syncing {
		bytes += l.moving.dirty
	}
	return bytes
}

// syncAll makes the scheduled writes durable, and only then settles their records in the store. The
// syncs run concurrently, so that they share the commits of the file system's journal.
func (m *mover) syncAll() {
	errs := make([]error, len(m.syncing))
	began := time.Now()
	var syncs sync.WaitGroup
	for i, l := range m.syncing {
		v := &l.moving
		syncs.Go(func() {
			if errs[i] = v.sync(); errs[i] == nil && v.g.start == 0 { // only the mover changes start
				errs[i] = m.s.files.syncNames(l.number, v.g.first == l.First())
			}
		})
	}
	syncs.Wait()
	m.pace(m.unsynced(), time.Since(began))
	for i, l := range m.syncing {
		if errs[i] == nil {
			m.settle(l)
		} else {
			m.moveFailed(l, errs[i])
		}
		l.mu.Lock()
		l.enqueue() // for the rest of the tail, for retention, or for a deletion meanwhile
		l.mu.Unlock()
	}
	clear(m.syncing)
	m.syncing = m.syncing[:0]
}

// settle hands the synced records over from the store to their segment.
func (m *mover) settle(l *Log) {
	s, v := m.s, &l.moving
	_ = s.files.writeIndex(l.number, v.g.first, v.index) // only a hint, which the next scan completes

	// Recovery takes the store's delivery mark as the position that the segments must reach.
	s.store.Delivered(l.number, v.end.position)
	moved := l.shift()
	if len(moved) > 0 {
		s.store.Settle(l.number, []store.Range{{From: 0, To: moved[len(moved)-1].seq}})
		m.ahead.forget(moved)
		s.release(moved)
	}
	if l.direct.Load() != nil { // the log hardly grows, so the store would not notice that the disk fills up
		s.store.CheckSpace()
	}
	m.note(l, v.weight)
	m.close(l)
	s.wakeThrottled()
	if m.short {
		m.short = false
		s.log.Info("streams are written to their segments again")
	}
}

// shift makes the synced records part of their segment, and returns the items that leave the tail.
func (l *Log) shift() (moved []item) {
	v := &l.moving
	l.mu.Lock()
	defer l.mu.Unlock()
	g, n := v.g, v.end.position-l.synced.position
	grown := v.end.place - max(g.end.place, v.start) // differs from the items' sizes if one was lost
	moved = l.tail[:n]
	for i := range moved {
		l.synced.add(&moved[i])
		grown -= int64(moved[i].size)
	}
	g.start, g.end, g.bytes, l.bytes = v.start, v.end, g.bytes+grown, l.bytes+grown
	u := l.updatesBefore(v.end.position)
	l.syncedTracking.apply(l.updates[:u])
	l.tail, l.updates = remainder(l.tail, int(n)), remainder(l.updates, u)

	l.written = 0
	l.addMovable(-v.weight)
	v.syncBy = time.Time{}
	return moved
}

// remainder returns s[n:]. It copies a short rest, so that an idle stream keeps no large array.
func remainder[T any](s []T, n int) []T {
	if len(s)-n > n {
		return s[n:]
	}
	return append([]T(nil), s[n:]...)
}

// abandon forgets the unsynced writes of l. The next attempt repeats them.
func (m *mover) abandon(l *Log) {
	if g := l.moving.g; g != nil {
		g.trimmed = false
	}
	m.endDirect(l)
	m.close(l)
	l.mu.Lock()
	l.written = 0
	l.mu.Unlock()
}

func (m *mover) close(l *Log) {
	if v := &l.moving; v.g != nil {
		_ = v.file.Close() // its writes are synced or abandoned
		*v = moving{syncBy: v.syncBy, saved: v.saved, seen: v.seen}
		m.held--
	}
}
