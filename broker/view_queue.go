package broker

import (
	"time"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/policy"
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
