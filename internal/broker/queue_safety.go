package broker

import (
	"sync"

	"amqpd/internal/broker/timer"
	"amqpd/mirror"
)

// A queue holds back a message with a key, and a committed one, until a confirm could be sent for it.
// Otherwise a consumer could get a message whose key a crash then forgets. The queue's mirror.Leader
// reports the progress of the replicas, and this file that of the local disk.

// syncWatch tells queues when their entries are on disk. All queues that wait share one goroutine, and so
// one sync.
type syncWatch struct {
	worker timer.Worker[*batch]

	mu     sync.Mutex
	queues []*localQueue // guarded by mu: those for the next round
}

// watchSync makes sure that the queue learns when its entries are on disk. REQUIRES mu.
func (q *localQueue) watchSync() {
	if q.syncWatched {
		return
	}
	q.syncWatched = true
	s := &q.b.syncWatch
	s.mu.Lock()
	s.queues = append(s.queues, q)
	first := len(s.queues) == 1
	s.mu.Unlock()
	if first {
		s.worker.Add(s.round)
	}
}

// round waits for the entries that the listed queues have now.
func (s *syncWatch) round(t *batch) {
	s.mu.Lock()
	queues := s.queues
	s.queues = nil
	s.mu.Unlock()
	next := make([]uint64, len(queues))
	for i, q := range queues {
		next[i] = q.beginSync()
	}
	t.b.awaitDurable(t.b.store.End())
	t.tick()
	for i, q := range queues {
		q.mu.Lock()
		q.synced(t, next[i])
		q.mu.Unlock()
	}
}

// beginSync returns the sequence number below which the queue's entries are in the store's log. Later ones
// need another round.
func (q *localQueue) beginSync() (next uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.syncWatched = false; q.gone {
		return 0
	}
	return q.core.NextSeq()
}

// synced tells the queue that its entries below next are on disk. REQUIRES mu.
func (q *localQueue) synced(t *batch, next uint64) {
	if !q.gone {
		q.core.SetDurable(t.now, next, &t.fx)
		t.perform(q)
	}
}

// lockToRead is lockFor(toTouch) for a client that gets or counts messages. It must see the commits that
// were published before, and those change the order and the counts only once they are safe.
func (q *localQueue) lockToRead(t *batch) {
	if q.lockFor(toTouch); q.prepared {
		q.awaitSafe(t)
	}
	if !q.gone && (q.core.Unfinished() || q.core.HasDue(t.now)) {
		q.core.Touch(t.now) // or x-expires could end the queue while its client waits
		q.listDue(toTouch, t.now)
		q.finishSteps(toTouch)
	}
}

// awaitSafe waits until the messages that are held back now are safe, though for replicas only briefly. It
// reports whether there were any. REQUIRES mu, which it releases meanwhile.
func (q *localQueue) awaitSafe(t *batch) bool {
	if q.gone || !q.core.AwaitsDurable() && !q.core.AwaitsReplicated() {
		return false
	}
	t.perform(q)
	next := q.core.NextSeq()
	if q.leader != nil && q.core.AwaitsReplicated() {
		q.awaitBriefly(t, (*mirror.Leader).AwaitPublished)
	} else {
		q.mu.Unlock()
	}
	q.b.awaitDurable(q.b.store.End())
	q.lockFor(toTouch)
	t.tick()
	q.synced(t, next)
	return true
}
