package queue

import (
	"errors"

	"amqpd/internal/plumbing/linkedlist"
	"amqpd/internal/policy"
	"amqpd/queue/way"
	"amqpd/store"
)

// Errors returned by Subscribe.
var (
	// ErrExclusive means that an exclusive consumer conflicts with another consumer. The broker
	// answers with 403 (amqp-behaviour §5.4).
	ErrExclusive = errors.New("queue in exclusive use")
	// ErrDeleted means that the queue was deleted after the caller looked it up and before it took the
	// lock.
	ErrDeleted = errors.New("queue is deleted")
)

// Queue is the state of one queue. It is not safe for concurrent use: the broker calls it under a
// per-queue mutex, performs the Effects, and never calls it from a Gate.
//
// All times are Unix milliseconds. If the clock goes backwards, deadlines are late by the same amount.
type Queue struct {
	id           uint64
	durable      bool
	deleted      bool
	delaysAll    bool // see DelayAll
	singleActive bool // only one consumer at a time gets messages

	twoPriorities bool  // see policy.Settings
	strict        bool  // see policy.Settings.StrictPriorities
	preempts      bool  // see policy.Settings.ActivePreempts
	turn          uint8 // position in the cycle of high and normal messages; see highTurns

	kind    *kind // element of kinds
	rules   rules
	ring    ring
	tables  *tables  // nil until an entry has details
	summary *summary // nil unless a scan has left one
	source  Source   // or nil
	rate    *rate    // nil without a delivery rate
	stall   stall
	tickDue bool // for Verify: the stall is over, and Loaded has left the deliveries to a Tick

	// The work that earlier steps have left; see step.go.
	unfinished bool     // see Unfinished
	shedding   bool     // dropOverflow has run out of budget
	arrears    *arrears // nil until it is needed

	readyBytes   int64 // total body size of ready messages
	unackedBytes int64 // total body size of unacknowledged messages, excluding dead-lettered ones
	loggedCount  int   // entries listed in Persist and not yet in Settled
	loggedBytes  int64
	horizon      uint64 // last value of Effects.Delivered
	handed       uint64 // one past the last delivered entry that is unlogged or was logged as delivered
	reached      uint64 // one past the last delivered entry; see undoDeliveries
	passed       uint64 // ring.next at the last delivery of a message that never became an entry
	stepped      bool   // see LimitSteps
	limitsLater  bool   // see DeferLimits
	limitsDue    bool   // the limits may be exceeded, so EnforceLimits must check
	deadlines    bool   // some entry has had a deadline since the ring was last empty

	// State of a replicated queue; see mirrored.go.
	logAll           bool
	hasReleased      bool // an entry may have flagReleased
	suspended        bool // see Suspend
	keepsDeadLetters bool
	ceiling          uint64 // entries at or above it are not delivered
	seen             uint64 // entries below it are delivered as redelivered
	taken            uint64 // see Taken

	departed        uint64 // see Depart
	firstLed        uint64 // the first sequence number of this leader
	deadLetters     int    // number of dead-lettered entries; see KeepLetters
	deadLetterBytes int64  // their total body size

	rotation  rotation                   // decides which consumer is served next
	consumers linkedlist.List[*Consumer] // all consumers, oldest first
	exclusive *Consumer                  // the exclusive consumer, or nil
	active    *Consumer                  // the single active consumer, or nil
	asking    *Consumer                  // first of the consumers that wait for a Report, or nil
	idleSince int64                      // time of last use, for x-expires; 0 if unknown

	counts Counts
}

// rules holds the settings that Configure can change.
type rules struct {
	ttl            int64 // in ms; -1 means none
	expires        int64 // in ms; -1 means none
	maxLength      int64 // -1 means no limit
	maxBytes       int64 // -1 means no limit
	deliveryLimit  int64 // -1 means no limit
	limited        bool  // maxLength or maxBytes is set
	rejects        bool  // a full queue refuses publishes instead of dropping its head
	rejectsToDLX   bool  // refused messages are also dead-lettered
	deadLetter     bool  // there is a dead-letter exchange
	listsLeft      bool  // see Effects.Left
	listsAcked     bool
	freeReturns    bool // this and the next three are as in policy.Settings
	countsReturns  bool
	releasesCount  bool
	returnsGoFirst bool
	*detailRules
}

func (k *kind) rules(s *policy.Settings) rules {
	r := rules{
		ttl: s.MessageTTL, expires: s.Expires, maxLength: s.MaxLength, maxBytes: s.MaxBytes,
		deliveryLimit: -1, deadLetter: s.DeadLetter, listsLeft: s.BinKeeps != policy.KeepsNothing, listsAcked: s.BinKeeps == policy.KeepsAll,
		freeReturns: s.FreeReturns, countsReturns: s.CountsReturns, releasesCount: s.ReleasesCount, returnsGoFirst: s.ReturnsGoFirst,
		detailRules: newDetailRules(s),
	}
	if k.moves || s.Retry.On {
		r.deliveryLimit = min(s.DeliveryLimit, 1<<16-2) // entry.deliveries has 16 bits
	}
	r.limited = r.maxLength >= 0 || r.maxBytes >= 0
	switch s.Overflow {
	case policy.RejectPublish:
		r.rejects = r.limited
	case policy.RejectPublishDLX:
		r.rejects = r.limited && k.refusesToDLX
		r.rejectsToDLX = r.rejects && r.deadLetter
	}
	return r
}

// New returns an empty queue. id identifies the queue in the store, and durable says whether
// persistent messages are logged. The settings of type, priorities and single active consumer are
// fixed; Configure can change the others. The caller then calls Restore if there are recovered entries,
// and Touch to start the x-expires timer.
//
// New panics if Keeps is false for the kind.
func New(id uint64, durable bool, s policy.Settings) *Queue {
	if !Keeps(s.Kind) {
		panic("BUG: queue: a " + s.Kind.String() + " queue is not kept by this package")
	}
	q := &Queue{id: id, durable: durable, kind: &kinds[s.Kind], singleActive: s.SingleActiveConsumer, ceiling: NoCeiling}
	q.twoPriorities, q.preempts = s.TwoPriorities && q.kind.moves, s.ActivePreempts
	q.rules = q.kind.rules(&s)
	q.setRate(0, s.DeliveryRate)
	q.ring.next = 1
	q.strict = s.StrictPriorities && q.kind.moves
	n := q.kind.levels
	if q.strict {
		n = strictLevels
	}
	if q.kind.priorities {
		n = int(s.MaxPriority) + 1
	}
	if n > 1 {
		q.ring.levels = newLevels(n)
	}
	return q
}

// Restore adds entries recovered from the store, which must be in Seq order, and sets the next Seq to
// use. Each entry owns one reference to its Pos. Restore does not retain the slice.
//
// It must be called before any other operation, and may be called repeatedly to load a long queue in
// batches. A follower also uses it to receive entries. Limits apply from the next operation on; call
// Configure to apply them immediately.
func (q *Queue) Restore(entries []store.Entry, next uint64) {
	if q.delaysAll {
		q.tables.built = false
	}
	for i := range entries {
		r := &entries[i]
		if r.Seq < q.ring.next {
			panic("BUG: queue: recovered entries are not in order")
		}
		if i == 0 || r.Seq != q.ring.next || r.Seq&slotMask == 0 { // no jump is needed after a ready entry in the same chunk
			q.ring.jump(r.Seq)
		}
		detailed := r.Due != 0 || r.Group|r.About != 0 || r.Key != noKey
		if detailed {
			q.useTables(0)
			q.tables.built, q.tables.fair = false, nil
			if isNote(r) {
				q.pushNote(r)
				continue
			}
		}
		e := q.ring.push(q.restoredLevel(r.Priority), true)
		if e.restore(r); detailed {
			q.ring.setDetails(r)
		}
		q.readyBytes += int64(e.size)
		q.loggedCount++
		q.loggedBytes += int64(e.size)
		q.deadlines = q.deadlines || e.expiry != 0
	}
	q.ring.jump(max(q.ring.next, next))
}

// Configure applies changed settings (amqp-behaviour §9.1). Length limits are enforced immediately, a
// changed x-expires restarts its timer, and a new TTL applies only to messages enqueued afterwards.
func (q *Queue) Configure(now int64, s policy.Settings, fx *Effects) {
	if q.deleted {
		return
	}
	before, heldBack := q.rules, q.Throttled() || q.isFair()
	q.rules = q.kind.rules(&s)
	if before.fairBy != q.rules.fairBy && q.tables != nil && q.tables.built { // a former replica has had no word of earlier changes
		q.distrustKeys()
	}
	q.Begin(now, fx)
	q.setRate(now, s.DeliveryRate)
	q.reviewFairness()
	q.reviewExcess(fx)
	q.firstDisconnected().shorten(q.rules.disconnectedTimeout)
	if q.rules.expires != before.expires {
		q.Touch(now)
	}
	q.expireHeads(now, fx)
	if q.dropOverflow(fx) {
		q.expireHeads(now, fx)
	}
	if heldBack {
		q.dispatch(now, fx)
	}
}

// Message describes a message offered to a queue. Publish takes over one reference to Pos.
type Message struct {
	Pos         store.Pos // position in the message store
	TTL         int64     // expiration property in ms; -1 means none
	Size        uint32    // body size in bytes
	Priority    uint8     // priority property; 0 if absent
	HasPriority bool      // it has that property
	Persistent  bool      // delivery mode 2
	Redelivered bool      // it may have been delivered before it reached this Queue
	Elsewhere   bool      // the sender keeps it if it is refused, so it is not dead-lettered here
	Admitted    bool      // a Trial has accepted it, so a full queue does not refuse it
	Way         way.Way   // how it comes, which decides how each rule applies
	Deliveries  uint16    // times that it was requeued before it left the queue
	Waited      uint32    // ms of its TTL that passed before it reached the queue

	// Remembered means that it is no message, but a key from a backup. Role is then its outcome, and Due its expiry.
	Remembered bool
	Role       Role      // anything but Plain needs a Key
	Due        int64     // Unix ms before which it is not delivered; 0 means none
	Group      uint64    // hash of its group, or of its key in a fair queue; 0 means none
	Key        store.Key // hash of its key or ID; the zero value means none
}

// passesLimits reports whether a full queue keeps the message as an excess.
func (m *Message) passesLimits() bool { return m.Way.Does(way.Length) == way.Passes }

// awaitsRoom reports whether a full queue refuses the message rather than drop its head, because the sender tries again.
func (m *Message) awaitsRoom() bool { return m.Way.Does(way.Length) == way.Waits }

// meetsLimits reports whether a full queue may refuse the message.
func (m *Message) meetsLimits() bool { return !m.Admitted && !m.passesLimits() }

// bringsRole reports whether Role is a state that the message had before, and not what its publisher asks for.
func (m *Message) bringsRole() bool { return m.Way.Does(way.Decisions) != way.AsPublish }

// Outcome is the result of Publish. It also determines who owns the message's reference.
type Outcome uint8

const (
	// Accepted means that the message is to be confirmed. It is in the queue or has already been
	// delivered, expired, dropped or dead-lettered. The queue owns the reference and returns it
	// through Effects.
	Accepted Outcome = iota
	// Refused means that the queue is full and the publish is to be nacked (amqp-behaviour §4.5). The
	// caller still owns the reference.
	Refused
	// RefusedDead is like Refused, but the message is also dead-lettered. The last element of
	// Effects.DeadLetter owns the reference or, after LimitSteps, an owed entry does.
	RefusedDead
	// Absorbed means that the message is a duplicate, or a decision that holds. It is to be confirmed once the
	// queue's newest entry is safe. The caller still owns the reference, if there is one: a decision needs no
	// position, and neither does a message whose key the queue Knows.
	Absorbed
)

// Publish enqueues a message or hands it to a waiting consumer. A deleted queue accepts the message
// and releases its reference (amqp-behaviour §5.2: queue deleted before confirm).
func (q *Queue) Publish(now int64, m Message, fx *Effects) Outcome { return q.Offer(now, &m, fx) }

// Offer is Publish without the cost of copying the message.
func (q *Queue) Offer(now int64, m *Message, fx *Effects) Outcome {
	if q.deleted {
		if m.Key != noKey {
			return Absorbed
		}
		fx.Release = append(fx.Release, m.Pos)
		return Accepted
	}
	q.enter(now, fx)
	fx.used.offered++
	if q.delaysAll {
		return q.offerDelayed(now, m, fx)
	}
	if m.detailed() {
		return q.offerDetailed(now, m, fx)
	}
	if q.deadlines {
		q.expireHeads(now, fx)
	}
	if q.rules.limited && m.meetsLimits() && q.refusesMessage(m) {
		return q.refuse(now, m, fx)
	}
	if q.rules.limited && m.passesLimits() {
		q.keepExcess(now, amount{1, int64(m.Size)}, fx)
	}
	q.counts.Published++
	if q.ring.views != nil {
		q.offerToViews(now, m, q.mayHandOver(now, m), fx)
		return Accepted
	}
	if q.ring.ready == 0 && q.mayHandOver(now, m) {
		if c := q.rotation.next(); c != nil {
			q.handOver(now, c, m, fx)
			return Accepted
		}
	}
	q.enqueue(now, m, fx)
	return Accepted
}

// mayHandOver reports whether a new message may go straight to a consumer.
// The ceiling does not apply, since no follower has the message yet. But one may have the original of a
// resent message from an earlier leader, and must first learn to flag it.
func (q *Queue) mayHandOver(now int64, m *Message) bool {
	return (!m.Redelivered || q.ceiling >= q.firstLed) && !q.overdue(now, m) && !q.headUnknown()
}

// enqueue stores a message that no consumer can take now. A message that is dropped or expires
// immediately is not logged, unless the queue has a dead-letter exchange: then the store must have it
// until it has been republished.
func (q *Queue) enqueue(now int64, m *Message, fx *Effects) {
	seq := q.ring.next
	e := q.appendEntry(now, m, true)
	expiry := e.expiry
	q.readyBytes += int64(m.Size)
	logs := q.logs(m)
	if logs && q.rules.deadLetter {
		q.log(e, seq, 0, fx)
	}
	gone := q.dropOverflow(fx)
	if gone || expiry != 0 && expiry <= now { // the head changed, or the TTL is 0
		gone = q.expireHeads(now, fx) || gone
	}
	if gone {
		e = q.ring.at(seq)
	}
	if logs && e != nil && !e.logged() {
		q.log(e, seq, 0, fx)
	}
}

// logs reports whether m must be logged when it becomes an entry.
func (q *Queue) logs(m *Message) bool { return q.durable && m.Persistent || q.logAll }

// appendEntry adds an entry for m at the tail.
//
//go:noinline
func (q *Queue) appendEntry(now int64, m *Message, ready bool) *entry {
	e := q.ring.push(q.level(m), ready)
	e.pos, e.size, e.deliveries = m.Pos, m.Size, m.Deliveries
	e.expiry, e.flags = 0, 0
	if q.rules.ttl >= 0 || m.TTL >= 0 {
		e.expiry = q.deadlineOf(now, m)
		q.deadlines = true
	}
	if m.Redelivered {
		e.flags = flagRedelivered
	}
	if q.ring.views != nil {
		q.ring.views.added(q, q.ring.next-1, e.level)
	}
	return e
}

// log lists e in fx.Persist, with flags added to its own.
func (q *Queue) log(e *entry, seq uint64, flags uint8, fx *Effects) {
	e.flags |= flagLogged
	q.counts.Logged++
	q.loggedCount++
	q.loggedBytes += int64(e.size)
	r := grow(&fx.Persist)
	q.ring.record(e, r, seq)
	r.Flags |= flags
}

// level returns the level for a message's priority (amqp-behaviour §5.9).
func (q *Queue) level(m *Message) uint8 {
	priority := m.Priority
	ignored := q.rules.grouped || q.rules.fairBy != ""
	if q.strict && m.HasPriority && !ignored {
		return strictLevel(priority)
	}
	if q.twoPriorities && priority > normalPriority && !ignored {
		return highLevel
	}
	if !q.kind.priorities || q.ring.levels == nil {
		return 0
	}
	return min(priority, q.topLevel())
}

func (q *Queue) topLevel() uint8 {
	if q.ring.levels == nil {
		return 0
	}
	return uint8(len(q.ring.levels.at) - 1)
}

// trim cleans up after entries have been removed from the ring.
func (q *Queue) trim(fx *Effects) {
	if q.tables != nil {
		q.followDepartures(fx)
	}
	if q.hasExcess() {
		q.shrinkExcess(fx)
	}
	q.ring.trim()
	if q.summary != nil && q.summary.outlived(q.ring.live) {
		q.summary = nil
	}
	if q.ring.live == 0 {
		q.deadlines = false
		q.forgetOrder()
	}
}
