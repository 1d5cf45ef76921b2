package broker

import (
	"slices"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/consume"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/broker/timer"
	"amqpd/internal/cluster"
)

// An auto-delete queue is deleted when its last consumer leaves. In a cluster, a consumer can also
// disappear with its node or with the connection to it. The queue is then abandoned, and is deleted
// only once it is certain that the consumer will not reattach. Until then any queue counts as in use, also for
// x-expires and if-unused.
//
// A declare in that time would create a new queue on a single node. Here it renews the queue, which then waits for its next
// consumer as a new one does.

// serviceConsumed tells a node which auto-delete queues have had a consumer. A new leader could not
// otherwise tell an abandoned queue from one that still waits for its first consumer.
const serviceConsumed = "consumed"

// serviceRenewed undoes serviceConsumed.
const serviceRenewed = "renewed"

const (
	// consumedTimeout limits a request to serviceConsumed.
	consumedTimeout = time.Second
	// consumedWait is how long a first consumer waits for those requests. A slow node gets its own later.
	consumedWait = 100 * time.Millisecond
	// abandonedPause is how long the consumers of an abandoned queue have to reattach.
	abandonedPause = time.Second
	// lossNoticedAfter is how long a consumer may still count although its node or its client has gone.
	lossNoticedAfter = 5 * time.Second
)

// autoDeleted is the condition of an auto-delete.
var autoDeleted = condition{ifUnused: true, consumed: true, reason: undelivered.AutoDeleted}

// autoDeletes holds the auto-delete queues that wait for background work.
type autoDeletes struct {
	mu        sync.Mutex
	consumed  map[uint64]struct{} // guarded by mu: IDs to send to the other nodes
	sent      chan struct{}       // guarded by mu: closed when they are sent
	abandoned []*localQueue       // guarded by mu: those that checkAbandoned has not taken yet
}

// deleteUnused deletes auto-delete queues that lost their last consumer, unless they have a new one.
func (b *Broker) deleteUnused(t *batch, queues ...*localQueue) {
	queues = slices.DeleteFunc(queues, func(q *localQueue) bool {
		later := b.node.Isolated() || (q.replicated.Load() && b.life.held.halting.Load()) // the next leader may have consumers
		if later {
			b.autoDeletes.await(q)
		}
		return later
	})
	b.deleteAll(queues, t, autoDeleted)
}

// await makes q count as in use until no consumer can be waiting to reattach to it. It is then deleted, if it is an
// auto-delete queue without its consumers.
func (s *autoDeletes) await(q *localQueue) {
	q.awaited.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.abandoned) == 0 && q.b.node.Context().Err() == nil {
		q.b.workers.abandoned.Add(q.b.checkAbandoned)
	}
	s.abandoned = append(s.abandoned, q)
}

// awaitEarlierConsumers keeps a replicated queue from expiring while consumers of this node's previous process may still
// wait for it. A leader that has restarted has no takeover.
func (q *localQueue) awaitEarlierConsumers() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.replicated.Load() && q.core.MayExpire() {
		q.b.autoDeletes.await(q)
	}
}

// checkAbandoned ends the waits of await for the queues that no client wants, before and after a pause. It tries the
// others again.
func (b *Broker) checkAbandoned(t *batch) {
	b.node.Sleep(abandonedPause / 2) // a crashed node is fenced meanwhile
	s := &b.autoDeletes
	s.mu.Lock()
	queues := s.abandoned
	s.abandoned = nil
	s.mu.Unlock()
	queues = s.unwanted(b, slices.DeleteFunc(queues, (*localQueue).isGone))
	if len(queues) == 0 {
		return
	}
	b.node.Sleep(abandonedPause)
	var unused []*localQueue
	for _, q := range s.unwanted(b, queues) {
		q.restartIdleTime(b.clock())
		q.awaited.Add(-1)
		if q.autoDelete && q.consumed.Load() {
			unused = append(unused, q)
		}
	}
	t.tick()
	b.deleteAll(unused, t, autoDeleted)
}

// unwanted returns the queues to which no client of another node has yet to reattach, and leaves the others to the next
// check. A node that is silent may have such clients, and so may one that is up but that this one cannot reach.
func (s *autoDeletes) unwanted(b *Broker, queues []*localQueue) (rest []*localQueue) {
	certain := !b.node.AnyNodeSilent() && b.node.Context().Err() == nil
	wanted := map[uint64]bool{}
	if certain && len(queues) > 0 && !b.node.Single() {
		request := takeoverRequest{Node: b.node.ID()}
		for _, q := range queues {
			request.Queues = append(request.Queues, q.id)
		}
		answers, err := peer.AskOthers[takeoverAnswer](b.node, serviceTakeover, takeoverTimeout, request)
		certain = err == nil
		for _, answer := range answers {
			for _, id := range answer.Pending {
				wanted[id] = true
			}
		}
	}
	for _, q := range queues {
		if certain && !wanted[q.id] {
			rest = append(rest, q)
			continue
		}
		s.await(q)
		q.awaited.Add(-1)
	}
	return rest
}

// isGone reports whether the queue was deleted or has moved.
func (q *localQueue) isGone() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.gone
}

// markConsumed records that q gets a consumer. For the first one of an auto-delete queue it returns the
// result of shareConsumed, and otherwise nil.
func (q *localQueue) markConsumed(by *amqp.BasicConsume) (sent <-chan struct{}) {
	if consume.Browses(by.Arguments) || q.consumed.Swap(true) || !q.autoDelete {
		return nil
	}
	return q.shareConsumed()
}

// markReattached is markConsumed for a consumer that reattaches. It may be older than a declare that has renewed the queue, and
// its client may be long gone. So it then counts only if it stays. REQUIRES mu.
func (q *localQueue) markReattached(by *amqp.BasicConsume) {
	if !q.renewed.Load() {
		q.markConsumed(by)
		return
	}
	q.markConsumedIfItStays(by)
}

// markConsumedIfItStays calls markConsumed if q still has a consumer when the loss of a client would have been noticed.
func (q *localQueue) markConsumedIfItStays(by *amqp.BasicConsume) {
	q.b.timers.Set(new(timer.New(func(*batch) {
		if _, consumers := q.counters(); consumers > 0 {
			q.markConsumed(by)
		}
	})), q.b.clock()+lossNoticedAfter.Milliseconds())
}

// loseConsumers acts on consumers that have disappeared with their node. A recent declare may have come after that. REQUIRES mu.
func (q *localQueue) loseConsumers(now int64) {
	q.b.autoDeletes.await(q)
	if now-q.declaredAt.Load() >= lossNoticedAfter.Milliseconds() {
		return
	}
	consumed := q.consumed.Load()
	q.cancelAutoDelete()
	if consumed && !q.consumed.Load() && q.core.Consumers() > 0 { // they have reattached before their loss was noticed
		q.markConsumedIfItStays(&amqp.BasicConsume{})
	}
}

// cancelAutoDelete makes a queue that has lost its consumers wait for the next. It returns the result of shareConsumed, or nil.
// Consumers that have reattached since the declare do not prevent that (see markReattached). REQUIRES mu.
func (q *localQueue) cancelAutoDelete() (sent <-chan struct{}) {
	if !q.autoDelete || q.closed() || q.core.Consumers() > int(q.reattached) {
		return nil
	}
	// A leader that has restarted or taken over may not know of a consumer that other nodes remember.
	mayHaveMissed := q.inheritedBefore > 0 && q.declaredAt.Load() == 0
	if !q.consumed.Swap(false) && !mayHaveMissed {
		return nil
	}
	q.renewed.Store(true)
	return q.shareConsumed()
}

// renew makes sure that no delete that is pending now removes the queue after its declare-ok. It waits for a delete that is
// proposed, and cancels an auto-delete that is not.
func (q *localQueue) renew(t *batch) error {
	q.mu.Lock()
	for q.barrier != nil && q.barrier.forbids&toDeclare != 0 {
		decided := q.barrier.decided
		q.mu.Unlock()
		if !t.waitFor(decided, peer.CommitTimeout) {
			return cluster.ErrNoLeader
		}
		q.mu.Lock()
	}
	q.reattached = 0
	sent := q.cancelAutoDelete()
	q.declaredAt.Store(t.now)
	q.mu.Unlock()
	if sent != nil {
		t.waitFor(sent, consumedTimeout)
	}
	return nil
}

// shareConsumed tells the other nodes whether q has had a consumer, if it ever had one and one of them may
// become its leader. The result is closed when that is done, and is nil if there is nothing to tell.
func (q *localQueue) shareConsumed() (sent <-chan struct{}) {
	b := q.b
	if !q.autoDelete || !(q.consumed.Load() || q.renewed.Load()) || !q.replicated.Load() || b.node.Single() {
		return nil
	}
	s := &b.autoDeletes
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.consumed == nil {
		s.consumed, s.sent = map[uint64]struct{}{}, make(chan struct{})
		b.workers.consumed.Add(b.sendConsumed)
	}
	s.consumed[q.id] = struct{}{}
	return s.sent
}

// sendConsumed sends the IDs from shareConsumed. A node that misses them gets them again when it joins
// the queue's in-sync set.
func (b *Broker) sendConsumed(*batch) {
	s := &b.autoDeletes
	s.mu.Lock()
	ids := s.consumed
	s.consumed = nil
	defer close(s.sent)
	s.mu.Unlock()
	byService := map[string][]uint64{}
	for id := range ids {
		switch q := b.queueByID(id); {
		case q == nil:
		case q.consumed.Load():
			byService[serviceConsumed] = append(byService[serviceConsumed], id)
		default:
			byService[serviceRenewed] = append(byService[serviceRenewed], id)
		}
	}
	var sending sync.WaitGroup
	for n := range b.state.View().Nodes() {
		for service, ids := range byService {
			if n.Alive && n.ID != b.node.ID() {
				sending.Go(func() { _, _ = peer.Ask[bool](b.node, n.ID, service, consumedTimeout, ids) })
			}
		}
	}
	sending.Wait()
}

// noteConsumed serves serviceConsumed.
func (b *Broker) noteConsumed(ids []uint64) bool {
	for _, id := range ids {
		if q := b.queueByID(id); q != nil {
			q.consumed.Store(true)
		}
	}
	return true
}

// noteRenewed serves serviceRenewed.
func (b *Broker) noteRenewed(ids []uint64) bool {
	for _, id := range ids {
		if q := b.queueByID(id); q != nil {
			q.renewed.Store(true)
			q.consumed.Store(false)
		}
	}
	return true
}
