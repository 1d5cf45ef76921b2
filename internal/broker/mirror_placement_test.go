package broker

import (
	"slices"
	"sync"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mirror"
	"amqpd/store"
)

// The leader's log has no trace of a transient message, but a mirror that was away still has it under its number.
func TestNumbers_NotReusedAfterAPolicyWasRemoved(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	dirs := map[string]string{"one": t.TempDir(), "two": t.TempDir()}
	start := func(name string) *Broker { return w.open(t, name, dirs[name]) }
	one, two := start("one"), start("two")
	k := dial(t, one).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", nil, "old")
	k.bye()
	mirrorAll(t, one)
	inSync(t, one, "q", 2)
	stop(t, two)
	put(t, one, meta.DeletePolicy{Vhost: "/", Name: "ha"})
	inSync(t, one, "q", 1)
	stop(t, one)

	one = start("one")
	k = dial(t, one).guest()
	k.publish(1, "", "q", persistent, "new")
	k.bye()
	mirrorAll(t, one)
	two = start("two")
	inSync(t, one, "q", 2)
	handOver(t, one, two, "q")
	got := drainBodies(dial(t, two).guest(), "q")
	if !slices.Equal(got, []string{"new"}) {
		t.Errorf("the mirror has %q", got)
	}
}

// A replica's store number that was assigned while the clock was ahead stays taken, although nothing is stored under it.
func TestNumbers_UnusedStoreNumberIsNotAssignedAgain(t *testing.T) {
	t.Parallel()
	const queueID, later = 99, uint64(firstNumber | 1<<62)
	w, dir := new(testCluster), t.TempDir()
	b := w.open(t, "one", dir)
	b.store.WriteDefinitions([]store.Change{mirror.NumberOf(queueID, later)})
	stop(t, b)
	got := w.open(t, "one", dir).mirrors.in.Number()
	if got <= later {
		t.Errorf("the next replica gets number %#x, and another has %#x", got, later)
	}
}

func TestNumbers_OfAQueueThatWasDeletedMeanwhileAreForgotten(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	one, two := w.open(t, "one", t.TempDir()), w.open(t, "two", dir)
	k := dial(t, one).guest()
	for _, name := range []string{"deleted", "kept"} {
		k.durable(1, name, nil)
		two.mirrors.renumber(map[uint64]uint64{one.state.View().LastID(): 0})
	}
	stop(t, two)
	put(t, one, meta.DeleteQueue{Vhost: "/", Name: "deleted"})
	two = w.open(t, "two", dir)
	two.definitions.Lock()
	defer two.definitions.Unlock()
	if _, kept := two.mirrors.known[one.state.View().LastID()]; !kept || len(two.mirrors.known) != 1 {
		t.Errorf("the node has the numbers %v", two.mirrors.known)
	}
}

// A node that starts outside the placement does not load an empty replica, but its store remembers how far that reached.
func TestNumbers_EmptiedReplicaIsRebuiltForOlderEntries(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	one, two := w.open(t, "one", t.TempDir()), w.open(t, "two", dir)
	k := dial(t, one).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "old")
	answers(t, k, 1)
	put(t, one, meta.PutPolicy{Policy: meta.Policy{
		Vhost: "/", Name: "ha", ApplyTo: "queues", Definition: policy.Definition{"ha-mode": "all", "ha-sync-mode": "manual"},
	}})
	eventually(t, "the mirror follows", func() bool {
		v, _ := one.Queue("/", "q")
		return len(v.Copies) == 1
	})
	id := one.vhost("/").queue("q").id
	mirrorHas := func(messages int) {
		t.Helper()
		eventually(t, "the mirror is current", func() (current bool) {
			two.mirrors.Copy(id, func(c *mirror.Copy) { current = c.Core.Ready() == messages })
			return current
		})
	}
	k.publish(1, "", "q", persistent, "new")
	answers(t, k, 1)
	mirrorHas(1)
	k.get(1, "q", false)
	k.get(1, "q", true)
	k.bye()
	mirrorHas(0)
	stop(t, two)
	put(t, one, meta.DeletePolicy{Vhost: "/", Name: "ha"})
	eventually(t, "the queue has no mirror", func() bool {
		p, _ := one.state.View().Placement(id)
		return p.Target.Len() == 1
	})

	two = w.open(t, "two", dir)
	mirrorAll(t, one)
	inSync(t, one, "q", 2)
	handOver(t, one, two, "q")
	got := drainBodies(dial(t, two).guest(), "q")
	if !slices.Equal(got, []string{"old"}) {
		t.Errorf("the mirror has %q", got)
	}
}

func TestNumbers_StartRaisesTheEpochAboveStoredEntries(t *testing.T) {
	t.Parallel()
	const lostEpoch = 9
	w, dir := new(testCluster), t.TempDir()
	b := w.open(t, "one", dir)
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	q := b.queue("/", "q")
	q.mu.Lock()
	q.core.SkipTo(mirror.FirstNumber(lostEpoch))
	q.mu.Unlock()
	k.publish(1, "", "q", persistent, "m")
	k.bye()
	stop(t, b)

	q = w.open(t, "one", dir).queue("/", "q")
	next, messages := q.extent()
	if next != mirror.FirstNumber(lostEpoch+1) || messages != 1 {
		t.Errorf("%d messages, and the next has number %#x", messages, next)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader != nil {
		t.Error("a queue without replicas pays for replication")
	}
}

func TestNumbers_EpochEndsBeforeItsNumbers(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 1, nil)
	b := nodes[0]
	q, k := b.queue("/", "q"), dial(t, b).guest()
	epoch := q.ownEpoch()
	q.mu.Lock()
	q.core.SkipTo(mirror.FirstNumber(epoch+1) - 100)
	q.mu.Unlock()
	k.confirms(1)
	for _, body := range []string{"1", "2"} {
		k.publish(1, "", "q", persistent, body)
		want[amqp.BasicAck](k, 1)
		monitor := clusterMonitor{b: b}
		monitor.renewEpochs()
	}
	next, _ := q.extent()
	if q.ownEpoch() != epoch+1 || next <= mirror.FirstNumber(epoch+1) {
		t.Errorf("epoch %d is followed by %d, and the next number is %#x", epoch, q.ownEpoch(), next)
	}
	handOver(t, b, nodes[1], "q")
	got := drainBodies(dial(t, nodes[1]).guest(), "q")
	if !slices.Equal(got, []string{"0", "1", "2"}) {
		t.Errorf("the mirror has %q", got)
	}
}

// Publishers can find a new queue before its placement is applied.
func TestPlacement_FirstPublishStartsTheLeader(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 1)[0]
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	q := b.queue("/", "q")
	q.replicated.Store(true) // as between Broker.add and Broker.relocateAll
	k.publish(1, "", "q", persistent, "m")
	k.bye()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader == nil {
		t.Error("the message has waited for no replica")
	}
}

func TestPlacement_QueueLeavesAndReturnsWithinABatch(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 0, nil)
	sent, received := newBatch(nodes[0]), newBatch(nodes[0])
	received.receiver = &receiver{t: received, numbers: []uint64{1, 2}}
	add := func(body string) {
		m := batchMessage{header: amqp.AppendHeaderPayload(nil, 1, persistent), body: []byte(body), ttl: -1}
		m.env, _ = amqp.AppendEnvelope(nil, "", "q")
		sent.add(&m, []*queueRef{nodes[0].vhost("/").queue("q")})
		received.add(&m, []*queueRef{nodes[0].vhost("/").queue("q")})
	}
	add("1")
	handOver(t, nodes[0], nodes[1], "q")
	handOver(t, nodes[1], nodes[0], "q")
	add("2")
	received.end() // takes nothing, because its sender resends both
	sent.end()
	got := drainBodies(dial(t, nodes[0]).guest(), "q")
	if !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("the queue has %q", got)
	}
}

// The queue arrives at any moment of the batch's search for such queues.
func TestPlacement_ArrivingQueueGetsAllOfABatchOrNothing(t *testing.T) {
	t.Parallel()
	for range 20 {
		r, sent := new(queueRef), new(batch)
		for i := range int32(50_000) {
			sent.remote = append(sent.remote, remoteLink{msg: i, q: r})
		}
		go r.local.Store(&localQueue{queueRef: r})
		for len(sent.links) == 0 {
			sent.relinkLocal()
		}
		if len(sent.remote) > 0 {
			t.Fatalf("%d older messages are left behind", len(sent.remote))
		}
	}
}

// A message that was passed on would overtake the older ones that its sender resends.
func TestPlacement_ReceiverPassesNothingOnToANewLeader(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 0, nil)
	received := newBatch(nodes[1])
	received.receiver = new(receiver)
	m := batchMessage{header: amqp.AppendHeaderPayload(nil, 0, persistent), ttl: -1}
	m.env, _ = amqp.AppendEnvelope(nil, "", "q")
	received.add(&m, []*queueRef{nodes[1].vhost("/").queue("q")})
	received.end()
	if !received.misrouted {
		t.Error("the message was passed on")
	}
}

// The forwarder to the old leader releases the queue after the new leader has seen the hold, but before the queue is local.
func TestPlacement_HoldEndsDuringThePromotion(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 0, nil)
	b := nodes[1]
	r := b.vhost("/").queue("q")
	f := b.peers.forwarders.to(nodes[0].node.ID())
	b.takeovers.mu.Lock() // stops the promotion after startLeader
	proceed := sync.OnceFunc(b.takeovers.mu.Unlock)
	defer proceed()
	eventually(t, "the promotion has begun", func() bool {
		_ = nodes[0].MoveLead(Actor{}, r.def.Load(), b.NodeName())
		return b.mirrors.hasLed.Load()
	})
	f.mu.Lock()
	held := r.forwarder.Load() == f
	f.moving = false // as in a forwarder that the hold itself has created
	f.releaseHold(r)
	f.mu.Unlock()
	if !held || r.forwarder.Load() != nil || r.here() != nil {
		t.Fatal("no hold has ended during the promotion")
	}
	proceed()
	leaderOf(t, nodes[1:2])
	k := dial(t, b).guest()
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	answers(t, k, 1)
}

// mirrorOneMessage starts two nodes. The first leads queue q with one message, and the second has its replica. That is in sync,
// so its placement is later than the one that it has joined with.
func (w *testCluster) mirrorOneMessage(t *testing.T) (one, two *Broker, id uint64) {
	t.Helper()
	nodes := w.settle(t, 2)
	one, two = nodes[0], nodes[1]
	k := dial(t, one).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", persistent, "m")
	k.bye()
	mirrorAll(t, one)
	inSync(t, two, "q", 2)
	return one, two, two.vhost("/").queue("q").id
}

// The snapshot hides the failover. The next leader has never had the message, so it could have deleted the queue with if-empty.
func TestMirrored_LeaderLearnsOfADeleteFromASnapshot(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	one, two, id := w.mirrorOneMessage(t)
	k := dial(t, one).guest()
	k.confirms(1)
	w.suspend(t, one, two)
	w.reach(one, false)
	k.write(publishing(1, "", "q", true, persistent, "unreplicated"))
	q := one.queue("/", "q")
	eventually(t, "the old leader has the message", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.core.Ready() == 2
	})

	put(t, two, meta.DeleteQueue{Vhost: "/", Name: "q", ID: id})
	w.catchUp(t, one, two)
	want[amqp.BasicNack](k, 1)
}

// A node that has not learned of its removal would ask for a replica, and be told to delete it, once in each round trip.
func TestMirrored_DeletedReplicaWaitsForANewerPlacement(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	one, two, id := w.mirrorOneMessage(t)

	w.leave(two)
	put(t, one, meta.DeletePolicy{Vhost: "/", Name: "ha"})
	eventually(t, "the node does without a replica", func() bool {
		two.definitions.Lock()
		defer two.definitions.Unlock()
		return two.mirrors.followerOf(id) == nil
	})

	mirrorAll(t, one)
	w.catchUp(t, two, one)
	inSync(t, one, "q", 2)
	handOver(t, one, two, "q")
	if got := drainBodies(dial(t, two).guest(), "q"); !slices.Equal(got, []string{"m"}) {
		t.Errorf("the new replica has %q", got)
	}
}

// The order to delete a replica may arrive after the placement that assigns the next one.
func TestMirrored_DeletedReplicaIsReplacedForANewerPlacement(t *testing.T) {
	t.Parallel()
	_, two, id := new(testCluster).mirrorOneMessage(t)

	two.mirrors.Copy(id, func(c *mirror.Copy) { c.Delete(&two.mirrors.in) })
	two.mirrors.Deleted(id)
	eventually(t, "the message is there again", func() (there bool) {
		two.mirrors.Copy(id, func(c *mirror.Copy) { there = c.Core.Ready() == 1 })
		return there
	})
}
