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
	initial Options                 // as the broker was opened with
	options atomic.Pointer[Options] // o with what Tune has changed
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
	alarms       alarms
	waiters      waiters
	outputBudget outputBudget
	replies      sync.Map // reply address to *replyConsumer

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
	cluster         Cluster     // nil: the node runs alone
	joined          atomic.Bool // it serves them
	mayHaveLostData bool        // the disk may not have all that the node has said to have; set before it registers
	isolation       isolation
	paused          atomic.Bool // see pauseMinority; written under mu
	incoming        incoming
	forwarders      forwarders
	arrivals        arrivals
	relays          relays
	mirrors         mirrors
	noHistoryFrom   [meta.MaxNodes + 1]atomic.Uint64 // the process of a node, by number, that the log says gave no history

	// Figures, for views.
	changes              changes // queues by their last change
	ledger               ledger  // of the node
	kinds                kindLedger
	totalsCursor         totalsCursor
	churn                churn
	logins               logins
	process              processStats
	limits               atomic.Pointer[Limits]
	damaged              atomic.Uint64 // messages dropped because they cannot be read back
	deadLettersConfirmed atomic.Uint64 // dead letters that their new queues have, of queues that wait for that
	deadLettersWaiting   atomic.Int64  // dead letters that wait in queues
	watchers             watchers

	// The end.
	readers    sync.WaitGroup // connections' readers
	background sync.WaitGroup // watchConsumers, watchSpace, upkeep, pauseMinority
	ticker     *time.Ticker   // consumer timeouts
	space      chan struct{}  // one place: the log has run out of disk space, or has some again
	done       chan struct{}
	ending     context.Context    // done when the broker stops: nobody waits for other nodes any more
	endWaits   context.CancelFunc // ends ending; may be called twice
}

// Open recovers the data directory and returns a broker that is ready to serve clients.
func Open(o Options) (*Broker, error) {
	o.defaults()
	b := &Broker{
		initial: o, log: o.Log, state: meta.New(), done: make(chan struct{}), space: make(chan struct{}, 1), started: time.Now(),
		vhosts: make(map[string]*vhost), conns: make(map[*conn]struct{}),
		listeners: make(map[net.Listener]string), channelsOf: make(map[string]int),
		incoming: incoming{conns: make(map[net.Conn]struct{})},
	}
	b.ending, b.endWaits = context.WithCancel(context.Background())
	b.options.Store(&o)
	b.batches.New = func() any { return newBatch(b) }
	b.timers.init(b)
	b.delays.init(b)
	b.postponed.init(b)
	b.tracing.init(b)
	b.mirrors.init(b)
	b.agreement, b.deletions.b, b.emptying.b, b.policyWork.b, b.forwarders.b, b.outputBudget.b = localAgreement{b}, b, b, b, b, b
	b.changes.epoch.Store(1)
	b.logins.counts = []LoginCounts{{Protocol: "amqp091"}, {Protocol: "http"}}
	b.auth = auth.NewAuthenticator(directory{b.state}, auth.Options{LoopbackUsers: o.LoopbackUsers})
	b.authorizer = auth.NewAuthorizer(directory{b.state})
	var err error
	b.store, err = store.Open(store.Options{Dir: o.DataDir, Sync: o.Sync, SegmentSize: o.SegmentSize, TransientMemory: o.TransientMemory, DiskLeft: o.DiskLeft, Log: o.Log, OnDamage: markDataLoss, Durable: b.durable, Space: b.spaceChanged, Fatal: o.Fatal, FS: o.FS})
	if err != nil {
		return nil, err
	}
	b.id, b.mirrors.in.Log = b.store.Node(), b.store
	b.logSetAside()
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

// Tune changes options while the broker runs. ChannelMax, FrameMax, Heartbeat and HandshakeTimeout
// apply to new connections, and MaxMessageSize to new channels. TransientMemory, DiskLeft,
// ConsumerTimeout and the login options apply immediately. Options that need a restart are ignored.
func (b *Broker) Tune(o Options) {
	o.defaults()
	b.options.Store(&o)
	b.auth.SetLoopbackUsers(o.LoopbackUsers)
	b.store.SetLimits(o.TransientMemory, o.DiskLeft)
	b.ticker.Reset(o.timeoutTick())
}

// ClusterID returns the cluster's internal ID, which never changes.
func (b *Broker) ClusterID() string { return b.textParameter(meta.InternalClusterID, "") }

// textParameter returns the string value of a global parameter, or def if it is not set.
func (b *Broker) textParameter(name, def string) string {
	p, ok := b.state.View().GlobalParameter(name)
	if !ok {
		return def
	}
	var text string
	_ = json.Unmarshal(p.Value, &text)
	return text
}

// ended reports whether the broker has stopped. Long-running work checks it.
func (b *Broker) ended() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// clock returns the current time in unix milliseconds.
func (b *Broker) clock() int64 { return time.Now().UnixMilli() }

// acquire returns a pooled batch, for a goroutine that is not a connection's reader.
func (b *Broker) acquire() *batch {
	t := b.batches.Get().(*batch)
	t.who = nodeActor
	t.tick()
	return t
}

// release ends a batch from acquire and returns it to the pool.
func (b *Broker) release(t *batch) {
	t.end()
	b.batches.Put(t)
}

// awaitDurable blocks until the store is durable up to lsn.
func (b *Broker) awaitDurable(lsn store.LSN) {
	if lsn == 0 || b.store.Durable() >= lsn {
		return
	}
	b.store.Kick()
	b.store.Wait(lsn)
}

// durable is the store's callback after each commit.
func (b *Broker) durable(upTo store.LSN) {
	b.waiters.wake(upTo)
	b.mirrors.durable()
}

// definedAt returns the store position after the latest change of definitions.
func (b *Broker) definedAt() store.LSN { return store.LSN(b.defined.Load()) }

// vhost returns the virtual host with the given name, or nil.
func (b *Broker) vhost(name string) *vhost {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.vhosts[name]
}

// allVhosts lists the virtual hosts.
func (b *Broker) allVhosts() []*vhost {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.vhosts))
}

// Stop closes the listeners, closes every client connection with 320, waits for the clients until ctx
// is done, and closes the store. Call it only once.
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
	b.forwarders.stop() // after everything that publishes
	b.requeueHeld()
	b.mirrors.stop()
	inTime()
	if b.cluster != nil {
		if err := b.cluster.Close(); err != nil {
			b.log.Error("leaving the cluster's connections", slog.Any("error", err))
		}
	}
	return b.store.Close()
}

// abandon interrupts all waits when Stop runs out of time. Waits for the disk are interrupted last,
// when no client or other node is left that could get a confirm for data that is not durable.
func (b *Broker) abandon() {
	for _, c := range b.connections() {
		c.hangUp()
	}
	b.incoming.close()
	b.endWaits()
	b.store.Interrupt()
}

// worker runs background tasks in order, in a goroutine that exists only while there are tasks. It
// takes work from goroutines that must not block, such as that of the timers.
type worker struct {
	b *Broker

	mu      sync.Mutex
	list    []func(t *batch) // guarded by mu
	running bool             // guarded by mu
	ended   bool             // guarded by mu
	work    sync.WaitGroup
}

// add queues f. The worker provides the batch and ends it.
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

// run runs tasks until the queue is empty.
func (s *worker) run() {
	t := s.b.acquire()
	defer s.b.release(t)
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

// stop waits for the tasks in progress and drops the rest.
func (s *worker) stop() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.work.Wait()
}
