package broker

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/store"
)

// Broker is one node.
type Broker struct {
	o       Options                 // as the broker was opened with
	tuned   atomic.Pointer[Options] // o with what Tune has changed
	id      string                  // of the node, for ever
	log     *slog.Logger
	store   *store.Store
	started time.Time
	batches sync.Pool // see borrow

	// Definitions. Whoever changes them, and what runs of them, holds definitions.
	definitions sync.Mutex
	state       *meta.State
	agreement   agreement
	// defined is the log's position behind the latest change. Every answer rests on
	// definitions that others may just have changed, and so waits for this position.
	defined         atomic.Uint64
	permissionEpoch atomic.Uint64 // counts changes of users and permissions
	auth            *auth.Authenticator
	authorizer      *auth.Authorizer

	mu         sync.Mutex
	vhosts     map[string]*vhost       // guarded by mu
	conns      map[*conn]struct{}      // guarded by mu
	listeners  map[net.Listener]string // guarded by mu: the protocol that each one serves
	channelsOf map[string]int          // guarded by mu: open channels by user
	announced  []Listener              // guarded by mu: where others listen
	stopping   bool                    // guarded by mu

	// What clients wait for.
	alarms  alarms
	waiters waiters
	unread  unread
	replies sync.Map // reply address to *replyConsumer

	// What happens to queues without a client.
	timers     timers // deadlines of queues
	expired    expired
	deletions  worker // that no client waits for
	emptying   worker // what others have deleted, and what else they leave to be done here
	policyWork worker // puts policies into force that others have changed
	held       heldAtStop

	// What the broker itself publishes.
	delays    delays
	postponed postponed
	tracing   tracing
	transfers transfers

	// The other nodes.
	cluster    Cluster     // nil: the node runs alone
	joined     atomic.Bool // it serves them
	lacks      bool        // the disk may not have all that the node has said to have; set before it registers
	isolation  isolation
	paused     atomic.Bool // see pauseMinority; written under mu
	incoming   incoming
	forwarders forwarders
	arrivals   arrivals
	relays     relays
	mirrors    mirrors
	forgetful  [meta.MaxNodes + 1]atomic.Uint64 // the process of a node, by number, that the log says gave no history

	// Figures, for views.
	changes        changes // queues by their last change
	ledger         ledger  // of the node
	kinds          kindLedger
	totalsCursor   totalsCursor
	churn          churn
	logins         logins
	process        processStats
	limits         atomic.Pointer[Limits]
	damaged        atomic.Uint64 // messages dropped because they cannot be read back
	lettersTaken   atomic.Uint64 // dead letters that their new queues have, of queues that wait for that
	lettersWaiting atomic.Int64  // dead letters that wait in queues
	watchers       watchers

	// The end.
	readers    sync.WaitGroup // connections' readers
	background sync.WaitGroup // watchConsumers, watchSpace, upkeep, pauseMinority
	ticker     *time.Ticker   // consumer timeouts
	space      chan struct{}  // one place: the log has run out of disk space, or has some again
	done       chan struct{}
	ending     context.Context    // done when the broker stops: nobody waits for other nodes any more
	endWaits   context.CancelFunc // ends ending; may be called twice
}

// Open recovers the data directory and returns a broker that is ready to serve.
func Open(o Options) (*Broker, error) {
	o.defaults()
	b := &Broker{
		o: o, log: o.Log, state: meta.New(), done: make(chan struct{}), space: make(chan struct{}, 1), started: time.Now(),
		vhosts: make(map[string]*vhost), conns: make(map[*conn]struct{}),
		listeners: make(map[net.Listener]string), channelsOf: make(map[string]int),
		incoming: incoming{conns: make(map[net.Conn]struct{})},
	}
	b.ending, b.endWaits = context.WithCancel(context.Background())
	b.tuned.Store(&o)
	b.batches.New = func() any { return newBatch(b) }
	b.timers.init(b)
	b.delays.init(b)
	b.postponed.init(b)
	b.tracing.init(b)
	b.mirrors.init(b)
	b.agreement, b.deletions.b, b.emptying.b, b.policyWork.b, b.forwarders.b, b.unread.b = alone{b}, b, b, b, b, b
	b.changes.epoch.Store(1)
	b.logins.counts = []LoginCounts{{Protocol: "amqp091"}, {Protocol: "http"}}
	b.auth = auth.NewAuthenticator(directory{b.state}, auth.Options{LoopbackUsers: o.LoopbackUsers})
	b.authorizer = auth.NewAuthorizer(directory{b.state})
	var err error
	b.store, err = store.Open(store.Options{Dir: o.DataDir, Sync: o.Sync, SegmentSize: o.SegmentSize, TransientMemory: o.TransientMemory, DiskLeft: o.DiskLeft, Log: o.Log, OnDamage: lacksNow, Durable: b.durable, Space: b.spaceChanged, Fatal: o.Fatal, FS: o.FS})
	if err != nil {
		return nil, err
	}
	b.id, b.mirrors.in.Log = b.store.Node(), b.store
	b.tellSetAside()
	start := b.recover
	if o.Join != nil {
		start = b.join
	}
	b.ticker = time.NewTicker(o.timeoutTick())
	if err := start(); err != nil {
		return nil, errors.Join(err, b.Stop(context.Background()))
	}
	b.background.Go(b.watchConsumers)
	b.background.Go(b.watchSpace)
	if err := b.loadDefinitions(); err != nil {
		return nil, errors.Join(err, b.Stop(context.Background()))
	}
	b.timers.start()
	b.delays.timers.start()
	return b, nil
}

// Tune changes options while the broker runs. ChannelMax, FrameMax, Heartbeat and
// HandshakeTimeout are those of connections to come, MaxMessageSize that of channels
// to come; TransientMemory, DiskLeft, ConsumerTimeout and what concerns logins are in
// force at once. It passes over all others.
func (b *Broker) Tune(o Options) {
	o.defaults()
	b.tuned.Store(&o)
	b.auth.SetLoopbackUsers(o.LoopbackUsers)
	b.store.SetLimits(o.TransientMemory, o.DiskLeft)
	b.ticker.Reset(o.timeoutTick())
}

// ClusterID is the cluster's name that never changes.
func (b *Broker) ClusterID() string { return b.textParameter(meta.InternalClusterID, "") }

// textParameter is the text of a global parameter, def where there is none.
func (b *Broker) textParameter(name, def string) string {
	p, ok := b.state.View().GlobalParameter(name)
	if !ok {
		return def
	}
	var text string
	_ = json.Unmarshal(p.Value, &text)
	return text
}

// ended tells whether the broker has stopped, for work that takes long.
func (b *Broker) ended() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// clock is the time in unix milliseconds.
func (b *Broker) clock() int64 { return time.Now().UnixMilli() }

// borrow lends a batch to a goroutine that is no connection's reader.
func (b *Broker) borrow() *batch {
	t := b.batches.Get().(*batch)
	t.who = itself
	t.tick()
	return t
}

// giveBack finishes the work in t and takes it back.
func (b *Broker) giveBack(t *batch) {
	t.end()
	b.batches.Put(t)
}

// awaitDurable blocks until the log is durable up to lsn.
func (b *Broker) awaitDurable(lsn store.LSN) {
	if lsn == 0 || b.store.Durable() >= lsn {
		return
	}
	b.store.Kick()
	b.store.Wait(lsn)
}

// durable is told by the store how far the log is on disk.
func (b *Broker) durable(upTo store.LSN) {
	b.waiters.wake(upTo)
	b.mirrors.durable()
}

// definedAt is the log's position behind all definitions that are in force.
func (b *Broker) definedAt() store.LSN { return store.LSN(b.defined.Load()) }

// vhost returns a virtual host, nil if there is none.
func (b *Broker) vhost(name string) *vhost {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.vhosts[name]
}

// allVhosts lists the virtual hosts there are.
func (b *Broker) allVhosts() []*vhost {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.vhosts))
}

// Stop closes the listeners, tells every client (320), waits for them until ctx
// is done, then closes the store. It is called once.
func (b *Broker) Stop(ctx context.Context) error {
	b.mu.Lock()
	b.stopping = true
	for l := range b.listeners {
		_ = l.Close()
	}
	b.mu.Unlock()
	b.held.halting.Store(true)
	forceClose(b.connections(), "broker forced connection closure with reason 'shutdown'")
	b.alarms.end()
	b.store.Unthrottle()
	inTime := context.AfterFunc(ctx, b.abandon)
	b.readers.Wait()
	b.endWaits()
	b.incoming.close()
	b.incoming.all.Wait()
	close(b.done)
	b.transfers.stop()
	b.ticker.Stop()
	b.background.Wait()
	b.delays.timers.stop()
	b.timers.stop()
	b.deletions.stop()
	b.emptying.stop()
	b.policyWork.stop()
	b.forwarders.stop() // behind all that publishes
	b.bringBack()
	b.mirrors.stop()
	inTime()
	if b.cluster != nil {
		if err := b.cluster.Close(); err != nil {
			b.log.Error("leaving the cluster's connections", slog.Any("error", err))
		}
	}
	return b.store.Close()
}

// abandon ends all waiting of a stop that takes too long. Waits for the disk end last, when no client and no
// other node is left to be told what is not durable.
func (b *Broker) abandon() {
	for _, c := range b.connections() {
		c.hangUp()
	}
	b.incoming.close()
	b.endWaits()
	b.store.Interrupt()
}

// worker does pieces of work that nobody waits for, one after the other, in a
// goroutine that lives while there are some. They are left to it by goroutines that
// must not wait, such as that of the timers.
type worker struct {
	b *Broker

	mu      sync.Mutex
	list    []func(t *batch) // guarded by mu
	running bool             // guarded by mu
	ended   bool             // guarded by mu
	work    sync.WaitGroup
}

// add has f done soon, with a batch that is ended for it.
func (s *worker) add(f func(t *batch)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	s.list = append(s.list, f)
	if !s.running {
		s.running = true
		s.work.Go(s.run)
	}
}

// run does what there is.
func (s *worker) run() {
	t := s.b.borrow()
	defer s.b.giveBack(t)
	for {
		s.mu.Lock()
		list := s.list
		s.list = nil
		if len(list) == 0 || s.ended {
			s.running = false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		for _, f := range list {
			t.tick()
			f(t)
		}
		t.end()
	}
}

// stop waits for the piece that is under way and leaves the rest.
func (s *worker) stop() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.work.Wait()
}
