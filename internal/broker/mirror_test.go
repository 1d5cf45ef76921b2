package broker

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/mirror"
	"amqpd/store"
)

// mirrorAll sets a policy that replicates every queue to all nodes.
func mirrorAll(t testing.TB, b *Broker) {
	t.Helper()
	put(t, b, meta.PutPolicy{Policy: meta.Policy{
		Vhost: "/", Name: "ha", Pattern: "", ApplyTo: "queues", Definition: policy.Definition{"ha-mode": "all"},
	}})
}

// inSync waits until the given number of nodes are in a queue's in-sync set.
func inSync(t testing.TB, b *Broker, name string, nodes int) {
	t.Helper()
	id := b.vhost("/").queue(name).id
	eventually(t, "the replicas are in sync", func() bool {
		p, _ := b.state.View().Placement(id)
		return p.InSync.Len() == nodes
	})
}

// announced waits until a queue's replicas have its delivery horizon. Without it, messages are still
// delivered after a second, but flagged as redelivered.
func announced(t testing.TB, leader *Broker, name string) {
	t.Helper()
	q := leader.queue("/", name)
	eventually(t, "the replicas know of deliveries", func() (know bool) {
		q.withLeader(func(now int64, l *mirror.Leader, fx *mirror.Effects) {
			l.Get(now, fx)
			know = l.Ceiling() >= l.Horizon()
		})
		return know
	})
}

// Confirmed messages survive the loss of the leader in order, and clients of other nodes continue.
func TestMirrored_Failover(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	mirrorAll(t, nodes[0])
	home := dial(t, nodes[0]).guest()
	home.durable(1, "q", nil)
	home.confirms(1)
	const n = 100
	for i := range n {
		home.publish(1, "", "q", persistent, fmt.Sprint(i))
	}
	answers(t, home, n)
	home.bye()
	inSync(t, nodes[0], "q", len(nodes))
	announced(t, nodes[0], "q")
	away := dial(t, nodes[1]).guest()
	away.channel(2)
	away.confirms(2)
	call[amqp.BasicQosOk](away, 1, &amqp.BasicQos{PrefetchCount: 10})
	away.consume(1, "q", false)
	for i := range 10 {
		if d := away.deliver(1); d.body != fmt.Sprint(i) || d.Redelivered {
			t.Fatalf("delivery %d is %q, redelivered %t", i, d.body, d.Redelivered)
		}
	}
	stop(t, nodes[0])
	nodes[0] = nil
	away.send(1, &amqp.BasicAck{DeliveryTag: 10, Multiple: true})
	for i := 10; i < n; i++ {
		d := away.deliver(1)
		if d.body != fmt.Sprint(i) {
			t.Fatalf("delivery %d after the failover is %q", i, d.body)
		}
		away.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
	}
	call[amqp.BasicCancelOk](away, 1, &amqp.BasicCancel{ConsumerTag: "q"})
	away.publish(2, "", "q", persistent, "after")
	want[amqp.BasicAck](away, 2)
	away.bye()
}

// Transactions, purges and dead-lettering reach every replica, and a consumer on the leader's own node
// continues after a handover.
func TestMirrored_EverythingElse(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	mirrorAll(t, nodes[0])
	home, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "in", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")}})
	other.durable(1, "dead", nil)
	home.durable(1, "purged", nil)
	home.confirms(1)
	for _, q := range []string{"in", "in", "in", "purged"} {
		home.publish(1, "", q, persistent, "m")
	}
	home.publish(1, "", "in", nil, "transient")
	answers(t, home, 5)
	if n := call[amqp.QueuePurgeOk](home, 1, &amqp.QueuePurge{Queue: "purged"}).MessageCount; n != 1 {
		t.Errorf("%d messages were purged", n)
	}
	home.channel(2)
	call[amqp.TxSelectOk](home, 2, &amqp.TxSelect{})
	for range 2 {
		if _, ok := home.get(2, "in", false); !ok {
			t.Fatal("there is no message to get")
		}
	}
	home.publish(2, "", "in", persistent, "of the transaction")
	home.send(2, &amqp.BasicAck{DeliveryTag: 1}, &amqp.BasicReject{DeliveryTag: 2})
	call[amqp.TxCommitOk](home, 2, &amqp.TxCommit{})
	if d := other.awaitGet(1, "dead"); d.body != "m" {
		t.Errorf("the dead letter is %q", d.body)
	}

	home.channel(3)
	call[amqp.BasicQosOk](home, 3, &amqp.BasicQos{PrefetchCount: 1})
	home.consume(3, "in", false)
	held := home.deliver(3)
	handOver(t, nodes[0], nodes[1], "in")
	home.send(3, &amqp.BasicAck{DeliveryTag: held.DeliveryTag})
	for i, want := range []string{"transient", "of the transaction"} {
		d := home.deliver(3)
		if d.body != want || d.Redelivered {
			t.Errorf("delivery %d is %q, redelivered %t; want %q", i, d.body, d.Redelivered, want)
		}
		home.send(3, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
	}
	if nodes[0].queue("/", "in") != nil || nodes[1].queue("/", "in") == nil {
		t.Error("the second node does not lead the queue")
	}
	home.bye()
	stop(t, nodes[0])
	if d, ok := other.get(1, "purged", true); ok {
		t.Errorf("%q is back after the purge", d.body)
	}
	if n := call[amqp.QueueDeleteOk](other, 1, &amqp.QueueDelete{Queue: "in"}).MessageCount; n != 0 {
		t.Errorf("%d messages are left", n)
	}
	other.bye()
}

// Dead letters that were waiting before their queue got a replica are replicated too, and arrive after
// their node is lost.
func TestMirrored_LettersThatWaitedBefore(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "source", amqp.Table{
		{Key: "x-queue-type", Value: amqp.LongStr("quorum")},
		{Key: "x-quorum-initial-group-size", Value: amqp.Long(1)},
		{Key: "x-dead-letter-exchange", Value: amqp.LongStr("later")},
		{Key: "x-dead-letter-strategy", Value: amqp.LongStr("at-least-once")},
		{Key: "x-overflow", Value: amqp.LongStr("reject-publish")},
		{Key: "x-message-ttl", Value: amqp.Long(1)},
	})
	home.confirms(1)
	const n = 5
	for i := range n {
		home.publish(1, "", "source", persistent, fmt.Sprint(i))
	}
	answers(t, home, n)
	eventually(t, "all wait", func() bool { return nodes[0].DeadLettersWaiting() == n })

	id := nodes[0].vhost("/").queue("source").id
	put(t, nodes[0], meta.PlaceQueue{Vhost: "/", Name: "source", ID: id, Target: []string{"amqpd@1", "amqpd@2"}})
	inSync(t, nodes[1], "source", 2)
	home.bye()
	stop(t, nodes[0])

	eventually(t, "they wait on the other node", func() bool { return nodes[1].DeadLettersWaiting() == n })
	other.durable(1, "dead", nil)
	call[amqp.ExchangeDeclareOk](other, 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "fanout"})
	call[amqp.QueueBindOk](other, 1, &amqp.QueueBind{Queue: "dead", Exchange: "later"})
	for i := range n {
		if d := other.awaitGet(1, "dead"); d.body != fmt.Sprint(i) {
			t.Errorf("got %s, want %d", d.body, i)
		}
	}
	nothingLeft(t, nodes[1], "source")
	other.bye()
}

// A dead letter that reached some targets before its source's leader was lost is sent to them again,
// flagged as redelivered, because the replicas know that it may have left.
func TestMirrored_LetterThatSomeQueuesHave(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 4)
	put(t, nodes[0], meta.PutPolicy{Policy: meta.Policy{
		Vhost: "/", Name: "ha", Pattern: "^in$", ApplyTo: "queues",
		Definition: policy.Definition{"ha-mode": "nodes", "ha-params": []any{"amqpd@1", "amqpd@2"}},
	}})
	home, other, away := dial(t, nodes[0]).guest(), dial(t, nodes[2]).guest(), dial(t, nodes[3]).guest()
	home.durable(1, "in", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.fanout")}, {Key: "x-message-ttl", Value: amqp.Long(1)}})
	other.durable(1, "has", nil)
	away.durable(1, "away", nil)
	for _, name := range []string{"has", "away"} {
		call[amqp.QueueBindOk](home, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
	}
	inSync(t, nodes[0], "in", 2)
	stop(t, nodes[3])
	home.publish(1, "", "in", persistent, "m")
	eventually(t, "the letter waits", func() bool { return nodes[0].DeadLettersWaiting() == 1 })
	if d := other.awaitGet(1, "has"); d.body != "m" || d.Redelivered {
		t.Errorf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	home.bye()
	stop(t, nodes[0])
	if d := other.awaitGet(1, "has"); d.body != "m" || !d.Redelivered {
		t.Errorf("got %q once more, redelivered %t", d.body, d.Redelivered)
	}
	other.bye()
}

// A message that a transfer had delivered to some targets before its source's leader was lost is
// flagged as redelivered wherever it goes next.
func TestMirrored_TransferThatSomeQueuesHave(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 4)
	put(t, nodes[0], meta.PutPolicy{Policy: meta.Policy{
		Vhost: "/", Name: "ha", Pattern: "^from$", ApplyTo: "queues",
		Definition: policy.Definition{"ha-mode": "nodes", "ha-params": []any{"amqpd@1", "amqpd@2"}},
	}})
	home, other, away := dial(t, nodes[0]).guest(), dial(t, nodes[2]).guest(), dial(t, nodes[3]).guest()
	home.durable(1, "from", nil)
	other.durable(1, "to", nil)
	away.durable(1, "away", nil)
	for _, name := range []string{"to", "away"} {
		call[amqp.QueueBindOk](home, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
	}
	inSync(t, nodes[0], "from", 2)
	stop(t, nodes[3])
	home.confirms(1)
	home.publish(1, "", "from", persistent, "m")
	answers(t, home, 1)
	home.bye()
	first := &transferRig{Broker: nodes[0], t: t, a: agentOf(t, nodes[0], "guest")}
	first.await(first.begin(toExchange("amq.fanout")), TransferPaused)
	if d := other.awaitGet(1, "to"); d.Redelivered {
		t.Error("the first one is marked")
	}
	stop(t, nodes[0])
	next := &transferRig{Broker: nodes[1], t: t, a: agentOf(t, nodes[1], "guest")}
	next.run(toQueue("to"))
	if d := other.awaitGet(1, "to"); d.body != "m" || !d.Redelivered {
		t.Errorf("got %q once more, redelivered %t", d.body, d.Redelivered)
	}
	other.bye()
}

// freezable is a connection that blocks once ice is closed, like that of a stopped process.
type freezable struct {
	net.Conn
	ice, thaw chan struct{}
	stuck     chan struct{} // receives a value for each blocked write
}

func (c freezable) Write(b []byte) (int, error) {
	select {
	case <-c.ice:
		c.stuck <- struct{}{}
		<-c.thaw
	default:
	}
	return c.Conn.Write(b)
}

// Consumers fail over when their queue's leader freezes, although its connections stay open. Pending
// requests get their reply from the next leader, except those that must not run twice.
func TestMirrored_LeaderFreezes(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	mirrorAll(t, nodes[0])
	first := nodes[0].cluster.(*testNode)
	ice, thaw, stuck := make(chan struct{}), make(chan struct{}), make(chan struct{}, 100)
	defer close(thaw)
	nodes[0].node.HandleShared(serviceRelay, func(peer cluster.Peer, conn net.Conn) { nodes[0].serveRelay(peer, freezable{conn, ice, thaw, stuck}) })
	nodes[0].node.HandleShared(serviceCounts, func(cluster.Peer, net.Conn) {
		select {
		case <-ice:
			stuck <- struct{}{}
			<-thaw
		default: // without an answer, the declare opens a relay
		}
	})
	away := dial(t, nodes[1]).guest()
	home := dial(t, nodes[0]).guest()
	home.durable(1, "q", nil)
	home.publish(1, "", "q", persistent, "0")
	away.consume(1, "q", false)
	away.deliver(1)
	inSync(t, nodes[0], "q", len(nodes))
	unknown := func(k *client) string {
		k.wantUnknownOutcome()
		return "unknown"
	}
	asks := []struct {
		method protocol.Method
		answer func(k *client) string
	}{
		{&amqp.BasicGet{Queue: "q0"}, func(k *client) string { return fmt.Sprint(want[amqp.BasicGetOk](k, 1).MessageCount) }},
		{&amqp.QueuePurge{Queue: "q1"}, unknown},
		{&amqp.QueueDeclare{Queue: "q2", Passive: true}, func(k *client) string { return fmt.Sprint(want[amqp.QueueDeclareOk](k, 1).MessageCount) }},
		{&amqp.QueueDelete{Queue: "q3"}, func(k *client) string { return fmt.Sprint(want[amqp.QueueDeleteOk](k, 1).MessageCount) }},
		{&amqp.BasicConsume{Queue: "q4", ConsumerTag: "c"}, func(k *client) string { return want[amqp.BasicConsumeOk](k, 1).ConsumerTag }},
	}
	var clients []*client
	home.confirms(1)
	for i := range asks {
		name := fmt.Sprintf("q%d", i)
		home.durable(1, name, nil)
		home.publish(1, "", name, persistent, "0")
		answers(t, home, uint64(i+1))
		inSync(t, nodes[0], name, len(nodes))
		k := dial(t, nodes[1]).guest()
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: name, Passive: true})
		clients = append(clients, k)
	}
	close(ice)
	for i, k := range clients {
		k.send(1, asks[i].method)
		<-stuck
	}
	withoutRelay := dial(t, nodes[1]).guest()
	withoutRelay.send(1, asks[2].method)
	<-stuck
	asks, clients = append(asks, asks[2]), append(clients, withoutRelay)
	w.leave(nodes[0])
	if _, err := nodes[2].cluster.Propose(t.Context(), first.config.Fence(nodes[0].node.ID(), first.process)); err != nil {
		t.Fatal(err)
	}
	away.publish(1, "", "q", persistent, "1")
	if d := away.deliver(1); d.body != "1" {
		t.Errorf("got %q", d.body)
	}
	for i, right := range []string{"0", "unknown", "1", "0", "c", "1"} { // the deleted messages are already gone
		if got := asks[i].answer(clients[i]); got != right {
			t.Errorf("%T: %s, want %s", asks[i].method, got, right)
		}
	}
}

// A node can stop while its clients wait for a handover that the cluster cannot commit.
func TestMirrored_StopWhileTheLeaderMoves(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	mirrorAll(t, nodes[0])
	b := nodes[0]
	k, tx := dial(t, b).guest(), dial(t, b).guest()
	k.durable(1, "q", nil)
	call[amqp.TxSelectOk](tx, 1, &amqp.TxSelect{})
	inSync(t, b, "q", 2)
	w.beginMove(t, b, nodes[1], "q")
	k.publish(1, "", "q", persistent, "m")
	tx.publish(1, "", "q", persistent, "m")
	tx.send(1, &amqp.TxCommit{})
	awaitBusy(t, b, 2)
	stopped := make(chan struct{})
	go func() { defer close(stopped); stop(t, b) }()
	select {
	case <-stopped:
	case <-time.After(testTimeout):
		t.Error("the node does not stop")
	}
}

// A follower may ask for a queue that has just been deleted.
func TestCluster_MirrorOfADeletedQueue(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 1)[0]
	dial(t, b).guest().durable(1, "q", nil)
	q := b.queue("/", "q")
	b.definitions.Lock()
	c := meta.DeleteQueue{Vhost: "/", Name: "q", ID: q.id}
	result, err := b.state.Apply(c)
	if err != nil {
		t.Fatal(err)
	}
	if q.withLeader(func(int64, *mirror.Leader, *mirror.Effects) {}) {
		t.Error("the queue is led")
	}
	done := b.follow(&applied{command: c, before: b.state.View()}, &result, 0)
	b.definitions.Unlock()
	batch := b.acquire()
	defer b.release(batch)
	b.finish(batch, done, nil)
}

// A node may be assigned a new replica right after the leader deleted its old one. The new replica
// needs a new store number, because the store drops records under the old one.
func TestMirrored_ReplicaAfterOneThatWasGivenUp(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	answers(t, k, 1)
	inSync(t, nodes[0], "q", 2)
	b := nodes[1]
	r, old := b.vhost("/").queue("q"), uint64(0)
	b.definitions.Lock()
	b.mirrors.Copy(r.id, func(c *mirror.Copy) {
		old = c.Number
		c.Delete(&b.mirrors.in)
	})
	batch := b.acquire()
	b.relocate(batch, r)
	b.release(batch)
	b.definitions.Unlock()
	eventually(t, "the message is there again", func() (there bool) {
		b.mirrors.Copy(r.id, func(c *mirror.Copy) { there = c.Core.Ready() == 1 && c.Number != old })
		return there
	})
}

// A message that was delivered while the replica was down is flagged as redelivered by that replica
// too, after both nodes restart.
func TestMirrored_DeliveredBeforeARestart(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	w.settle(t, 1) // a third node without a replica
	dirs := []string{t.TempDir(), t.TempDir()}
	start := func(i int) *Broker { return w.open(t, []string{"one", "two"}[i], dirs[i]) }
	one, two := start(0), start(1)
	put(t, one, meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "ha", Pattern: "", ApplyTo: "queues", Definition: policy.Definition{
		"ha-mode": "nodes", "ha-params": []any{"one", "two"},
	}}})
	k := dial(t, one).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	answers(t, k, 1)
	inSync(t, one, "q", 2)
	stop(t, two)
	inSync(t, one, "q", 1)
	if d, ok := k.get(1, "q", false); !ok || d.Redelivered {
		t.Fatalf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	k.bye()
	stop(t, one)
	one, two = start(0), start(1)
	inSync(t, one, "q", 2)
	stop(t, one)
	if d, ok := dial(t, two).guest().get(1, "q", false); !ok || !d.Redelivered {
		t.Errorf("then got %q, redelivered %t", d.body, d.Redelivered)
	}
}

// A transient message that a client held before its queue was replicated is flagged as redelivered by
// the replicas.
func TestMirrored_DeliveredBeforeThePolicy(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", nil, "m")
	k.get(1, "q", false)
	mirrorAll(t, nodes[0])
	handOver(t, nodes[0], nodes[1], "q")
	call[amqp.BasicRecoverOk](k, 1, &amqp.BasicRecover{Requeue: true})
	if d, ok := k.get(1, "q", false); !ok || !d.Redelivered {
		t.Errorf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	k.bye()
}

// A replica's store number is not reused, even if it was assigned while the clock was ahead.
func TestCluster_NumbersOfReplicasAreNew(t *testing.T) {
	t.Parallel()
	const later = 1<<63 | 1<<62
	dir := t.TempDir()
	s, err := store.Open(store.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	s.RecoveryDone()
	s.Enqueue(later, []store.Entry{{Seq: 1, Pos: s.PutDurable(nil, nil, []byte("m"))}})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if n := new(testCluster).open(t, "one", dir).mirrors.in.Number(); n <= later {
		t.Errorf("the next copy gets number %x, behind %x", n, uint64(later))
	}
}

// Leaders repeat their requests while the cluster cannot commit, and these do not pile up.
func TestAskedOnceForEachQueue(t *testing.T) {
	t.Parallel()
	m := mirrors{inSync: map[uint64]meta.InSyncChange{}, moves: map[uint64]meta.LeadMove{}}
	m.requests.Stop()
	for version := range uint64(3) {
		m.ask(&mirror.Effects{
			InSync: []meta.InSyncChange{{Queue: 1, Version: version}}, Moves: []meta.LeadMove{{Queue: 2, Version: version}},
		})
	}
	if len(m.inSync) != 1 || m.inSync[1].Version != 2 || len(m.moves) != 1 || m.moves[2].Version != 2 {
		t.Errorf("asked for are %v and %v", m.inSync, m.moves)
	}
}

// A ready consumer gets a new message without waiting for the replicas. So the message neither expires
// nor fills the queue, just as without replicas.
func TestMirrored_ReadyConsumer(t *testing.T) {
	t.Parallel()
	for name, arguments := range map[string]amqp.Table{
		"no time to live": bothReplicas.With("x-message-ttl", amqp.Long(0)),
		"room for one":    bothReplicas.With("x-max-length", amqp.Long(1)).With("x-overflow", amqp.LongStr("reject-publish")),
	} {
		t.Run(name, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 2)
			mirrorAll(t, nodes[0])
			k := dial(t, nodes[0]).guest()
			k.durable(1, "q", arguments)
			defer stallReplicas(nodes[0])()
			k.consume(1, "q", false)
			bodies := []string{"a", "b", "c"}
			for _, body := range bodies {
				k.publish(1, "", "q", persistent, body)
			}
			for _, body := range bodies {
				if d := k.deliver(1); d.body != body {
					t.Fatalf("got %q, want %q", d.body, body)
				}
			}
			k.bye()
		})
	}
}

// Settlements are sent with a delay, but a stop must not leave them behind.
func TestMirrored_StopSendsTheLastSettlements(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		requeue bool
		want    []string
	}{{false, []string{"third"}}, {true, []string{"third", "second"}}} {
		nodes := new(testCluster).settle(t, 3)
		k := dial(t, nodes[0]).guest()
		k.durable(1, "q", amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("quorum")}, {Key: "x-delivery-limit", Value: amqp.Long(-1)}})
		inSync(t, nodes[0], "q", 3)
		k.confirms(1)
		for _, body := range []string{"first", "second", "third"} {
			k.publish(1, "", "q", persistent, body)
		}
		answers(t, k, 3)
		first, _ := k.get(1, "q", false)
		second, _ := k.get(1, "q", false)
		k.send(1, &amqp.BasicAck{DeliveryTag: first.DeliveryTag}, &amqp.BasicReject{DeliveryTag: second.DeliveryTag, Requeue: c.requeue})
		k.bye()
		stop(t, nodes[0])
		nodes[0] = nil
		eventually(t, "another node leads", func() bool { return nodes[1].queue("/", "q") != nil || nodes[2].queue("/", "q") != nil })
		k = dial(t, nodes[1]).guest()
		var got []string
		for d, some := k.get(1, "q", true); some; d, some = k.get(1, "q", true) {
			got = append(got, d.body)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("requeue %t: got %q, want %q", c.requeue, got, c.want)
		}
		k.bye()
	}
}
