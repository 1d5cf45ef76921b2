package broker

import (
	"fmt"
	"net"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/mirror"
	"amqpd/policy"
	"amqpd/protocol"
	"amqpd/store"
)

// mirrorAll has all queues on all nodes.
func mirrorAll(t testing.TB, b *Broker) {
	t.Helper()
	put(t, b, meta.PutPolicy{Policy: meta.Policy{
		Vhost: "/", Name: "ha", Pattern: "", ApplyTo: "queues", Definition: policy.Definition{"ha-mode": "all"},
	}})
}

// inSync waits until so many nodes have a copy of a queue with everything.
func inSync(t testing.TB, b *Broker, name string, nodes int) {
	t.Helper()
	id := b.vhost("/").queue(name).id
	eventually(t, "the copies are in sync", func() bool {
		p, _ := b.state.View().Placement(id)
		return p.InSync.Len() == nodes
	})
}

// announced waits until the copies of a queue know that its next messages are about to be delivered.
// What they do not know of within a second is delivered all the same, but marked.
func announced(t testing.TB, leader *Broker, name string) {
	t.Helper()
	q := leader.queue("/", name)
	eventually(t, "the copies know of deliveries", func() (know bool) {
		q.withLeader(func(now int64, l *mirror.Leader, fx *mirror.Effects) {
			l.Get(now, fx)
			know = l.Ceiling() >= l.Horizon()
		})
		return know
	})
}

// What was confirmed is there when the leader is gone, in its order, and clients of other nodes
// go on.
func TestMirrored_Failover(t *testing.T) {
	w := new(town)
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
	for i := range n {
		d := away.deliver(1)
		if d.body != fmt.Sprint(i) || i < 10 && !d.Redelivered {
			t.Fatalf("delivery %d after the failover is %q, redelivered %t", i, d.body, d.Redelivered)
		}
		away.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
	}
	call[amqp.BasicCancelOk](away, 1, &amqp.BasicCancel{ConsumerTag: "q"})
	away.publish(2, "", "q", persistent, "after")
	want[amqp.BasicAck](away, 2)
	away.bye()
}

// A transaction, a purge and dead letters are what every copy knows, and a consumer of the leader's
// own clients goes on when another node gets the lead.
func TestMirrored_EverythingElse(t *testing.T) {
	w := new(town)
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
	home.deliver(3)
	if err := nodes[0].MoveLead(Actor{}, nodes[0].vhost("/").queue("in").def.Load(), nodes[1].NodeName()); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"m", "transient", "of the transaction"} {
		d := home.deliver(3)
		if d.body != want || i == 0 && !d.Redelivered {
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

// Letters that waited before their queue had a copy are on the copy, too: they arrive when the node
// that they died on is gone.
func TestMirrored_LettersThatWaitedBefore(t *testing.T) {
	nodes := new(town).settle(t, 2)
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

// A dead letter that some of its queues have when the leader of its old queue is gone comes to them again,
// with the mark: the copies know that it may have left.
func TestMirrored_LetterThatSomeQueuesHave(t *testing.T) {
	nodes := new(town).settle(t, 4)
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

// A message that a transfer had brought to some of its queues when the leader of its old queue was gone has the
// mark wherever it comes next.
func TestMirrored_TransferThatSomeQueuesHave(t *testing.T) {
	nodes := new(town).settle(t, 4)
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
	first := &moving{Broker: nodes[0], t: t, a: agentOf(t, nodes[0], "guest")}
	first.await(first.begin(toExchange("amq.fanout")), TransferPaused)
	if d := other.awaitGet(1, "to"); d.Redelivered {
		t.Error("the first one is marked")
	}
	stop(t, nodes[0])
	next := &moving{Broker: nodes[1], t: t, a: agentOf(t, nodes[1], "guest")}
	next.run(toQueue("to"))
	if d := other.awaitGet(1, "to"); d.body != "m" || !d.Redelivered {
		t.Errorf("got %q once more, redelivered %t", d.body, d.Redelivered)
	}
	other.bye()
}

// icy is a connection that stands still once ice is closed, as that of a process that is stopped.
type icy struct {
	net.Conn
	ice, thaw chan struct{}
	stuck     chan struct{} // gets something for each write that stands still
}

func (c icy) Write(b []byte) (int, error) {
	select {
	case <-c.ice:
		c.stuck <- struct{}{}
		<-c.thaw
	default:
	}
	return c.Conn.Write(b)
}

// Consumers go on elsewhere when their queue's leader stands still, though its connections do not end.
// Whoever has asked it for something gets the answer from the next leader.
func TestMirrored_LeaderStandsStill(t *testing.T) {
	w := new(town)
	nodes := w.settle(t, 3)
	mirrorAll(t, nodes[0])
	first := nodes[0].cluster.(*townNode)
	ice, thaw, stuck := make(chan struct{}), make(chan struct{}), make(chan struct{}, 100)
	defer close(thaw)
	first.Handle(serviceRelay, func(peer cluster.Peer, conn net.Conn) { nodes[0].serveRelay(peer, icy{conn, ice, thaw, stuck}) })
	away := dial(t, nodes[1]).guest()
	home := dial(t, nodes[0]).guest()
	home.durable(1, "q", nil)
	home.publish(1, "", "q", persistent, "0")
	away.consume(1, "q", false)
	away.deliver(1)
	inSync(t, nodes[0], "q", len(nodes))
	asks := []struct {
		method protocol.Method
		answer func(k *client) string
	}{
		{&amqp.BasicGet{Queue: "q0"}, func(k *client) string { return fmt.Sprint(want[amqp.BasicGetOk](k, 1).MessageCount) }},
		{&amqp.QueuePurge{Queue: "q1"}, func(k *client) string { return fmt.Sprint(want[amqp.QueuePurgeOk](k, 1).MessageCount) }},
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
	w.leave(nodes[0])
	if _, err := nodes[2].cluster.Propose(t.Context(), first.config.Fence(nodes[0].id, first.process)); err != nil {
		t.Fatal(err)
	}
	if d := away.deliver(1); d.body != "0" || !d.Redelivered {
		t.Errorf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	for i, right := range []string{"0", "0", "1", "0", "c"} { // what was purged and deleted is gone already
		if got := asks[i].answer(clients[i]); got != right {
			t.Errorf("%T: %s, want %s", asks[i].method, got, right)
		}
	}
}

// A node stops although its clients wait for a queue whose next leader nobody can decide about.
func TestMirrored_StopWhileTheLeadMoves(t *testing.T) {
	w := new(town)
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
	case <-time.After(patience):
		t.Error("the node does not stop")
	}
}

// A mirror asks for a queue whose definition went a moment ago.
func TestCluster_MirrorOfADeletedQueue(t *testing.T) {
	b := new(town).settle(t, 1)[0]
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
	done := b.follow(nil, c, &result, 0)
	b.definitions.Unlock()
	batch := b.acquire()
	defer b.release(batch)
	b.finish(batch, done, nil)
}

// A leader has a copy given up, and the node is to have one again before it has seen to that. The log would
// forget what comes under the old number.
func TestMirrored_CopyBehindOneThatWasGivenUp(t *testing.T) {
	w := new(town)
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

// A node delivers a message while its mirror is away, and both are stopped and started. The message comes
// marked from the mirror, too.
func TestMirrored_DeliveredBeforeARestart(t *testing.T) {
	w := new(town)
	w.settle(t, 1) // it has no copy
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

// A transient message that a client held before its queue had copies comes marked from them.
func TestMirrored_DeliveredBeforeThePolicy(t *testing.T) {
	nodes := new(town).settle(t, 2)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", nil, "m")
	k.get(1, "q", false)
	mirrorAll(t, nodes[0])
	handOver(t, nodes[0], nodes[1], "q")
	if d, ok := k.get(1, "q", false); !ok || !d.Redelivered {
		t.Errorf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	k.bye()
}

// The log had a copy under a number when the clock was ahead. It does not come again.
func TestCluster_NumbersOfCopiesAreNew(t *testing.T) {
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
	if n := new(town).open(t, "one", dir).mirrors.in.Number(); n <= later {
		t.Errorf("the next copy gets number %x, behind %x", n, uint64(later))
	}
}

// Leaders ask again and again while nobody decides. That does not gather.
func TestAskedOnceForEachQueue(t *testing.T) {
	m := mirrors{inSync: map[uint64]meta.InSyncChange{}, moves: map[uint64]meta.LeadMove{}}
	m.requests.ended = true
	for version := range uint64(3) {
		m.ask(&mirror.Effects{
			InSync: []meta.InSyncChange{{Queue: 1, Version: version}}, Moves: []meta.LeadMove{{Queue: 2, Version: version}},
		})
	}
	if len(m.inSync) != 1 || m.inSync[1].Version != 2 || len(m.moves) != 1 || m.moves[2].Version != 2 {
		t.Errorf("asked for are %v and %v", m.inSync, m.moves)
	}
}

// A consumer that is ready gets a new message without waiting for the copies. So the message neither expires nor
// fills the queue meanwhile, as it would not in a queue without copies.
func TestMirrored_ReadyConsumer(t *testing.T) {
	for name, arguments := range map[string]amqp.Table{
		"no time to live": bothCopies.With("x-message-ttl", amqp.Long(0)),
		"room for one":    bothCopies.With("x-max-length", amqp.Long(1)).With("x-overflow", amqp.LongStr("reject-publish")),
	} {
		t.Run(name, func(t *testing.T) {
			nodes := new(town).settle(t, 2)
			mirrorAll(t, nodes[0])
			k := dial(t, nodes[0]).guest()
			k.durable(1, "q", arguments)
			defer stallCopies(nodes[0])()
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
