package broker

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/protocol"
	"amqpd/store"
	"amqpd/stream"
)

// A stream is written like a queue and read in its own way.
//
//	publish ─► localQueue on the leader ─► stream.Log ═══► the Logs of the other replicas
//	                                           │
//	client's node:  streamReader ◄─ streamCursor ◄─ this node's Log, or else another node's
//	                     └─ groupMember, offsets ─ notes ─► leader: groups, stored offsets
//
// The leader is a localQueue whose state machine stays empty, so routing, confirms, transactions,
// forwarding and failover are those of queues. A reader lives on its client's node and keeps its own
// offset, so a change of leader does not concern it.

// streams holds the node's state for all streams.
type streams struct {
	b         *Broker
	set       atomic.Pointer[stream.Set] // nil until the store is open
	addresses streamAddresses
	counters  streamCounters
	appends   appendMeter
	mail      mail
	readers   sync.WaitGroup // one count for each pump, until it has ended
	joined    atomic.Int64   // the latest stream.MemberID.Time
	fencedAt  atomic.Int64   // when this node last learned of a fence, in unix ms

	mu     sync.Mutex
	inUse  map[*streamRef]struct{}      // guarded by mu: those that have had readers or groups
	supers map[*streamConsumer]struct{} // guarded by mu: the consumers of super streams
	nodes  map[string]nodeState         // guarded by Broker.definitions: by ID, as of the last change
}

// nodeState is what groups need to know of a node.
type nodeState struct {
	process uint64
	alive   bool
}

// streamRef is the part of a queueRef that only a stream has. Its mutex comes after a queue's and a
// consumer's in the lock order.
type streamRef struct {
	*queueRef
	b       *Broker
	replica streamReplica

	delivered, acked, redelivered atomic.Uint64 // by this node's readers, since the last report
	reportDue                     atomic.Bool   // a call of report is scheduled

	mu         sync.Mutex
	deleted    bool                          // guarded by mu
	epoch      uint32                        // guarded by mu: that of the placement that leader is from
	leader     string                        // guarded by mu: node ID, or "" while there is none
	census     uint64                        // guarded by mu: see note.Census
	readers    map[*streamReader]struct{}    // guarded by mu
	publishers map[*streamPublisher]struct{} // guarded by mu
	members    map[int64]*groupMember        // guarded by mu: this node's, by MemberID.Time
	offsets    map[string]waitingOffset      // guarded by mu: stored by clients and not yet sent
	groups     *groupLeader                  // guarded by mu: nil unless this node leads the stream and a member has joined
}

// open opens the streams' files. The store must be open.
func (s *streams) open(b *Broker) error {
	s.b, s.mail.b = b, b
	s.inUse, s.supers, s.nodes = map[*streamRef]struct{}{}, map[*streamConsumer]struct{}{}, map[string]nodeState{}
	o := &b.initial
	set, err := stream.Open(stream.Options{Dir: o.DataDir, FS: o.FS, Store: b.store, Log: o.Log, Lost: b.mirrors.lost, Fetch: b.mirrors.fetchRecord})
	s.set.Store(set)
	return err
}

// durable passes on the store's callback after a commit.
func (s *streams) durable(upTo store.LSN) {
	if set := s.set.Load(); set != nil {
		set.Durable(upTo)
	}
}

// drain waits for the readers of closed connections, and for their last offsets to reach the leaders.
func (s *streams) drain() {
	s.readers.Wait()
	for _, r := range s.list() {
		r.report()
	}
	s.mail.drain()
}

// use lists a stream for the periodic checks and for changes of nodes.
func (s *streams) use(r *streamRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inUse[r] = struct{}{}
}

func (s *streams) list() []*streamRef {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.inUse))
}

// streamCheck is the interval of the checks that no event triggers.
const streamCheck = 500 * time.Millisecond

// watch is the goroutine of a cluster member that notices when a lease returns, a fenced node's lease
// has expired, or a replica stops or starts being worth reading.
func (s *streams) watch() {
	tick := time.NewTicker(streamCheck)
	defer tick.Stop()
	for {
		select {
		case <-s.b.life.done:
			return
		case <-tick.C:
		}
		for _, r := range s.list() {
			r.check()
		}
	}
}

func (r *streamRef) check() {
	local := r.b.servesStream(r.queueRef)
	r.mu.Lock()
	defer r.mu.Unlock()
	for k := range r.readers {
		if k.cursor.local.Load() != local || k.member != nil && k.member.paused.Load() {
			k.pump.kick()
		}
	}
	r.assignAll()
}

// follow applies a change of definitions that may concern streams. restored means that it came from a
// snapshot, which may hide a fence. REQUIRES definitions.
func (s *streams) follow(result *meta.Result, restored bool) {
	for _, p := range result.Placed {
		if r := s.b.queueByID(p.Queue); r != nil && r.stream != nil {
			r.stream.placed()
		}
	}
	if s.b.cluster != nil && (restored || len(result.Nodes) > 0) {
		s.followNodes(restored)
	}
	if len(result.Added.Bindings)+len(result.Removed.Bindings) > 0 {
		s.followBindings(slices.Concat(result.Added.Bindings, result.Removed.Bindings))
	}
}

// newStreamRef returns the stream's part of r.
func newStreamRef(r *queueRef) *streamRef {
	s := &streamRef{queueRef: r, b: r.vhost.b}
	s.epoch, s.leader = s.placement()
	return s
}

// placement returns the stream's epoch and leader. A single node is the leader in epoch 0.
func (r *streamRef) placement() (epoch uint32, leader string) {
	view := r.b.state.View()
	p, placed := view.Placement(r.id)
	if !placed {
		return 0, r.b.node.ID()
	}
	if n, led := view.NodeNumbered(p.Leader); led {
		leader = n.ID
	}
	return p.Epoch, leader
}

// placed reports this node's members and readers to the stream's leader, if that is a new one. REQUIRES
// definitions.
func (r *streamRef) placed() {
	epoch, leader := r.placement()
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch == r.epoch && leader == r.leader {
		return
	}
	r.epoch, r.leader, r.census, r.groups = epoch, leader, 0, nil
	r.joinAll()
	if len(r.readers)+len(r.offsets) > 0 {
		r.reportLocked()
	}
}

// openLog opens this node's replica of a stream, which has the given number in the store.
func (b *Broker) openLog(r *queueRef, number uint64) *stream.Log {
	l := b.streams.set.Load().Log(number)
	r.stream.replica.number.Store(number)
	r.log.Store(l)
	r.configureLog()
	return l
}

// configureLog applies the retention settings to this node's replica, if r is a stream that has one.
func (r *queueRef) configureLog() {
	for l := r.log.Load(); l != nil; {
		d, f := r.def.Load(), r.policies.Load()
		s, _ := r.vhost.b.settingsOf(d, f)
		l.Configure(stream.Retention{MaxBytes: s.MaxBytes, MaxAge: s.MaxAge, SegmentBytes: s.MaxSegmentBytes})
		if d == r.def.Load() && f == r.policies.Load() {
			return
		}
	}
}

// end ends the readers and publishers of a stream that has left the definitions.
func (r *streamRef) end() {
	r.mu.Lock()
	r.deleted, r.groups, r.offsets = true, nil, nil
	readers, publishers := slices.Collect(maps.Keys(r.readers)), slices.Collect(maps.Keys(r.publishers))
	r.mu.Unlock()
	for _, k := range readers {
		k.c.post(k.deleted)
	}
	for _, p := range publishers {
		p.ch.c.post(p.unavailable)
	}
	s := &r.b.streams
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inUse, r)
}

// checkStreams refuses to create a stream while some node would not know what to do with it.
func (b *Broker) checkStreams(q *meta.Queue) error {
	if q.Kind != policy.Stream.String() || b.node.Allows(peer.FeatureStreams) {
		return nil
	}
	return amqp.PreconditionFailed(amqp.MethodQueueDeclare, "cannot declare %s: a stream needs all nodes of the cluster to be upgraded",
		resource("queue", q.Vhost, q.Name))
}

// notForStreams returns the error for an operation that would remove messages, or nil if r is a queue.
func (r *queueRef) notForStreams(id amqp.MethodID, operation string) error {
	if r.stream == nil {
		return nil
	}
	return amqp.NotImplemented(id, "%s not supported by stream queues %s", operation, r.resource())
}

// logged returns the attributes that name the stream in the log, followed by more.
func (r *streamRef) logged(more ...any) []any {
	return append([]any{slog.String("vhost", r.vhost.name), slog.String("queue", r.name)}, more...)
}

// serviceStreamAddress returns the addresses that a node advertises.
const serviceStreamAddress = "stream-address"

// streamAddressTimeout limits one request to serviceStreamAddress.
const streamAddressTimeout = time.Second

// advertised holds the addresses at which clients of the stream protocol reach a node. A port is 0 if
// the node has no such listener.
type advertised struct{ Plain, TLS protocol.Address }

// streamAddresses holds what this node advertises, and caches what the others do.
type streamAddresses struct {
	own    atomic.Pointer[advertised]
	others sync.Map // advertised by issuer
}

// SetStreamAddresses sets the addresses that the node advertises to clients of the stream protocol,
// without and with TLS.
func (b *Broker) SetStreamAddresses(plain, tls protocol.Address) {
	b.streams.addresses.own.Store(&advertised{plain, tls})
}

// ownAddresses answers serviceStreamAddress.
func (b *Broker) ownAddresses(bool) advertised {
	if a := b.streams.addresses.own.Load(); a != nil {
		return *a
	}
	return advertised{}
}

// streamAddress returns the address that a node advertises. ok is false if it has none or does not answer.
func (b *Broker) streamAddress(node string, secure bool) (a protocol.Address, ok bool) {
	var both advertised
	key := peer.Process{Node: node, Process: b.node.ProcessOf(node)}
	if cached, is := b.streams.addresses.others.Load(key); is {
		both = cached.(advertised)
	} else if node == b.node.ID() {
		both = b.ownAddresses(true)
	} else if both, _ = peer.Ask[advertised](b.node, node, serviceStreamAddress, streamAddressTimeout, true); both != (advertised{}) {
		b.streams.addresses.others.Store(key, both)
	}
	if a = both.Plain; secure {
		a = both.TLS
	}
	return a, a.Port != 0
}
