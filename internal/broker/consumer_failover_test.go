package broker

import (
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// handOver moves a queue's leader to another node and waits for that.
func handOver(t testing.TB, from, to *Broker, name string) {
	t.Helper()
	eventually(t, "another node leads", func() bool {
		_ = from.MoveLead(Actor{}, from.vhost("/").queue(name).def.Load(), to.NodeName())
		return to.vhost("/").queue(name).here() != nil
	})
}

// After a failover a consumer keeps its original prefetch, even if its channel has set another since.
func TestFailover_ConsumerKeepsItsPrefetch(t *testing.T) {
	t.Parallel()
	for at, name := range []string{"old leader", "new leader", "third node"} {
		t.Run(name, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 3)
			mirrorAll(t, nodes[0])
			home, k := dial(t, nodes[0]).guest(), dial(t, nodes[at]).guest()
			home.durable(1, "q", nil)
			home.confirms(1)
			for i := range 5 {
				home.publish(1, "", "q", persistent, fmt.Sprint(i))
			}
			answers(t, home, 5)
			call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1})
			k.consume(1, "q", false)
			k.deliver(1)
			call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 100})
			handOver(t, nodes[0], nodes[1], "q")
			k.send(1, &amqp.BasicAck{DeliveryTag: 1})
			k.deliver(1)
			if n := call[amqp.QueueDeclareOk](home, 1, &amqp.QueueDeclare{Queue: "q", Passive: true}).MessageCount; n != 3 {
				t.Fatalf("%d messages are ready, want 3", n)
			}
			home.bye()
			k.bye()
		})
	}
}

// A channel-wide limit does not apply to a quorum queue's consumer that predates it, also after a
// failover.
func TestFailover_QuorumConsumerUnderALaterLimit(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", replicated(nil))
	k.consume(1, "q", false)
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 5, Global: true})
	handOver(t, nodes[0], nodes[1], "q")
	k.publish(1, "", "q", persistent, "m")
	k.deliver(1)
	k.bye()
}

// A consumer that the next leader refuses is cancelled. The channel's other consumer keeps its deliveries.
func TestFailover_ConsumerIsRefused(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	k, there := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	k.durable(1, "moves", nil)
	there.durable(1, "stays", amqp.Table{{Key: "x-max-priority", Value: amqp.Long(1)}})
	there.confirms(1)
	there.publish(1, "", "stays", persistent, "done")
	answers(t, there, 1)
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1})
	k.consume(1, "moves", false)
	k.consume(1, "stays", false)
	old := k.deliver(1)
	there.publish(1, "", "stays", &amqp.PropertyList{DeliveryMode: 2, Priority: 1}, "not done")
	answers(t, there, 2)
	put(t, nodes[0], meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: ".*", Read: "stays"}})
	handOver(t, nodes[0], nodes[1], "moves")
	if m := want[amqp.BasicCancel](k, 1); m.ConsumerTag != "moves" {
		t.Errorf("%+v", m)
	}
	k.send(1, &amqp.BasicAck{DeliveryTag: old.DeliveryTag})
	k.deliver(1)
	k.bye()
	if d, _ := there.get(1, "stays", true); d.body != "not done" {
		t.Errorf("got %q: a message that nobody acknowledged is gone", d.body)
	}
	there.bye()
}

// A client disconnects while its reader is busy with a failover. The next leader must not deliver to it without acknowledgements.
func TestFailover_AbandonedAutoAckConsumer(t *testing.T) {
	t.Parallel()
	for at, name := range []string{"old leader", "new leader"} {
		t.Run(name, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 2)
			mirrorAll(t, nodes[0])
			declareOn(t, nodes[0], "q")
			inSync(t, nodes[0], "q", 2)
			k := dial(t, nodes[at]).guest()
			k.consume(1, "q", true)
			all := nodes[at].connections()
			c := all[slices.IndexFunc(all, func(c *conn) bool { return c.nc.RemoteAddr().String() == k.nc.LocalAddr().String() })]
			busy, resume, consumers := make(chan struct{}), make(chan struct{}), make(chan int)
			c.post(func() {
				close(busy)
				<-resume
				c.awaitReattached(func() bool { return len(c.channels[1].failover.waiting) == 0 })
				q := nodes[1].vhost("/").queue("q").here()
				q.mu.Lock()
				defer q.mu.Unlock()
				consumers <- q.core.Consumers()
			})
			<-busy
			handOver(t, nodes[0], nodes[1], "q")
			_ = k.nc.Close()
			eventually(t, "the disconnect has arrived", func() bool { return !c.connected() })
			close(resume)
			if n := <-consumers; n != 0 {
				t.Errorf("the next leader has %d consumers", n)
			}
		})
	}
}

// A node that is stopping still leads its queues, and hangs up on each new relay. The client's node must not dial it in a busy loop.
func TestFailover_PausesBetweenRefusedRelays(t *testing.T) {
	t.Parallel()
	const refusals, leastPauses = 12, 4 // an attempt dials at most twice
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	k.consume(1, "q", false)
	var dials atomic.Int32
	nodes[0].node.HandleShared(serviceRelay, func(from cluster.Peer, conn net.Conn) {
		if dials.Add(1) > refusals {
			nodes[0].serveRelay(from, conn)
		}
	})
	began := time.Now()
	nodes[0].cluster.(*testNode).cut()
	home.publish(1, "", "q", persistent, "m")
	eventually(t, "a relay is served", func() bool { return dials.Load() > refusals })
	if took := time.Since(began); took < leastPauses*rejoinPause*time.Millisecond {
		t.Errorf("%d relays were dialled within %v", refusals, took)
	}
	k.deliver(1)
	home.bye()
	k.bye()
}
