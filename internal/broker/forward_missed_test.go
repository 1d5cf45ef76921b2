package broker

import (
	"net"
	"strings"
	"sync"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror/transport"
)

// stallForwards makes b accept no forwarder's connection before resume is called. arrived is closed by the first.
func stallForwards(t *testing.T, b *Broker) (arrived <-chan struct{}, resume func()) {
	first, resumed := make(chan struct{}), make(chan struct{})
	arrive, resume := sync.OnceFunc(func() { close(first) }), sync.OnceFunc(func() { close(resumed) })
	t.Cleanup(resume)
	intercept(b, serviceForward, func(_ cluster.Peer, conn net.Conn) net.Conn {
		arrive()
		<-resumed
		return conn
	})
	return first, resume
}

// doomedQueue declares a queue on b, bound to amq.fanout. The result waits for a message on its way there, and deletes the
// queue ahead of it.
func doomedQueue(t *testing.T, b *Broker, name string) (overtake func()) {
	fanOutTo(t, b, name)
	arrived, resume := stallForwards(t, b)
	return func() {
		<-arrived
		put(t, b, meta.DeleteQueue{Vhost: "/", Name: name})
		resume()
	}
}

func fanOutTo(t *testing.T, b *Broker, name string) {
	k := dial(t, b).guest()
	k.durable(1, name, nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
	k.bye()
}

func TestMissed_MandatoryMessageIsReturned(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		doomed, kept []int // nodes of the queues
		unconfirmed  bool
		size         int
	}{
		"one queue":           {doomed: []int{1}},
		"without confirms":    {doomed: []int{1}, unconfirmed: true},
		"uploaded":            {doomed: []int{1}, size: transport.LargeMessage},
		"two nodes":           {doomed: []int{1, 2}},
		"but for a local one": {doomed: []int{1}, kept: []int{0}},
		"but for a neighbour": {doomed: []int{1}, kept: []int{1}},
		"but for a third":     {doomed: []int{1}, kept: []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 3)
			var deletions []func()
			for _, at := range c.doomed {
				deletions = append(deletions, doomedQueue(t, nodes[at], nodes[at].NodeName()))
			}
			for _, at := range c.kept {
				fanOutTo(t, nodes[at], "kept")
			}
			k, body := dial(t, nodes[0]).guest(), strings.Repeat("m", c.size+1)
			if !c.unconfirmed {
				k.confirms(1)
			}
			k.write(publishing(1, "amq.fanout", "", true, persistent, body))
			for _, overtake := range deletions {
				overtake()
			}
			if c.kept == nil {
				want[amqp.BasicReturn](k, 1)
				if _, got := k.content(); got != body {
					t.Errorf("another body is returned, of %d bytes", len(got))
				}
			}
			if !c.unconfirmed {
				want[amqp.BasicAck](k, 1)
			}
			k.bye()
		})
	}
}

func TestMissed_CommitKeepsItsInput(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	overtake := doomedQueue(t, nodes[1], "out")
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", persistent, "input")
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	k.send(1, &amqp.BasicAck{DeliveryTag: k.awaitHeld(1, "q")})
	k.publish(1, "", "out", persistent, "output")
	nodes[0].cluster.(*testNode).behind.Store(true)
	k.send(1, &amqp.TxCommit{})
	overtake()
	want[amqp.ChannelClose](k, 1)
	awaitCounts(t, nodes[:1], 1, 0)
}

func TestMissed_InternalMessageIsNotAccepted(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	var deleting sync.WaitGroup
	defer deleting.Wait()
	deleting.Go(doomedQueue(t, nodes[1], "q"))
	m := batchMessage{header: amqp.AppendHeaderPayload(nil, 0, persistent), ttl: -1, deadLetter: new(deadLetter)}
	m.env, _ = amqp.AppendEnvelope(nil, "", "q")
	sent := newBatch(nodes[0])
	sent.addInternal(m, []*queueRef{nodes[0].vhost("/").queue("q")})
	sent.publishGathered(func() {
		flight := sent.flightOf(0)
		landed, _ := flight.Outcome()
		if sent.msgs[0].routed || m.deadLetter.got > 0 || landed {
			t.Errorf("routed %t, accepted by %d queues, and after a late ack %t", sent.msgs[0].routed, m.deadLetter.got, landed)
		}
	})
}

// owingQueue declares a full queue on b, bound to amq.fanout, whose dead letter has no target. The result retires it.
func owingQueue(t *testing.T, b *Broker) (retire func()) {
	k := dial(t, b).guest()
	k.durable(1, "source", lettersToWork.With("x-queue-type", amqp.LongStr("quorum")).With("x-max-length", amqp.Long(1)).
		With("x-dead-letter-strategy", amqp.LongStr("at-least-once")).With("x-overflow", amqp.LongStr("reject-publish")))
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "source", Exchange: "amq.fanout"})
	die(k, 0, 1)
	k.bye()
	q := b.queue("/", "source")
	return func() {
		put(t, b, meta.EndQueues{Ends: []meta.QueueEnd{{Queue: q.id, Epoch: q.ownEpoch(), Retire: true}}})
	}
}

func TestMissed_RetiredQueue(t *testing.T) {
	t.Parallel()
	for _, commits := range []bool{false, true} {
		nodes := new(testCluster).settle(t, 2)
		retire := owingQueue(t, nodes[1])
		arrived, resume := stallForwards(t, nodes[1])
		k := dial(t, nodes[0]).guest()
		if commits {
			call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
		}
		k.write(publishing(1, "amq.fanout", "", true, persistent, "m"))
		if commits {
			k.send(1, &amqp.TxCommit{})
		}
		<-arrived
		retire()
		resume()
		if commits {
			want[amqp.ChannelClose](k, 1)
		} else {
			want[amqp.BasicReturn](k, 1)
		}
	}
}

// A message that only a lost leader had can still miss its queue when it is resent.
func TestMissed_PostponedMessageStaysReturnable(t *testing.T) {
	t.Parallel()
	f, back := &forwarder{b: open(t, Options{}), last: 1}, returnPath{to: new(channel)}
	a := new(confirm.Acks)
	a.Left.Add(1)
	f.append(1, 0, []uint64{7}, emptyPayload)
	f.waitFor(ackRange{from: 1, to: 1, acks: a, returns: back})
	f.postpone(1, ackList(1, 1))
	f.unsent()
	if err := f.ack(1, nil); err != nil {
		t.Fatal(err)
	}
	f.resendPostponed()
	if len(f.waiting) != 1 || f.waiting[0].returns != back {
		t.Errorf("the waiters are %+v", f.waiting)
	}
}
