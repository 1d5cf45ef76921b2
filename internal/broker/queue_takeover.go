package broker

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/mirror"
)

// A queue's new leader delivers nothing until the clients of all nodes have reattached with what they
// hold (consumer_failover.go). It asks each node that is up, which answers with the queues that its
// clients have yet to reattach to. That normally takes a few round trips.

// serviceTakeover reports which of a new leader's queues a node's clients have not reattached to.
const serviceTakeover = "takeover"

const (
	// takeoverTimeout is how long a new leader waits for clients. Deliveries that are not claimed by then
	// are made again, flagged.
	takeoverTimeout = 5 * time.Second
	// takeoverAskTimeout limits one request to serviceTakeover.
	takeoverAskTimeout = time.Second
	// takeoverWait is how long a node waits for its clients before it answers, so that a busy client
	// delays only its own queues. takeoverPoll is the time between its checks.
	takeoverWait = 50 * time.Millisecond
	takeoverPoll = 2 * time.Millisecond
)

// takeoverRequest names the queues that Node has begun to lead.
type takeoverRequest struct {
	Node   string
	Queues []uint64
}

// takeoverAnswer is a node's answer to a takeoverRequest.
type takeoverAnswer struct {
	Pending []uint64               // queues that a client has yet to reattach to
	Terms   map[uint64]mirror.Term // by queue ID: the node's last term as leader, if it had one
	Settled []*relaywire.Claim     `json:",omitempty"` // by closed channels, for the queues that are not pending
}

// takeovers runs the waits of queues that this node has begun to lead.
type takeovers struct {
	mu      sync.Mutex
	next    []*takeover // guarded by mu: those that no goroutine has taken yet
	stopped bool        // guarded by mu
	work    sync.WaitGroup

	closed closedSettlements // for the takeovers of any node
}

// takeover is the wait of one queue.
type takeover struct {
	q     *localQueue
	nodes atomic.Int32 // nodes that it still waits for
}

// beginTakeover suspends a queue that this node has just begun to lead. REQUIRES definitions and mu.
func (q *localQueue) beginTakeover() {
	b, s := q.b, &q.b.takeovers
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped || q.leader == nil || b.node.Single() {
		return
	}
	q.tookOver = make(chan struct{})
	q.core.Suspend()
	q.updateBarrier()
	if s.next = append(s.next, &takeover{q: q}); len(s.next) == 1 {
		s.work.Go(b.runTakeovers)
	}
}

// runTakeovers asks all nodes about the queues of one change of the definitions.
func (b *Broker) runTakeovers() {
	s := &b.takeovers
	b.definitions.Lock() // waits for the other queues of that change
	s.mu.Lock()
	all := s.next
	s.next = nil
	s.mu.Unlock()
	b.definitions.Unlock()
	nodes := []string{b.node.ID()}
	for n := range b.state.View().Nodes() {
		if n.Alive && n.ID != b.node.ID() {
			nodes = append(nodes, n.ID)
		}
	}
	byID := make(map[uint64]*takeover, len(all))
	for _, w := range all {
		w.nodes.Store(int32(len(nodes)))
		byID[w.q.id] = w // an earlier one for the same queue is deposed
	}
	var asking sync.WaitGroup
	for _, node := range nodes {
		asking.Go(func() { b.awaitClients(node, maps.Clone(byID)) })
	}
	asking.Wait()
}

// awaitClients asks one node until its clients have reattached to the given queues, the node is down,
// or the time is up.
func (b *Broker) awaitClients(node string, pending map[uint64]*takeover) {
	t := b.acquire()
	defer b.release(t)
	late := time.Now().Add(takeoverTimeout)
	for len(pending) > 0 {
		var answer takeoverAnswer
		request := takeoverRequest{b.node.ID(), slices.Collect(maps.Keys(pending))}
		switch {
		case time.Now().After(late), b.node.Context().Err() != nil:
		case node == b.node.ID():
			answer = b.answerTakeover(request)
		case peer.IsUp(b.state.View(), node):
			var err error
			if answer, err = peer.Ask[takeoverAnswer](b.node, node, serviceTakeover, takeoverAskTimeout, request); err != nil {
				b.node.Sleep(rejoinPause * time.Millisecond)
				continue
			}
		}
		t.tick()
		for _, c := range answer.Settled {
			w := pending[c.Queue]
			if w != nil {
				w.q.settleAgain(t, c)
			}
		}
		slices.Sort(answer.Pending)
		for id, w := range pending {
			if before, led := answer.Terms[id]; led {
				w.q.inherit(before)
			}
			if _, waits := slices.BinarySearch(answer.Pending, id); waits {
				continue
			}
			if delete(pending, id); w.nodes.Add(-1) == 0 {
				w.q.endTakeover(t)
			}
		}
		t.end()
	}
}

// awaitTakeover waits up to takeoverWait for the queue's takeover, and reports whether it has ended. It first
// waits for a handover, in which the queue's lock would hold up the reader.
func (q *localQueue) awaitTakeover(t *batch) bool {
	if q.replicated.Load() {
		q.mu.Lock()
		s := q.barrier
		q.mu.Unlock()
		if s != nil && s.forbids == ^use(0) {
			t.wait(func() { s.wait(q.b) })
		}
	}
	return q.tookOver == nil || t.waitFor(q.tookOver, takeoverWait)
}

// inherit passes another node's term to the queue's leader, so that fewer entries are flagged.
func (q *localQueue) inherit(before mirror.Term) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader != nil {
		q.leader.Inherit(before)
	}
}

// settleAgain repeats the settlements of closed channels.
func (q *localQueue) settleAgain(t *batch, c *relaywire.Claim) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gone && q.recognizes(c) {
		q.claim(t, nil, c, new(relaywire.ClaimResult))
		t.perform(q)
	}
}

// postponeHandover postpones a handover to node to until the queue's own takeover has ended, and reports
// whether one is in progress. The next leader could not learn what the previous one has delivered.
func (q *localQueue) postponeHandover(to uint8) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone || !q.core.Suspended() {
		return false
	}
	q.handoverTo = to
	return true
}

// endTakeover lets the queue deliver.
func (q *localQueue) endTakeover(t *batch) {
	defer close(q.tookOver)
	q.mu.Lock()
	if q.gone {
		q.mu.Unlock()
		return
	}
	q.core.Resume(t.now, &t.fx)
	t.perform(q)
	q.wakeSender()
	q.updateBarrier()
	abandoned := q.autoDelete && q.consumed.Load() && q.core.Consumers() == 0
	if abandoned || q.core.MayExpire() { // a takeover does not wait for a node that is silent or unreachable
		q.b.autoDeletes.await(q)
	}
	to := q.handoverTo
	q.mu.Unlock()
	if to != 0 {
		q.b.moveLeader(q.id, to)
	}
}

// answerTakeover makes this node's clients reattach to the queues of a request, and waits briefly for
// them.
func (b *Broker) answerTakeover(request takeoverRequest) (answer takeoverAnswer) {
	unknown := func(id uint64) bool {
		q := b.queueByID(id)
		return q != nil && q.home() != place{request.Node, true}
	}
	if slices.ContainsFunc(request.Queues, unknown) {
		_ = b.node.CatchUp()
	}
	queues := map[*queueRef]bool{}
	answer.Terms = map[uint64]mirror.Term{}
	b.definitions.Lock() // waits until this node has given up the queues that it led
	for _, id := range request.Queues {
		if q := b.queueByID(id); q != nil {
			if queues[q] = true; q.lastTerm.Load() != nil {
				answer.Terms[id] = *q.lastTerm.Load()
			}
		}
	}
	b.definitions.Unlock()
	conns := b.connections()
	for late := time.Now().Add(takeoverWait); ; b.node.Sleep(takeoverPoll) {
		pending := map[uint64]bool{}
		conns = slices.DeleteFunc(conns, func(c *conn) bool { return !c.mustReattach(queues, pending) })
		if len(pending) == 0 || time.Now().After(late) || b.node.Context().Err() != nil {
			answer.Pending = slices.Collect(maps.Keys(pending))
			reattached := map[uint64]bool{}
			for _, id := range request.Queues {
				reattached[id] = !pending[id]
			}
			answer.Settled = b.takeovers.closed.claims(b.clock(), reattached)
			return answer
		}
	}
}

// mustReattach reports whether the client has yet to reattach to one of the given queues. If so, it
// adds their IDs to pending and wakes the reader. A client that is closing only leaves its settlements.
func (c *conn) mustReattach(queues map[*queueRef]bool, pending map[uint64]bool) (must bool) {
	if c.life.ending.Load() {
		c.out.Mu.Lock()
		defer c.out.Mu.Unlock()
		for _, ch := range c.lists.channels {
			c.b.takeovers.closed.adopt(ch)
		}
		return false
	}
	c.out.Mu.Lock()
	for _, s := range c.sources() {
		if queues[s.ref] && (s.stranded != nil || s.claimable && s.stale()) {
			pending[s.ref.id], must = true, true
		}
	}
	c.out.Mu.Unlock()
	if must {
		c.followMovesSoon()
	}
	return must
}

// stop waits for the running takeovers, which end when the broker stops.
func (s *takeovers) stop() {
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	s.work.Wait()
}
