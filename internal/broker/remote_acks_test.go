package broker

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/budget"
)

// freeze makes a node accept forwarded messages and never acknowledge them.
func freeze(b *Broker) {
	b.cluster.Handle(serviceForward, func(_ cluster.Peer, conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
}

// crash makes a node refuse forwarders, while the cluster still considers it up.
func crash(b *Broker) {
	b.cluster.Handle(serviceForward, nil)
	b.cluster.(*testNode).cut()
}

// revive undoes freeze and crash.
func revive(b *Broker) {
	b.cluster.Handle(serviceForward, b.serveForward)
	b.cluster.(*testNode).cut()
}

// fence makes the cluster declare a node down.
func fence(t *testing.T, by, node *Broker) {
	t.Helper()
	n := node.cluster.(*testNode)
	if _, err := by.cluster.Propose(t.Context(), n.config.Fence(node.node.ID(), n.process)); err != nil {
		t.Fatal(err)
	}
}

// declareOn declares a durable queue that b leads.
func declareOn(t *testing.T, b *Broker, name string) {
	t.Helper()
	k := dial(t, b).guest()
	k.durable(1, name, nil)
	k.bye()
}

// A message for a frozen node delays no confirm of a local queue or a third node, even in the same read.
func TestConfirms_OvertakeAFrozenNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	for i, name := range []string{"local", "healthy", "frozen"} {
		declareOn(t, nodes[i], name)
	}
	freeze(nodes[2])
	k := dial(t, nodes[0]).guest()
	k.confirms(1)
	var all []byte
	for _, name := range []string{"frozen", "healthy", "local", "local", "frozen", "healthy"} {
		all = append(all, publishing(1, "", name, false, persistent, "m")...)
	}
	k.write(all)
	acks := func(tags ...uint64) {
		t.Helper()
		left := map[uint64]bool{}
		for _, tag := range tags {
			left[tag] = true
		}
		for len(left) > 0 {
			m := want[amqp.BasicAck](k, 1)
			if !left[m.DeliveryTag] || m.Multiple {
				t.Fatalf("got %+v, want single acks of %v", m, left)
			}
			delete(left, m.DeliveryTag)
		}
	}
	acks(2, 3, 4, 6)
	revive(nodes[2])
	acks(1, 5)
	k.bye()
}

// A dead letter for a crashed node holds up neither the worker that rejected it nor the timers, before
// the cluster has noticed the crash. It arrives once when the node is back.
func TestDeadLetter_DoesNotWaitForACrashedNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[1], "dead")
	k := dial(t, nodes[0]).guest()
	to := func(queue string) amqp.Table {
		return amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr(queue)}}
	}
	ttl := amqp.Field{Key: "x-message-ttl", Value: amqp.Long(1)}
	k.durable(1, "work", to("dead"))
	k.durable(1, "near", nil)
	k.durable(1, "to-dead", append(to("dead"), ttl))
	k.durable(1, "to-near", append(to("near"), ttl))
	crash(nodes[1])

	k.publish(1, "", "work", persistent, "rejected")
	k.send(1, &amqp.BasicReject{DeliveryTag: k.awaitHeld(1, "work")})
	k.publish(1, "", "to-dead", persistent, "expired")
	eventually(t, "both letters wait", func() bool { return nodes[0].DeadLettersWaiting() == 2 })
	k.publish(1, "", "to-near", persistent, "on time")
	if d := k.awaitGet(1, "near"); d.body != "on time" {
		t.Errorf("got %q", d.body)
	}

	revive(nodes[1])
	eventually(t, "no letter waits", func() bool { return nodes[0].queue("/", "work").done() && nodes[0].queue("/", "to-dead").done() })
	if n, _ := nodes[1].queue("/", "dead").counters(); n != 2 {
		t.Errorf("%d dead letters arrived, want 2", n)
	}
	k.bye()
}

// awaitHeld gets a message without acknowledging it, and returns its delivery tag.
func (k *client) awaitHeld(ch uint16, queue string) uint64 {
	k.t.Helper()
	d, ok := k.get(ch, queue, false)
	if !ok {
		k.t.Fatalf("%s is empty", queue)
	}
	return d.DeliveryTag
}

// A publish to a queue that went down with its node is confirmed as soon as the cluster has deleted the
// queue.
func TestForward_QueueDeletedWithItsNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	asks, serves := dial(t, nodes[1]).guest(), dial(t, nodes[0]).guest()
	call[amqp.QueueDeclareOk](asks, 1, &amqp.QueueDeclare{Queue: "replies", Exclusive: true})
	crash(nodes[1])
	serves.confirms(1)
	serves.publish(1, "", "replies", nil, "answer")
	call[amqp.BasicQosOk](serves, 1, &amqp.BasicQos{})
	fence(t, nodes[0], nodes[1])
	want[amqp.BasicAck](serves, 1)
	serves.bye()
}

// A publisher that fills the buffer for a silent node is told that it is blocked. Once the cluster knows
// that the node is down, it continues and its other queues get their messages.
func TestForward_FullBufferForANodeThatIsDown(t *testing.T) {
	budget.SetLimit(32 << 20) // so that even a slow machine fills the buffer within remoteTimeout
	defer budget.SetLimit(0)
	t.Run("the buffer fills first", func(t *testing.T) { fillForwarder(t, false) })
	t.Run("the node is fenced first", func(t *testing.T) { fillForwarder(t, true) })
}

func fillForwarder(t *testing.T, fenced bool) {
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[0]).guest()
	for i, name := range []string{"healthy", "down"} {
		declareOn(t, nodes[i], name)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
	}
	crash(nodes[1])
	if fenced {
		fence(t, nodes[0], nodes[1])
	}
	k.confirms(1)
	const size = 64 << 10
	buffered := uint64(forwardLimit() / size)
	n := buffered + 50
	one := publishing(1, "amq.fanout", "", false, nil, strings.Repeat("m", size))
	go func() {
		for range n {
			_, _ = k.nc.Write(one)
		}
	}()
	if !fenced {
		want[amqp.ConnectionBlocked](k, 0)
		fence(t, nodes[0], nodes[1])
		want[amqp.ConnectionUnblocked](k, 0)
	}
	for tag := uint64(0); tag < n; {
		m := want[amqp.BasicNack](k, 1)
		if tag = m.DeliveryTag; m.Multiple || tag < buffered {
			t.Fatalf("%+v covers a message that is still buffered", m)
		}
	}
	if got, _ := nodes[0].queue("/", "healthy").counters(); uint64(got) != n {
		t.Errorf("the healthy queue has %d of %d messages", got, n)
	}
	f := nodes[0].peers.forwarders.to(nodes[1].node.ID())
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bytes > forwardLimit()+2*batchBytes {
		t.Errorf("the buffer has grown to %d bytes", f.bytes)
	}
}

// An orderly stop first sends what clients without confirms have published.
func TestStop_SendsBufferedPublishes(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[1], "q")
	nodes[1].cluster.Handle(serviceForward, func(peer cluster.Peer, conn net.Conn) {
		for !nodes[0].isStopping() {
			time.Sleep(time.Millisecond)
		}
		nodes[1].serveForward(peer, conn)
	})
	k := dial(t, nodes[0]).guest()
	const n = 300 // more than the sockets hold
	for range n {
		k.publish(1, "", "q", nil, strings.Repeat("m", 64<<10))
	}
	k.bye()
	if err := nodes[0].Stop(t.Context()); err != nil { // no deadline, which would cut the sending short
		t.Fatal(err)
	}
	if got, _ := nodes[1].queue("/", "q").counters(); got != n {
		t.Errorf("%d of %d messages arrived", got, n)
	}
}

// Dead letters and delayed messages wait at their sources for a queue's replicas. Once the cluster knows
// that too few are left, no more are published until there are enough.
func TestInternalMessages_DoNotWaitForAMinority(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "short", bothReplicas)
	k.durable(1, "in", amqp.Table{
		{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("short")},
		{Key: "x-message-ttl", Value: amqp.Long(1)},
	})
	declareDelayed(k)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "short", Exchange: "later"})
	inSync(t, nodes[0], "short", 2)
	stallReplicas(nodes[0])
	k.publish(1, "", "in", persistent, "letter")
	k.publish(1, "later", "", delay(1), "delayed")
	size := func() int { n, _ := nodes[0].queue("/", "short").counters(); return n }
	eventually(t, "both wait for the replica", func() bool { return size() == 2 })

	fence(t, nodes[0], nodes[1])
	k.publish(1, "", "in", persistent, "later letter")
	k.publish(1, "later", "", delay(1), "delayed later")
	eventually(t, "the letters wait", func() bool { return nodes[0].DeadLettersWaiting() == 2 })
	d := nodes[0].vhost("/").delayedExchange("later")
	for range 3 {
		nodes[0].queue("/", "in").hurry()
		eventually(t, "the delayed messages wait for a retry", d.owes(2))
		d.now()
	}
	if n := size(); n != 2 {
		t.Errorf("the queue has %d messages, want 2", n)
	}
	k.bye()
}
