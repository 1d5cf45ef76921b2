package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// Messages that cannot be read back. One whose bytes are gone for good is
// dropped: its entry is settled and its reference given back, so that the queue
// drains. One that the disk does not give now stays with nobody until the next
// start. Each is told of once, when it is met. Where the queue has copies, other
// nodes are asked first (damaged_fetch.go).

// unreadable logs a message that cannot be read, with where it is, and reports
// whether it is lost for good; then it counts as damaged.
func (b *Broker) unreadable(err error, where ...slog.Attr) (lost bool) {
	if lost = store.Lost(err); lost {
		b.damaged.Add(1)
	}
	b.log.LogAttrs(context.Background(), slog.LevelError, "message cannot be read",
		append(where, slog.Bool("lost", lost), slog.Any("error", err))...)
	return lost
}

// unreadable reports a message of the queue that cannot be read, and whether it is
// lost. The queue has forgotten it already if taken says so.
func (q *localQueue) unreadable(d *queue.Delivery, taken bool, err error) (lost bool) {
	lost = q.b.unreadable(err, slog.String("vhost", q.vhost.name), slog.String("queue", q.name),
		slog.Uint64("seq", d.Seq), slog.Any("position", d.Pos))
	if taken && !lost {
		q.b.damaged.Add(1)
	}
	return lost || taken
}

// undelivered says what becomes of a delivery whose message cannot be read: it is lost, or stays with
// nobody, perhaps until another node has given it. REQUIRES mu.
func (q *localQueue) undelivered(d *queue.Delivery, noAck bool, err error) (lost bool) {
	taken := noAck && !d.Stays
	if q.leader != nil && !taken && store.Lost(err) {
		q.askFor(d, err)
		return false
	}
	return q.unreadable(d, taken, err)
}

// readGot reads a message that basic.get has taken; false: it cannot be read, and is not served.
// REQUIRES mu.
func (q *localQueue) readGot(t *batch, d *queue.Delivery, noAck bool) (payload []byte, ok bool) {
	payload, err := t.reader.Read(d.Pos)
	if err != nil {
		payload, err = q.heldOf(d.Seq, err)
	}
	if err != nil && q.undelivered(d, noAck, err) && !noAck {
		q.core.Lose(t.now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, &t.fx)
	}
	return payload, err == nil
}

// DamagedMessages is how many messages were dropped since the start because their
// bytes could not be read back.
func (b *Broker) DamagedMessages() uint64 { return b.damaged.Load() }

// A message that is damaged on this node's disk is whole on others that have copies of its queue. It
// is taken from there, and put back into the log:
//
//	Reader.Read ─► ErrCorrupt ─► mend ─► fetch ═══► mirrors.message
//	                               └► Store.Mend
//
// Whoever meets the damage waits for that, and must not have a queue's lock: who has it uses askFor. The
// other node locks its own copy for a moment.

// serviceMessage is what nodes ask each other for messages that are damaged.
const serviceMessage = "message"

const (
	// mendPatience is how long another node may take to give a message.
	mendPatience = 3 * time.Second
	// mendRest is how long it is not asked again if it has given no answer, in milliseconds.
	mendRest = 10_000
	// lookAtOnce is how many messages of a copy are looked through before others have their turn.
	lookAtOnce = 256
	// lookShare is how many times as long as it reads, the node rests while it looks through copies.
	lookShare = 9
)

// wantedMessage names a message that a node lacks.
type wantedMessage struct{ Queue, Seq uint64 }

// errElsewhere is wrapped when a message may be whole on a node that does not answer.
var errElsewhere = errors.New("damaged here, and a node that may have it is away")

// read reads a message, or has it from another node if it is damaged here. The caller has a reference.
func (r *queueRef) read(from *store.Reader, seq uint64, pos store.Pos) ([]byte, error) {
	message, err := from.Read(pos)
	if err != nil {
		return r.mend(seq, pos, err)
	}
	return message, nil
}

// mend gives a message that could not be read because of err, as another node has it, and puts it back
// soon. The caller has a reference. Otherwise the error says whether the message is lost, see store.Lost.
func (r *queueRef) mend(seq uint64, pos store.Pos, err error) ([]byte, error) {
	message, err := r.fetch(seq, err)
	if err == nil {
		b := r.vhost.b
		b.store.Retain(pos, 1)
		b.mirrors.asks.add(func(*batch) {
			b.store.Mend(pos, message)
			b.store.Release(pos)
		})
	}
	return message, err
}

// fetch asks other nodes for a message that could not be read because of err.
func (r *queueRef) fetch(seq uint64, err error) ([]byte, error) {
	b := r.vhost.b
	if b.cluster == nil || !store.Lost(err) {
		return nil, err
	}
	p, placed := b.state.View().Placement(r.id)
	if !placed {
		return nil, err
	}
	for number := range (p.InSync | p.Target).All() {
		n, there := b.state.View().NodeNumbered(number)
		if !there || n.ID == b.id {
			continue
		}
		message, err1 := b.askMessage(n, wantedMessage{r.id, seq})
		if err1 != nil {
			err = fmt.Errorf("%w: %s: %w", errElsewhere, n.Name, err1)
		}
		if len(message) > 0 {
			b.log.Warn("a message was damaged, and is mended from another node", slog.String("vhost", r.vhost.name),
				slog.String("queue", r.name), slog.Uint64("seq", seq), slog.String("node", n.Name))
			return message, nil
		}
	}
	return nil, err
}

// askMessage asks a node for a message, which is empty if that does not have it. One that has not
// answered is left alone for a while: there may be many messages to ask for.
func (b *Broker) askMessage(n *meta.Node, w wantedMessage) (message []byte, err error) {
	last := b.mirrors.silent[n.Number].Load()
	if !n.Alive || last != nil && last.process == n.Process && b.clock() < last.until {
		return nil, errors.New("it is down")
	}
	if message, err = ask[[]byte](b, n.ID, serviceMessage, mendPatience, w); err != nil {
		b.mirrors.silent[n.Number].Store(&silence{n.Process, b.clock() + mendRest})
	}
	return message, err
}

// silence is until when a process is not asked for messages, unix ms.
type silence struct {
	process uint64
	until   int64
}

// message gives a message of a queue that this node has, nil if it is not there or not whole.
func (m *mirrors) message(w wantedMessage) (message []byte) {
	var entry []store.Entry
	m.core(w.Queue, func(core *queue.Queue) {
		if set := core.LiveAt(w.Seq/64) & (1 << (w.Seq % 64)); set != 0 {
			entry = core.AppendEntries(entry, w.Seq/64, set)
			m.b.store.Retain(entry[0].Pos, 1)
		}
	})
	if len(entry) == 0 {
		return nil
	}
	defer m.b.store.Release(entry[0].Pos)
	r := m.b.store.NewReader()
	defer r.Done()
	if octets, err := r.Read(entry[0].Pos); err == nil {
		message = slices.Clone(octets)
	}
	return message
}

// core calls f with a queue that this node leads or has a copy of, under its lock.
func (m *mirrors) core(id uint64, f func(core *queue.Queue)) {
	if m.Copy(id, func(c *mirror.Copy) { f(c.Core) }) {
		return
	}
	r := m.b.queueByID(id)
	if r == nil {
		return
	}
	if q := r.here(); q != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		if !q.gone {
			f(q.core)
		}
	}
}

// lookThrough reads every message of the copies that this start has found, so that what is damaged is
// mended before the others are needed.
func (m *mirrors) lookThrough(ids []uint64) {
	reader := m.b.store.NewReader()
	defer reader.Done()
	for _, id := range ids {
		for from, more := uint64(0), true; more; {
			began := time.Now()
			from, more = m.lookAt(id, from, reader)
			select {
			case <-time.After(lookShare * time.Since(began)):
			case <-m.b.done:
				return
			}
		}
	}
}

// lookAt reads some messages of a copy from a number on, and returns where to go on.
func (m *mirrors) lookAt(id, from uint64, reader *store.Reader) (next uint64, more bool) {
	var entries []store.Entry
	var places []store.Pos
	m.core(id, func(core *queue.Queue) {
		for word, set := range core.Live(from) {
			if more = len(entries) >= lookAtOnce; more {
				break
			}
			entries, next = core.AppendEntries(entries, word, set), (word+1)*64
		}
		for i := range entries {
			places = append(places, entries[i].Pos)
		}
		m.b.store.RetainAll(places)
	})
	defer m.b.store.ReleaseAll(places)
	r := m.b.queueByID(id)
	for i := range entries {
		if r != nil {
			_, _ = r.read(reader, entries[i].Seq, entries[i].Pos) // one that stays damaged is told of when it is its turn
		}
	}
	reader.Done()
	return next, more
}

// mending are messages of a queue that are damaged here, and that other nodes are asked for. Until
// they have answered the messages are unacknowledged, with nobody, and the queue goes on with the
// others:
//
//	deliver, get ─► Reader.Read ─► ErrCorrupt ─► askFor       under the queue's lock
//	mirrors.mends ─► run ─► queueRef.fetch ═══► another node  without it
//	                  └► Store.Mend, Queue.Reinstate; or Queue.Lose
//
// What is mended comes marked as redelivered, because others have overtaken it. A message that only a
// node may have that is away waits for that. If the queue goes to another node meanwhile, is deleted
// or the broker stops, the message is an entry like others for whoever has it then.
type mending struct {
	q      *localQueue
	timer  timer
	pause  int64       // guarded by q.mu: until absent ones are asked for again, ms
	open   []damagedAt // guarded by q.mu: the first one is being asked for
	absent []damagedAt // guarded by q.mu: a node that may have them is away

	// held is the last message that the log did not take back, because the file is gone that it was
	// in, and heldSeq its number. Guarded by q.mu.
	held    []byte
	heldSeq uint64
}

// damagedAt is one of them, and how that showed.
type damagedAt struct {
	seq uint64
	pos store.Pos
	err error
}

// mendPause and mendPauseMost are how long, in milliseconds, nodes are left alone that were away: twice
// as long after each time.
const (
	mendPause     = 1000
	mendPauseMost = 30_000
)

// askFor has other nodes asked for the message of a delivery that could not be made. REQUIRES mu.
func (q *localQueue) askFor(d *queue.Delivery, err error) {
	if q.mending == nil {
		q.mending = &mending{q: q, pause: mendPause}
		q.mending.timer.run = q.mending.again
	}
	m := q.mending
	if m.open = append(m.open, damagedAt{d.Seq, d.Pos, err}); len(m.open) == 1 {
		q.b.mirrors.mends.add(m.run)
	}
}

// again asks for what was with nodes that were away.
func (m *mending) again(*batch) {
	m.q.mu.Lock()
	defer m.q.mu.Unlock()
	idle := len(m.open) == 0
	m.open, m.absent = append(m.open, m.absent...), nil
	if idle && len(m.open) > 0 {
		m.q.b.mirrors.mends.add(m.run)
	}
}

// run asks for one message after the other.
func (m *mending) run(t *batch) {
	for m.q.b.ending.Err() == nil {
		d, ok := m.next()
		if !ok {
			return
		}
		message, err := m.q.fetch(d.seq, d.err)
		if err == nil {
			t.b.store.Mend(d.pos, message)
			if _, err := t.reader.Read(d.pos); err == nil {
				message = nil
			}
		}
		t.tick()
		m.q.mended(t, m, &d, message, err)
		t.b.store.Release(d.pos)
		t.end()
	}
}

// next gives the first message that is open, with a reference to it.
func (m *mending) next() (d damagedAt, ok bool) {
	m.q.mu.Lock()
	defer m.q.mu.Unlock()
	if m.q.mending != m || len(m.open) == 0 {
		return d, false
	}
	m.q.b.store.Retain(m.open[0].pos, 1)
	return m.open[0], true
}

// mended does what follows from an answer: err says why there is no message. One that is in the log
// again need not be held.
func (q *localQueue) mended(t *batch, m *mending, d *damagedAt, held []byte, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mending != m || len(m.open) == 0 || m.open[0].seq != d.seq {
		return // it is purged, or the queue is not here any more
	}
	m.open = m.open[1:]
	here := []store.Range{{From: d.seq, To: d.seq}}
	switch {
	case errors.Is(err, errElsewhere):
		m.absent = append(m.absent, *d)
		t.b.timers.set(&m.timer, t.now+m.pause)
		m.pause = min(2*m.pause, mendPauseMost)
		return
	case err != nil:
		q.unreadable(&queue.Delivery{Seq: d.seq, Pos: d.pos}, false, err)
		q.core.Lose(t.now, nil, here, &t.fx)
	default:
		if m.pause = mendPause; held != nil {
			m.held, m.heldSeq = held, d.seq
		}
		q.core.Mark(here, &t.fx)
		q.core.Reinstate(t.now, here, &t.fx)
	}
	t.perform(q)
	if q.mending == m && len(m.open)+len(m.absent)+len(m.held) == 0 {
		q.mending = nil
	}
}

// heldOf gives a message that could not be read because of err, if it is held. REQUIRES mu.
func (q *localQueue) heldOf(seq uint64, err error) ([]byte, error) {
	m := q.mending
	if m == nil || m.held == nil || m.heldSeq != seq {
		return nil, err
	}
	message := m.held
	m.held = nil
	return message, nil
}

// purgeMending drops messages that nobody has because they are being mended, and returns how many
// there were. REQUIRES mu.
func (q *localQueue) purgeMending(t *batch) (n int) {
	if q.mending == nil {
		return 0
	}
	for _, list := range [][]damagedAt{q.mending.open, q.mending.absent} {
		for _, d := range list {
			q.core.Remove([]store.Range{{From: d.seq, To: d.seq}}, &t.fx)
		}
		n += len(list)
	}
	q.dropMending()
	return n
}

// dropMending forgets them with the queue, or because it is purged. REQUIRES mu.
func (q *localQueue) dropMending() {
	if q.mending != nil {
		q.b.timers.cancel(&q.mending.timer)
		q.mending = nil
	}
}

// SetAside are files of the data directory that were damaged. The node does not use them, and people decide
// when they go.
type SetAside struct {
	Files  int
	Octets int64
}

// setAside finds them: what a repair has put into a folder of its own, and logs of the cluster.
func setAside(dataDir string) (found SetAside) {
	count := func(below string, damaged func(name string) bool) {
		_ = filepath.WalkDir(filepath.Join(dataDir, below), func(_ string, f fs.DirEntry, err error) error {
			if err != nil || f.IsDir() || !damaged(f.Name()) {
				return nil // what is not there takes no space
			}
			if info, err := f.Info(); err == nil {
				found.Files++
				found.Octets += info.Size()
			}
			return nil
		})
	}
	count(store.DamagedDir, func(string) bool { return true })
	count(consensusName, func(name string) bool { return strings.HasSuffix(name, cluster.DamagedSuffix) })
	return found
}

// tellSetAside says at a start that there are some.
func (b *Broker) tellSetAside() {
	if found := setAside(b.o.DataDir); found.Files > 0 {
		b.log.Warn("damaged files were set aside and take space: remove them when you do not need them for a repair any more",
			slog.Int("files", found.Files), slog.Int64("octets", found.Octets), slog.String("dir", b.o.DataDir))
	}
}
