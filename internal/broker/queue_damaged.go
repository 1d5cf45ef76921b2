package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/procstat"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/broker/timer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// This file handles messages that cannot be read back. A message that is lost for good is settled and
// released, so that the queue can drain. The store has set its bytes aside. A replicated queue first tries to
// repair the message from a replica. A message that cannot be read now makes its queue wait (queue_cold.go).

// unreadable logs a read error and reports whether the message is lost for good. If it is, it is
// counted as damaged.
func (b *Broker) unreadable(err error, where ...slog.Attr) (lost bool) {
	if lost = store.Lost(err); lost {
		b.stats.drops.Add(undelivered.Damaged, 1)
	}
	b.log.LogAttrs(context.Background(), slog.LevelError, "message cannot be read",
		append(where, slog.Bool("lost", lost), slog.Any("error", err))...)
	return lost
}

// unreadable logs a read error for a message of the queue and reports whether the message is lost.
// taken means that the queue has already dropped it, as with automatic acknowledgement.
func (q *localQueue) unreadable(d *queue.Delivery, taken bool, err error) (lost bool) {
	lost = q.b.unreadable(err, slog.String("vhost", q.vhost.name), slog.String("queue", q.name),
		slog.Uint64("seq", d.Seq), slog.Any("position", d.Pos))
	if taken && !lost {
		q.b.stats.drops.Add(undelivered.Damaged, 1)
	}
	return lost || taken
}

// undelivered handles a delivery whose message cannot be read. It reports whether the message is lost.
// Otherwise it is set aside, possibly until a replica supplies it. REQUIRES mu.
func (q *localQueue) undelivered(d *queue.Delivery, noAck bool, err error) (lost bool) {
	taken := noAck && !d.Stays
	if q.leader != nil && !taken && store.Lost(err) {
		q.requestRepair(d, err)
		return false
	}
	return q.unreadable(d, taken, err)
}

// readForGet reads the message that basic.get has taken. ok is false if it is unreadable and must be
// skipped. REQUIRES mu.
func (q *localQueue) readForGet(t *batch, d *queue.Delivery, noAck bool) (payload []byte, ok bool) {
	payload, err := q.readLocked(t, d.Pos)
	if err != nil {
		payload, err = q.repairedCopy(d.Seq, err)
	}
	if err != nil && q.undelivered(d, noAck, err) && !noAck {
		q.core.Lose(t.now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, &t.fx)
	}
	return payload, err == nil
}

// DamagedMessages returns the number of unreadable messages that were missing at the start, or that queues have
// dropped and streams have given up since.
func (b *Broker) DamagedMessages() uint64 {
	return b.stats.drops[undelivered.Damaged].Load() + uint64(b.store.Missing()) + b.streams.set.Load().LostMessages()
}

// A message that is damaged on this node's disk is fetched from a replica and written back:
//
//	Reader.Read ─► ErrCorrupt ─► repair ─► fetch ═══► mirrors.message
//	                               └► Store.Mend
//
// The reader waits for the fetch, so it must not hold a queue's lock. A caller that holds one uses
// requestRepair instead. The other node briefly locks its replica.

// serviceMessage returns a single message from a replica, for repairs.
const serviceMessage = "message"

const (
	// repairTimeout limits a request to serviceMessage.
	repairTimeout = 3 * time.Second
	// repairBackoff is how long a node that did not reply is not asked again, in milliseconds.
	repairBackoff = 10_000
)

// messageRequest identifies the message to fetch. For a stream, Seq is a record's position.
type messageRequest struct{ Queue, Seq uint64 }

// errRepairUnavailable is wrapped if an intact copy of a message may exist on a node that does not
// reply.
var errRepairUnavailable = errors.New("damaged on this node, and a node with a replica is down")

// read reads a message, and falls back to a replica if it is damaged. The caller holds a reference to
// pos.
func (r *queueRef) read(from *store.Reader, seq uint64, pos store.Pos) ([]byte, error) {
	message, err := from.Read(pos)
	if err != nil {
		return r.repair(seq, pos, err)
	}
	return message, nil
}

// repair fetches a message whose read failed with err from a replica, and writes it back in the
// background. The caller holds a reference to pos. If it fails, store.Lost tells from the error
// whether the message is lost.
func (r *queueRef) repair(seq uint64, pos store.Pos, err error) ([]byte, error) {
	message, err := r.fetch(seq, err)
	if err == nil {
		b := r.vhost.b
		b.store.Retain(pos, 1)
		b.mirrors.requests.Add(func(*batch) {
			b.store.Mend(pos, message)
			b.store.Release(pos)
		})
	}
	return message, err
}

// fetch asks the queue's replicas for a message whose read failed with err.
func (r *queueRef) fetch(seq uint64, err error) ([]byte, error) {
	b := r.vhost.b
	if b.cluster == nil || !store.Lost(err) {
		return nil, err
	}
	p, placed := b.state.View().Placement(r.id)
	if !placed {
		return nil, err
	}
	versions := append(r.predecessors(seq), seq)
	for number := range (p.InSync | p.Target).All() {
		n, there := b.state.View().NodeNumbered(number)
		if !there || n.ID == b.node.ID() {
			continue
		}
		message, err1 := b.askVersions(n, r.id, versions)
		if err1 != nil {
			err = fmt.Errorf("%w: %s: %w", errRepairUnavailable, n.Name, err1)
		}
		if len(message) > 0 {
			b.log.Warn("repairing a damaged message from a replica", slog.String("vhost", r.vhost.name),
				slog.String("queue", r.name), slog.Uint64("seq", seq), slog.String("node", n.Name))
			return message, nil
		}
	}
	if store.Lost(err) {
		err = cmp.Or(r.adoptSurplus(seq), err)
	}
	return nil, err
}

// predecessors returns the earlier numbers under which a mirror may have a message, if this node leads the queue.
func (r *queueRef) predecessors(seq uint64) (earlier []uint64) {
	q := r.here()
	if q == nil || r.stream != nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader == nil {
		return nil
	}
	return q.leader.Predecessors(seq)
}

// askVersions requests a message under each of its numbers. Those must ascend, because the node may meanwhile replace one
// with the next.
func (b *Broker) askVersions(n *meta.Node, id uint64, versions []uint64) ([]byte, error) {
	for _, seq := range versions {
		message, err := b.askMessage(n, messageRequest{id, seq})
		if err != nil || len(message) > 0 {
			return message, err
		}
	}
	return nil, nil
}

// askMessage requests a message from one node. The result is empty if that node does not have it. A
// node that fails to reply is skipped for repairBackoff, because many messages may need repair.
func (b *Broker) askMessage(n *meta.Node, w messageRequest) (message []byte, err error) {
	last := b.mirrors.backoff[n.Number].Load()
	if !n.Alive || last != nil && last.process == n.Process && b.clock() < last.until {
		return nil, errors.New("it is down")
	}
	if message, err = peer.Ask[[]byte](b.node, n.ID, serviceMessage, repairTimeout, w); err != nil {
		b.mirrors.backoff[n.Number].Store(&backoff{n.Process, b.clock() + repairBackoff})
	}
	return message, err
}

// backoff records until when, in unix ms, a node's process is not asked for messages.
type backoff struct {
	process uint64
	until   int64
}

// message returns a copy of a message from a local queue or replica, or nil if it is missing or
// damaged.
func (m *mirrors) message(w messageRequest) (message []byte) {
	if r := m.b.queueByID(w.Queue); r != nil {
		if l := r.log.Load(); l != nil {
			return l.IntactRecord(w.Seq, repairAwaited)
		}
	}
	var pos store.Pos
	m.core(w.Queue, func(core *queue.Queue) {
		if e, live := entryAt(core, w.Seq); live && !e.Note() {
			pos = e.Pos
			m.b.store.Retain(pos, 1)
		}
	})
	if pos == 0 {
		return nil
	}
	defer m.b.store.Release(pos)
	r := m.b.store.NewReader()
	defer r.Done()
	_ = disk.RetryWhile(repairAwaited, func() (err error) {
		message, err = r.Read(pos)
		return err
	})
	return slices.Clone(message)
}

// entryAt returns entry seq of a queue, if it has one.
func entryAt(core *queue.Queue, seq uint64) (e store.Entry, live bool) {
	set := core.LiveAt(seq/64) & (1 << (seq % 64))
	if set == 0 {
		return e, false
	}
	return core.AppendEntries(nil, seq/64, set)[0], true
}

// repairAwaited lets retries outlast repairTimeout, so that the other node does not take a failing disk for a lost message.
func repairAwaited(waited time.Duration, _ error) bool { return waited < 2*repairTimeout }

func withoutNotes(entries []store.Entry) []store.Entry {
	return slices.DeleteFunc(entries, func(e store.Entry) bool { return e.Note() })
}

// core calls f with the state of a local queue or replica, under its lock.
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

// repair tracks the damaged messages of a queue while they are fetched from replicas. Meanwhile they
// count as unacknowledged without a consumer, and the queue delivers the other messages:
//
//	deliver, get ─► Reader.Read ─► ErrCorrupt ─► requestRepair    under the queue's lock
//	mirrors.repairs ─► run ─► queueRef.fetch ═══► another node    without the lock
//	                    └► Store.Mend, Queue.Reinstate; or Queue.Lose
//
// A repaired message is flagged as redelivered, because later ones have overtaken it. If only a node
// that is down may have it, the repair waits for that node. If the queue moves, is deleted or the
// broker stops, the message is an ordinary entry again for the next leader.
type repair struct {
	q      *localQueue
	timer  timer.Timer[*batch]
	pause  int64       // guarded by q.mu: ms until absent is retried
	open   []damagedAt // guarded by q.mu: to fetch; the first is in progress
	absent []damagedAt // guarded by q.mu: waiting for a node that is down

	// held is the last fetched message that the store could not write back, because its file is gone.
	// heldSeq is its sequence number. Guarded by q.mu.
	held    []byte
	heldSeq uint64
}

// damagedAt is a damaged message with its read error.
type damagedAt struct {
	seq uint64
	pos store.Pos
	err error
}

// repairPause is the pause, in milliseconds, before nodes that were down are asked again. It doubles
// each time, up to repairPauseMax.
const (
	repairPause    = 1000
	repairPauseMax = 30_000
)

// requestRepair schedules the repair of a message that could not be delivered. REQUIRES mu.
func (q *localQueue) requestRepair(d *queue.Delivery, err error) {
	if q.repair == nil {
		q.repair = &repair{q: q, pause: repairPause}
		q.repair.timer = timer.New(q.repair.retry)
	}
	m := q.repair
	if m.open = append(m.open, damagedAt{d.Seq, d.Pos, err}); len(m.open) == 1 {
		q.b.mirrors.repairs.Add(m.run)
	}
}

// retry is the timer function. It asks again for the messages that waited for a node.
func (m *repair) retry(*batch) {
	m.q.mu.Lock()
	defer m.q.mu.Unlock()
	idle := len(m.open) == 0
	m.open, m.absent = append(m.open, m.absent...), nil
	if idle && len(m.open) > 0 {
		m.q.b.mirrors.repairs.Add(m.run)
	}
}

// run fetches the open messages one by one.
func (m *repair) run(t *batch) {
	for m.q.b.node.Context().Err() == nil {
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
		m.q.repaired(t, m, &d, message, err)
		t.b.store.Release(d.pos)
		t.end()
	}
}

// next returns the first open message, with an extra reference.
func (m *repair) next() (d damagedAt, ok bool) {
	m.q.mu.Lock()
	defer m.q.mu.Unlock()
	if m.q.repair != m || len(m.open) == 0 {
		return d, false
	}
	m.q.b.store.Retain(m.open[0].pos, 1)
	return m.open[0], true
}

// repaired handles the result of a fetch. err says why it failed. held is the message if the store
// could not write it back, otherwise nil.
func (q *localQueue) repaired(t *batch, m *repair, d *damagedAt, held []byte, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.repair != m || len(m.open) == 0 || m.open[0].seq != d.seq {
		return // the queue was purged, deleted or moved
	}
	m.open = m.open[1:]
	here := []store.Range{{From: d.seq, To: d.seq}}
	switch {
	case errors.Is(err, errRepairUnavailable):
		m.absent = append(m.absent, *d)
		t.b.timers.Set(&m.timer, t.now+m.pause)
		m.pause = min(2*m.pause, repairPauseMax)
		return
	case err != nil:
		q.unreadable(&queue.Delivery{Seq: d.seq, Pos: d.pos}, false, err)
		q.core.Lose(t.now, nil, here, &t.fx)
	default:
		if m.pause = repairPause; held != nil {
			m.held, m.heldSeq = held, d.seq
		}
		q.core.Mark(here, &t.fx)
		q.core.Reinstate(t.now, here, &t.fx)
	}
	t.perform(q)
	if q.repair == m && len(m.open)+len(m.absent)+len(m.held) == 0 {
		q.repair = nil
	}
}

// repairedCopy returns the fetched copy of message seq if the repair holds one, and otherwise err.
// REQUIRES mu.
func (q *localQueue) repairedCopy(seq uint64, err error) ([]byte, error) {
	m := q.repair
	if m == nil || m.held == nil || m.heldSeq != seq {
		return nil, err
	}
	message := m.held
	m.held = nil
	return message, nil
}

// purgeRepairs drops the messages that are under repair and returns their number. REQUIRES mu.
func (q *localQueue) purgeRepairs(t *batch) (n int) {
	if q.repair == nil {
		return 0
	}
	for _, list := range [][]damagedAt{q.repair.open, q.repair.absent} {
		for _, d := range list {
			q.core.Remove([]store.Range{{From: d.seq, To: d.seq}}, &t.fx)
		}
		n += len(list)
	}
	q.dropRepairs()
	return n
}

// dropRepairs cancels all repairs when the queue is purged or stopped. REQUIRES mu.
func (q *localQueue) dropRepairs() {
	if q.repair != nil {
		q.b.timers.Cancel(&q.repair.timer)
		q.repair = nil
	}
}

// SetAside counts the damaged files that were set aside in the data directory. The node does not use
// them, and an operator decides when to delete them.
type SetAside struct {
	Files  int
	Octets int64
}

func setAside(dataDir string) SetAside {
	files, bytes := procstat.CountDamaged(dataDir)
	return SetAside{Files: files, Octets: bytes}
}

// logSetAside warns, at the start and with a disk alarm, if there are such files.
func (b *Broker) logSetAside() {
	if found := setAside(b.initial.DataDir); found.Files > 0 {
		b.log.Warn("damaged files were set aside and take disk space: once you have checked that no data is missing, "+
			"delete them with amqpd damaged --delete",
			slog.Int("files", found.Files), slog.Int64("octets", found.Octets), slog.String("dir", b.initial.DataDir))
	}
}
