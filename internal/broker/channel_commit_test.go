package broker

import (
	"testing"

	"amqpd/amqp"
)

func rejecting(limit string, n int64) amqp.Table {
	return amqp.Table{{Key: limit, Value: amqp.Long(n)}, {Key: "x-overflow", Value: amqp.LongStr("reject-publish")}}
}

func TestCommit_OwnAcksMakeRoom(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"x-max-length", "x-max-length-bytes"} {
		b := open(t, Options{})
		k := dial(t, b).guest()
		k.durable(1, "q", rejecting(limit, 1))
		k.send(1, oneMessage)
		first := k.awaitHeld(1, "q")
		k.send(1, oneMessage)
		call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
		k.send(1, oneMessage, &amqp.BasicAck{DeliveryTag: first})
		call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
		k.send(1, oneMessage, &amqp.BasicReject{DeliveryTag: k.awaitHeld(1, "q"), Requeue: true})
		call[amqp.ChannelClose](k, 1, &amqp.TxCommit{})
		wantReady(t, b, "q", 2)
	}
}

func TestCommit_RefusalDelaysNothing(t *testing.T) {
	t.Parallel()
	k := dial(t, open(t, Options{})).guest()
	transacted(t, k, 0)
	k.durable(1, "full", rejecting("x-max-length", 0))
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{
		Exchange: "later", Type: "x-delayed-message", Arguments: amqp.Table{{Key: "x-delayed-type", Value: amqp.LongStr("fanout")}},
	})
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "later"})
	delayed := &amqp.PropertyList{Headers: amqp.Table{{Key: "x-delay", Value: amqp.Long(1)}}}
	k.publish(1, "later", "", delayed, "refused")
	k.publish(1, "", "full", nil, "m")
	call[amqp.ChannelClose](k, 1, &amqp.TxCommit{})
	k.channel(2)
	k.publish(2, "later", "", delayed, "kept")
	if d := k.awaitGet(2, "q"); d.body != "kept" {
		t.Errorf("got %q", d.body)
	}
}

func TestCommit_RefusedByAMirroredQueue(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	home := dial(t, nodes[0]).guest()
	for _, name := range []string{"in", "other", "q"} {
		home.durable(1, name, rejecting("x-max-length", 1))
		inSync(t, nodes[0], name, 2)
	}
	home.confirms(1)
	home.publish(1, "", "in", persistent, "order")
	want[amqp.BasicAck](home, 1)
	home.bye()
	for _, b := range nodes {
		k := dial(t, b).guest()
		call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
		k.publish(1, "", "other", persistent, "copy")
		k.send(1, oneMessage, oneMessage, &amqp.BasicAck{DeliveryTag: k.awaitHeld(1, "in")})
		call[amqp.ChannelClose](k, 1, &amqp.TxCommit{})
		wantReady(t, nodes[0], "in", 1)
		wantReady(t, nodes[0], "other", 0)
		wantReady(t, nodes[0], "q", 0)
		k.bye()
	}
}

func TestCommit_SettlementsAndRollbacksPassAlarms(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	transacted(t, k, 1)
	k.send(1, oneMessage)
	tag := k.awaitHeld(1, "q")
	b.SetAlarm(AlarmMemory, true)
	b.SetAlarm(AlarmDisk, true)
	call[amqp.TxRollbackOk](k, 1, &amqp.TxRollback{})
	k.send(1, &amqp.BasicAck{DeliveryTag: tag})
	call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
	k.bye()
	wantReady(t, b, "q", 0)
}

func TestCommit_OutputQueueIsDeleted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ temporary, replaced, fanOut, commits bool }{
		"the only queue":       {},
		"replaced":             {replaced: true},
		"one of two":           {fanOut: true, commits: true},
		"one of two, replaced": {fanOut: true, replaced: true},
		"temporary":            {temporary: true, commits: true},
		"temporary, replaced":  {temporary: true, replaced: true},
	} {
		for at, place := range []string{"local", "remote"} {
			t.Run(name+"/"+place, func(t *testing.T) {
				w := new(testCluster)
				nodes := w.settle(t, 2)
				k, admin := dial(t, nodes[0]).guest(), dial(t, nodes[at]).guest()
				declare := func(queue string) {
					call[amqp.QueueDeclareOk](admin, 1, &amqp.QueueDeclare{Queue: queue, Durable: true, AutoDelete: c.temporary})
					call[amqp.QueueBindOk](admin, 1, &amqp.QueueBind{Queue: queue, Exchange: "amq.fanout"})
				}
				declare("out")
				if c.fanOut {
					declare("other")
				}
				k.durable(1, "q", nil)
				k.publish(1, "", "q", persistent, "input")
				call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
				k.send(1, &amqp.BasicAck{DeliveryTag: k.awaitHeld(1, "q")})
				k.publish(1, "amq.fanout", "", persistent, "output")
				k.nothingMore()
				call[amqp.QueueDeleteOk](admin, 1, &amqp.QueueDelete{Queue: "out"})
				if c.replaced {
					declare("out")
				}
				w.catchUp(t, nodes[0], nodes[at])
				if c.commits {
					call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
				} else {
					call[amqp.ChannelClose](k, 1, &amqp.TxCommit{})
				}
				awaitCounts(t, nodes[:1], oneIf(!c.commits), 0)
				if c.fanOut {
					wantReady(t, nodes[at], "other", oneIf(c.commits))
				}
			})
		}
	}
}

// The dead letters of a retired queue still count against its length limit.
func TestCommit_RetiredQueueRefusesNothing(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	retire := owingQueue(t, b)
	fanOutTo(t, b, "q")
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	for range 3 {
		k.publish(1, "amq.fanout", "", persistent, "output")
	}
	k.nothingMore()
	retire()
	call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
	wantReady(t, b, "q", 3)
}
