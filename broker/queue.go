package broker

import (
	"sync"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/mirror"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// queueRef is a queue as every node knows it: its definition, and the way to it.
// Routes and bindings lead to it; it stays the same while the queue is there.
type queueRef struct {
	vhost *vhost
	id    uint64
	name  string
	kind  policy.Kind
	// durable: the definition outlives the node, and so do the messages that keeps
	// tells of.
	durable    bool
	autoDelete bool
	// singleActive: one consumer at a time is served.
	singleActive bool
	exclusive    *conn                      // the owner of an exclusive queue, nil otherwise
	def          atomic.Pointer[meta.Queue] // replaced when arguments change
	found        atomic.Pointer[found]      // its policies, as they were found last; never nil

	local  atomic.Pointer[localQueue] // see here
	copied atomic.Bool                // several nodes have it, or are to: all messages go to the log
	place  atomic.Pointer[place]      // nil on a node that runs alone
	via    atomic.Pointer[forwarder]  // who holds what is published to it, see forward_reroute.go; nil: nobody
}

// place is where a queue is.
type place struct {
	node string // ID of the node that leads it, or will when it is back
	led  bool   // the node is there
}

// newQueueRef is the way to a queue. owner is the connection of an exclusive one.
func newQueueRef(v *vhost, d *meta.Queue, f *found, owner *conn) *queueRef {
	s, _ := policy.Resolve(kindOf(d.Arguments), d.Arguments, nil, nil) // no policy says any of this
	r := &queueRef{
		vhost: v, id: d.ID, name: d.Name, kind: s.Kind, durable: d.Durable, autoDelete: d.AutoDelete,
		singleActive: s.SingleActiveConsumer, exclusive: owner,
	}
	r.def.Store(d)
	r.found.Store(f)
	return r
}

// here is the queue itself, nil where another node has it.
func (r *queueRef) here() *localQueue { return r.local.Load() }

// only is the queue for what can be done on its own node alone.
func (r *queueRef) only(id amqp.MethodID) (*localQueue, error) {
	if q := r.here(); q != nil {
		return q, nil
	}
	return nil, amqp.PreconditionFailed(id, "%s is on node '%s'", r.resource(), r.vhost.b.nodeNamed(r.home().node))
}

// home is where the queue is if another node has it.
func (r *queueRef) home() place {
	if p := r.place.Load(); p != nil {
		return *p
	}
	return place{}
}

// resource names the queue as error texts do.
func (r *queueRef) resource() string { return resource("queue", r.vhost.name, r.name) }

// keeps tells whether a message outlives the node in the queue. A quorum queue keeps
// all of them, whatever their delivery mode, and so does one with copies.
func (r *queueRef) keeps(m *batchMessage) bool {
	return r.durable && (m.persistent || r.kind == policy.Quorum) || r.copied.Load()
}

// lockedFor tells whether it is another connection's exclusive queue.
func (r *queueRef) lockedFor(c *conn) bool { return r.def.Load().Exclusive && r.exclusive != c }

// localQueue is a queue whose messages are on this node: the state machine of
// package queue under a mutex, and what its effects need. Channels, the
// management API and dead-lettering use it only through its methods.
type localQueue struct {
	*queueRef
	b      *Broker
	counts bool // deliveries carry x-delivery-count (quorum)

	mu      sync.Mutex
	core    *queue.Queue               // guarded by mu
	letters letterTarget               // guarded by mu: where dead letters go now
	waiting map[uint64]*waitingLetters // guarded by mu: dead letters that wait, by the queue that they wait for
	mending *mending                   // guarded by mu: messages that other nodes are asked for; nil: none
	behind  []*consumer                // guarded by mu: get more when what was chosen for them is written
	// publishing: what is chosen for consumers is a bounded part of what was published,
	// so they take all of it; guarded by mu.
	publishing bool
	armed      int64 // guarded by mu: when timer is due, unix ms; 0 not set
	seal       *seal // guarded by mu: uses that have to wait, see shut; nil: none
	doomed     use   // guarded by mu: what a deletion that is being decided forbids
	gone       bool  // guarded by mu: deleted, or about to be emptied; every operation refuses
	moved      bool  // guarded by mu: it is gone because another node leads it
	expects    bool  // guarded by mu: older messages are on their way from a forwarder
	dying      bool  // guarded by mu: expired, and in some batch's list of those to delete

	timer timer // when a message or the queue itself may expire

	leader      *mirror.Leader // guarded by mu: keeps the copies on other nodes up to date; nil: there are none
	took        uint64         // entries before it may have been delivered by who led before
	older       uint64         // entries before it were in the queue before it was here, or before this start
	leaderArmed int64          // guarded by mu: when leaderTimer is due, unix ms; 0 not set
	leaderTimer timer          // when leader has something to do

	inForce inForce // guarded by mu
	usage   usage   // guarded by mu

	change changeLink
	noted  *QueueCounts // guarded by mu: what the ledgers have; nil: nothing
	// lettered counts, by reason, what died here and went to the dead-letter exchange.
	// Guarded by mu.
	lettered [queue.Reasons]uint64
	head     head // guarded by mu: what readers of Heads found
}

// newLocalQueue is the queue that r leads to, on this node, with what core has.
func newLocalQueue(r *queueRef, core *queue.Queue) *localQueue {
	b := r.vhost.b
	s, policies := r.settings()
	q := &localQueue{
		queueRef: r, b: b, counts: s.Kind == policy.Quorum,
		core: core, letters: newLetterTarget(s),
		inForce: policies, usage: usage{active: b.clock()},
	}
	q.timer.run, q.leaderTimer.run = q.tick, q.tickLeader
	return q
}

// begin starts the clock of x-expires.
func (q *localQueue) begin() {
	now := q.b.clock()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.core.Touch(now)
	q.arm(now)
}

// publish enqueues the chain of messages that starts at link first.
func (q *localQueue) publish(t *batch, first int32) {
	q.lockFor(t.use)
	q.publishLocked(t, first)
	q.mu.Unlock()
}

// publishLocked is publish for a caller that holds mu (a transaction).
func (q *localQueue) publishLocked(t *batch, first int32) {
	if q.gone {
		if q.moved {
			t.sendOn(q.queueRef, first)
		}
		return
	}
	q.publishing = true
	octets := 0
	for i := first; i >= 0; i = t.links[i].next {
		m := &t.msgs[t.links[i].msg]
		q.publishOne(t, m)
		if octets += len(m.body) + deliverOverhead; octets >= outputHigh {
			t.performDeliveries(q)
			octets = 0
		}
	}
	q.publishing = false
	t.perform(q)
	if q.leader != nil {
		t.awaitCopies(q, first)
	}
}

// publishOne enqueues m or hands it straight to a consumer. REQUIRES mu.
func (q *localQueue) publishOne(t *batch, m *batchMessage) {
	m.routed = true
	if q.leader != nil && !m.durable {
		q.publishLate(t, m)
		return
	}
	size := uint32(len(m.body))
	if m.ttl < 0 && !m.again {
		if c := q.core.PassThrough(t.now, size); c != nil {
			if len(t.fx.Deliver) > 0 {
				t.performDeliveries(q)
			}
			t.passThrough(q, c.Owner.(*consumer), m)
			if m.letter != nil {
				m.letter.took(q.id)
			}
			return
		}
	}
	t.unlock() // the log's lock is never taken with an output locked
	t.place(m)
	logged := len(t.fx.Persist)
	outcome := q.core.Publish(t.now, queue.Message{
		Pos: m.pos, TTL: m.ttl, Size: size, Priority: m.priority, Persistent: q.keeps(m),
		Elsewhere: m.elsewhere, Redelivered: m.again,
	}, &t.fx)
	m.refused = m.refused || outcome != queue.Accepted
	m.logged = m.logged || len(t.fx.Persist) > logged
	if outcome != queue.Refused {
		t.lease(m)
		if m.letter != nil {
			m.letter.took(q.id)
		}
	}
}

// settle applies a settlement to deliveries that sources of this queue have.
func (q *localQueue) settle(t *batch, parts []settled, how queue.Settlement) {
	for i := range parts {
		t.holders = append(t.holders, queue.Held{Consumer: parts[i].src.consumer.core(), Ranges: parts[i].ranges})
	}
	q.lockFor(toPublish)
	q.settleLocked(t, t.holders, how)
	q.mu.Unlock()
	t.holders = emptied(t.holders)
}

// settleLocked is settle for a caller that holds mu (a transaction).
func (q *localQueue) settleLocked(t *batch, held []queue.Held, how queue.Settlement) {
	if q.gone {
		return
	}
	q.core.SettleAll(t.now, held, how, &t.fx)
	t.perform(q)
}

// subscribe adds a consumer and calls added, before the first delivery to it.
func (q *localQueue) subscribe(t *batch, c *consumer, added func()) error {
	q.lockFor(toSubscribe)
	defer q.mu.Unlock()
	if q.gone {
		return errQueueGone
	}
	if n := q.core.Ready(); n > 0 {
		c.typical = max(c.typical, int(q.core.ReadyBytes()/int64(n)))
	}
	if err := q.core.Subscribe(t.now, &c.Consumer, &t.fx); err != nil {
		return err
	}
	added()
	t.perform(q)
	return nil
}

// wake tries again to deliver to a consumer that may have room.
func (q *localQueue) wake(t *batch, c *consumer) {
	q.mu.Lock()
	if !q.gone {
		q.core.Wake(t.now, &c.Consumer, &t.fx)
		t.perform(q)
	}
	q.mu.Unlock()
}

// get takes one message for basic.get and calls found with it, under the
// queue's lock, then the next ones as long as found refuses them. It reports
// whether there was one.
func (q *localQueue) get(t *batch, noAck bool, found func(d queue.Delivery, remaining int) bool) bool {
	q.lockFor(toTouch)
	defer q.mu.Unlock()
	if q.gone {
		return false
	}
	done := false
	for !done {
		d, ok := q.core.Get(t.now, noAck, &t.fx)
		if q.leader != nil {
			if !ok {
				d, ok = q.getHeld(t, noAck)
			}
			if q.gone { // meanwhile; its core may be a copy's by now
				return false
			}
			d.Redelivered = d.Redelivered || t.b.isolated()
		}
		if !ok {
			break
		}
		if done = found(d, q.core.Ready()); done && d.Stays {
			q.core.Remove([]store.Range{{From: d.Seq, To: d.Seq}}, &t.fx)
		}
	}
	t.perform(q)
	return done
}

// withhold takes ready messages away from consumers, see queue.Withhold, to move them to other queues. Those
// that may be there already are marked from then on.
func (q *localQueue) withhold(t *batch, picks []pick) (taken []pick) {
	seqs := make([]uint64, len(picks))
	for i := range picks {
		seqs[i] = picks[i].Seq
	}
	taken = picks[:0]
	q.lockFor(toTouch)
	defer q.mu.Unlock()
	if q.gone {
		return nil
	}
	q.core.Touch(t.now) // as basic.get does: it is in use
	seqs = q.core.Withhold(t.now, seqs)
	for _, p := range picks {
		if len(seqs) == 0 || seqs[0] != p.Seq {
			t.released = append(t.released, p.Pos)
			continue
		}
		seqs = seqs[1:]
		p.again = q.sentBefore(p.Seq, p.redelivered() || p.Seq < q.took)
		q.core.Depart(p.Seq)
		taken = append(taken, p)
	}
	t.perform(q)
	return taken
}

// endWithheld settles withheld messages that are elsewhere now, and gives others
// back to consumers, those with the mark that some queue may have.
func (q *localQueue) endWithheld(t *batch, gone, back, marked []store.Range) {
	q.lockFor(toPublish)
	defer q.mu.Unlock()
	if q.gone {
		return
	}
	q.core.Remove(gone, &t.fx)
	q.core.Mark(marked, &t.fx)
	q.core.Reinstate(t.now, back, &t.fx)
	t.perform(q)
}

// purge drops the ready messages and returns how many there were, when they are gone
// from this node for good.
func (q *localQueue) purge(t *batch) int {
	n := q.purgeNow(t)
	if n > 0 && q.durable {
		q.b.awaitDurable(q.b.store.End())
	}
	return n
}

func (q *localQueue) purgeNow(t *batch) int {
	q.lockFor(toTouch)
	defer q.mu.Unlock()
	if q.gone {
		return 0
	}
	n := q.core.Purge(t.now, &t.fx) + q.purgeMending(t)
	t.perform(q)
	return n
}

// remove ends the queue: its messages are dropped, its consumers returned so
// that the caller can tell them.
func (q *localQueue) remove(t *batch) (ready int, consumers []*consumer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.core.Deleted() {
		return 0, nil
	}
	ready = q.core.Delete(t.now, &t.fx)
	for _, c := range t.fx.Cancelled {
		consumers = append(consumers, c.Owner.(*consumer))
	}
	t.perform(q)
	if q.durable || q.leader != nil {
		q.b.store.DropQueue(q.core.ID())
	}
	q.endLeader(t)
	q.dropLetters(t)
	q.dropMending()
	q.noteLocked()
	q.b.changes.forget(q)
	q.gone = true
	q.b.timers.cancel(&q.timer)
	return ready, consumers
}

// configure applies new policies, or arguments, to a running queue.
func (q *localQueue) configure(t *batch) {
	for again := true; again; {
		d, f := q.def.Load(), q.found.Load()
		s, policies := settingsOf(d, f)
		q.mu.Lock()
		again = !q.gone && (d != q.def.Load() || f != q.found.Load())
		if !q.gone && !again {
			q.inForce, q.letters = policies, newLetterTarget(s)
			q.core.Configure(t.now, s, &t.fx)
			if q.leader != nil {
				q.setSync(t)
			}
			t.perform(q)
		}
		q.mu.Unlock()
	}
}

// park counts n more messages, and bytes, that wait. REQUIRES mu.
func (q *localQueue) park(n int, octets int64) {
	q.core.Park(n, octets)
	q.b.lettersWaiting.Add(int64(n))
	q.b.changes.touch(q)
}

// extent is the number that the next message gets, and how many there are now.
func (q *localQueue) extent() (next uint64, messages int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.NextSeq(), int64(q.core.Ready() + q.core.Unacked())
}

// counters returns how many messages are ready, and consumers there are.
func (q *localQueue) counters() (ready, consumers int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.Ready(), q.core.Consumers()
}

// declared returns what declare-ok reports, and restarts x-expires; alive is
// false for a queue that is deleted.
func (q *localQueue) declared(now int64) (ready, consumers int, alive bool) {
	q.lockFor(toTouch)
	defer q.mu.Unlock()
	if q.gone {
		return 0, 0, false
	}
	q.core.Touch(now)
	q.arm(now)
	return q.core.Ready(), q.core.Consumers(), true
}

// arm sets the timer to the state machine's next deadline, if that is
// earlier than the one there is; one that comes too early makes the next. A
// deadline that is over is now: other queues are due before. REQUIRES mu.
func (q *localQueue) arm(now int64) {
	at := q.core.Deadline()
	if at == 0 || q.dying {
		return
	}
	if at = max(at, now); q.armed != 0 && q.armed <= at {
		return
	}
	q.armed = at
	q.b.timers.set(&q.timer, at)
}

// tick runs when a message or the queue itself may have expired.
func (q *localQueue) tick(t *batch) {
	q.mu.Lock()
	q.armed = 0
	if !q.gone {
		q.core.Tick(t.now, &t.fx)
		t.perform(q)
	}
	q.mu.Unlock()
	if len(t.dead) > 0 {
		q.b.store.Throttle()
	}
	t.publishLetters()
}

// usage says when a queue did something and how much of the time messages had to
// wait for consumers. It is noted once per operation.
type usage struct {
	active  int64 // unix ms of the last operation, its start for none
	waited  int64 // ms in which there were both messages and consumers, up to since
	since   int64 // unix ms
	waiting bool  // there have been both since then

	// The window that capacity is about began at from, when waited was before.
	from, before int64
	last         float64 // capacity of the window that ended last
}

// usageWindow is the least time that a capacity is about, ms.
const usageWindow = 5000

// note says that an operation ended at now, and whether it leaves messages that
// wait although there are consumers.
func (u *usage) note(now int64, waiting bool) {
	u.settle(now)
	u.active, u.waiting = now, waiting
}

// settle brings waited up to now.
func (u *usage) settle(now int64) {
	if u.waiting {
		u.waited += max(now-u.since, 0)
	}
	u.since = now
}

// capacity is the share of the time in which a message could have been delivered
// at once, over the last window, which ends now if it was long enough.
func (u *usage) capacity(now int64) float64 {
	u.settle(now)
	if u.from == 0 {
		u.from, u.before, u.last = now, u.waited, 1
		if u.waiting {
			u.last = 0
		}
		return u.last
	}
	if span := now - u.from; span >= usageWindow {
		u.last = 1 - min(float64(u.waited-u.before)/float64(span), 1)
		u.from, u.before = now, u.waited
	}
	return u.last
}
