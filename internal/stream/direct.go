package stream

import (
	"errors"
	"io/fs"
	"time"

	"amqpd/store"
)

// This file decides which records are direct, and reads them while they are in the tail. doc.go explains them.

const (
	// directFiles is the number of streams that may write directly. Each adds a sync to the store's commits.
	directFiles = 16
	// A stream becomes busy when it commits limits.busy bytes in at most busyCommits steps, and stays so while it
	// needs at most twice as many. With less in a commit, another sync costs more than a second write.
	busyCommits = 16
	// busyRecord is the least average size of a busy stream's records. The store still gets about 130 bytes of each.
	busyRecord = 512
)

// load measures whether a stream is busy.
type load struct {
	busy                              bool
	bytes, records, messages, commits int64 // since the last decision
}

func (d *load) add(it *item) {
	d.bytes, d.records, d.messages = d.bytes+int64(it.size), d.records+1, d.messages+int64(it.messages)
}

// commit ends a step of the commit, and decides once window bytes have been added or are overdue.
func (d *load) commit(window int64) {
	most := int64(busyCommits)
	if d.busy {
		most *= 2
	}
	if d.commits++; d.bytes >= window {
		// A publisher that awaits each confirm is limited by the syncs, unless its messages are very large.
		pipelined := d.messages > d.commits || d.commits <= 2
		*d = load{busy: pipelined && d.bytes >= d.records*busyRecord}
	} else if d.commits >= most {
		*d = load{}
	}
}

// placeDirect reserves the place of the next record in its segment's file, which the caller must release. It returns
// nil if the record belongs in the store: a Group allows no other call of the store, and a disk that is filling up
// must not hold up the committer.
func (l *Log) placeDirect(to Appender, r Record) (f *file, place int64) {
	if s, is := to.(*store.Store); !is || l.direct.Load() == nil || r.kind() == kindBegin || s.Tight() {
		return nil, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f, g := l.direct.Load(), l.last()
	if f == nil || f.of != g || !l.load.busy || l.synced.position <= l.directAfter {
		return nil, 0
	}
	place = g.start + g.bytes
	g.directEnd = max(g.directEnd, place+int64(r.size()))
	return l.set.files.use(g, nil), place
}

// steer starts or ends the direct writes of l. It reports whether they wait for the first sync of the last segment.
func (m *mover) steer(l *Log, now time.Time) (waits bool) {
	l.mu.Lock()
	if l.commit.position != l.moving.seen.position {
		l.moving.seen = progress{l.commit.position, now}
	} else if now.Sub(l.moving.seen.at) >= m.s.limits.idle {
		l.load = load{}
	}
	g, busy := l.last(), l.load.busy
	begun := g.end.position > g.first
	l.mu.Unlock()
	if f := l.direct.Load(); f != nil && f.of == g && busy {
		return false
	}
	m.endDirect(l)
	if !busy || m.direct == directFiles || m.short || !m.s.store.SyncsAlways() || m.s.store.Tight() {
		return false
	}
	if begun && g.trimmed {
		if err := m.startDirect(l, g); ignoreMissing(err) != nil {
			m.moveFailed(l, err)
		}
	}
	return !begun
}

func (m *mover) startDirect(l *Log, g *segment) error {
	f, err := m.s.files.open(l.number, g)
	if err == nil {
		l.direct.Store(f)
		m.direct++
	}
	return err
}

// endDirect sends the next records of l to the store. Those that have their place are still written there.
func (m *mover) endDirect(l *Log) {
	if f := l.direct.Load(); f != nil {
		l.mu.Lock()
		l.direct.Store(nil)
		l.mu.Unlock()
		m.s.files.release(f)
		m.direct--
	}
}

// readDirect returns a direct record of the tail from the file of g, or errDamaged.
func (r *Reader) readDirect(g *segment, position uint64, it *item) (Record, error) {
	files := &r.l.set.files
	f, err := r.l.openToRead(g)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errDamaged
	}
	if err != nil {
		return nil, err
	}
	defer files.release(f)
	c := &r.direct
	c.file, c.held, c.ahead = r.l.set.around(f), nil, readMax
	c.point, c.limit = point{position: position, place: it.place}, point{place: it.place + int64(it.size)}
	return c.next()
}
