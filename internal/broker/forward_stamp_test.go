package broker

import (
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// muteConn drops what is written to it.
type muteConn struct{ net.Conn }

func (muteConn) Write(p []byte) (int, error) { return len(p), nil }

// loseAcks makes a node enqueue forwarded messages without its acks arriving.
func loseAcks(b *Broker) {
	b.cluster.Handle(serviceForward, func(peer cluster.Peer, conn net.Conn) { b.serveForward(peer, muteConn{conn}) })
}

// awaitReceipts waits until a node's replica has the receipts for the last n messages that from has
// forwarded to the queue.
func awaitReceipts(t *testing.T, b, from *Broker, name string, n uint64) {
	t.Helper()
	r := from.vhost("/").queue(name)
	eventually(t, "the replica has the receipts", func() (has bool) {
		c := b.mirrors.followerOf(r.id)
		if c == nil {
			return false
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.copy != nil && c.copy.Receipts != nil && c.copy.Receipts.Has(from.origin(), r.stamp.Load()) &&
			c.copy.Receipts.Has(from.origin(), r.stamp.Load()-n+1)
	})
}

// publishNumbers publishes the numbers from first to last, and waits until the node has taken them.
func publishNumbers(k *client, queue string, first, last int) {
	for i := first; i <= last; i++ {
		k.publish(1, "", queue, persistent, fmt.Sprint(i))
	}
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
}

// drainBodies gets all messages of a queue.
func drainBodies(k *client, queue string) (bodies []string) {
	for d, ok := k.get(1, queue, true); ok; d, ok = k.get(1, queue, true) {
		bodies = append(bodies, d.body)
	}
	return bodies
}

func TestResend_RecognisedByTheNextLeaders(t *testing.T) {
	t.Parallel()
	for name, leaders := range map[string][]int{"another node": {1}, "the publisher's node": {3}, "two failovers": {1, 2}, "there and back": {1, 0}} {
		t.Run(name, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 4)
			mirrorAll(t, nodes[0])
			declareOn(t, nodes[0], "q")
			inSync(t, nodes[0], "q", 4)
			for _, b := range nodes {
				loseAcks(b)
			}
			k := dial(t, nodes[3]).guest()
			k.confirms(1)
			publishNumbers(k, "q", 1, 3)
			awaitReceipts(t, nodes[leaders[0]], nodes[3], "q", 3)
			other := dial(t, nodes[0]).guest()
			if d, _ := other.get(1, "q", true); d.body != "1" {
				t.Fatalf("got %q", d.body)
			}
			other.bye()
			old := nodes[0]
			for i, next := range leaders {
				if i > 0 {
					old.node.Sleep(2 * confirm.OvertakeAfter) // so that the next ack may overtake
					publishNumbers(k, "q", 4, 4)
					awaitReceipts(t, nodes[next], nodes[3], "q", 4)
				}
				if i == len(leaders)-1 {
					revive(nodes[next])
				}
				handOver(t, old, nodes[next], "q")
				old.cluster.(*testNode).cut()
				old = nodes[next]
			}
			k.awaitConfirms(1, uint64(2+len(leaders)))
			if got := drainBodies(k, "q"); !slices.Equal(got, []string{"2", "3", "4"}[:1+len(leaders)]) {
				t.Errorf("the queue has %v", got)
			}
			k.bye()
		})
	}
}

// After a lost connection, each queue drops the resends that it had accepted and judges the others again.
func TestResend_OfARefusedMessageIsNotConfirmed(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "deleted", nil)
	home.durable(1, "full", amqp.Table{{Key: "x-max-length", Value: amqp.Long(1)}, {Key: "x-overflow", Value: amqp.LongStr("reject-publish")}})
	home.durable(1, "roomy", nil)
	for _, q := range []string{"deleted", "full", "roomy"} {
		call[amqp.QueueBindOk](home, 1, &amqp.QueueBind{Queue: q, Exchange: "amq.fanout"})
	}
	loseAcks(nodes[0])
	k.confirms(1)
	publish := func(n int) {
		k.publish(1, "amq.fanout", "", persistent, fmt.Sprint(n))
		eventually(t, "the message has arrived", func() bool { ready, _ := nodes[0].queue("/", "roomy").counters(); return ready == n })
	}
	publish(1)
	publish(2) // refused
	home.get(1, "full", true)
	publish(3)
	call[amqp.QueueDeleteOk](home, 1, &amqp.QueueDelete{Queue: "deleted"})
	revive(nodes[0])
	if a, n, b := want[amqp.BasicAck](k, 1), want[amqp.BasicNack](k, 1), want[amqp.BasicAck](k, 1); a.DeliveryTag != 1 || n.DeliveryTag != 2 || b.DeliveryTag != 3 {
		t.Errorf("got %+v, %+v, %+v", a, n, b)
	}
	if full, roomy := drainBodies(home, "full"), drainBodies(home, "roomy"); !slices.Equal(full, []string{"3"}) || !slices.Equal(roomy, []string{"1", "2", "3"}) {
		t.Errorf("the queues have %v and %v", full, roomy)
	}
	home.bye()
	k.bye()
}

// A recognised resend waits for the replicas like its original, also after its ack was postponed.
func TestResend_WaitsForTheReplicas(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", replicated(nil))
	home.durable(1, "plain", nil)
	inSync(t, nodes[0], "q", 2)
	var connections atomic.Int32
	nodes[0].cluster.Handle(serviceForward, func(peer cluster.Peer, conn net.Conn) {
		connections.Add(1)
		nodes[0].serveForward(peer, conn)
	})
	resume := stallReplicas(nodes[0])
	k.confirms(1)
	other.confirms(1)
	for round := 1; round <= 3; round++ {
		eventually(t, "the forwarder has reconnected", func() bool { return round == 1 || int(connections.Load()) >= round })
		publishNumbers(k, "q", round, round) // fails on an early confirm
		other.publish(1, "", "plain", persistent, "m")
		want[amqp.BasicAck](other, 1)
		nodes[0].cluster.(*testNode).cut()
	}
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
	resume()
	k.awaitConfirms(1, 3)
	if got := drainBodies(home, "q"); !slices.Equal(got, []string{"1", "2", "3"}) {
		t.Errorf("the queue has %v", got)
	}
	for _, c := range []*client{home, k, other} {
		c.bye()
	}
}

// A leader that is deposed while forwarded messages wait for its replicas does not nack them. They reach
// the next leader ahead of newer ones.
func TestResend_AfterTheLeaderIsDeposed(t *testing.T) {
	t.Parallel()
	for _, postponed := range []bool{false, true} {
		nodes := new(testCluster).settle(t, 3)
		home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
		home.durable(1, "q", replicated(nil))
		home.durable(1, "plain", nil)
		home.bye()
		inSync(t, nodes[0], "q", 3)
		stallReplicas(nodes[0])
		k.confirms(1)
		publishNumbers(k, "q", 1, 2)
		eventually(t, "the leader has them", func() bool { _, has := nodes[0].queue("/", "q").extent(); return has == 2 })
		if postponed {
			other := dial(t, nodes[1]).guest()
			other.confirms(1)
			other.publish(1, "", "plain", persistent, "m")
			want[amqp.BasicAck](other, 1)
			other.bye()
		}
		forceMove(t, nodes[0], nodes[2], "q")
		k.publish(1, "", "q", persistent, "3")
		k.awaitConfirms(1, 3)
		if got := drainBodies(k, "q"); !slices.Equal(got, []string{"1", "2", "3"}) {
			t.Errorf("postponed %t: the queue has %v", postponed, got)
		}
		k.bye()
	}
}

// forceMove changes a queue's leader without the old one's consent, and without fencing its node.
func forceMove(t *testing.T, from, to *Broker, name string) {
	t.Helper()
	view := from.state.View()
	p, _ := view.Placement(from.vhost("/").queue(name).id)
	n, _ := view.Node(to.node.ID())
	put(t, to, meta.MoveLead{Moves: []meta.LeadMove{{Queue: p.Queue, Epoch: p.Epoch, Version: p.Version, To: n.Number}}})
}

// Postponed messages beyond the limit are not kept, so they are nacked when the connection ends.
func TestResend_PostponedWithinALimit(t *testing.T) {
	t.Parallel()
	f, a := &forwarder{last: 2}, confirm.NewAcks(nil)
	f.waiting = []ackRange{{from: 1, to: 2, tag: 1, acks: a}}
	for n := uint64(1); n <= 2; n++ {
		f.append(n, 0, []uint64{7}, make([]byte, postponedHigh/2))
		f.postpone(n, ackList(n, n))
	}
	f.unsent()
	if err := f.ack(2, nil); err != nil || f.bytes != 0 {
		t.Fatalf("error %v, %d bytes buffered", err, f.bytes)
	}
	f.resendPostponed()
	if a.Complete() || a.Refused(1) || !a.Refused(2) || f.latest() != 1 || f.acked != 0 {
		t.Errorf("complete %t, nacked %v, buffered up to %d, acked %d", a.Complete(), refusedOf(a), f.latest(), f.acked)
	}
}

// The previous leader may have dead-lettered the original of a resent message.
func TestResend_KeepsItsFlagAsADeadLetter(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "out", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "out", Exchange: "amq.fanout"})
	k.durable(1, "q", amqp.Table{{Key: "x-message-ttl", Value: amqp.Long(1)}, {Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.fanout")}})
	k.consume(1, "out", true)
	l := rerouted{queues: []*queueRef{b.vhost("/").queue("q")}}
	l.takeFlags(forwardwire.Resent)
	l.take(emptyPayload)
	f := &forwarder{b: b}
	f.publishAgain([]rerouted{l})
	f.work.Wait()
	if !want[amqp.BasicDeliver](k, 1).Redelivered {
		t.Error("the dead letter is not flagged")
	}
	k.content()
	k.bye()
}
