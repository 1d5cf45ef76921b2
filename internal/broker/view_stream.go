package broker

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/stream"
)

// StreamState holds what a stream's leader knows beyond QueueState.
type StreamState struct {
	FirstOffset, NextOffset uint64
	FirstTime, LastTime     int64 // of the oldest and the newest chunk in unix ms; 0 if the stream is empty
	Segments                int
	Readers                 map[string]int // by node name
}

// streamCounts is countsLocked for a stream, whose messages all count as ready. REQUIRES mu.
func (q *localQueue) streamCounts(c *QueueCounts) {
	s := q.led.log.Stats()
	*c = QueueCounts{Stats: q.led.stats, Refused: q.led.refused, Duplicates: q.led.repeats, Ready: int(q.led.messages()), ReadyBytes: s.Bytes}
	c.ReadyBytes += q.led.log.NameBytes()
	c.Persistent, c.PersistentBytes, c.Stats[DiskWrites] = c.Ready, c.ReadyBytes, c.Stats[Publish]
	for _, n := range q.readersByNode() {
		c.Consumers += n
	}
	c.Stats.sum()
}

// readersByNode returns the number of readers by node ID. This node's is exact. REQUIRES mu.
func (q *localQueue) readersByNode() map[string]int {
	delete(q.led.readers, q.b.node.ID())
	if n := q.stream.reading.ReaderCount(); n > 0 {
		q.led.readers[q.b.node.ID()] = n
	}
	return q.led.readers
}

// streamState returns the view of a stream. REQUIRES mu.
func (q *localQueue) streamState() *StreamState {
	s := q.led.log.Stats()
	v := &StreamState{s.FirstOffset, s.NextOffset, s.FirstTime, s.LastTime, s.Segments, map[string]int{}}
	for id, n := range q.readersByNode() {
		v.Readers[q.b.memberName(id)] = n
	}
	return v
}

// memberName is NameOf that also knows a single node.
func (b *Broker) memberName(id string) string {
	if id == b.node.ID() {
		return b.initial.NodeName
	}
	return b.node.NameOf(id)
}

// StreamConsumerView is a snapshot of a reader of one stream, in any protocol.
type StreamConsumerView struct {
	ConsumerView
	Subscription int // its number in the stream protocol, or -1
	Group        string
	Partition    int // the stream's index in the group's super stream, or -1
	Credits      int // chunks, or messages for 0-9-1
	Consumed     uint64
	Offset       uint64 // of the last message sent; 0 if there is none
	Lag          uint64 // messages after that one
}

// EachStreamConsumer calls f for every reader of a stream whose client is on this node, until f returns false.
// The view is valid only during the call. No lock is held while f runs.
func (b *Broker) EachStreamConsumer(f func(*StreamConsumerView) bool) {
	if b.ClientGauges()[gaugeStreamConsumers] == 0 {
		return
	}
	for _, c := range b.connections() {
		if !c.eachStreamConsumer(f) {
			return
		}
	}
}

// EachSubscription is like EachStreamConsumer for the readers that use the stream protocol.
func (b *Broker) EachSubscription(f func(*StreamConsumerView) bool) {
	b.EachStreamConsumer(func(v *StreamConsumerView) bool { return v.Subscription < 0 || f(v) })
}

func (c *conn) eachStreamConsumer(f func(*StreamConsumerView) bool) bool {
	c.out.Mu.Lock()
	readers := slices.Clone(c.lists.readers)
	c.out.Mu.Unlock()
	for _, k := range readers {
		if v := k.snapshot(); !f(&v) {
			return false
		}
	}
	return true
}

// consumers returns the views of the stream's readers on this node.
func (r *streamRef) consumers() (list []ConsumerView) {
	for _, k := range r.reading.Owners() {
		list = append(list, k.(*streamReader).snapshot().ConsumerView)
	}
	slices.SortFunc(list, func(a, b ConsumerView) int {
		return cmp.Or(cmp.Compare(a.Conn.Name, b.Conn.Name), cmp.Compare(a.Tag, b.Tag))
	})
	return list
}

func (k *streamReader) snapshot() StreamConsumerView {
	r, s, next := k.ref, k.c.session.Load(), k.next.Load()
	v := StreamConsumerView{Subscription: -1, Partition: -1, Consumed: k.consumed.Load(), Offset: max(next, 1) - 1}
	v.ConsumerView = ConsumerView{Vhost: r.vhost.name, Queue: r.name, Node: r.b.initial.NodeName, User: s.user, Conn: s.id, Active: true, Status: "up", ReadsStream: true}
	if m := k.member; m != nil {
		v.Group, v.Partition, v.Status = m.Group(), m.Partition(), "single_active"
		if v.Active = m.Current().Number != 0; !v.Active {
			v.Status = "waiting"
		}
	}
	if l := r.log.Load(); l != nil && v.Active {
		v.Lag = l.Between(next, l.Stats().NextOffset)
	} else if end := k.cursor.End(); end > next && v.Active {
		v.Lag = end - next
	}
	k.rateMu.Lock()
	v.Rate = k.rate.Rate(r.b.clock())
	k.rateMu.Unlock()
	k.describe(&v)
	return v
}

// StreamPublisherView is a snapshot of a publisher of the stream protocol. The counts are messages.
type StreamPublisherView struct {
	ID                            int
	Name                          string // "" if its messages are not deduplicated
	Vhost, Stream, Node, User     string
	Conn                          ConnectionID
	Published, Confirmed, Errored uint64
}

// EachStreamPublisher calls f for every publisher of the stream protocol on this node, until f returns false.
// No lock is held while f runs.
func (b *Broker) EachStreamPublisher(f func(*StreamPublisherView) bool) {
	for _, c := range b.connections() {
		var list []StreamPublisherView
		c.out.Mu.Lock()
		for _, ch := range c.lists.channels {
			if p, s := ch.publisher, c.session.Load(); p != nil {
				list = append(list, StreamPublisherView{
					int(ch.id) - 1, p.name, s.vhost, p.ref.name, b.initial.NodeName, s.user, s.id, p.published.Load(), p.confirmed, p.errored,
				})
			}
		}
		c.out.Mu.Unlock()
		for i := range list {
			if !f(&list[i]) {
				return
			}
		}
	}
}

// StreamTracking holds the names that a stream remembers.
type StreamTracking struct {
	Producers map[string]uint64 // the last number of each
	Groups    []StreamGroup     // by name
}

// StreamGroup is a name that has a stored offset, or members, or both.
type StreamGroup struct {
	Name string

	Stored bool          // the next three are valid
	Offset int64         // of the last message processed; -1 before the first
	Lag    uint64        // messages after it
	Behind time.Duration // age of the oldest of those; 0 without any, and negative if it was not read
	oldest int64         // arrival of that message in unix ms, or 0

	Members   int
	Active    string // node of the active member, or ""
	Partition int    // the stream's index in the members' super stream, or -1
}

// StreamTracking returns the producers and groups of a stream that this node leads. The age of a group's oldest
// unread message is on disk, and is read only until the given time.
func (b *Broker) StreamTracking(vhost, name string, until time.Time) (v StreamTracking, ok bool) {
	q := b.queue(vhost, name)
	if q == nil || q.kind != policy.Stream {
		return v, false
	}
	names := q.led.log.Names()
	v.Producers = map[string]uint64{}
	for _, n := range names {
		if n.Producer {
			v.Producers[n.Name] = n.Value
		}
	}
	v.Groups = q.withOffsets(q.stream.groupViews(), names, until)
	return v, true
}

// The numbers of a stream's offsets without members that are monitored. A few expired ones are, so that the alert about a
// consumer that has stopped does not end when retention passes its offset.
const (
	monitoredOffsets = 1000
	monitoredExpired = 10
)

// MonitoredGroups is StreamTracking.Groups for metrics and charts, which must not grow with abandoned names. It has the
// groups with members, and the offsets that were stored most recently.
func (b *Broker) MonitoredGroups(vhost, name string, until time.Time) []StreamGroup {
	q := b.queue(vhost, name)
	if q == nil || q.kind != policy.Stream {
		return nil
	}
	groups := q.stream.groupViews()
	var names []stream.Name
	room := map[bool]int{false: monitoredOffsets, true: monitoredExpired}
	for _, n := range slices.Backward(q.led.log.Names()) {
		switch {
		case n.Producer:
		case groups[n.Name].Members > 0:
			names = append(names, n)
		case room[n.Expired] > 0:
			room[n.Expired]--
			names = append(names, n)
		}
	}
	return q.withOffsets(groups, names, until)
}

// withOffsets adds the stored offsets among names to groups, and returns those sorted by name.
func (q *localQueue) withOffsets(groups map[string]StreamGroup, names []stream.Name, until time.Time) []StreamGroup {
	l := q.led.log
	end := l.Stats().NextOffset
	for _, n := range names {
		if n.Producer {
			continue
		}
		g := cmp.Or(groups[n.Name], StreamGroup{Name: n.Name, Partition: -1})
		g.Stored, g.Offset, g.Lag = true, int64(n.Value), l.Between(n.Value+1, end)
		if g.Lag > 0 {
			g.Behind, g.oldest = streamread.AgeAt(l, n.Value+1, until)
		}
		groups[n.Name] = g
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b StreamGroup) int { return cmp.Compare(a.Name, b.Name) })
}

// StreamName is a producer's sequence or a stored offset.
type StreamName struct {
	Name     string
	Value    uint64
	Producer bool
	Expired  bool // retention has removed the consumer's next message, or the producer's last one
	InUse    bool // it is the offset of a group that has members
}

// StreamNames returns the sorted names of a stream that this node leads.
func (b *Broker) StreamNames(vhost, name string) (list []*StreamName) {
	q := b.queue(vhost, name)
	if q == nil || q.kind != policy.Stream {
		return nil
	}
	inUse := q.stream.groupsInUse()
	for _, n := range q.led.log.Names() {
		list = append(list, &StreamName{n.Name, n.Value, n.Producer, n.Expired, !n.Producer && inUse[n.Name]})
	}
	slices.SortFunc(list, func(a, b *StreamName) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), oneIf(a.Producer)-oneIf(b.Producer))
	})
	return list
}

// groupViews describes the members of each group.
func (r *streamRef) groupViews() map[string]StreamGroup {
	views := map[string]StreamGroup{}
	r.reading.EachGroup(func(name string, g *stream.Group) {
		v := StreamGroup{Name: name, Members: len(g.Members()), Partition: g.Partition}
		if m, held := g.Holder(); held {
			v.Active = r.b.memberName(m.Node)
		}
		views[name] = v
	})
	return views
}

// serviceStreamReplica returns a node's StreamReplica of the stream with the given ID.
const serviceStreamReplica = "stream-replica"

// streamReplicaTimeout limits one request to serviceStreamReplica.
const streamReplicaTimeout = time.Second

// StreamReplica is a snapshot of one node's replica of a stream.
type StreamReplica struct {
	Exists      bool
	Epoch       uint32 // the leader's, as far as the node knows
	FirstOffset uint64
	NextOffset  uint64 // after the committed messages
	EndOffset   uint64 // after all messages
	Segments    int
	Readers     int
}

// StreamReplicas asks the nodes for their replicas of a stream, and returns them by node name. A node that has none
// or does not answer in time is left out.
func (b *Broker) StreamReplicas(q *meta.Queue) map[string]*StreamReplica {
	replicas := map[string]*StreamReplica{}
	var asking sync.WaitGroup
	var mu sync.Mutex
	add := func(node string, v StreamReplica) {
		mu.Lock()
		defer mu.Unlock()
		if v.Exists {
			replicas[node] = &v
		}
	}
	add(b.initial.NodeName, b.ownReplica(q.ID))
	for n := range b.state.View().Nodes() {
		if n.Alive && n.ID != b.node.ID() && b.cluster != nil {
			asking.Go(func() {
				v, _ := peer.Ask[StreamReplica](b.node, n.ID, serviceStreamReplica, streamReplicaTimeout, q.ID)
				add(n.Name, v)
			})
		}
	}
	asking.Wait()
	return replicas
}

// ownReplica answers serviceStreamReplica.
func (b *Broker) ownReplica(id uint64) StreamReplica {
	r := b.queueByID(id)
	if r == nil {
		return StreamReplica{}
	}
	l := r.log.Load()
	if l == nil {
		return StreamReplica{}
	}
	s := l.Stats()
	return StreamReplica{true, r.stream.reading.CurrentEpoch(), s.FirstOffset, s.NextOffset, s.EndOffset, s.Segments, r.stream.reading.ReaderCount()}
}

// streamCounters count the messages of this node's clients since its start.
type streamCounters struct{ published, confirmed, delivered, deliveredInChunks atomic.Uint64 }

// StreamTotals holds a node's statistics of streams.
type StreamTotals struct {
	// Of the node's clients of the stream protocol.
	Publishers, Subscriptions               int
	Published, Confirmed, DeliveredInChunks uint64 // messages

	Delivered uint64 // messages sent to its other clients

	// Of its replicas.
	Segments                              int
	TailBytes                             int64  // in the store, and not yet synced in a segment
	Damaged, Repaired, Skipped, Overtaken uint64 // see stream.SetStats

	NamesForgotten, NamesRefused uint64 // producers and stored offsets, at a bound of the streams that it leads
}

// StreamTotals returns the node's statistics of streams.
func (b *Broker) StreamTotals() StreamTotals {
	n, set := &b.streams.counters, b.streams.set.Load()
	s, clients := set.Stats(), b.ClientGauges()
	return StreamTotals{
		Publishers: clients[gaugeStreamPublishers], Subscriptions: clients[gaugeSubscriptions],
		Published: n.published.Load(), Confirmed: n.confirmed.Load(), Delivered: n.delivered.Load(), DeliveredInChunks: n.deliveredInChunks.Load(),
		Segments: set.Segments(), TailBytes: s.TailBytes, Damaged: s.Damaged, Repaired: s.Repaired, Skipped: s.Skipped, Overtaken: s.Overtaken,
		NamesForgotten: b.streams.names.forgotten.Load(), NamesRefused: b.streams.names.refused.Load(),
	}
}

// subscriptions returns the number of subscriptions of a stream protocol, which need no channel.
func (l *connLists) subscriptions() int {
	if l.openChannels() > 0 {
		return 0
	}
	return len(l.readers)
}

// SuperStream is a super stream with its partitions in order.
type SuperStream struct {
	Vhost, Name string
	Partitions  []string
}

// SuperStreams lists the super streams of a virtual host by name.
func (b *Broker) SuperStreams(vhost string) (list []SuperStream) {
	v := b.vhost(vhost)
	if v == nil {
		return nil
	}
	for x := range b.state.View().Exchanges(vhost) {
		if refs, is := v.partitions(x.Name); is {
			s := SuperStream{Vhost: vhost, Name: x.Name}
			for _, r := range refs {
				s.Partitions = append(s.Partitions, r.name)
			}
			list = append(list, s)
		}
	}
	return list
}
