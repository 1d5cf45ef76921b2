package broker

import (
	"net"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster"
)

// A cluster without a majority refuses to delete a queue, also through a relay.
func TestRelay_DeletionWithoutAMajority(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	home.bye()
	w.reach(nodes[0], false)
	k.send(1, &amqp.QueueDelete{Queue: "q"})
	if m := k.closed(); m.ReplyCode != amqp.CodeInternalError {
		t.Errorf("%+v", m)
	}
}

// A channel's consumers continue when it declares a queue that the other node has just deleted.
func TestRelay_DeclareMeetsADeletion(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "work", nil)
	home.durable(1, "brief", nil)
	k.consume(1, "work", false)
	w.leave(nodes[1])
	call[amqp.QueueDeleteOk](home, 1, &amqp.QueueDelete{Queue: "brief"})
	k.durable(1, "brief", nil)
	home.publish(1, "", "work", nil, "m")
	k.deliver(1)
	home.bye()
	k.bye()
}

// Methods that do not depend on a lost node succeed without it.
func TestRelay_IsLostBeforeItsAnswer(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	ice, thaw, stuck := make(chan struct{}), make(chan struct{}), make(chan struct{}, 100)
	defer close(thaw)
	nodes[0].node.HandleShared(serviceRelay, func(peer cluster.Peer, conn net.Conn) { nodes[0].serveRelay(peer, freezable{conn, ice, thaw, stuck}) })
	home, k, tx := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	home.bye()
	k.consume(1, "q", false)
	tx.get(1, "q", false)
	close(ice)
	k.send(1, &amqp.BasicCancel{ConsumerTag: "q"})
	tx.send(1, &amqp.TxSelect{})
	<-stuck
	<-stuck
	nodes[0].cluster.(*testNode).cut()
	want[amqp.BasicCancelOk](k, 1)
	want[amqp.TxSelectOk](tx, 1)
	k.bye()
	tx.bye()
}

// After close-ok, clients on all nodes see that the consumer is gone and its message requeued.
func TestRelay_CloseIsDoneEverywhere(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home := dial(t, nodes[0]).guest()
	home.durable(1, "q", nil)
	home.publish(1, "", "q", nil, "m")
	home.bye()
	for i := range 40 {
		k := dial(t, nodes[1]).guest()
		k.consume(1, "q", false)
		k.deliver(1)
		if i%2 == 0 {
			call[amqp.ChannelCloseOk](k, 1, &amqp.ChannelClose{})
		} else {
			call[amqp.ConnectionCloseOk](k, 0, &amqp.ConnectionClose{})
		}
		if ready, consumers := nodes[0].queue("/", "q").counters(); ready != 1 || consumers != 0 {
			t.Fatalf("round %d: %d messages are ready, %d consumers there", i, ready, consumers)
		}
		_ = k.nc.Close()
	}
}

// basic.recover on a transactional channel redelivers immediately, wherever the queue is. It leaves alone
// what the open transaction has settled.
func TestRelay_RecoverInATransaction(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[0], "q")
	k := dial(t, nodes[1]).guest()
	k.publish(1, "", "q", nil, "acked")
	k.publish(1, "", "q", nil, "recovered")
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	k.send(1, &amqp.BasicAck{DeliveryTag: k.awaitHeld(1, "q")})
	k.awaitHeld(1, "q")
	for _, body := range []string{"recovered", "acked"} {
		call[amqp.BasicRecoverOk](k, 1, &amqp.BasicRecover{Requeue: true})
		if d, _ := k.get(1, "q", true); d.body != body || !d.Redelivered {
			t.Errorf("got %+v, want %q redelivered", d, body)
		}
		if d, ok := k.get(1, "q", true); ok {
			t.Errorf("%q was requeued too", d.body)
		}
		call[amqp.TxRollbackOk](k, 1, &amqp.TxRollback{})
	}
	k.bye()
}

// Stopping a consumer's node does not count towards the delivery limit, but closing its connection does.
func TestRelay_StopIsNoFailedDelivery(t *testing.T) {
	t.Parallel()
	for stops, want := range map[bool]int{true: 1, false: 0} {
		nodes := new(testCluster).settle(t, 2)
		home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
		home.durable(1, "q", amqp.Table{
			{Key: "x-queue-type", Value: amqp.LongStr("quorum")}, {Key: "x-quorum-initial-group-size", Value: amqp.Long(1)},
			{Key: "x-delivery-limit", Value: amqp.Long(0)},
		})
		home.publish(1, "", "q", persistent, "m")
		home.bye()
		k.consume(1, "q", false)
		k.deliver(1)
		if stops {
			stop(t, nodes[1])
		} else {
			k.bye()
		}
		if ready, consumers := nodes[0].queue("/", "q").counters(); ready != want || consumers != 0 {
			t.Errorf("the node stops: %t: %d messages and %d consumers are left, want %d and 0", stops, ready, consumers, want)
		}
	}
}

// A channel that has only declared a queue of another node does not wait for that node afterwards.
func TestRelay_IdleChannelDoesNotWaitForItsNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[1], "q")
	k := dial(t, nodes[0]).guest()
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
	for _, c := range nodes[1].connections() {
		if c.origin.relayed {
			c.post(func() { <-t.Context().Done() })
		}
	}
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1, Global: true})
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	k.bye()
}
