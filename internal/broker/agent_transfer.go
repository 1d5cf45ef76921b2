package broker

import (
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/plumbing/steady"
)

// TransferAction is what a transfer does with messages.
type TransferAction string

// The transfer actions.
const (
	TransferMove    TransferAction = "move"
	TransferCopy    TransferAction = "copy"
	TransferRedrive TransferAction = "redrive" // moves dead-lettered messages back to their origin
	TransferDelete  TransferAction = "delete"  // removes messages without dead-lettering them
)

// TransferRequest describes a transfer to start.
type TransferRequest struct {
	Queue  string // source queue
	Action TransferAction
	// TransferMove and TransferCopy need either ToQueue or ToExchange. ToQueue enqueues messages with
	// their original exchange and routing key. ToExchange publishes them again, with RoutingKey or, if
	// that is nil, with their own key.
	ToQueue, ToExchange, RoutingKey *string
	// RedriveToQueue makes TransferRedrive put a message into the queue that gave it up, instead
	// of publishing it to the exchange through which it reached that queue.
	RedriveToQueue bool
	Filter         MessageFilter // whatever its State, only ready and delayed messages are taken
	MaxRate        int           // messages per second, or 0 for no limit
	Limit          int64         // number of messages, or 0 for all
	// LastPosition, unless it is 0, spares the messages that arrived after the one at this position, which may have left since.
	LastPosition uint64 `json:",omitempty"`
}

// TransferState is the state of a transfer.
type TransferState string

// The transfer states. The last three are final.
const (
	TransferRunning TransferState = "running"
	TransferPaused  TransferState = "paused"
	TransferStopped TransferState = "stopped"
	TransferDone    TransferState = "done"
	TransferFailed  TransferState = "failed"
)

// TransferView is a snapshot of a transfer.
type TransferView struct {
	TransferRequest
	ID       string
	Vhost    string
	User     string // user who started it
	State    TransferState
	Total    int64   // messages in the queue at the start
	Examined int64   // messages examined so far
	Moved    int64   // messages moved, copied or deleted
	Failed   int64   // messages that could not be moved and remain in the source
	Rate     float64 // recent messages per second
	Error    string  // latest error, or ""
	Started  time.Time
	Ended    time.Time // zero while the transfer is active
	// PausedAt is when the transfer was last paused, in unix ms on the clock of queues. It is 0 in a record that 0.8.0 has stored.
	PausedAt int64 `json:",omitempty"`
}

const (
	// maxTransfers limits the active transfers on a node, and keptTransfers the finished ones that are
	// still listed.
	maxTransfers  = 8
	keptTransfers = 100
	// transferMaxBytes roughly limits the total size of the messages in one step.
	transferMaxBytes = 4 << 20
	// transferMaxGrouped limits a step out of a queue with groups, in which each message may wait for another node.
	transferMaxGrouped = 128
	// transferFailures is the number of consecutive failed messages that fails the transfer.
	transferFailures = 1000
	// stepsPerSecond is how often a rate-limited transfer moves messages.
	stepsPerSecond = 10
	// quotaPause is the time after which a transfer tries again in a full virtual host.
	quotaPause = 500 * time.Millisecond
	// fullPause is the time after which a transfer tries a full destination again. If the destination has taken nothing for
	// fullPatience, its consumers are probably not at work, and the transfer pauses.
	fullPause    = 50 * time.Millisecond
	fullPatience = 3 * time.Second
)

// transfer is one running or finished transfer. Its goroutine owns all fields that are not guarded.
type transfer struct {
	table   *transfers
	agent   *Agent
	q       *localQueue
	request TransferRequest
	match   matcher
	trial   bool // it only finds out where the messages would go; see TryTransfer

	at              span              // part of the queue that remains to be scanned
	lastCounted     uint64            // in a trial: the sequence number of the last message that would go
	failedInRow     int               // messages that failed since the last success
	next            time.Time         // earliest time of the next step under MaxRate or a quota, or for a full destination
	fullSince       time.Time         // since when the destination has been full and taken nothing, or zero
	room            int               // limits the messages of a step, so that a full destination need not refuse many
	lastFailure     string            // why the latest failed message stays in the source, or ""
	overQuota       bool              // a message of this step has found no room in the virtual host
	held            atomic.Bool       // overQuota of the last step; any goroutine reads it
	reported        TransferState     // last state reported to watchers
	bytes           []byte            // copies of the messages in this step
	picks           []pick            // messages in this step
	partlyDelivered map[uint64]bool   // by sequence number: messages that only some target queues accepted
	copiedAhead     map[uint64]bool   // by sequence number: copies that arrived behind a refused one, and so are not repeated
	headers         *handling.Rules   // of the source, in this step
	stayed          map[uint64]uint64 // by group: the sequence number of its first message that stays in the source
	groupDue        map[uint64]int64  // by group: the latest due time of its messages so far, if that was in the future
	discarded       *bin.Fill         // nil until the bin keeps what the transfer deletes
	wake            chan struct{}     // capacity 1; signals a change of state

	mu   sync.Mutex
	view TransferView // guarded by mu; other goroutines change only State and PausedAt
	rate rateMeter    // guarded by mu; measures view.Moved
}

// pick is a message chosen for the current step. It holds a store reference.
type pick struct {
	peeked
	nth             int    // number of entries examined before it in this step
	payload         []byte // slice of transfer.bytes, or nil if the message is damaged
	at              int    // index in batch.msgs, or -1 if it was not published
	arrived         bool   // the destination accepted it
	resent          bool   // an earlier attempt may have reached some target queues
	partlyDelivered bool   // this attempt failed but may have reached some target queues
	err             error  // why it did not arrive
}

// Transfer starts a transfer. It runs in the background as the agent's user until it finishes, is
// stopped, or the broker stops.
//
// A message is settled in the source queue only after the destination has stored it durably, so a
// crash may duplicate it but cannot lose it. Until then it is withheld from consumers. The errors are
// those of basic.get on the source, those of basic.publish for a destination that is known in advance,
// and 406 for an invalid request or too many transfers.
func (a *Agent) Transfer(ask TransferRequest) (view TransferView, err error) {
	err = a.withChannel(func(ch *channel) error {
		x, err := a.newTransfer(ch, ask, false)
		if err != nil {
			return err
		}
		if !x.table.begin(x) {
			return amqp.PreconditionFailed(0, "this node already runs the maximum of %d transfers, including paused ones; "+
				"wait for one to finish, or resume or stop one", maxTransfers).Because(amqp.CauseLimit)
		}
		view = x.snapshot()
		return nil
	})
	return view, err
}

// newTransfer checks a request, and returns its transfer without starting it.
func (a *Agent) newTransfer(ch *channel, ask TransferRequest, trial bool) (*transfer, error) {
	q, err := ch.readable(amqp.MethodBasicGet, ask.Queue)
	if err != nil {
		return nil, err
	}
	here, err := q.requireLocal(amqp.MethodBasicGet)
	if err != nil {
		return nil, err
	}
	match, err := ask.Filter.compile(here.numbering(), here.vhost.hadConsumer, ch.c.batch.now)
	if err != nil {
		return nil, err
	}
	x := &transfer{
		table: &a.b.transfers, agent: a, q: here, request: ask, match: match, trial: trial,
		wake: make(chan struct{}, 1), stayed: map[uint64]uint64{}, room: peekMax,
		copiedAhead: map[uint64]bool{}, groupDue: map[uint64]int64{},
		view: TransferView{
			TransferRequest: ask, Vhost: a.vhost.name, User: a.user.Name, State: TransferRunning, Started: time.Now(),
		},
	}
	if !x.onlyCounts() {
		if err := a.checkTransfer(ch, &ask); err != nil {
			return nil, err
		}
	}
	x.rate.at = x.view.Started
	x.at.end, x.view.Total = x.q.extent()
	if ask.LastPosition != 0 {
		// A position of another queue, or one that a restart or a failover has made void, gives 0 or a number not yet assigned.
		last := here.numbering().Seq(ask.LastPosition)
		if last == 0 || last >= x.at.end {
			return nil, amqp.PreconditionFailed(0, "%s does not know the position %d, perhaps because of a restart or a failover: "+
				"count the messages again", here.resource(), ask.LastPosition)
		}
		x.at.end = last + 1
	}
	match.narrow(&x.at)
	return x, nil
}

// checkTransfer validates the parts of a request that do not depend on the messages.
func (a *Agent) checkTransfer(ch *channel, ask *TransferRequest) error {
	switch {
	case ask.Action == TransferRedrive:
		if ask.ToQueue != nil || ask.ToExchange != nil || ask.RoutingKey != nil {
			return amqp.PreconditionFailed(0, "a redrive has no destination: every message says where it goes")
		}
		return nil
	case ask.Action == TransferDelete:
		if ask.ToQueue != nil || ask.ToExchange != nil || ask.RoutingKey != nil || ask.RedriveToQueue {
			return amqp.PreconditionFailed(0, "a deletion has no destination")
		}
		return nil
	case ask.Action != TransferMove && ask.Action != TransferCopy:
		return amqp.PreconditionFailed(0, "unknown action '%s': use move, copy, redrive or delete", ask.Action)
	case ask.RedriveToQueue:
		return amqp.PreconditionFailed(0, "only a redrive can return messages to their source queue")
	case (ask.ToQueue == nil) == (ask.ToExchange == nil):
		return amqp.PreconditionFailed(0, "the destination is a queue or an exchange")
	case ask.ToQueue != nil && ask.RoutingKey != nil:
		return amqp.PreconditionFailed(0, "a queue as destination has no routing key")
	}
	if ask.ToQueue != nil && *ask.ToQueue == ask.Queue || ask.ToExchange != nil && *ask.ToExchange == "" &&
		ask.RoutingKey != nil && *ask.RoutingKey == ask.Queue {
		return amqp.PreconditionFailed(0, "the messages of %s cannot be moved or copied to itself", resource("queue", a.vhost.name, ask.Queue))
	}
	if ask.RoutingKey != nil {
		if _, err := amqp.AppendEnvelope(nil, "", *ask.RoutingKey); err != nil {
			return amqp.PreconditionFailed(0, "the routing key is longer than 255 bytes")
		}
	}
	return ch.mayTransfer(ask)
}

// mayTransfer checks that the destination of a move or copy exists and that the user may write to it.
func (ch *channel) mayTransfer(ask *TransferRequest) error {
	const id = amqp.MethodBasicPublish
	if ask.ToQueue != nil {
		if e := ch.c.authorize(id, write, "exchange", ""); e != nil {
			return e
		}
		_, err := ch.queue(id, *ask.ToQueue)
		return err
	}
	_, err := ch.c.writable(*ask.ToExchange)
	return err
}

// snapshot returns the current view of the transfer.
func (x *transfer) snapshot() TransferView {
	x.mu.Lock()
	defer x.mu.Unlock()
	v := x.view
	if v.State == TransferRunning {
		v.Rate = x.rate.now(time.Now(), v.Moved)
	}
	return v
}

// notify reports to watchers that the transfer was created, changed or deleted.
func (x *transfer) notify(action string) {
	w := &x.agent.b.watchers
	if w.any.Load() {
		w.notify(Event{Kind: "transfer", Action: action, Vhost: x.agent.vhost.name, Name: x.view.ID, User: x.agent.user.Name})
	}
}

// transition sets the state to to if the current state is one of from, and reports whether it did.
func (x *transfer) transition(to TransferState, from ...TransferState) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, state := range from {
		if x.view.State == state {
			if to == TransferPaused && state != TransferPaused {
				x.view.PausedAt = steady.Now().UnixMilli()
			}
			x.view.State = to
			select {
			case x.wake <- struct{}{}:
			default:
			}
			return true
		}
	}
	return false
}

// Transfers lists the node's transfers, oldest first.
func (b *Broker) Transfers() []TransferView {
	b.transfers.mu.Lock()
	defer b.transfers.mu.Unlock()
	list := make([]TransferView, len(b.transfers.list))
	for i, x := range b.transfers.list {
		list[i] = x.snapshot()
	}
	return list
}

// Transfer returns the transfer with the given ID.
func (b *Broker) Transfer(id string) (view TransferView, ok bool) {
	if x := b.transfers.find(id); x != nil {
		return x.snapshot(), true
	}
	return TransferView{}, false
}

// PauseTransfer pauses a transfer. It returns false if no active transfer has that ID.
func (b *Broker) PauseTransfer(id string) bool {
	x := b.transfers.find(id)
	return x != nil && x.transition(TransferPaused, TransferRunning, TransferPaused)
}

// ResumeTransfer resumes a paused transfer. It returns false if no active transfer has that ID.
func (b *Broker) ResumeTransfer(id string) bool {
	x := b.transfers.find(id)
	return x != nil && x.transition(TransferRunning, TransferPaused, TransferRunning)
}

// StopTransfer stops a transfer after its current step. It returns false if no active transfer has
// that ID.
func (b *Broker) StopTransfer(id string) bool {
	x := b.transfers.find(id)
	return x != nil && x.transition(TransferStopped, TransferRunning, TransferPaused)
}

// ForgetTransfer stops a transfer if it is active and removes it from the list. It returns false if no
// transfer has that ID.
func (b *Broker) ForgetTransfer(id string) bool {
	x := b.transfers.find(id)
	if x == nil {
		return false
	}
	x.transition(TransferStopped, TransferRunning, TransferPaused)
	b.transfers.forget(x)
	x.notify("deleted")
	return true
}

// transfers lists a node's transfers. The list is not persistent, and no message depends on it.
type transfers struct {
	mu      sync.Mutex
	list    []*transfer    // guarded by mu; oldest first
	active  int            // guarded by mu: number of unfinished transfers
	closed  bool           // guarded by mu: no new transfer may start
	totals  TransferTotals // guarded by mu
	running sync.WaitGroup
}

// TransferTotals counts the work of a node's transfers since the node started.
type TransferTotals struct {
	Ended map[TransferState]uint64  // finished transfers by final state
	Moved map[TransferAction]uint64 // messages that arrived, by action
	// Failed counts the messages that could not be moved and remained in their source queue.
	Failed uint64
}

// TransferTotals returns a copy of the totals.
func (b *Broker) TransferTotals() TransferTotals {
	s := &b.transfers
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.totals
	t.Ended, t.Moved = maps.Clone(t.Ended), maps.Clone(t.Moved)
	return t
}

// count adds the result of one step to the totals.
func (s *transfers) count(action TransferAction, moved, failed int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.totals.Moved == nil {
		s.totals.Moved = map[TransferAction]uint64{}
	}
	s.totals.Moved[action] += uint64(moved)
	s.totals.Failed += uint64(failed)
}

// begin gives x an ID, lists it and starts it. It returns false if too many transfers are active.
func (s *transfers) begin(x *transfer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	active := s.active
	for _, o := range s.list { // one tenant's quota must not keep another from starting a transfer
		active -= oneIf(o.held.Load() && o.q.vhost != x.q.vhost)
	}
	if s.closed || active >= maxTransfers {
		return false
	}
	s.active++
	x.view.ID = strings.ToLower(rand.Text()[:10])
	s.list = append(s.list, x)
	s.running.Go(x.run)
	return true
}

// ended marks x as finished, counts it, and drops the oldest finished transfers. It frees x's slot
// under the same lock, so a client that sees x finish can start another transfer.
func (s *transfers) ended(x *transfer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x.mu.Lock()
	x.view.Ended = time.Now()
	state := x.view.State
	x.mu.Unlock()
	x.held.Store(false)
	s.active--
	if s.totals.Ended == nil {
		s.totals.Ended = map[TransferState]uint64{}
	}
	s.totals.Ended[state]++
	for over := len(s.list) - s.active - keptTransfers; over > 0; over-- {
		i := slices.IndexFunc(s.list, func(x *transfer) bool { return !x.snapshot().Ended.IsZero() })
		if i < 0 {
			return
		}
		s.list = slices.Delete(s.list, i, i+1)
	}
}

// find returns the transfer with the given ID, or nil.
func (s *transfers) find(id string) *transfer {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.list {
		if x.view.ID == id { // the ID never changes once the transfer is listed
			return x
		}
	}
	return nil
}

// forget removes x from the list.
func (s *transfers) forget(x *transfer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, func(o *transfer) bool { return o == x })
}

// dismissFiltered removes the finished transfers of a virtual host from the list, if their filter has a text that may name a person.
func (s *transfers) dismissFiltered(vhost string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, func(x *transfer) bool {
		view := x.snapshot()
		return view.Vhost == vhost && !view.Ended.IsZero() && !x.match.indexOnly
	})
}

// stop stops all transfers and waits for their current steps.
func (s *transfers) stop() {
	s.mu.Lock()
	s.closed = true
	for _, x := range s.list {
		x.transition(TransferStopped, TransferRunning, TransferPaused)
	}
	s.mu.Unlock()
	s.running.Wait()
}
