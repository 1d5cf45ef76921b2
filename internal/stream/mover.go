package stream

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/steady"
	"amqpd/store"
)

// limits says when the mover works. The sizes are weights; see item.weight.
type limits struct {
	write     int64         // a committed tail is written when this much of it is not
	sync      int64         // a segment is synced when this much is written
	age       time.Duration // or when its tail is between half this old and this old
	pressure  int64         // or when all committed tails together have this much
	behind    int64         // publishers are throttled when one committed tail has this much
	crowded   int64         // or all of them together
	unflushed int64         // or when so many bytes of direct records are not durable

	busy int64         // bytes by which a stream is judged to be busy or not; see load
	idle time.Duration // a stream that commits nothing for so long is not busy

	tick       time.Duration // between checks of the ages, and attempts after a shortage
	checkpoint time.Duration // between checkpoints
	scanDelay  time.Duration // before the scan for damage begins
	splitWait  time.Duration // for the space to split a segment
}

var defaultLimits = limits{
	write: 256 << 10, sync: 16 << 20, age: time.Minute, pressure: 512 << 20, behind: 128 << 20, crowded: 768 << 20,
	unflushed: 16 << 20, busy: 1 << 20, idle: 5 * time.Second,
	tick: 500 * time.Millisecond, checkpoint: time.Second, scanDelay: 5 * time.Second, splitWait: 10 * time.Second,
}

// fitted returns the limits for the node's memory. A tail of tiny records takes about a fifth of its weight there.
func (l limits) fitted() *limits {
	l.pressure = int64(budget.Fit(int(l.pressure), 3))
	l.crowded = l.pressure * 3 / 2
	l.unflushed = int64(budget.Fit(int(l.unflushed), 16))
	return &l
}

const (
	recordWeight  = 128       // the memory for a record of the tail, in bytes
	segmentWeight = 256 << 10 // the bytes that could be written in the time that a new file takes
	// heldFiles is the number of files that may have unsynced writes. They must stay open, because
	// only a descriptor that was open at the time is sure to learn of a failed write.
	heldFiles = 128
	// syncsAtOnce is the number of files that are synced together.
	syncsAtOnce = 16
	// shortWait is the pause when the mover waits for the store.
	shortWait = 10 * time.Millisecond
)

// weight measures the cost of keeping and moving a record, in bytes.
func (it *item) weight() int64 {
	if it.kind == kindBegin {
		return segmentWeight
	}
	return int64(it.size) + recordWeight
}

// mover is the goroutine that moves committed records from the store to the segments. It also applies
// retention, removes deleted replicas and writes the checkpoint, so no other goroutine changes the
// size or the name of a file that is in use.
type mover struct {
	s      *Set
	kicks  chan struct{}
	failed atomic.Bool

	active  map[*Log]struct{} // logs to visit at each tick
	held    int               // files with unsynced writes
	maxHeld int
	syncing []*Log    // logs whose writes are to be synced
	retryAt time.Time // no write before this, after a shortage
	splitAt time.Time // no split before this, after one has failed
	short   bool      // a shortage was logged, and no sync has succeeded since
	direct  int       // logs that write directly
	burst   int64     // bytes that may be synced at once; see pace
	doomed  []doomed
	saver

	reader store.Reader
	ahead  prefetcher
	items  []item
	buffer []byte
}

// doomed is a deleted replica. Its files go when the store is durable up to lsn: if they went earlier,
// a crash could bring back the stream without them.
type doomed struct {
	number uint64
	aside  bool
	lsn    store.LSN
}

func (m *mover) init(s *Set) {
	m.s, m.kicks, m.active = s, make(chan struct{}, 1), map[*Log]struct{}{}
	m.burst, m.maxHeld = minBurst, fitDescriptors(heldFiles)
	m.reader.Init(s.store)
	m.saver.init(s)
}

func (m *mover) kick() {
	select {
	case m.kicks <- struct{}{}:
	default:
	}
}

// enqueue asks the mover to visit l. The caller holds mu.
func (l *Log) enqueue() {
	if s := l.set; !l.queued {
		l.queued = true
		s.mu.Lock()
		s.queue = append(s.queue, l)
		s.mu.Unlock()
		s.mover.kick()
	}
}

// addMovable changes the weight of the committed tail, and wakes the mover if it has work. The caller
// holds mu.
func (l *Log) addMovable(weight int64) {
	s := l.set
	if l.movable += weight; weight > 0 && (l.movable == weight || l.movable-l.written >= s.limits.write) {
		l.enqueue()
	}
	if behind := l.movable >= s.limits.behind; behind && !l.behind {
		l.behind = true
		s.behind.Add(1)
	} else if !behind && l.behind {
		l.behind = false
		s.behind.Add(-1)
	}
	if s.backlog.Add(weight) >= s.limits.pressure {
		s.mover.kick()
	}
}

func (m *mover) run() {
	defer m.finish()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var ticked time.Time
	for !m.failed.Load() {
		select {
		case <-m.s.stop:
			return
		case <-m.kicks:
		case <-timer.C:
		}
		m.visitQueued()
		if now := time.Now(); now.Sub(ticked) >= m.s.limits.tick || m.s.backlog.Load() >= m.s.limits.pressure && !m.short {
			ticked = now
			m.visitActive()
		}
		m.removeDoomed()
		if m.saveDue() {
			m.save(false)
		}
		switch {
		case len(m.doomed) > 0:
			timer.Reset(shortWait)
		case len(m.active) > 0 || m.unsaved():
			timer.Reset(m.s.limits.tick - time.Since(ticked))
		default:
			m.buffer, m.items = nil, nil
		}
	}
}

// finish leaves nothing open. Unsynced writes are abandoned, because the store still has the records.
func (m *mover) finish() {
	for l := range m.active {
		m.abandon(l)
		l.endLowering()
	}
	for _, l := range m.takeQueue() {
		if l.deleted.Load() && !m.failed.Load() {
			m.drop(l)
		}
	}
	if !m.failed.Load() {
		m.removeDoomed()
		m.save(true)
	}
}

func (m *mover) takeQueue() []*Log {
	m.s.mu.Lock()
	defer m.s.mu.Unlock()
	logs := m.s.queue
	m.s.queue = nil
	return logs
}

func (m *mover) visitQueued() {
	for _, l := range m.takeQueue() {
		m.visit(l, m.s.limits.sync)
	}
	m.syncAll()
}

// visitActive visits the logs that wait for a time. Under pressure, or if the store needs space, it
// syncs the tails that are at least as large as the average.
func (m *mover) visitActive() {
	syncAt := m.s.limits.sync
	if backlog := m.s.backlog.Load(); backlog >= m.s.limits.pressure || m.s.store.Tight() {
		syncAt = min(syncAt, backlog/int64(max(len(m.active), 1)))
	}
	for l := range m.active {
		if m.visit(l, syncAt); len(m.syncing) > 0 {
			continue
		}
		select {
		case <-m.s.stop:
			return
		case <-m.kicks: // a busy stream must not wait for thousands of quiet ones
			m.visitQueued()
		default:
		}
	}
	m.syncAll()
}

// visit does one step of the work that l has. A tail of at least syncAt is synced.
func (m *mover) visit(l *Log, syncAt int64) {
	l.mu.Lock()
	l.queued = false
	movable, unwritten := l.movable, l.movable-l.written
	begun := len(l.segments) > 1 && l.segments[max(l.segmentIndex(l.commit.position-1), 0)].start == 0
	l.mu.Unlock()
	if m.failed.Load() || l.moving.syncing {
		return
	}
	if l.deleted.Load() {
		m.drop(l)
		return
	}
	now, v := time.Now(), &l.moving
	if movable > 0 && v.syncBy.IsZero() {
		// Streams that began together would otherwise all be synced in the same instant.
		half := m.s.limits.age / 2
		v.syncBy = now.Add(half + half*time.Duration(l.number*40503%1024)/1024)
	}
	hurry := m.steer(l, now)
	sync := movable > 0 && (begun || hurry || movable >= syncAt || !now.Before(v.syncBy))
	if (sync || unwritten >= m.s.limits.write) && !now.Before(m.retryAt) && !m.failed.Load() {
		if err := m.move(l, sync, hurry); err != nil {
			m.moveFailed(l, err)
		}
	}
	removed, timed := l.expire(steady.Now().UnixMilli())
	m.retire(l, removed)
	if m.short && !v.syncing && !m.failed.Load() {
		if err := m.shed(l, steady.Now().UnixMilli()); err != nil {
			m.moveFailed(l, err)
		}
	}
	if timed || !v.syncBy.IsZero() || l.direct.Load() != nil {
		m.active[l] = struct{}{}
	} else {
		delete(m.active, l)
	}
	if !v.syncing && !m.failed.Load() {
		if err := m.splitOldest(l, now); err != nil {
			m.splitAt = now.Add(m.s.limits.tick)
			m.moveFailed(l, err)
		}
	}
	if m.followLowering(l) {
		m.active[l] = struct{}{}
	}
	if len(m.syncing) == syncsAtOnce || m.unsynced() >= m.burst {
		m.syncAll()
	}
}

// retire schedules the removal of expired segments, and tells the log's owner.
func (m *mover) retire(l *Log, removed []*segment) {
	if len(removed) > 0 {
		l.noRoomSince = time.Time{}
	}
	m.discard(l, removed)
	if f := l.onRemoval.Load(); f != nil && len(removed) > 0 {
		(*f)()
	}
}

// moveFailed pauses after a shortage or a failed read. Any other error is fatal, as it is for the store.
func (m *mover) moveFailed(l *Log, err error) {
	l.noteRead(err)
	if v := &l.moving; v.g != nil && isShortage(err) {
		_ = m.trim(l) // the store needs the space; open trims again
	}
	m.abandon(l)
	m.s.store.CheckSpace()
	m.s.wakeThrottled()
	err = fmt.Errorf("writing stream replica %d: %w", l.number, err)
	if !isShortage(err) && !isTailError(err) && !errors.Is(err, disk.ErrUnreadable) && !errors.Is(err, errRemoved) {
		m.s.fail(err)
		return
	}
	if m.retryAt = time.Now().Add(m.s.limits.tick); !m.short {
		m.short = true
		m.s.log.Error("streams cannot be written to their segments; the message store keeps their messages meanwhile", "err", err)
	}
}

// drop releases the tail of a deleted replica, and schedules the removal of its files.
func (m *mover) drop(l *Log) {
	s := m.s
	if s.find(l.number) != l {
		return
	}
	m.abandon(l)
	l.endLowering()
	delete(m.active, l)
	l.mu.Lock()
	tail, segments, aside := l.tail, l.segments, l.aside
	l.addMovable(-l.movable)
	l.mu.Unlock()
	s.store.DropQueue(l.number)
	m.ahead.forget(tail)
	s.release(tail)
	s.store.Kick()
	for _, g := range segments {
		g.gone.Store(true)
		s.files.forget(g)
	}
	m.doomed = append(m.doomed, doomed{l.number, aside, s.store.End()})
	delete(m.changed, l)
	s.mu.Lock()
	delete(s.logs, l.number)
	s.room.Broadcast()
	s.mu.Unlock()
}

func (m *mover) removeDoomed() {
	for len(m.doomed) > 0 && m.doomed[0].lsn <= m.s.store.Durable() && !m.failed.Load() {
		d := m.doomed[0]
		m.doomed, m.deleted = m.doomed[1:], append(m.deleted, d.number)
		if err := m.s.files.removeFolder(d.number, d.aside); err != nil {
			m.s.log.Warn("the files of a deleted stream cannot be removed before the next start", "err", err)
		}
	}
}
