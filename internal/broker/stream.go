package broker

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
	"amqpd/store"
)

// A stream is written like a queue and read in its own way.
//
//	publish ─► localQueue on the leader ─► stream.Log ═══► the Logs of the other replicas
//	                                           │
//	client's node:  streamReader ◄─ package streamread
//
// The leader is a localQueue whose state machine stays empty, so routing, confirms, transactions,
// forwarding and failover are those of queues. A reader lives on its client's node and keeps its own
// offset, so a change of leader does not concern it.

// streams holds the node's state for all streams.
type streams struct {
	set      atomic.Pointer[stream.Set] // nil until the store is open
	reading  *streamread.Set
	counters streamCounters
	names    nameSweeper

	mu     sync.Mutex
	supers map[*streamConsumer]struct{} // guarded by mu: the consumers of super streams
}

// streamRef is the part of a queueRef that only a stream has.
type streamRef struct {
	*queueRef
	b       *Broker
	replica streamReplica
	reading *streamread.Stream
	paused  atomic.Bool // as in the definition

	mu         sync.Mutex
	deleted    bool                          // guarded by mu
	publishers map[*streamPublisher]struct{} // guarded by mu
}

// open opens the streams' files. The store must be open.
func (s *streams) open(b *Broker) error {
	s.reading, s.supers = streamread.New(b.node, streamHost{b}), map[*streamConsumer]struct{}{}
	s.names.due = make(chan struct{}, 1)
	o := &b.initial
	set, err := stream.Open(stream.Options{
		Dir: o.DataDir, FS: o.FS, Store: b.store, Log: o.Log, Lost: b.mirrors.lost, FetchRecord: b.mirrors.fetchRecord,
		Alone: o.Join == nil,
	})
	s.set.Store(set)
	return err
}

// durable passes on the store's callback after a commit.
func (s *streams) durable(upTo store.LSN) {
	if set := s.set.Load(); set != nil {
		set.Durable(upTo)
	}
}

// follow applies a change of definitions that may concern streams. restored means that it came from a
// snapshot, which may hide a fence. REQUIRES definitions.
func (s *streams) follow(result *meta.Result, restored bool) {
	s.reading.Follow(result, restored)
	if len(result.Added.Bindings)+len(result.Removed.Bindings) > 0 {
		s.followBindings(slices.Concat(result.Added.Bindings, result.Removed.Bindings))
	}
}

// newStreamRef returns the stream's part of r.
func newStreamRef(r *queueRef) *streamRef {
	s := &streamRef{queueRef: r, b: r.vhost.b}
	s.reading = s.b.streams.reading.NewStream(r.id, s)
	s.followPause()
	s.b.streams.names.add(s)
	return s
}

// followPause stops or resumes this node's readers, as the definition says.
func (r *streamRef) followPause() {
	paused := r.def.Load().Paused()
	if r.paused.Swap(paused) == paused {
		return
	}
	for _, owner := range r.reading.Owners() {
		owner.(*streamReader).pump.Kick()
	}
}

// openLog opens this node's replica of a stream, which has the given number in the store.
func (b *Broker) openLog(r *queueRef, number uint64) *stream.Log {
	l := b.streams.set.Load().Log(number)
	r.stream.replica.number.Store(number)
	r.log.Store(l)
	r.configureLog(nodeActor)
	return l
}

// configureLog applies the retention settings to this node's replica, if r is a stream that has one. who has changed them.
func (r *queueRef) configureLog(who Actor) {
	for l := r.log.Load(); l != nil; {
		d, f := r.def.Load(), r.policies.Load()
		s, _ := r.vhost.b.settingsOf(d, f)
		l.ConfigureKeeping(stream.Retention{MaxBytes: s.MaxBytes, MaxAge: s.MaxAge, SegmentBytes: s.MaxSegmentBytes}, r.limitKeeper(who))
		if d == r.def.Load() && f == r.policies.Load() {
			return
		}
	}
}

// end ends the readers and publishers of a stream that has left the definitions.
func (r *streamRef) end() {
	r.b.streams.names.remove(r)
	r.reading.End()
	for _, owner := range r.reading.Owners() {
		k := owner.(*streamReader)
		k.c.post(k.deleted)
	}
	r.mu.Lock()
	r.deleted = true
	publishers := slices.Collect(maps.Keys(r.publishers))
	r.mu.Unlock()
	for _, p := range publishers {
		p.ch.c.post(p.unavailable)
	}
}

// notForStreams returns the error for an operation that would remove messages, or nil if r is a queue.
func (r *queueRef) notForStreams(id amqp.MethodID, operation string) error {
	if r.stream == nil {
		return nil
	}
	return amqp.NotImplemented(id, "%s not supported by stream queues %s", operation, r.resource())
}

// SetStreamAddresses sets the addresses that the node advertises to clients of the stream protocol,
// without and with TLS.
func (b *Broker) SetStreamAddresses(plain, tls protocol.Address) {
	b.streams.reading.Advertise(plain, tls)
}
