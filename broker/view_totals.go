package broker

import (
	"sync"

	"amqpd/policy"
	"amqpd/queue"
)

// Counter names one of the figures that RabbitMQ calls message_stats
// (management-api §8.9). The value is its place in [Counters].
type Counter uint8

// The counters. Which of them an object has is said at the method that hands
// it out; the others stay 0.
const (
	Publish          Counter = iota // messages published: by a channel, into a queue
	Confirm                         // confirmed to publishers; what was refused is not among them
	ReturnUnroutable                // mandatory, found no queue, given back
	DropUnroutable                  // not mandatory, found no queue
	Deliver                         // pushed to consumers that acknowledge
	DeliverNoAck                    // pushed to consumers that do not
	Get                             // basic.get, to be acknowledged
	GetNoAck                        // basic.get, not to be acknowledged
	GetEmpty                        // basic.get that found nothing
	DeliverGet                      // Deliver + DeliverNoAck + Get + GetNoAck
	Redeliver                       // of DeliverGet, those marked redelivered
	Ack                             // acknowledged
	PublishIn                       // into an exchange
	PublishOut                      // out of an exchange: once for each queue reached
	DiskReads                       // reads of messages from files
	DiskWrites                      // messages written to the log

	NumCounters int = iota // how many there are
)

// counterNames are the keys of message_stats.
var counterNames = [NumCounters]string{
	Publish: "publish", Confirm: "confirm", ReturnUnroutable: "return_unroutable", DropUnroutable: "drop_unroutable",
	Deliver: "deliver", DeliverNoAck: "deliver_no_ack", Get: "get", GetNoAck: "get_no_ack", GetEmpty: "get_empty",
	DeliverGet: "deliver_get", Redeliver: "redeliver", Ack: "ack",
	PublishIn: "publish_in", PublishOut: "publish_out", DiskReads: "disk_reads", DiskWrites: "disk_writes",
}

// String is the counter's key in message_stats, for instance "deliver_no_ack".
func (c Counter) String() string { return counterNames[c] }

// Counters are message_stats at one moment: they only grow over the life of the
// object they belong to. Indexed by [Counter].
type Counters [NumCounters]uint64

// Any tells whether anything was counted: RabbitMQ shows no message_stats
// before that.
func (c *Counters) Any() bool { return *c != Counters{} }

// add adds o to c.
func (c *Counters) add(o *Counters) {
	for i, n := range o {
		c[i] += n
	}
}

// sum sets DeliverGet from its four parts.
func (c *Counters) sum() { c[DeliverGet] = c[Deliver] + c[DeliverNoAck] + c[Get] + c[GetNoAck] }

// since returns how far c has come since was.
func (c *Counters) since(was *Counters) (d Counters) {
	for i := range c {
		d[i] = c[i] - was[i]
	}
	return d
}

// Totals are the figures of a virtual host, or of the node (management-api
// §8.1, §8.8). It is a plain value of numbers.
type Totals struct {
	// Stats has all counters but PublishIn and PublishOut, and for a virtual host
	// not DiskReads. Counts of channels and queues that are gone stay in them.
	Stats Counters

	Ready, Unacked           int64 // messages of all queues
	Letters                  int64 // dead letters that wait in their old queues
	ReadyBytes, UnackedBytes int64 // bytes of their bodies
	Queues                   int   // on the node; of a virtual host those of all nodes
	Consumers                int
	Connections, Channels    int    // open ones
	Received, Sent           uint64 // bytes from and to clients, connections that are gone included

	ReceivedPackets, SentPackets uint64 // reads and writes that took, gone connections included
	PublishedConfirm             uint64 // of Publish, those on channels in confirm mode
}

// Messages is what the queues hold.
func (t *Totals) Messages() int64 { return t.Ready + t.Unacked + t.Letters }

// ledger adds up Totals from differences. Each is noted under the lock of the
// queue or the output that it is of, so nothing is noted twice.
type ledger struct {
	mu sync.Mutex
	t  Totals // guarded by mu
}

// Totals are the node's totals now. It costs a short look at every connection
// and at each queue that changed since the last call.
func (b *Broker) Totals() Totals {
	b.updateTotals()
	t := b.ledger.read()
	s := b.store.Stats()
	t.Stats[DiskReads] = s.DiskReads
	t.Queues = b.state.View().LedBy(b.id)
	return t
}

// VhostTotals are a virtual host's totals as of the last call of Totals, or of
// itself with fresh set; false: there is no such virtual host. A caller that
// wants many calls Totals once.
func (b *Broker) VhostTotals(name string, fresh bool) (Totals, bool) {
	v := b.vhost(name)
	if v == nil {
		return Totals{}, false
	}
	if fresh {
		b.updateTotals()
	}
	t := v.ledger.read()
	t.Queues = b.state.View().QueueCount(name)
	return t, true
}

// read returns the totals with their sums.
func (l *ledger) read() Totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.t
	t.Stats.sum()
	return t
}

// add notes differences.
func (l *ledger) add(d *Totals) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.t.Add(d)
}

// Add adds d to t.
func (t *Totals) Add(d *Totals) {
	t.Stats.add(&d.Stats)
	t.Ready, t.Unacked = t.Ready+d.Ready, t.Unacked+d.Unacked
	t.Letters += d.Letters
	t.ReadyBytes, t.UnackedBytes = t.ReadyBytes+d.ReadyBytes, t.UnackedBytes+d.UnackedBytes
	t.Queues, t.Consumers = t.Queues+d.Queues, t.Consumers+d.Consumers
	t.Connections, t.Channels = t.Connections+d.Connections, t.Channels+d.Channels
	t.Received, t.Sent = t.Received+d.Received, t.Sent+d.Sent
	t.ReceivedPackets, t.SentPackets = t.ReceivedPackets+d.ReceivedPackets, t.SentPackets+d.SentPackets
	t.PublishedConfirm += d.PublishedConfirm
}

// totalsCursor is what updateTotals remembers between two runs.
type totalsCursor struct {
	mu     sync.Mutex // held during one; first of all locks that it takes
	cursor uint64
	queues []*localQueue // working memory
}

// updateTotals brings the ledgers up to date: queues that changed, and all
// connections.
func (b *Broker) updateTotals() {
	s := &b.totalsCursor
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues, s.cursor = b.changes.since(s.cursor, s.queues[:0])
	for i, q := range s.queues {
		q.mu.Lock()
		q.noteLocked()
		q.mu.Unlock()
		s.queues[i] = nil
	}
	live := map[*vhost]*Totals{}
	for _, c := range b.connections() {
		if v, channels := c.note(); v != nil {
			t := live[v]
			if t == nil {
				t = &Totals{}
				live[v] = t
			}
			t.Connections++
			t.Channels += channels
		}
	}
	b.setLive(live)
}

// setLive notes how many connections and channels there are.
func (b *Broker) setLive(live map[*vhost]*Totals) {
	var connections, channels int
	for _, v := range b.allVhosts() {
		var t Totals
		if have := live[v]; have != nil {
			t = *have
		}
		connections, channels = connections+t.Connections, channels+t.Channels
		v.ledger.mu.Lock()
		v.ledger.t.Connections, v.ledger.t.Channels = t.Connections, t.Channels
		v.ledger.mu.Unlock()
	}
	b.ledger.mu.Lock()
	b.ledger.t.Connections, b.ledger.t.Channels = connections, channels
	b.ledger.mu.Unlock()
}

// The fates of messages that die in a queue, in RabbitMQ's words.
const (
	DeadLettersDisabled    = "disabled"      // they are dropped
	DeadLettersAtMostOnce  = "at_most_once"  // they are published once more
	DeadLettersAtLeastOnce = "at_least_once" // and kept until that is confirmed
)

// KindTotals are the figures of all queues of one kind, counters of queues that are gone
// included. Messages that died are divided by what became of their dead letter; all else
// is with those of DeadLettersDisabled.
type KindTotals struct {
	Kind        string // "classic", "quorum"
	DeadLetters string // DeadLettersDisabled and so on
	QueueCounts
}

// kindSlots are the combinations there are, in the order of views.
var kindSlots = [...]struct {
	kind        policy.Kind
	deadLetters string
}{
	{policy.Classic, DeadLettersDisabled}, {policy.Classic, DeadLettersAtMostOnce},
	{policy.Quorum, DeadLettersDisabled}, {policy.Quorum, DeadLettersAtMostOnce}, {policy.Quorum, DeadLettersAtLeastOnce},
}

// kindLedger adds up KindTotals from differences.
type kindLedger struct {
	mu     sync.Mutex
	totals [len(kindSlots)]QueueCounts // guarded by mu
}

// KindTotals are the totals by kind of queue as of the last call of Totals.
func (b *Broker) KindTotals() []KindTotals {
	l := &b.kinds
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]KindTotals, len(kindSlots))
	for i, slot := range kindSlots {
		list[i] = KindTotals{slot.kind.String(), slot.deadLetters, l.totals[i]}
		list[i].Stats.sum()
	}
	return list
}

// note adds what a queue has done between was and now. Deaths among it are those that
// made no dead letter.
func (l *kindLedger) note(kind policy.Kind, now, was *QueueCounts) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.totals[kindSlot(kind, DeadLettersDisabled)].move(now, was)
}

// kindSlot finds a combination; a kind that is not there counts as the first.
func kindSlot(kind policy.Kind, deadLetters string) int {
	for i, slot := range kindSlots {
		if slot.kind == kind && slot.deadLetters == deadLetters {
			return i
		}
	}
	return 0
}

// noteLetters counts messages of a queue that died and go to its dead-letter exchange.
// Where that is not there, they are dropped. REQUIRES q.mu.
func (l *kindLedger) noteLetters(q *localQueue, letters []queue.Dead) {
	fate := DeadLettersAtLeastOnce
	if !q.letters.atLeastOnce {
		fate = DeadLettersAtMostOnce
		if _, there := q.vhost.router.Exchange(q.letters.exchange); !there {
			fate = DeadLettersDisabled
		}
	}
	var died QueueCounts
	for i := range letters {
		*died.deaths(letters[i].Reason)++
		q.lettered[letters[i].Reason]++
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.totals[kindSlot(q.kind, fate)].Add(&died)
}

// deaths is the counter of messages that died for a reason.
func (c *QueueCounts) deaths(why queue.Reason) *uint64 {
	switch why {
	case queue.Expired:
		return &c.Expired
	case queue.MaxLen:
		return &c.Dropped
	case queue.DeliveryLimit:
		return &c.DeliveryLimited
	}
	return &c.Rejected
}

// move adds now - was.
func (c *QueueCounts) move(now, was *QueueCounts) {
	d := now.Stats.since(&was.Stats)
	c.Stats.add(&d)
	c.Refused += now.Refused - was.Refused
	c.Requeued += now.Requeued - was.Requeued
	c.Purged += now.Purged - was.Purged
	c.Expired += now.Expired - was.Expired
	c.Dropped += now.Dropped - was.Dropped
	c.Rejected += now.Rejected - was.Rejected
	c.DeliveryLimited += now.DeliveryLimited - was.DeliveryLimited
	c.Ready += now.Ready - was.Ready
	c.Unacked += now.Unacked - was.Unacked
	c.ReadyBytes += now.ReadyBytes - was.ReadyBytes
	c.UnackedBytes += now.UnackedBytes - was.UnackedBytes
	c.Persistent += now.Persistent - was.Persistent
	c.PersistentBytes += now.PersistentBytes - was.PersistentBytes
	c.Consumers += now.Consumers - was.Consumers
	c.Letters += now.Letters - was.Letters
	c.LettersBytes += now.LettersBytes - was.LettersBytes
}

// Add adds o to c.
func (c *QueueCounts) Add(o *QueueCounts) { c.move(o, &QueueCounts{}) }

// noteLocked adds what changed in the queue since the last time to the ledgers.
// Channels note publishes themselves. REQUIRES mu.
func (q *localQueue) noteLocked() {
	if q.noted == nil {
		q.noted = &QueueCounts{}
	}
	var now QueueCounts
	q.countsLocked(&now)
	if q.moved { // the node that leads it now counts what it holds
		now = now.past()
	}
	for why, n := range q.lettered { // kinds.noteLetters has counted them
		*now.deaths(queue.Reason(why)) -= n
	}
	was := q.noted
	d := Totals{
		Ready: int64(now.Ready - was.Ready), Unacked: int64(now.Unacked - was.Unacked),
		Letters:    int64(now.Letters - was.Letters),
		ReadyBytes: now.ReadyBytes - was.ReadyBytes, UnackedBytes: now.UnackedBytes - was.UnackedBytes,
		Consumers: now.Consumers - was.Consumers,
	}
	d.Stats = now.Stats.since(&was.Stats)
	d.Stats[Publish] = 0
	q.b.kinds.note(q.kind, &now, was)
	*was = now
	q.vhost.ledger.add(&d)
	q.b.ledger.add(&d)
}

// noted is what of a connection's bytes and packets the ledgers have; guarded
// by output.mu.
type noted struct{ received, sent, reads, writes uint64 }

// note adds what the connection and its channels did since the last time to the
// ledgers. It returns the virtual host, nil before the connection is open, and
// how many channels there are.
func (c *conn) note() (v *vhost, channels int) {
	s := c.session.Load()
	if s == nil || c.relayed {
		return nil, 0
	}
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for _, ch := range c.open {
		ch.noteLocked(s.in)
	}
	now := noted{uint64(c.received.Load()), uint64(c.out.written.Load()), c.reads.Load(), c.out.writes.Load()}
	was := c.noted
	c.noted = now
	d := Totals{
		Received: now.received - was.received, Sent: now.sent - was.sent,
		ReceivedPackets: now.reads - was.reads, SentPackets: now.writes - was.writes,
	}
	s.in.ledger.add(&d)
	c.b.ledger.add(&d)
	return s.in, len(c.open)
}

// closeViews notes what the channels did, which are gone.
func (c *conn) closeViews() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for _, ch := range c.open {
		ch.noteLocked(c.vhost)
	}
	c.open = nil
}

// channelNotes are the counters of a channel that the ledgers take from
// channels; the others they take from queues, where the work is done.
var channelNotes = [...]Counter{Publish, Confirm, ReturnUnroutable, DropUnroutable}

// noteLocked adds what the channel did since the last time to the ledgers.
// REQUIRES output.mu.
func (ch *channel) noteLocked(v *vhost) {
	now := ch.countsLocked()
	if now == ch.noted {
		return
	}
	ch.activeAt = ch.c.b.clock()
	var d Totals
	for _, i := range channelNotes {
		d.Stats[i] = now[i] - ch.noted[i]
	}
	ch.noted = now
	confirm := ch.published.confirm.Load()
	d.PublishedConfirm = confirm - ch.notedConfirm
	ch.notedConfirm = confirm
	if d.Stats.Any() {
		v.ledger.add(&d)
		ch.c.b.ledger.add(&d)
	}
}
