package broker

import (
	"context"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// Lease implements Cluster.
func (n *testNode) Lease() (held, current bool) {
	n.looks.Add(1)
	held = !n.lost.Load()
	return held, held && !n.slow.Load()
}

// CatchUp implements Cluster.
func (n *testNode) CatchUp(ctx context.Context) error { return n.Barrier(ctx) }

// suspend fences b without its knowledge, as after a silence. resume lets it return, and expire takes
// it for gone.
func (w *testCluster) suspend(t *testing.T, b, by *Broker) (resume, expire func()) {
	t.Helper()
	n, leader := b.cluster.(*testNode), by.cluster.(*testNode)
	commit := func(entry []byte) {
		if _, err := leader.Propose(t.Context(), entry); err != nil {
			t.Error(err)
		}
	}
	w.leave(b)
	commit(leader.config.Failover.Suspend(b.node.ID(), n.process))
	resume = func() {
		_ = n.Barrier(t.Context())
		commit(n.config.Register(n.process))
	}
	return resume, func() {
		commit(leader.config.Failover.Expire(b.node.ID(), n.process))
		if leader.config.Failover.Expire(b.node.ID(), n.process) != nil {
			t.Error("something is left to expire")
		}
	}
}

func wantBereft(t *testing.T, owner *client) {
	t.Helper()
	if m := owner.closed(); m.ReplyCode != amqp.CodeConnectionForced || !strings.Contains(m.ReplyText, "exclusive queues were deleted") {
		t.Errorf("the owner is told %+v", m)
	}
}

func TestFailover_SilentNodeKeepsItsQueues(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	other, owner := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	owner.exclusive("own")
	call[amqp.QueueDeclareOk](owner, 1, &amqp.QueueDeclare{Queue: "jobs"})
	owner.publish(1, "", "jobs", persistent, "job")
	owner.consume(1, "own", true)
	resume, _ := w.suspend(t, nodes[1], nodes[0])
	other.confirms(1)
	other.publish(1, "", "own", persistent, "meanwhile")
	declarer := dial(t, nodes[0]).guest()
	declarer.send(1, &amqp.QueueDeclare{Queue: "jobs"})
	awaitHeldChannel(t, nodes[0])
	resume()
	if m := want[amqp.QueueDeclareOk](declarer, 1); m.MessageCount != 1 {
		t.Errorf("%+v", m)
	}
	want[amqp.BasicAck](other, 1)
	if d := owner.deliver(1); d.body != "meanwhile" {
		t.Errorf("got %+v", d)
	}
}

func TestFailover_ConsumerOutlastsTheSilenceOfItsQueuesNode(t *testing.T) {
	t.Parallel()
	for _, returns := range []bool{true, false} {
		w := new(testCluster)
		nodes := w.settle(t, 2)
		other, home := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
		call[amqp.QueueDeclareOk](home, 1, &amqp.QueueDeclare{Queue: "jobs"})
		other.consume(1, "jobs", true)
		resume, expire := w.suspend(t, nodes[1], nodes[0])
		eventually(t, "the consumer's relay is closed", func() bool { return len(nodes[1].connections()) == 1 })
		other.channel(2) // a cancel would come first
		if !returns {
			expire()
			want[amqp.BasicCancel](other, 1)
			continue
		}
		resume()
		home.publish(1, "", "jobs", persistent, "job")
		other.deliver(1)
	}
}

func awaitHeldChannel(t *testing.T, b *Broker) {
	t.Helper()
	eventually(t, "a channel waits", func() bool {
		return slices.ContainsFunc(b.connections(), (*conn).isSuspended)
	})
}

func TestFailover_ExpiryEndsQueuesAndTheirOwners(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	other, owner, bystander := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, nodes[1]).guest()
	owner.exclusive("own")
	call[amqp.QueueDeclareOk](bystander, 1, &amqp.QueueDeclare{Queue: "jobs"})
	bystander.publish(1, "", "jobs", persistent, "job")
	resume, expire := w.suspend(t, nodes[1], nodes[0])
	other.send(1, &amqp.QueueDeclare{Queue: "jobs"})
	awaitHeldChannel(t, nodes[0])
	expire()
	if m := want[amqp.QueueDeclareOk](other, 1); m.MessageCount != 0 {
		t.Errorf("%+v", m)
	}
	resume()
	wantBereft(t, owner)
	bystander.bye()
}

func TestFailover_ExclusiveQueueIsTakenOverOnlyFromAFencedNode(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	other, owner := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	owner.exclusive("own")
	owner.exclusive("second")
	refused := func(m *amqp.QueueDeclare) {
		t.Helper()
		if closed := call[amqp.ChannelClose](other, 1, m); closed.ReplyCode != amqp.CodeResourceLocked {
			t.Errorf("%+v", closed)
		}
		other.send(1, &amqp.ChannelCloseOk{})
		other.channel(1)
	}
	refused(&amqp.QueueDeclare{Queue: "own", Exclusive: true})

	nodes[0].cluster.(*testNode).unreachable.Store(true) // the owner's node has crashed, and is not fenced yet
	nodes[0].node.DropShared(nodes[1].node.ID())
	other.send(1, &amqp.QueueDeclare{Queue: "own", Exclusive: true})
	awaitHeldChannel(t, nodes[0])
	resume, _ := w.suspend(t, nodes[1], nodes[0])
	want[amqp.QueueDeclareOk](other, 1)
	refused(&amqp.QueueDeclare{Queue: "second", Exclusive: true, Passive: true})
	resume()
	wantBereft(t, owner)
}

func TestFailover_TransientExchangesEndWithTheLastNode(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	dirs := []string{t.TempDir(), t.TempDir()}
	first, second := w.open(t, "amqpd@1", dirs[0]), w.open(t, "amqpd@2", dirs[1])
	declare := meta.PutExchange{Exchange: meta.Exchange{Vhost: "/", Name: "x", Type: "fanout"}}
	put(t, first, declare)
	stop(t, first)
	if first = w.open(t, "amqpd@1", dirs[0]); len(first.state.View().TransientExchanges()) != 1 {
		t.Fatal("the exchange is gone although one node kept running")
	}
	stop(t, first)
	put(t, second, meta.FenceNode{ID: second.node.ID(), Process: second.cluster.(*testNode).process})
	stop(t, second)
	if first = w.open(t, "amqpd@1", dirs[0]); len(first.state.View().TransientExchanges()) != 0 {
		t.Fatal("the exchange has outlived all nodes")
	}
}

// A slow node asks for changes before it relies on definitions, but its lease keeps deliveries unflagged.
func TestSlowNode_AsksFirst(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	fast, slow := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	slow.durable(1, "source", amqp.Table{}.With("x-dead-letter-exchange", amqp.LongStr("amq.fanout")))
	slow.publish(1, "", "source", persistent, "letter")
	nodes[1].cluster.(*testNode).slow.Store(true)
	held, _ := slow.get(1, "source", false)
	if held.Redelivered {
		t.Error("a delivery is flagged")
	}
	for queue, route := range map[string]func(){
		"publish":     func() { slow.publish(1, "amq.fanout", "", persistent, "m") },
		"dead letter": func() { slow.send(1, &amqp.BasicReject{DeliveryTag: held.DeliveryTag}) },
	} {
		w.leave(nodes[1])
		fast.durable(1, queue, nil)
		call[amqp.QueueBindOk](fast, 1, &amqp.QueueBind{Queue: queue, Exchange: "amq.fanout"})
		route()
		fast.awaitGet(1, queue)
	}
	w.leave(nodes[1])
	guest, _ := nodes[0].state.View().User("guest")
	user := *guest
	user.Name = "new"
	put(t, nodes[0], meta.PutUser{User: user})
	put(t, nodes[0], meta.PutPermission{Permission: meta.Permission{User: "new", Vhost: "/"}})
	dial(t, nodes[1]).login("new", "guest", "/").bye()
}
