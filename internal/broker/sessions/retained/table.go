package retained

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/sessions/lww"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/plumbing/tick"
	"amqpd/store"
)

// Host is what a table needs of the broker.
type Host interface {
	// Publish publishes wills and sets their Owed. It returns when other nodes have stored their part.
	Publish(wills []*Will)
	// MaxBytes returns the limit of a virtual host's retained messages, or 0 for none.
	MaxBytes() int64
	// AdmitTopic returns an error if the new topic of a will may not take size bytes of memory.
	AdmitTopic(size int64) error
	// Unreadable logs a read error, and reports whether the record is lost for good.
	Unreadable(err error, where ...slog.Attr) (lost bool)
	// KeepsDeleted reports whether this node's bin has the deletion of a virtual host, and wants its retained messages.
	KeepsDeleted(v Vhost) bool
	// Record commits a change to the cluster's own records.
	Record(ctx context.Context, timeout time.Duration, c meta.Command) error
}

// Table is the node's replica of the retained messages, session states and delayed wills.
type Table struct {
	node    *peer.Node
	host    Host
	store   *store.Store
	entries *lww.Table
	wills   wills
	refused atomic.Uint64 // retained messages over the limit
	expired atomic.Uint64

	active  atomic.Bool // run has been started
	work    sync.WaitGroup
	catchUp tableCatchUp

	mu       sync.Mutex
	stopped  bool               // guarded by mu
	links    map[string]*sender // guarded by mu: to the live members, by ID
	served   map[string]bool    // guarded by mu: the nodes whose links are connected to this one
	compared map[string]bool    // guarded by mu: those of them that have completed a round on that connection
	departed map[string]uint64  // guarded by mu: by node ID, the last process that has called Depart
	shared   map[string]uint64  // guarded by mu: by node ID, the last lww.Table.Seq at which it had all entries
	changed  chan struct{}      // guarded by mu: closed when a link's state changes; nil if no one waits
}

// Kind is the kind of an entry. The values are stored.
type Kind uint8

// The kinds of entries.
const (
	KindMessage Kind = 1 // by topic
	KindSession Kind = 2 // by client ID
	KindWill    Kind = 3 // by client ID
)

// Vhost identifies a virtual host. A new one with the name of a deleted one has another Birth.
type Vhost struct {
	Name  string
	Birth uint64 // meta.Vhost.Birth
}

// scope returns the virtual host's lww.Key.Scope for a kind of entries.
func (v Vhost) scope(kind Kind) string { return tableScope{kind, v.Birth, v.Name}.encode() }

// tableScope holds one kind of entries of one virtual host.
type tableScope struct {
	kind  Kind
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
	return tableScope{Kind(s[0]), birth, s[1+n:]}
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

// Open loads the stored entries. It comes before the store's recovery ends. alone says that the node will
// join no cluster.
func Open(node *peer.Node, host Host, s *store.Store, alone bool) (x *Table, failed error) {
	log := &tableLog{host: host, store: s}
	x = &Table{node: node, host: host, store: s, links: map[string]*sender{}, served: map[string]bool{}, shared: map[string]uint64{}}
	x.compared = map[string]bool{}
	x.departed = map[string]uint64{}
	x.wills.init(x)
	x.entries = lww.New(lww.Options{Log: log, Process: rand.Uint32(), Alone: alone, Changed: x.wills.changed})
	if !slices.Contains(x.store.Found(), tableQueue) {
		return x, nil
	}
	reader := x.store.NewReader()
	defer reader.Done()
	x.entries.Restored(x.store.RecoveredEach(tableQueue, func(some []store.Entry) {
		reader.Expect(store.Messages(some, (*store.Entry).Message))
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
	return x, failed
}

// Serve offers the table's services to the other nodes.
func (x *Table) Serve() {
	x.node.Handle(serviceTable, x.serveLink)
	peer.Answer(x.node, serviceRetainedCount, retainedCountTimeout, x.countRetained)
}

// Start activates the table if it has entries, or its record says so. The node has the current definitions by now.
func (x *Table) Start() {
	record := x.node.View().TableOf(x.node.ID())
	if len(x.entries.Scopes()) > 0 || record.Filled || record.Silent || record.Stopped {
		x.activate()
	}
	x.wills.timers.Start()
}

// activate starts the table's goroutines, unless they run. On return it has a link to each live member.
func (x *Table) activate() {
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
	if !x.node.Single() {
		x.work.Go(x.keepRecord)
	}
	x.active.Store(true)
}

// run does the table's periodic work until the broker stops.
func (x *Table) run() {
	for ticks := 1; ; ticks++ {
		x.mu.Lock()
		x.followMembers()
		x.mu.Unlock()
		x.dropDeleted()
		select {
		case <-x.node.Context().Done():
			return
		case <-tick.Next(tableTick):
			if ticks%sweepTicks == 0 {
				x.expired.Add(x.entries.Sweep(steady.Now().UnixNano()))
			}
			if ticks%repairTicks == 0 {
				x.entries.Repair()
			}
		}
	}
}

// Expired returns the number of entries that have expired on this node.
func (x *Table) Expired() uint64 { return x.expired.Load() }

// dropDeleted drops the entries of deleted virtual hosts, unless an undo may still need them.
func (x *Table) dropDeleted() {
	scopes := x.entries.Scopes()
	view := x.node.View() // afterwards, so that it has every virtual host that has been written to
	for scope := range scopes {
		if s := decodeScope(scope); !s.exists(view) && !x.isKept(s) {
			x.entries.DropScope(scope)
		}
	}
}

// Stop waits for the table's goroutines. The broker's waits have ended.
func (x *Table) Stop() {
	x.mu.Lock()
	x.stopped = true
	x.mu.Unlock()
	x.work.Wait()
	x.catchUp.endAll()
	x.wills.timers.Stop()
	x.wills.worker.Stop()
}

// BeforeChange prepares the definitions for the deletion of a virtual host, so that a new one of its name
// inherits neither its entries in this table nor its removals in the bins.
func (x *Table) BeforeChange(c meta.Command) error {
	if _, deletes := c.(meta.DeleteVhost); !deletes || x.node.View().CountsBirths() {
		return nil
	}
	return x.host.Record(x.node.Context(), peer.CommitTimeout, meta.CountBirths())
}

// errNotDurable means that the store has failed or was interrupted.
var errNotDurable = errors.New("the node stops before the data is on disk")

// sync waits until everything in the store is durable.
func (x *Table) sync() error {
	end := x.store.End()
	if x.store.Durable() < end {
		x.store.Kick()
		x.store.Wait(end)
	}
	if x.store.Durable() < end {
		return errNotDurable
	}
	return nil
}

// commit waits until the writes up to seq are on disk here and on the nodes that are alive.
func (x *Table) commit(seq uint64) error {
	if err := x.sync(); err != nil {
		return err
	}
	err := x.awaitLinks(func(l *sender) bool { return l.acked >= seq })
	if err == nil {
		x.recordIfAlone(seq)
	}
	return err
}
