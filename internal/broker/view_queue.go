package broker

import (
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// QueueCounts holds a queue's activity counters and current contents (management-api §8.7).
type QueueCounts struct {
	// Stats has Publish, Deliver, DeliverNoAck, Get, GetNoAck, GetEmpty,
	// DeliverGet, Redeliver, Ack and DiskWrites.
	Stats Counters

	// Counters beyond message_stats, since the queue started.
	Refused         uint64 // publishes rejected because the queue was full
	Requeued        uint64 // returned by consumers
	Purged          uint64
	Expired         uint64 // removed by their time to live
	Dropped         uint64 // removed by a length limit
	Rejected        uint64 // rejected without requeue
	DeliveryLimited uint64 // removed by the delivery limit

	Ready, Unacked           int   // messages
	ReadyBytes, UnackedBytes int64 // total body size
	Persistent               int   // ready or unacknowledged messages on disk
	PersistentBytes          int64
	Consumers                int
	Letters                  int   // dead letters that have not reached their target queues
	LettersBytes             int64 // total body size of those

	Delayed          int    `json:",omitempty"` // messages that wait for their time or for a retry
	Prepared         int    `json:",omitempty"` // messages that wait for a decision
	Backlog          int    `json:"-"`          // Ready, except in a stream or a queue that only delays by a TTL
	Unattended       int    `json:"-"`          // Backlog, if the queue has no consumer
	Paused           int    `json:"-"`          // 1 if the queue is paused
	WaitingBytes     int64  `json:",omitempty"` // total body size of both
	Keys             int    `json:",omitempty"` // known deduplication keys and IDs
	Duplicates       uint64 `json:",omitempty"` // dropped since the queue started
	DecisionsRefused uint64 `json:",omitempty"` // likewise
}

// Messages returns the number of messages in the queue, including waiting ones and dead letters.
func (c *QueueCounts) Messages() int { return c.Ready + c.Unacked + c.Letters + c.Delayed + c.Prepared }

// Bytes returns the total body size of the messages in the queue.
func (c *QueueCounts) Bytes() int64 {
	return c.ReadyBytes + c.UnackedBytes + c.LettersBytes + c.WaitingBytes
}

// Transient returns the number of transient messages, without dead letters. A persistent dead letter can count in both
// Letters and Persistent, so the result can be too low while such letters wait.
func (c *QueueCounts) Transient() int { return max(c.Messages()-c.Letters-c.Persistent, 0) }

// TransientBytes returns the total body size of the messages that Transient counts.
func (c *QueueCounts) TransientBytes() int64 {
	return max(c.Bytes()-c.LettersBytes-c.PersistentBytes, 0)
}

// cumulative returns c with only the activity counters, and zero contents.
func (c QueueCounts) cumulative() QueueCounts {
	c.Ready, c.ReadyBytes, c.Unacked, c.UnackedBytes = 0, 0, 0, 0
	c.Persistent, c.PersistentBytes, c.Letters, c.LettersBytes = 0, 0, 0, 0
	c.Consumers, c.Delayed, c.Prepared, c.WaitingBytes, c.Keys = 0, 0, 0, 0, 0
	c.Backlog, c.Unattended, c.Paused = 0, 0, 0
	return c
}

// QueueSample holds a queue's identity and counts. It is cheap enough to take for every queue.
type QueueSample struct {
	ID          uint64 // never reused for another queue
	Vhost, Name string
	QueueCounts
	Peaks Peaks
}

// QueueView is a snapshot of a queue. Its tables, slices and definitions are shared and must not be
// changed.
type QueueView struct {
	QueueSample
	QueueState
	Kind       string // "classic", "quorum", "stream"
	Node       string
	Durable    bool
	AutoDelete bool
	Exclusive  bool
	Arguments  amqp.Table
	State      string // "running", "down", or "idle" after idleAfter without activity

	Policy, OperatorPolicy string // names, or "" for none
	// EffectivePolicy is the merge of both policies, or nil if there are none.
	EffectivePolicy policy.Definition
	SingleActive    bool // x-single-active-consumer is set
	// DeliveryLimit is the limit in force for a quorum queue, including the default, or -1 for none.
	DeliveryLimit int64
}

// QueueState holds the details, other than counts, that only a queue's leader knows.
type QueueState struct {
	Owner           *ConnectionID // owner of an exclusive queue, otherwise nil
	ExclusiveTag    string        // tag of the exclusive consumer, or ""
	SingleActiveTag string        // tag of the single active consumer, or ""
	// Capacity is the share of time, from 0 to 1, in which a new message could have been delivered
	// immediately. It is 0 without consumers. A wait for the queue's own rate, or for a key's limit, does not lower it.
	Capacity float64

	NextSeq, HeadSeq uint64 // sequence numbers of the next message to arrive and the next to deliver

	// The ready messages of a quorum queue that have a high priority, and that were requeued at the front.
	ReadyHigh, ReadyReturned int `json:",omitempty"`
	// ByPriority and the bounds in unix ms are as in queue.Queue.ByPriority and DelayedBetween.
	ByPriority               map[uint8]int `json:",omitempty"`
	NextDelayed, LastDelayed int64         `json:",omitempty"`

	Groups   int `json:",omitempty"` // message groups that have messages
	FairKeys int `json:",omitempty"` // see queue.Stats
	// UndecidedAge is the age of the oldest prepared message that has no decision yet, or 0 if there is none.
	UndecidedAge time.Duration `json:",omitempty"`

	// LettersWithoutExchange counts the dead letters that wait until the queue gets a dead-letter exchange again.
	LettersWithoutExchange int `json:",omitempty"`

	StuckLetters *StuckLetters `json:"-"` // nil unless dead letters wait for a retry

	ReadError string `json:",omitempty"` // why the queue waits for the disk, if reads fail

	Oldest        Oldest `json:"-"`
	Waits         Waits  `json:"-"`
	SlowConsumers int    `json:"-"` // consumers that are hung, or far slower than the fastest
	SlowestGroup  string `json:"-"` // the group of Oldest.Unread
	// Unless something is settled first, all clients that hold messages are overdue from StuckAt, and one delivery is
	// from ForgottenAt. Both are in unix ms, or 0.
	StuckAt, ForgottenAt int64 `json:"-"`

	// TookOver is when this leader replaced another, and ConsumerLeft when a consumer last left it. Both are in unix ms, or 0.
	TookOver, ConsumerLeft int64           `json:"-"`
	LastConsumerUser       string          `json:"-"`
	Loop                   *RedeliveryLoop `json:"-"` // nil unless clients have returned one message twice
	Hoarding               *Hoarding       `json:"-"`
	IgnoredPrefetch        int             `json:"-"` // no-ack consumers that have asked for a prefetch limit
	WithoutHeartbeats      int             `json:"-"` // consumers on the leader's node that hold messages and have heartbeats off

	Turns TurnSigns `json:"-"`

	// These name the clients behind the fields above.
	LastConsumer ClientIdentity `json:"-"` // the one that left at ConsumerLeft
	LastRejecter ClientIdentity `json:"-"` // the last that has rejected a message without requeueing it
	Rejections   []RejectionRun `json:"-"`
	Holders      *Holders       `json:"-"` // nil unless messages are unacknowledged
	Polling      *Polling       `json:"-"` // nil unless a client has used basic.get

	// In a queue without consumers, the first message expires at HeadExpiry, and one behind it earlier, at
	// BlockedExpiry. Both are in unix ms, or 0.
	HeadExpiry, BlockedExpiry int64 `json:"-"`

	Stream   *StreamState `json:",omitempty"` // nil unless it is a stream
	Discards *Discards    `json:",omitempty"` // nil if there are none; see QueueView.Discarded

	// Copies lists the connected replicas, as the leader sees them.
	Copies []CopyProgress

	Memory     int64     // approximate size of the queue's index in bytes
	LastActive time.Time // last activity, or else its declaration or the node's start
}

// CopyProgress is the replication progress of one replica.
type CopyProgress struct {
	Node    string
	Behind  int  // approximate number of messages not on its disk yet
	Syncing bool // it is far behind and catching up
	Partial bool // it lacks older messages, and not just the latest
}

// idleAfter is the time without activity after which a queue or channel is shown as idle.
const idleAfter = 10 * time.Second

// EachQueue calls f for each local queue of a virtual host whose name is not before from, in name
// order, until f returns false. The view is valid only during the call. One queue is locked at a time,
// and none while f runs.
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

// Queue returns the view of a queue that this node leads.
func (b *Broker) Queue(vhost, name string) (v QueueView, ok bool) {
	q := b.queue(vhost, name)
	if q == nil {
		return v, false
	}
	q.view(&v)
	return v, true
}

// QueueCounts returns the counts of a queue that this node leads. They cost a fraction of the queue's view.
func (b *Broker) QueueCounts(d *meta.Queue) (c QueueCounts, ok bool) {
	q := b.queue(d.Vhost, d.Name)
	if q == nil || q.id != d.ID {
		return c, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.moved {
		q.countsLocked(&c)
	}
	return c, true
}

// queue returns the local queue with the given name, or nil.
func (b *Broker) queue(vhost, name string) *localQueue {
	v := b.vhost(vhost)
	if v == nil {
		return nil
	}
	return v.local(name)
}

// Outline returns the part of a queue's view that every node knows. It has no counts, and State is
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
	policies.show(&v)
	return v, true
}

// HadReplicas reports whether a queue has had more than one replica at any time since this node started.
func (b *Broker) HadReplicas(id uint64) bool {
	r := b.queueByID(id)
	return r != nil && r.hadReplicas.Load()
}

// outline fills in what every node knows of a queue, except its policies.
func (r *queueRef) outline(v *QueueView) {
	d := r.def.Load()
	*v = QueueView{
		QueueSample: QueueSample{ID: r.id, Vhost: r.vhost.name, Name: d.Name},
		Kind:        r.kind.String(), Node: r.vhost.b.initial.NodeName, Durable: r.durable, AutoDelete: r.autoDelete,
		Exclusive: d.Exclusive, Arguments: d.Arguments, State: "running", SingleActive: r.singleActive,
	}
	if p := r.place.Load(); p != nil {
		v.Node = r.vhost.b.node.NameOf(p.node)
		if !p.led {
			v.State = "down"
		}
	}
}

// view fills in v.
func (q *localQueue) view(v *QueueView) {
	q.outline(v)
	if q.exclusive != nil {
		if s := q.exclusive.session.Load(); s != nil {
			v.Owner = &s.id
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.appliedPolicies.show(v); q.moved {
		return
	}
	q.sampleLocked(&v.QueueSample)
	q.updateDiscards(&v.QueueCounts)
	if q.discards != nil {
		v.Discards = new(q.discards.Discards)
	}
	v.Memory = int64(q.core.Footprint()) + queueFootprint
	v.NextSeq, v.HeadSeq = q.core.NextSeq(), q.core.Head()
	v.ReadyHigh, v.ReadyReturned = q.core.Preferred()
	v.LettersWithoutExchange = q.lettersWithoutExchange()
	v.StuckLetters = q.stuckLetters()
	v.ByPriority = q.core.ByPriority()
	v.NextDelayed, v.LastDelayed = q.core.DelayedBetween()
	if q.led != nil {
		v.Stream, v.ReadError = q.streamState(), q.led.log.ReadError()
		v.Oldest.Message = steady.OfStamp(v.Stream.FirstTime)
	}
	if _, err := q.diskFailure(); err != nil {
		v.ReadError = err.Error()
	}
	now := q.b.clock()
	q.viewAges(&v.QueueState, now)
	q.viewTurnover(&v.QueueState, now)
	q.viewExpiries(&v.QueueState)
	v.IgnoredPrefetch = q.ignoredPrefetch()
	v.Turns = q.turnSigns()
	v.Waits = q.viewWaits(now)
	s := q.core.Stats()
	v.FairKeys = s.FairKeys
	if v.Groups = s.Groups; s.Prepared > 0 {
		v.UndecidedAge = time.Duration(max(now-s.OldestUndecided, 1)) * time.Millisecond
	}
	if v.Consumers > 0 {
		v.Capacity = q.usage.Capacity(now)
	}
	v.LastActive = time.UnixMilli(q.usage.Active)
	if now-q.usage.Active >= idleAfter.Milliseconds() {
		v.State = "idle"
	}
	if q.leader != nil {
		definitions := q.b.state.View()
		for _, p := range q.leader.Progress() {
			if n, there := definitions.NodeNumbered(p.Node); there {
				v.Copies = append(v.Copies, CopyProgress{n.Name, p.Behind, p.Syncing, q.leader.Partial(p.Node)})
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

// queueFootprint is the approximate memory of an empty queue, in bytes.
const queueFootprint = 2 << 10

// sampleLocked fills in s. REQUIRES mu.
func (q *localQueue) sampleLocked(s *QueueSample) {
	s.ID, s.Vhost, s.Name = q.id, q.vhost.name, q.def.Load().Name
	s.Peaks = q.peaks
	q.countsLocked(&s.QueueCounts)
}

// countsLocked fills in c from the state machine. REQUIRES mu.
func (q *localQueue) countsLocked(c *QueueCounts) {
	if q.led != nil {
		q.streamCounts(c)
		c.Paused = oneIf(q.core.Paused())
		return
	}
	s := q.core.Stats()
	*c = QueueCounts{
		Refused: s.Refused, Requeued: s.Requeued, Purged: s.Purged,
		Expired: s.Dead[queue.Expired], Dropped: s.Dead[queue.MaxLen],
		Rejected: s.Dead[queue.Rejected], DeliveryLimited: s.Dead[queue.DeliveryLimit],
		Ready: s.Ready, Unacked: s.Unacked, ReadyBytes: s.ReadyBytes, UnackedBytes: s.UnackedBytes,
		Persistent: s.Persistent, PersistentBytes: s.PersistentBytes, Consumers: s.Consumers,
		Delayed: s.Delayed, Prepared: s.Prepared, WaitingBytes: s.WaitingBytes,
		Backlog: s.Ready, Unattended: s.Ready * oneIf(s.Consumers == 0), Paused: oneIf(q.core.Paused()),
		Keys: s.Keys, Duplicates: s.Duplicates, DecisionsRefused: s.DecisionsRefused,
	}
	if q.onlyDelays() {
		c.Backlog, c.Unattended = 0, 0
	}
	c.Letters, c.LettersBytes = q.core.AllLetters()
	c.Stats[Publish], c.Stats[Ack] = s.Published, s.Acked
	c.Stats[Deliver], c.Stats[DeliverNoAck] = s.Delivered, s.DeliveredNoAck
	c.Stats[Get], c.Stats[GetNoAck], c.Stats[GetEmpty] = s.Got, s.GotNoAck, s.GotNothing
	c.Stats[Redeliver], c.Stats[DiskWrites] = s.Redelivered, s.Logged
	c.Stats.sum()
}

// head caches the timestamp property of a queue's first message. seq is 0 if nothing is cached.
type head struct {
	seq     uint64
	seconds uint64
	has     bool
}

// Heads reads the timestamps of queues' first messages for one API response. A message is read only
// once while it stays first, so listing 50,000 idle queues reads nothing. Reading stops after
// headTime, and later responses fill in the rest. A Heads is not safe for concurrent use.
type Heads struct {
	b    *Broker
	left time.Duration
}

// headTime limits the time that one response spends reading messages.
const headTime = 250 * time.Millisecond

// Heads returns a reader for one API response.
func (b *Broker) Heads() *Heads { return &Heads{b, headTime} }

// Timestamp returns the timestamp property, in unix seconds, of a queue's oldest message, whether it
// is ready or unacknowledged. ok is false if the queue is empty, the message has no timestamp, or the
// time for reading is used up.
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

// Late reports whether the time for reading is used up.
func (h *Heads) Late() bool { return h.left <= 0 }

// first returns the cached head. If the cache is stale and mayRead is set, it also returns the
// position to read, with a reference.
func (q *localQueue) first(mayRead bool) (head, store.Pos) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return head{}, 0
	}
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

// readHead reads a message's timestamp, caches it and releases the reference.
func (q *localQueue) readHead(seq uint64, pos store.Pos) head {
	t := q.b.acquire()
	defer q.b.release(t)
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

// ExchangeSample holds an exchange's identity and message_stats. PublishIn counts the messages that
// channels published directly to it, and PublishOut counts each once per queue reached (management-api
// §8.6). ReturnUnroutable and DropUnroutable count those that reached none.
type ExchangeSample struct {
	Vhost, Name string
	Stats       Counters
}

// VisitQueues calls f for each queue that has changed since the visit that returned cursor, in no
// particular order, until f returns false. It returns the cursor for the next visit. Cursor 0 visits
// every queue that has ever changed; all others are empty and have zero counts. Deleted queues are not
// reported, but their IDs disappear from the definitions.
//
// Each visitor keeps its own cursor. The sample is valid only during the call. One queue is locked at
// a time, and none while f runs. If f returns false, the skipped queues are visited again only after
// their next change.
func (b *Broker) VisitQueues(cursor uint64, f func(*QueueSample) bool) (next uint64) {
	list, next := b.stats.changes.Since(cursor, nil)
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

// VisitExchanges calls f for each exchange that has had a publish, in no particular order, until f
// returns false. The sample is valid only during the call. No lock is held while f runs.
func (b *Broker) VisitExchanges(f func(*ExchangeSample) bool) {
	var s ExchangeSample
	for _, v := range b.allVhosts() {
		for _, x := range v.exchanges.All() {
			s = ExchangeSample{Vhost: v.name, Name: x.Name, Stats: exchangeStats(x)}
			if !f(&s) {
				return
			}
		}
	}
}

// ExchangeStats returns the message_stats of an exchange. They are zero if it does not exist.
func (b *Broker) ExchangeStats(vhost, name string) Counters {
	if v := b.vhost(vhost); v != nil {
		if x := v.exchanges.Find(name); x != nil {
			return exchangeStats(x)
		}
	}
	return Counters{}
}

// ExchangePolicy returns the name of the policy that applies to an exchange, or "".
func (b *Broker) ExchangePolicy(vhost, name string) string {
	v := b.vhost(vhost)
	if v == nil {
		return ""
	}
	return v.exchangePolicy(name)
}

// touchLocked notes a change of the queue's counts. REQUIRES mu.
func (q *localQueue) touchLocked() {
	if q.delays == nil { // a delay queue is in no statistics of queues
		q.b.stats.changes.Touch(&q.change, q)
	}
}

// touch notes a change of the queue's counts that no operation on it has caused.
func (q *localQueue) touch() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.touchLocked()
}

// leaveStats removes a queue that is deleted or has moved from the statistics. REQUIRES mu.
func (q *localQueue) leaveStats() {
	q.b.stats.changes.Forget(&q.change)
	q.b.stats.earliest.Set(q.id, 0, false)
}
