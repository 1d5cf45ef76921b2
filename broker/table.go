package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/internal/lww"
	"amqpd/store"
)

// table is the node's replica of the retained messages, session states and delayed wills; package lww
// explains how the replicas agree. It has no goroutine, connection or record until it is first used on some
// node.
//
//	table_conn.go   what a protocol does with it
//	table_link.go   the connections between nodes
//	table_will.go   publishing delayed wills
//	table_agent.go  what operators do with it, and table_backup.go
//	table_record.go what the cluster knows about this replica
type table struct {
	b       *Broker
	entries *lww.Table
	wills   wills
	refused atomic.Uint64 // retained messages over the limit

	active  atomic.Bool // run has been started
	work    sync.WaitGroup
	catchUp tableCatchUp

	mu      sync.Mutex
	stopped bool                  // guarded by mu
	links   map[string]*tableLink // guarded by mu: to the live members, by ID
	served  map[string]bool       // guarded by mu: the nodes whose links are connected to this one
	shared  map[string]uint64     // guarded by mu: by node ID, the last lww.Table.Seq at which it had all entries
	changed chan struct{}         // guarded by mu: closed when a link's state changes; nil if no one waits
}

// tableKind is the kind of an entry. The values are stored.
type tableKind uint8

const (
	kindRetained tableKind = 1 // by topic
	kindSession  tableKind = 2 // by client ID
	kindWill     tableKind = 3 // by client ID
)

// tableScope holds one kind of entries of one virtual host.
type tableScope struct {
	kind  tableKind
	birth uint64 // meta.Vhost.Birth
	vhost string
}

// encode returns the scope as an lww.Key.Scope.
func (s tableScope) encode() string {
	return string(binary.AppendUvarint([]byte{byte(s.kind)}, s.birth)) + s.vhost
}

// decodeScope undoes encode. A malformed scope has the kind 0.
func decodeScope(s string) tableScope {
	if s == "" {
		return tableScope{}
	}
	birth, n := binary.Uvarint([]byte(s[1:min(len(s), 1+binary.MaxVarintLen64)]))
	if n <= 0 {
		return tableScope{}
	}
	return tableScope{tableKind(s[0]), birth, s[1+n:]}
}

// exists reports whether the scope's virtual host does.
func (s tableScope) exists(view *meta.View) bool {
	d, ok := view.Vhost(s.vhost)
	return ok && d.Birth == s.birth
}

const (
	// tableTick is how often an active table looks at the members and the virtual hosts.
	tableTick = time.Second
	// sweepTicks is the number of ticks between two calls of lww.Table.Sweep.
	sweepTicks = 10
	// repairTicks is the number of ticks after which nodes compare their tables without a reason.
	repairTicks = 120
)

// tableQueue is the store's queue of the table's records. It is neither a queue ID nor one of mirrors.numbers.
const tableQueue = firstNumber

// tableLog keeps the table's records as the messages of a hidden queue. So they share the syncs of all
// other data, and need no code of their own for recovery, checksums, compaction or a full disk. The price
// is that a start reads every record, for its key.
type tableLog struct {
	b *Broker
	// Scratch space, guarded by the lock of the lww.Table.
	entry   [1]store.Entry
	settled [1]store.Range
}

func (l *tableLog) Append(seq uint64, a, b, c []byte) uint64 {
	pos := l.b.store.PutDurable(a, b, c)
	// Any detail, such as a group, keeps out the releases that would drop the unknown queue.
	l.entry[0] = store.Entry{Seq: seq, Pos: pos, Size: uint32(len(a) + len(b) + len(c)), Group: 1}
	l.b.store.Enqueue(tableQueue, l.entry[:])
	return uint64(pos)
}

func (l *tableLog) Remove(seq, pos uint64) {
	l.settled[0] = store.Range{From: seq, To: seq}
	l.b.store.Settle(tableQueue, l.settled[:])
	l.b.store.Release(store.Pos(pos))
}

func (l *tableLog) Hold(pos uint64) { l.b.store.Retain(store.Pos(pos), 1) }

func (l *tableLog) Take(pos uint64) ([]byte, error) {
	defer l.b.store.Release(store.Pos(pos))
	var r store.Reader
	r.Init(l.b.store)
	defer r.Done()
	record, err := l.read(&r, store.Pos(pos))
	return slices.Clone(record), err
}

// read returns a record as store.Reader.Read does, and logs a failure.
func (l *tableLog) read(r *store.Reader, pos store.Pos) ([]byte, error) {
	record, err := r.Read(pos)
	if err != nil && l.b.unreadable(err, slog.String("in", "retained messages and sessions"), slog.Any("position", pos)) {
		return nil, lww.ErrLost
	}
	return record, err
}

// open loads the stored entries. It comes before the store's recovery ends.
func (x *table) open(b *Broker) (failed error) {
	log := &tableLog{b: b}
	x.b, x.links, x.served = b, map[string]*tableLink{}, map[string]bool{}
	x.shared = map[string]uint64{}
	x.wills.init(x)
	x.entries = lww.New(lww.Options{Log: log, Process: rand.Uint32(), Alone: b.initial.Join == nil, Changed: x.wills.changed})
	if !slices.Contains(b.store.Found(), tableQueue) {
		return nil
	}
	reader := b.store.NewReader()
	defer reader.Done()
	x.entries.Restored(b.store.RecoveredEach(tableQueue, func(some []store.Entry) {
		for i := 0; i < len(some) && failed == nil; i++ {
			record, err := log.read(reader, some[i].Pos)
			switch {
			case errors.Is(err, lww.ErrLost):
				log.Remove(some[i].Seq, uint64(some[i].Pos))
			case err != nil:
				failed = err
			default:
				failed = x.entries.Restore(some[i].Seq, uint64(some[i].Pos), record)
			}
		}
	}))
	if failed != nil {
		return fmt.Errorf("read retained messages and sessions in %s: %w", b.initial.DataDir, failed)
	}
	return nil
}

// start activates the table if it has entries, or its record says so. The node has the current definitions by now.
func (x *table) start() {
	if len(x.entries.Scopes()) > 0 || x.b.state.View().TableOf(x.b.node.ID()).Filled {
		x.activate()
	}
}

// activate starts the table's goroutines, unless they run. On return it has a link to each live member.
func (x *table) activate() {
	if x.active.Load() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.active.Load() || x.stopped {
		return
	}
	x.followMembers()
	for id := range x.links {
		x.catchUp.begin(id)
	}
	if x.entries.InDoubt() {
		x.catchUp.begin(ownDoubt)
	}
	x.work.Go(x.run)
	if x.b.initial.Join != nil {
		x.work.Go(x.keepRecord)
	}
	x.active.Store(true)
}

// run does the table's periodic work until the broker stops.
func (x *table) run() {
	tick := time.NewTicker(tableTick)
	defer tick.Stop()
	for ticks := 1; ; ticks++ {
		x.mu.Lock()
		x.followMembers()
		x.mu.Unlock()
		x.dropDeleted()
		select {
		case <-x.b.node.Context().Done():
			return
		case now := <-tick.C:
			if ticks%sweepTicks == 0 {
				x.entries.Sweep(now.UnixNano())
			}
			if ticks%repairTicks == 0 {
				x.entries.Repair()
			}
		}
	}
}

// dropDeleted drops the entries of deleted virtual hosts, which no one can reach any more.
func (x *table) dropDeleted() {
	scopes := x.entries.Scopes()
	view := x.b.state.View() // afterwards, so that it has every virtual host that has been written to
	for scope := range scopes {
		if !decodeScope(scope).exists(view) {
			x.entries.DropScope(scope)
		}
	}
}

// stop waits for the table's goroutines. The broker's waits have ended.
func (x *table) stop() {
	x.mu.Lock()
	x.stopped = true
	x.mu.Unlock()
	x.work.Wait()
	x.catchUp.endAll()
	x.wills.worker.Stop()
}

// beforeChange prepares the definitions for the deletion of a virtual host that may have entries, so that
// a new one of its name does not inherit them. A witness cannot know whether it has.
func (x *table) beforeChange(c meta.Command) error {
	b := x.b
	if _, deletes := c.(meta.DeleteVhost); !deletes || !x.active.Load() && !b.initial.Witness || b.state.View().CountsBirths() {
		return nil
	}
	if !b.node.Allows(peer.FeatureMQTT) {
		return nil
	}
	return b.record(b.node.Context(), peer.CommitTimeout, meta.CountBirths())
}

// errNotDurable means that the store has failed or was interrupted.
var errNotDurable = errors.New("the node stops before the data is on disk")

// sync waits until everything in the store is durable.
func (x *table) sync() error {
	end := x.b.store.End()
	if x.b.awaitDurable(end); x.b.store.Durable() < end {
		return errNotDurable
	}
	return nil
}

// commit waits until the writes up to seq are on disk here and on the nodes that are alive.
func (x *table) commit(seq uint64) error {
	if err := x.sync(); err != nil {
		return err
	}
	return x.awaitLinks(func(l *tableLink) bool { return l.acked >= seq })
}
