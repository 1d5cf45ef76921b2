package broker

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// A leader that has not heard of its failover cannot delete the queue on any condition.
func TestConditionalDelete_OfADeposedLeader(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]condition{"if-empty": {ifEmpty: true}, "if-unused": {ifUnused: true}, "expiry": {idle: true}} {
		t.Run(name, func(t *testing.T) {
			w := new(testCluster)
			nodes := w.settle(t, 3)
			old := nodes[0]
			mirrorAll(t, old)
			k := dial(t, old).guest()
			k.durable(1, "q", amqp.Table{{Key: "x-expires", Value: amqp.Long(3_600_000)}})
			k.bye()
			inSync(t, old, "q", 3)
			q, h := old.queue("/", "q"), old.acquire()
			defer old.release(h)
			d := deletion{condition: c}
			if err := d.add(q, h.now+7_200_000); err != nil {
				t.Fatal(err)
			}
			w.leave(old)
			fence(t, nodes[1], old)
			_, stay, err := d.commit(h)
			if err != nil || len(stay) != 1 || nodes[1].vhost("/").queue("q") == nil {
				t.Errorf("%d queues stay: %v", len(stay), err)
			}
		})
	}
}

// A delete that has timed out may still commit, so declares wait until that is known, and with if-empty publishes too. It is not
// repeated.
func TestDelete_ThatMayCommitLate(t *testing.T) {
	t.Parallel()
	for c, blocked := range map[condition]use{{}: toDeclare, {ifEmpty: true}: toDeclare | toPublish | toForward} {
		b := new(testCluster).settle(t, 1)[0]
		q := b.classic(t, "q", nil)
		forbidden := func() (u use) {
			q.mu.Lock()
			defer q.mu.Unlock()
			if q.barrier != nil {
				u = q.barrier.forbids
			}
			return u
		}
		first := meta.EndQueues{Ends: []meta.QueueEnd{{Queue: q.id, Epoch: q.ownEpoch()}}}
		n := b.cluster.(*testNode)
		n.timesOut.Store(true)
		w := b.acquire()
		err := b.deleteQueue(q, w, c, nil)
		b.release(w)
		if !errors.Is(err, cluster.ErrUnknown) || forbidden() != blocked {
			t.Errorf("%+v: the barrier blocks %b after %v", c, forbidden(), err)
		}
		n.timesOut.Store(false)
		eventually(t, "the delete is decided", func() bool { return forbidden() == 0 })
		put(t, b, first)
		if q.isGone() {
			t.Errorf("%+v: the queue is deleted", c)
		}
	}
}

// A queue that has lost a consumer is in use while the leader cannot ask a node that is up.
func TestLostConsumer_KeepsItsQueueWhileALinkIsCut(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	b := nodes[0]
	home, k := dial(t, b).guest(), dial(t, nodes[1]).guest()
	call[amqp.QueueDeclareOk](home, 1, &amqp.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true})
	k.consume(1, "q", true)
	for _, n := range nodes {
		n.cluster.(*testNode).unreachable.Store(true)
	}
	for _, n := range nodes {
		n.cluster.(*testNode).cut()
	}
	q := b.queue("/", "q")
	eventually(t, "the consumer is lost", func() bool { _, n := q.counters(); return n == 0 })
	if _, err := q.beginDelete(condition{ifUnused: true}, b.clock()); !errors.Is(err, errInUse) {
		t.Fatalf("if-unused: %v", err)
	}
	checked := make(chan struct{})
	b.workers.abandoned.Add(func(*batch) { close(checked) })
	<-checked
	for _, n := range nodes {
		n.cluster.(*testNode).unreachable.Store(false)
	}
	home.publish(1, "", "q", nil, "m")
	k.fresh("m")
	k.bye()
	eventually(t, "the queue is deleted", q.isGone)
	home.bye()
}

// One goroutine runs the timers of all queues, so a dead letter must not make it wait for a delete to be decided.
func TestConditionalDelete_DoesNotHoldUpTimers(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, _ *client) {
		work, other := b.classic(t, "work", nil), b.classic(t, "other", nil)
		source := b.classic(t, "source", lettersToWork)
		w := b.acquire()
		d := deletion{condition: condition{ifEmpty: true}}
		if err := d.add(work, w.now); err != nil {
			t.Fatal(err)
		}
		w.put(source, 1000)
		w.put(other, 2000)
		b.release(w)
		time.Sleep(time.Minute)
		synctest.Wait()
		if ready, _ := other.counters(); ready != 0 {
			t.Error("the message of another queue has not expired")
		}
		d.liftBarriers(followUp{})
		time.Sleep(time.Hour)
		synctest.Wait()
		if ready, _ := work.counters(); ready != 1 {
			t.Errorf("%d dead letters have arrived", ready)
		}
	})
}

// A node that stops has disconnected the consumers itself, so their absence expires no queue.
func TestExpiry_NotWhileTheNodeStops(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-expires", Value: amqp.Long(3_600_000)}})
	k.bye()
	b.life.held.halting.Store(true)
	_, err := b.queue("/", "q").beginDelete(condition{idle: true}, b.clock()+7_200_000)
	if !errors.Is(err, errInUse) {
		t.Errorf("got %v", err)
	}
}

// After a takeover, a queue expires only once every node has said that no client waits for it.
func TestExpiry_WaitsAfterATakeover(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareExpiring(t, nodes[0])
	b, ask := nodes[1], make(chan struct{})
	b.workers.abandoned.Add(func(*batch) { <-ask })
	defer close(ask)
	handOver(t, nodes[0], b, "q")
	leaderOf(t, nodes[1:])
	mustNotExpire(t, b)
}

// The same holds for a leader that has restarted.
func TestExpiry_WaitsAfterARestart(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	b := w.open(t, "amqpd@1", dir)
	other := w.open(t, "amqpd@2", t.TempDir())
	declareExpiring(t, b)
	w.leave(other)
	fence(t, b, other)
	stop(t, b)
	mustNotExpire(t, w.open(t, "amqpd@1", dir))
}

// declareExpiring declares q with one mirror, and an x-expires of an hour.
func declareExpiring(t *testing.T, b *Broker) {
	t.Helper()
	mirrorAll(t, b)
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-expires", Value: amqp.Long(3_600_000)}})
	k.bye()
	inSync(t, b, "q", 2)
}

// mustNotExpire checks that q counts as in use, even two hours from now.
func mustNotExpire(t *testing.T, b *Broker) {
	t.Helper()
	_, err := b.queue("/", "q").beginDelete(condition{idle: true}, b.clock()+7_200_000)
	if !errors.Is(err, errInUse) {
		t.Errorf("got %v", err)
	}
}

// The time without a majority does not count towards x-expires.
func TestExpiry_StartsAgainAfterADisruption(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	timed(t, Options{Join: w.join}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-expires", 20_000))
		q := b.queue("/", "q")
		w.silence(b)
		time.Sleep(30 * time.Second)
		w.reach(b, true)
		time.Sleep(19 * time.Second)
		if q.isGone() {
			t.Error("the queue has not had its full time")
		}
		time.Sleep(5 * time.Second)
		if !q.isGone() {
			t.Error("the queue does not expire")
		}
	})
}

// A declare cancels a pending auto-delete, through any node and for any later leader. A passive one does not.
func TestAutoDelete_IsCancelledByADeclare(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	declare := &amqp.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true}
	home, asking, relayed := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, nodes[1]).guest()
	call[amqp.QueueDeclareOk](home, 1, declare)
	inSync(t, nodes[0], "q", 2)
	relayed.get(1, "q", false)
	q, replica := nodes[0].queue("/", "q"), nodes[1].vhost("/").queue("q")
	w := nodes[0].acquire()
	defer nodes[0].release(w)
	for i, k := range []*client{home, asking, relayed} {
		<-q.markConsumed(&amqp.BasicConsume{})
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true, AutoDelete: true})
		if !q.consumed.Load() {
			t.Errorf("client %d: a passive declare keeps the queue", i)
		}
		call[amqp.QueueDeclareOk](k, 1, declare)
		nodes[0].deleteUnused(w, q)
		if q.isGone() {
			t.Fatalf("client %d: the queue is deleted", i)
		}
		eventually(t, "the replica knows", func() bool { return !replica.consumed.Load() })
	}
	home.consume(1, "q", false)
	home.bye()
	eventually(t, "the queue ends with its next consumer", q.isGone)
}

// A declare counts even if the queue's leader has not noticed yet that the consumer's node is gone.
func TestAutoDelete_IsCancelledBeforeTheLossIsNoticed(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declare := &amqp.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true}
	home := dial(t, nodes[0]).guest()
	call[amqp.QueueDeclareOk](home, 1, declare)
	dial(t, nodes[1]).guest().consume(1, "q", false)
	call[amqp.QueueDeclareOk](home, 1, declare)
	nodes[0].cluster.(*testNode).cut()
	q := nodes[0].queue("/", "q")
	eventually(t, "the queue is renewed", q.renewed.Load)
	eventually(t, "a consumer that is back counts again", q.consumed.Load)
}

// It also counts if the consumer reattaches before the leader notices the loss, because its client may be gone all the same.
func TestAutoDelete_IsCancelledIfTheReattachOvertakesTheLoss(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declare := &amqp.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true}
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	call[amqp.QueueDeclareOk](home, 1, declare)
	k.consume(1, "q", false)
	held, resume := make(chan struct{}), make(chan struct{})
	notice := sync.OnceFunc(func() { close(resume) })
	defer notice()
	for _, c := range nodes[0].connections() {
		if c.session.Load() != nil && c.origin.relayed {
			go c.post(func() {
				close(held)
				<-resume
			})
		}
	}
	<-held
	call[amqp.QueueDeclareOk](home, 1, declare)
	nodes[0].cluster.(*testNode).cut()
	q := nodes[0].queue("/", "q")
	eventually(t, "the consumer has reattached", func() bool { _, n := q.counters(); return n == 2 })
	notice()
	eventually(t, "the loss is noticed", func() bool { _, n := q.counters(); return n == 1 })
	if !q.renewed.Load() {
		t.Fatal("the queue is not renewed")
	}
	eventually(t, "a consumer that stays counts again", q.consumed.Load)
	k.bye()
	eventually(t, "the queue ends with that consumer", q.isGone)
}

// A declare also counts if only another node remembers the queue's last consumer.
func TestAutoDelete_IsCancelledByALeaderThatMissedTheConsumer(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	declare := &amqp.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true}
	k := dial(t, nodes[0]).guest()
	call[amqp.QueueDeclareOk](k, 1, declare)
	inSync(t, nodes[0], "q", 2)
	handOver(t, nodes[0], nodes[1], "q")
	replica := nodes[0].vhost("/").queue("q")
	replica.consumed.Store(true)
	call[amqp.QueueDeclareOk](k, 1, declare)
	eventually(t, "the replica knows", func() bool { return !replica.consumed.Load() })
}
