package broker

import (
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/message"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// QueueCounts is how much a queue has done and holds (management-api §8.7). It
// is a plain value of numbers.
type QueueCounts struct {
	// Stats has Publish, Deliver, DeliverNoAck, Get, GetNoAck, GetEmpty,
	// DeliverGet, Redeliver, Ack and DiskWrites.
	Stats Counters

	// Beyond message_stats, since the queue's start.
	Refused         uint64 // publishes that a full queue turned away
	Requeued        uint64 // came back from consumers
	Purged          uint64
	Expired         uint64 // left for their time to live
	Dropped         uint64 // left for a length limit
	Rejected        uint64 // left by a reject without requeue
	DeliveryLimited uint64 // left for having come back too often

	Ready, Unacked           int   // messages
	ReadyBytes, UnackedBytes int64 // bytes of their bodies
	Persistent               int   // messages, ready or not, that are in the log
	PersistentBytes          int64
	Consumers                int
	Letters                  int   // dead letters that no other queue has taken yet
	LettersBytes             int64 // bytes of their bodies
}

// Messages is what the queue holds, dead letters that wait included.
func (c *QueueCounts) Messages() int { return c.Ready + c.Unacked + c.Letters }

// Bytes is the bytes of the bodies of what the queue holds.
func (c *QueueCounts) Bytes() int64 { return c.ReadyBytes + c.UnackedBytes + c.LettersBytes }

// past is what the queue has done, without what it holds.
func (c QueueCounts) past() QueueCounts {
	c.Ready, c.ReadyBytes, c.Unacked, c.UnackedBytes = 0, 0, 0, 0
	c.Persistent, c.PersistentBytes, c.Letters, c.LettersBytes = 0, 0, 0, 0
	c.Consumers = 0
	return c
}

// QueueSample is a queue's identity and counts: what a sampler takes of very
// many queues.
type QueueSample struct {
	ID          uint64 // never given to another queue
	Vhost, Name string
	QueueCounts
}

// QueueView is a queue at one moment. It is a plain value; tables, lists and
// definitions are shared and read only.
type QueueView struct {
	QueueSample
	QueueState
	Kind       string // "classic", "quorum"
	Node       string
	Durable    bool
	AutoDelete bool
	Exclusive  bool
	Arguments  amqp.Table
	State      string // "running"; "idle" when nothing happened for idleAfter

	Policy, OperatorPolicy string // names; "" for none
	// EffectivePolicy is both merged; nil without policies.
	EffectivePolicy policy.Definition
	SingleActive    bool // x-single-active-consumer is set
}

// QueueState is what, besides its counts, only the node knows of a queue that has it.
type QueueState struct {
	Owner           *ConnectionID // of an exclusive queue, nil otherwise
	ExclusiveTag    string        // tag of the consumer that keeps others out, "" without
	SingleActiveTag string        // tag of the single active consumer, "" without
	// Capacity is the share of the time in which a message could have been
	// delivered at once, 0…1; 0 without consumers.
	Capacity float64

	NextSeq, HeadSeq uint64 // numbers, in order of arrival, of the next message to come and to be delivered

	// Copies are those on other nodes that follow, as the leader sees them.
	Copies []CopyProgress

	Memory     int64     // bytes that the queue's index takes, about
	LastActive time.Time // when something happened to it last; its declaration or the start of the node count
}

// CopyProgress is how far the copy of a queue on another node is.
type CopyProgress struct {
	Node    string
	Behind  int  // messages that it does not have on its disk yet, about
	Syncing bool // it is far behind, and gets what it lacks
}

// idleAfter is how long nothing happens to a queue that shows as idle.
const idleAfter = 10 * time.Second

// EachQueue calls f with every queue of a virtual host by name, from the first
// on that is not before from, until f returns false. The view is filled anew for
// each call and valid during it. One queue is locked at a time, and none while f
// runs.
func (b *Broker) EachQueue(vhost, from string, f func(*QueueView) bool) {
	v := b.vhost(vhost)
	if v == nil {
		return
	}
	var view QueueView
	for d := range b.state.View().QueuesFrom(vhost, from) {
		q := v.local(d.Name)
		if q == nil {
			continue
		}
		q.view(&view)
		if !f(&view) {
			return
		}
	}
}

// Queue is one queue.
func (b *Broker) Queue(vhost, name string) (v QueueView, ok bool) {
	q := b.queue(vhost, name)
	if q == nil {
		return v, false
	}
	q.view(&v)
	return v, true
}

// queue finds a queue, nil if this node has none of that name.
func (b *Broker) queue(vhost, name string) *localQueue {
	v := b.vhost(vhost)
	if v == nil {
		return nil
	}
	return v.local(name)
}

// Outline is what every node knows of a queue, wherever it is: no counts, and State is
// "running" or "down".
func (b *Broker) Outline(d *meta.Queue) (v QueueView, ok bool) {
	vh := b.vhost(d.Vhost)
	if vh == nil {
		return v, false
	}
	r := vh.queue(d.Name)
	if r == nil || r.id != d.ID {
		return v, false
	}
	r.outline(&v)
	_, policies := r.settings()
	v.Policy, v.OperatorPolicy, v.EffectivePolicy = policies.ordinary, policies.operator, policies.effective
	return v, true
}

// outline fills v in, but for policies.
func (r *queueRef) outline(v *QueueView) {
	d := r.def.Load()
	*v = QueueView{
		QueueSample: QueueSample{ID: r.id, Vhost: r.vhost.name, Name: r.name},
		Kind:        r.kind.String(), Node: r.vhost.b.o.NodeName, Durable: r.durable, AutoDelete: r.autoDelete,
		Exclusive: d.Exclusive, Arguments: d.Arguments, State: "running", SingleActive: r.singleActive,
	}
	if p := r.place.Load(); p != nil {
		v.Node = r.vhost.b.nodeNamed(p.node)
		if !p.led {
			v.State = "down"
		}
	}
}

// view fills v in.
func (q *localQueue) view(v *QueueView) {
	q.outline(v)
	if q.exclusive != nil {
		if s := q.exclusive.session.Load(); s != nil {
			v.Owner = &s.id
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sampleLocked(&v.QueueSample)
	v.Policy, v.OperatorPolicy, v.EffectivePolicy = q.inForce.ordinary, q.inForce.operator, q.inForce.effective
	v.Memory = int64(q.core.Footprint()) + queueFootprint
	v.NextSeq = q.core.NextSeq()
	v.HeadSeq = v.NextSeq
	for e := range q.core.Peek() {
		v.HeadSeq = e.Seq
		break
	}
	now := q.b.clock()
	if v.Consumers > 0 {
		v.Capacity = q.usage.capacity(now)
	}
	v.LastActive = time.UnixMilli(q.usage.active)
	if now-q.usage.active >= idleAfter.Milliseconds() {
		v.State = "idle"
	}
	if q.leader != nil {
		definitions := q.b.state.View()
		for _, p := range q.leader.Progress() {
			if n, there := definitions.NodeNumbered(p.Node); there {
				v.Copies = append(v.Copies, CopyProgress{n.Name, p.Behind, p.Syncing})
			}
		}
	}
	if k := q.core.ExclusiveConsumer(); k != nil {
		v.ExclusiveTag = k.Tag
	}
	if k := q.core.ActiveConsumer(); k != nil {
		v.SingleActiveTag = k.Tag
	}
}

// queueFootprint is about what a queue takes that holds nothing, bytes.
const queueFootprint = 2 << 10

// sampleLocked fills s in. REQUIRES mu.
func (q *localQueue) sampleLocked(s *QueueSample) {
	s.ID, s.Vhost, s.Name = q.id, q.vhost.name, q.name
	q.countsLocked(&s.QueueCounts)
}

// countsLocked fills c in from the state machine. REQUIRES mu.
func (q *localQueue) countsLocked(c *QueueCounts) {
	s := q.core.Stats()
	*c = QueueCounts{
		Refused: s.Refused, Requeued: s.Requeued, Purged: s.Purged,
		Expired: s.Dead[queue.Expired], Dropped: s.Dead[queue.MaxLen],
		Rejected: s.Dead[queue.Rejected], DeliveryLimited: s.Dead[queue.DeliveryLimit],
		Ready: s.Ready, Unacked: s.Unacked, ReadyBytes: s.ReadyBytes, UnackedBytes: s.UnackedBytes,
		Persistent: s.Persistent, PersistentBytes: s.PersistentBytes, Consumers: s.Consumers,
	}
	c.Letters, c.LettersBytes = q.core.Parked()
	c.Stats[Publish], c.Stats[Ack] = s.Published, s.Acked
	c.Stats[Deliver], c.Stats[DeliverNoAck] = s.Delivered, s.DeliveredNoAck
	c.Stats[Get], c.Stats[GetNoAck], c.Stats[GetEmpty] = s.Got, s.GotNoAck, s.GotNothing
	c.Stats[Redeliver], c.Stats[DiskWrites] = s.Redelivered, s.Logged
	c.Stats.sum()
}

// head is what is known of the first message of a queue: its number, 0 for nothing, and
// its timestamp property.
type head struct {
	seq     uint64
	seconds uint64
	has     bool
}

// Heads reads the timestamps of the first messages of queues for one answer. A message is
// read once, as long as it is the first; and where very many are to be read, those that
// take longer than headTime together are left to the next answers. So a list of 50,000
// queues that stand still reads nothing. It belongs to one goroutine.
type Heads struct {
	b    *Broker
	left time.Duration
}

// headTime is how long one answer may read first messages.
const headTime = 250 * time.Millisecond

// Heads returns a reader for one answer.
func (b *Broker) Heads() *Heads { return &Heads{b, headTime} }

// Timestamp is the timestamp property, in seconds since 1970, of the first message of a
// queue, be it ready or with a consumer; false where there is no such message or property,
// or where it is not known yet.
func (h *Heads) Timestamp(vhost, name string) (seconds uint64, ok bool) {
	q := h.b.queue(vhost, name)
	if q == nil {
		return 0, false
	}
	first, pos := q.first(h.left > 0)
	if pos != 0 {
		began := time.Now()
		first = q.readHead(first.seq, pos)
		h.left -= time.Since(began)
	}
	return first.seconds, first.has
}

// Late tells whether the time is over, so that what is not known is left to the next answers.
func (h *Heads) Late() bool { return h.left <= 0 }

// HeadTimestamp is [Heads.Timestamp] of one queue.
func (b *Broker) HeadTimestamp(vhost, name string) (seconds uint64, ok bool) {
	return b.Heads().Timestamp(vhost, name)
}

// first is what is known of the first message, and where it has to be read, with a
// reference, its position.
func (q *localQueue) first(mayRead bool) (head, store.Pos) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for e := range q.core.Entries() {
		switch {
		case e.Seq == q.head.seq:
			return q.head, 0
		case !mayRead:
			return head{}, 0
		}
		q.b.store.Retain(e.Pos, 1)
		return head{seq: e.Seq}, e.Pos
	}
	return head{}, 0
}

// readHead reads the message with that number, gives its reference back and remembers
// what it found.
func (q *localQueue) readHead(seq uint64, pos store.Pos) head {
	t := q.b.borrow()
	defer q.b.giveBack(t)
	defer q.b.store.Release(pos)
	payload, err := t.reader.Read(pos)
	if err != nil {
		return head{}
	}
	_, header, _ := message.Split(payload)
	m := batchMessage{header: header}
	p := m.properties()
	h := head{seq: seq, seconds: p.Timestamp, has: p.Has(amqp.FlagTimestamp)}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.head = h
	return h
}

// ExchangeSample is an exchange's identity and its message_stats: PublishIn
// counts what channels published to it by name, PublishOut once for each queue
// that got it (management-api §8.6).
type ExchangeSample struct {
	Vhost, Name string
	Stats       Counters
}

// VisitQueues calls f with each queue that changed since the visit that returned
// cursor, in no order, until f returns false, and returns the cursor for the
// next visit. Cursor 0 visits every queue that ever changed; one that is not
// among them has counted nothing and holds nothing. A queue that was deleted is
// not told of: its ID is gone from the definitions.
//
// Any number of visitors may each have a cursor. The sample is filled anew for
// each call and valid during it. One queue is locked at a time, and none while f
// runs. After f returned false the queues that were left out come with the next
// visit only if they change again.
func (b *Broker) VisitQueues(cursor uint64, f func(*QueueSample) bool) (next uint64) {
	list, next := b.changes.since(cursor, nil)
	var s QueueSample
	for _, q := range list {
		q.mu.Lock()
		gone := q.gone
		if !gone {
			q.sampleLocked(&s)
		}
		q.mu.Unlock()
		if !gone && !f(&s) {
			break
		}
	}
	return next
}

// VisitExchanges calls f with each exchange that something was published to
// since it was declared, in no order, until f returns false. The sample is
// filled anew for each call and valid during it. No lock is held while f runs.
func (b *Broker) VisitExchanges(f func(*ExchangeSample) bool) {
	var s ExchangeSample
	for _, v := range b.allVhosts() {
		for _, x := range v.counted() {
			s = ExchangeSample{Vhost: v.name, Name: x.name, Stats: x.stats()}
			if !f(&s) {
				return
			}
		}
	}
}

// ExchangeStats are the message_stats of one exchange; all 0 for one that is not
// there.
func (b *Broker) ExchangeStats(vhost, name string) Counters {
	if v := b.vhost(vhost); v != nil {
		if x := v.exchangeCounter(name, false); x != nil {
			return x.stats()
		}
	}
	return Counters{}
}

// ExchangePolicy is the name of the policy that applies to an exchange, "" for
// none.
func (b *Broker) ExchangePolicy(vhost, name string) string {
	v := b.vhost(vhost)
	if v == nil {
		return ""
	}
	return v.exchangePolicy(name)
}

// changes lists the queues of a node by when they last changed, the latest
// first, so that a sampler visits what changed since its last visit and not
// 50,000 idle queues.
//
//	first ─► q9 (stamp 7) ─► q2 (7) ─► q4 (6) ─► q1 (3) ─► …
//	         a visitor that was told 7 last time stops here ▲
//
// Each visit begins a new epoch. A queue moves to the front at its first change
// in an epoch; later ones cost a comparison. So any number of visitors share the
// list, and each has only a number to remember.
//
// Invariant: stamps fall along the list, and a queue that changed, under its mu,
// after a visitor looked at it has a stamp not below that visitor's cursor.
type changes struct {
	epoch atomic.Uint64 // from 1 on; written under mu

	mu          sync.Mutex
	first, last *localQueue // guarded by mu
}

// changeLink is a queue's place in the list.
type changeLink struct {
	// stamp is the epoch of the last change, 0 while the queue is not in the
	// list. Written under changes.mu and the queue's mu, read under either.
	stamp      uint64
	prev, next *localQueue // guarded by changes.mu
}

// touch moves q to the front. REQUIRES q.mu; the caller has changed q before.
func (l *changes) touch(q *localQueue) {
	if q.change.stamp == l.epoch.Load() {
		return // a visitor that comes now finds it, and waits for mu
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unlink(q)
	q.change.stamp = l.epoch.Load()
	q.change.next = l.first
	if l.first != nil {
		l.first.change.prev = q
	} else {
		l.last = q
	}
	l.first = q
}

// forget takes a deleted queue out. REQUIRES q.mu.
func (l *changes) forget(q *localQueue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unlink(q)
}

// unlink takes q out. REQUIRES mu and q.mu.
func (l *changes) unlink(q *localQueue) {
	c := &q.change
	if c.stamp == 0 {
		return
	}
	if c.prev != nil {
		c.prev.change.next = c.next
	} else {
		l.first = c.next
	}
	if c.next != nil {
		c.next.change.prev = c.prev
	} else {
		l.last = c.prev
	}
	*c = changeLink{}
}

// since returns the queues that changed from cursor on, appended to list, and
// the cursor for the next time. Cursor 0 returns all that ever changed.
func (l *changes) since(cursor uint64, list []*localQueue) ([]*localQueue, uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for q := l.first; q != nil && q.change.stamp >= cursor; q = q.change.next {
		list = append(list, q)
	}
	return list, l.epoch.Add(1)
}
