package broker

import (
	"fmt"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/protocol"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// settleSpy is a logWriter that records settlements.
type settleSpy struct {
	*store.Store
	settled []store.Range
}

func (s *settleSpy) Settle(queue uint64, rs []store.Range) {
	s.settled = append(s.settled, rs...)
	s.Store.Settle(queue, rs)
}

func (s *settleSpy) Update(queue uint64, added []store.Entry, gone []store.Range) {
	s.settled = append(s.settled, gone...)
	s.Store.Update(queue, added, gone)
}

// Messages that leave a queue in the same operation as dead letters are settled before their
// references are released, and in the same transaction. They do not wait for the dead letters, which
// another goroutine may publish.
func TestDeadLetters_HoldBackNothingElse(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	b.timers.Stop()
	k := dial(t, b).guest()
	k.durable(1, "dead", nil)
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")}})
	resume := holdLetters(b.queue("/", "q"))
	// The TTL is long enough for the second message to arrive first, even on a busy machine.
	k.publish(1, "", "q", &amqp.PropertyList{DeliveryMode: 2, Expiration: "500"}, "dies")
	k.publish(1, "", "q", persistent, "is taken")
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "dead", Passive: true})
	q, dead := b.queue("/", "q"), b.queue("/", "dead")
	eventually(t, "the first message expires", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return b.clock() >= q.core.Deadline()
	})

	next, _ := q.extent()
	taken := store.Range{From: next - 1, To: next - 1}
	spy := &settleSpy{Store: b.store}
	w := b.acquire()
	w.log = spy
	if !q.get(w, true, func(queue.Delivery, int) bool { return true }) {
		t.Fatal("no message")
	}
	if got := fmt.Sprint(spy.settled); got != fmt.Sprint([]store.Range{taken}) {
		t.Errorf("before they are published %s is settled, want %v", got, taken)
	}
	resume()
	eventually(t, "the dead letter is settled", func() bool { return lettersOf(b, "q") == 0 })
	if ready, _ := dead.counters(); ready != 1 {
		t.Errorf("%d dead letters, want one", ready)
	}
	w.log = b.store
	b.release(w)
}

// A dead letter is routed by all its original keys, including BCC and after a restart, and no client
// sees the BCC keys.
func TestDeadLettersGoByBCC(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, Options{DataDir: dir})
	k := dial(t, b).guest()
	for _, name := range []string{"a", "b", "a.dead", "b.dead"} {
		var args amqp.Table
		if len(name) == 1 {
			args = amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.direct")}}
		}
		k.durable(1, name, args)
	}
	for _, name := range []string{"a", "b"} {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name + ".dead", Exchange: "amq.direct", RoutingKey: name})
	}
	k.publish(1, "", "a", &amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{
		{Key: "BCC", Value: amqp.ArrayOf(amqp.LongStr("b"))}}}, "m")
	k.awaitGet(1, "a")
	stop(t, b)

	b = open(t, Options{DataDir: dir})
	k = dial(t, b).guest()
	unseen := func(name string, d delivery) {
		t.Helper()
		if _, shown := d.properties(t).Headers.Get("BCC"); d.body != "m" || shown {
			t.Errorf("queue %s: %q, BCC is shown: %t", name, d.body, shown)
		}
	}
	d, ok := k.get(1, "b", false)
	if !ok {
		t.Fatal("nothing in queue b")
	}
	unseen("b", d)
	k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
	for _, name := range []string{"a.dead", "b.dead"} {
		unseen(name, k.awaitGet(1, name))
	}
}

// lettersTo returns the arguments of a queue that dead-letters to another queue.
func lettersTo(queue string) amqp.Table {
	return amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr(queue)}}
}

// replicated adds the arguments that give a queue replicas.
func replicated(arguments amqp.Table) amqp.Table {
	return arguments.With("x-queue-type", amqp.LongStr("quorum"))
}

// A message is dead-lettered from a replicated queue to an unreplicated one on the leader's node. The
// replicas keep it until that node has it on disk, because the order of one store says nothing about
// other disks.
func TestMirrored_ReplicasForgetAfterTheLeadersDisk(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"dead letter", "transaction"} {
		t.Run(way, func(t *testing.T) {
			var slow stalled
			w := new(testCluster)
			leader := open(t, Options{Join: w.join, SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: slow.before}})
			other := w.open(t, "amqpd@2", t.TempDir())
			k, later := dial(t, leader).guest(), dial(t, leader).guest()
			k.durable(1, "from", replicated(lettersTo("to")))
			k.durable(1, "to", nil)
			k.publish(1, "", "from", persistent, "m")
			k.consume(1, "from", false)
			d := k.deliver(1)
			call[amqp.BasicCancelOk](k, 1, &amqp.BasicCancel{ConsumerTag: "from"})
			defer slow.stall()()
			if way == "dead letter" {
				k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
			} else {
				call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
				k.publish(1, "", "to", persistent, d.body)
				k.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag}, &amqp.TxCommit{})
			}
			eventually(t, "the new queue has it", func() bool { n, _ := leader.queue("/", "to").counters(); return n == 1 })
			from := leader.queue("/", "from")
			next, _ := from.extent()
			later.publish(1, "", "from", persistent, "takes settlements along")
			has := 0
			eventually(t, "the replica has caught up", func() (level bool) {
				other.mirrors.Copy(from.id, func(c *mirror.Copy) { level, has = c.Core.NextSeq() > next, c.Core.Ready() })
				return level
			})
			if has != 2 {
				t.Errorf("the replica has %d messages, want 2", has)
			}
			_, _ = k.nc.Close(), later.nc.Close()
		})
	}
}

// Dead letters wait in their source queue while the target has too few replicas, and block no one.
func TestMirrored_LettersForAQueueInMinority(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	b := w.settle(t, 1)[0]
	other := w.open(t, "amqpd@2", dir)
	k := dial(t, b).guest()
	k.durable(1, "to", replicated(nil))
	k.durable(1, "from", lettersTo("to"))
	inSync(t, b, "to", 2)
	stop(t, other)
	k.publish(1, "", "from", persistent, "m")
	d, _ := k.get(1, "from", false)
	k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
	eventually(t, "the letter is tried again", b.queue("/", "from").failing)
	w.open(t, "amqpd@2", dir)
	eventually(t, "no letter waits", b.queue("/", "from").done)
	if n, _ := b.queue("/", "to").counters(); n != 1 {
		t.Errorf("the letter came %d times", n)
	}
	k.bye()
}

// A nack from a deposed leader does not count as a full queue, so the dead letter is retried on the
// next leader.
func TestMirrored_LetterThatALeaderTakesAlong(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "to", replicated(nil))
	home.bye()
	k.durable(1, "from", lettersTo("to"))
	inSync(t, nodes[0], "to", 3)
	stallReplicas(nodes[0])
	k.publish(1, "", "from", persistent, "m")
	d, _ := k.get(1, "from", false)
	k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
	to := nodes[0].queue("/", "to")
	eventually(t, "the leader has it", func() bool { n, _ := to.counters(); return n == 1 })
	to.withLeader(func(now int64, l *mirror.Leader, fx *mirror.Effects) { giveUp(l.Overdue(now+1), fx) })
	eventually(t, "the letter waits", func() bool { return nodes[1].DeadLettersWaiting() == 1 })
	stop(t, nodes[0])
	if d := k.awaitGet(1, "to"); d.body != "m" {
		t.Errorf("got %q", d.body)
	}
	k.bye()
}

// Rejections in one read are dead-lettered in order, before the client's next method.
func TestMirrored_RejectionsInOneRead(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "from", replicated(lettersTo("to")))
	k.durable(1, "to", nil)
	const n = batchMessages + 10
	for i := range n {
		k.publish(1, "", "from", persistent, fmt.Sprint(i))
	}
	k.consume(1, "from", false)
	var methods []protocol.Method
	for range n {
		methods = append(methods, &amqp.BasicReject{DeliveryTag: k.deliver(1).DeliveryTag})
	}
	k.send(1, append(methods, &amqp.QueueDeclare{Queue: "to", Passive: true})...)
	if got := want[amqp.QueueDeclareOk](k, 1).MessageCount; got != n {
		t.Fatalf("%d dead letters, want %d", got, n)
	}
	k.consume(1, "to", true)
	for i := range n {
		if d := k.deliver(1); d.body != fmt.Sprint(i) {
			t.Fatalf("letter %d is %q", i, d.body)
		}
	}
	k.bye()
}

func TestDeadLetter_KeepsItsFlagWhileItWaitsForATarget(t *testing.T) {
	for _, inherited := range []bool{false, true} {
		d := deadLetter{redelivered: inherited}
		d.missed(7, false)
		if d.missing[0].redelivered != inherited {
			t.Errorf("a dead letter with redelivered=%t waits as %+v", inherited, d.missing)
		}
	}
}
