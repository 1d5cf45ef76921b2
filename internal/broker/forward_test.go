package broker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"slices"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardack"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/cluster"
)

// A message may have more queues on one node than fit into one wire message.
func TestForward_ToVeryManyQueues(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "q", nil)
	k.bye()
	env, err := amqp.AppendEnvelope(nil, "amq.fanout", "")
	if err != nil {
		t.Fatal(err)
	}
	const n = math.MaxUint16 + 2
	w := nodes[0].acquire()
	w.add(&batchMessage{env: env, header: amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{}), body: []byte("m"), ttl: -1},
		slices.Repeat([]*queueRef{nodes[0].vhost("/").queue("q")}, n)) // the same queue stands in for all
	nodes[0].release(w)
	if ready, _ := nodes[1].queue("/", "q").counters(); ready != n {
		t.Errorf("it came %d times, want %d", ready, n)
	}
}

// A client's methods wait on a node for the publishes forwarded there, but not for those that were
// rerouted to a new leader.
func TestForward_NobodyWaitsForReroutedMessages(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	home.bye()
	nodes[0].cluster.Handle(serviceForward, nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
	handOver(t, nodes[0], nodes[1], "q")
	want[amqp.BasicAck](k, 1)
	nodes[0].cluster.Handle(serviceForward, nodes[0].serveForward)
	eventually(t, "the old leader is past the message", func() bool { return nodes[1].peers.forwarders.to(nodes[0].node.ID()).isAcked(1) })
	k.bye()
}

// Messages before, in and after a transaction keep their order, wherever a read ends.
func TestForward_ReadsEndAnywhere(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 1)[0]
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.consume(1, "q", true)
	env, err := amqp.AppendEnvelope(nil, "", "q")
	if err != nil {
		t.Fatal(err)
	}
	f, flags := new(forwarder), []byte{0, forwardwire.Group, forwardwire.Group, 0, 0}
	for i := range flags {
		header := amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{})
		f.append(uint64(i+1), flags[i], []uint64{b.queue("/", "q").id}, env, header, fmt.Append(nil, i))
	}
	sent := f.chunks[0].bytes
	unread, _ := net.Pipe()
	acks := forwardack.Start(t.Context(), unread, b.store, nil)
	defer acks.Close()
	for cut := range sent {
		in := &receiver{b: b, out: acks, t: newBatch(b)}
		if err := in.read(io.MultiReader(bytes.NewReader(sent[:cut]), bytes.NewReader(sent[cut:]))); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		for i := range flags {
			if d := k.deliver(1); d.body != fmt.Sprint(i) {
				t.Fatalf("a read ends at byte %d: message %d is %q", cut, i, d.body)
			}
		}
	}
	k.bye()
}

// A queue that waits for a replica does not delay confirms for other queues of its node, although they
// share one connection. Its own confirms come only when the replica has the messages.
func TestForward_QueueThatWaitsHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"the replica returns", "the connection is lost"} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			nodes := new(testCluster).settle(t, 2)
			home, waits, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, nodes[1]).guest()
			home.durable(1, "short", replicated(nil))
			home.durable(1, "plain", nil)
			home.bye()
			inSync(t, nodes[0], "short", 2)
			resume := stallReplicas(nodes[0])
			waits.confirms(1)
			other.confirms(1)
			const n = 20
			for i := range int64(n) {
				waits.publish(1, "", "short", persistent, "m")
				eventually(t, "the leader has it", func() bool { _, has := nodes[0].queue("/", "short").extent(); return has > i })
				other.publish(1, "", "plain", persistent, "m")
				want[amqp.BasicAck](other, 1)
			}
			call[amqp.BasicQosOk](waits, 1, &amqp.BasicQos{}) // no confirm precedes the reply
			if end == "the connection is lost" {
				nodes[0].cluster.(*testNode).cut()
			}
			resume()
			waits.awaitConfirms(1, n)
			waits.bye()
			other.bye()
		})
	}
}

// A ticket covers only the messages that it lists, and not others in the same batch.
func TestForward_TicketForAPartOfABatch(t *testing.T) {
	t.Parallel()
	f, a := &forwarder{last: 19}, confirm.NewAcks(nil)
	f.waiting = []ackRange{{from: 10, to: 19, tag: 100, acks: a}}
	const ticket = 1
	f.postpone(ticket, ackList(8, 10, 14, 15, 19, 19))
	if err := f.ack(19, nil); err != nil || a.Complete() {
		t.Fatalf("error %v, over before its ticket: %t", err, a.Complete())
	}
	f.lateAck(ticket, false)
	if got := refusedOf(a); !a.Complete() || !slices.Equal(got, []uint64{100, 104, 105, 109}) {
		t.Errorf("refused %v, over: %t", got, a.Complete())
	}
}

// ackList encodes the list of an ack.
func ackList(numbers ...uint64) []byte {
	return forwardwire.AppendAck(nil, 0, 0, numbers)[forwardwire.AckHead:]
}

// hookedWrites is a connection that calls a function in place of each write.
type hookedWrites struct {
	net.Conn
	during func()
}

func (c *hookedWrites) Write(p []byte) (int, error) {
	c.during()
	return len(p), nil
}

func TestForward_KeepsABufferUntilItsWriteReturns(t *testing.T) {
	t.Parallel()
	f := &forwarder{b: open(t, Options{}), last: 1}
	f.append(1, 0, nil, emptyPayload)
	f.conn = &hookedWrites{during: func() {
		err := f.ack(1, nil)
		if err != nil || len(f.chunks) != 1 {
			t.Errorf("an ack during the write leaves %d buffers, want 1; error %v", len(f.chunks), err)
		}
		f.ended = true
	}}
	f.write(f.conn)
	if len(f.chunks) != 0 || f.bytes != 0 {
		t.Errorf("the write leaves %d buffers with %d bytes", len(f.chunks), f.bytes)
	}
}

// A transferred message stays in its source if the other node nacks it.
func TestCluster_TransferThatIsRefused(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	k.durable(1, "from", nil)
	other.durable(1, "to", amqp.Table{{Key: "x-max-length", Value: amqp.Long(1)}, {Key: "x-overflow", Value: amqp.LongStr("reject-publish")}})
	k.confirms(1)
	m := &transferRig{Broker: nodes[0], t: t, k: k, a: agentOf(t, nodes[0], "guest")}
	m.fill(3, nil)
	v := m.await(m.begin(TransferRequest{Action: TransferMove, ToQueue: ptr("to")}), TransferPaused)
	if v.Moved != 1 {
		t.Errorf("%d messages were moved, want 1", v.Moved)
	}
	m.want("from", "1 2")
	if d, ok := other.get(1, "to", true); !ok || d.body != "0" {
		t.Errorf("got %+v from the other node", d)
	}
	k.bye()
	other.bye()
}

// A delayed message waits for a queue whose node is down, and reaches its other queues only once.
func TestCluster_DelayedMessageForANodeDown(t *testing.T) {
	t.Parallel()
	for _, others := range []bool{false, true} {
		w, dir := new(testCluster), t.TempDir()
		nodes := w.settle(t, 2)
		third := w.open(t, "amqpd@3", dir)
		k, c := dial(t, nodes[0]).guest(), dial(t, third).guest()
		declareDelayed(k)
		if others {
			k.durable(1, "here", nil)
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "here", Exchange: "later"})
		}
		c.durable(1, "q", nil)
		call[amqp.QueueBindOk](c, 1, &amqp.QueueBind{Queue: "q", Exchange: "later"})
		stop(t, third)
		k.confirms(1)
		k.publish(1, "later", "", delay(1), "m")
		answers(t, k, 1)
		d := nodes[0].vhost("/").delayedExchange("later")
		for range 3 {
			eventually(t, "it was due", d.owes(1))
			d.now()
		}
		w.open(t, "amqpd@3", dir)
		eventually(t, "the message is on its way", func() bool { d.now(); return nodes[0].Delayed() == 0 })
		if d := k.awaitGet(1, "q"); d.body != "m" {
			t.Errorf("got %q", d.body)
		}
		if q := nodes[0].queue("/", "here"); others {
			if n, _ := q.counters(); n != 1 {
				t.Errorf("the other queue has %d messages, want 1", n)
			}
		}
		k.bye()
	}
}

// owes reports whether exactly n due messages of an exchange wait for a retry on this node.
func (d *delayedExchange) owes(n int) func() bool {
	return func() bool {
		q := d.queue().here()
		q.mu.Lock()
		defer q.mu.Unlock()
		parked, _ := q.core.Parked()
		return parked == n
	}
}

// now schedules an immediate retry of those messages.
func (d *delayedExchange) now() {
	for _, q := range d.local() {
		q.hurry()
	}
}

// hurry schedules an immediate retry of the waiting dead letters. It returns the longest retry pause,
// or 0 if none wait.
func (q *localQueue) hurry() (pause int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, x := range q.letters.retries {
		q.b.timers.Set(&x.timer, 0)
		pause = max(pause, x.pause)
	}
	return pause
}

// failing retries the waiting dead letters and reports whether they have failed several times.
func (q *localQueue) failing() bool { return q.hurry() >= 4*retryPause }

// done retries the waiting dead letters and reports whether none are left.
func (q *localQueue) done() bool { return q.hurry() == 0 }

// Retrying a dead letter for a queue whose node is down does not repeat it to the other queues.
func TestCluster_DeadLetterForANodeDown(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	nodes := w.settle(t, 2)
	third := w.open(t, "amqpd@3", dir)
	k, other, c := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, third).guest()
	for _, q := range []struct {
		k    *client
		name string
	}{{k, "here"}, {other, "there"}, {c, "away"}} {
		q.k.durable(1, q.name, nil)
		call[amqp.QueueBindOk](q.k, 1, &amqp.QueueBind{Queue: q.name, Exchange: "amq.fanout"})
	}
	stop(t, third)
	k.durable(1, "in", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.fanout")}, {Key: "x-message-ttl", Value: amqp.Long(1)}})
	k.publish(1, "", "in", persistent, "m")
	in := nodes[0].queue("/", "in")
	eventually(t, "the letter is tried again", in.failing)
	w.open(t, "amqpd@3", dir)
	eventually(t, "no letter waits", in.done)
	if d := k.awaitGet(1, "away"); d.body != "m" {
		t.Errorf("got %q", d.body)
	}
	for name, b := range map[string]*Broker{"here": nodes[0], "there": nodes[1]} {
		if n, _ := b.queue("/", name).counters(); n != 1 {
			t.Errorf("%s has %d messages, want 1", name, n)
		}
	}
	k.bye()
	other.bye()
}

// A transaction does not commit while another node has not acknowledged its part. The message that it
// acknowledges stays, because that may be the only copy of the data.
func TestCluster_TransactionWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[1]).guest(), dial(t, nodes[0]).guest()
	home.durable(1, "q", nil)
	sent := make(chan struct{})
	nodes[1].cluster.(*testNode).Handle(serviceForward, func(_ cluster.Peer, conn net.Conn) {
		_, _ = conn.Read(make([]byte, 1))
		close(sent)
		_, _ = io.Copy(io.Discard, conn)
	})
	k.durable(1, "source", nil)
	k.publish(1, "", "source", persistent, "m")
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	d, _ := k.get(1, "source", false)
	k.publish(1, "", "q", persistent, d.body)
	k.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag}, &amqp.TxCommit{})
	<-sent
	nodes[0].node.EndWaits() // as after remoteTimeout
	if m := want[amqp.ChannelClose](k, 1); m.ReplyText != "PRECONDITION_FAILED - partial tx completion" {
		t.Errorf("%+v", m)
	}
	if d, _ := home.get(1, "source", true); d.body != "m" || !d.Redelivered {
		t.Errorf("the message is in neither queue: got %+v", d)
	}
	home.bye()
}

// A full queue on another node does not dead-letter a message that its sender will retry.
func TestCluster_AtLeastOnceLetterForAFullQueue(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	other.durable(1, "full", amqp.Table{
		{Key: "x-max-length", Value: amqp.Long(1)}, {Key: "x-overflow", Value: amqp.LongStr("reject-publish-dlx")},
		{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("refused")},
	})
	other.durable(1, "refused", nil)
	call[amqp.QueueBindOk](other, 1, &amqp.QueueBind{Queue: "full", Exchange: "amq.fanout"})
	atLeastOnceQueue(k, "amq.fanout", 10)
	die(k, 0, 2)
	source := nodes[0].queue("/", "source")
	eventually(t, "the second letter is offered again", source.failing)
	if d, ok := other.get(1, "refused", true); ok {
		t.Errorf("%q was dead-lettered by a queue that was to get it again", d.body)
	}
	for _, want := range []string{"0", "1"} {
		if d := other.awaitGet(1, "full"); d.body != want {
			t.Errorf("got %q, want %s", d.body, want)
		}
		eventually(t, "no letter waits", source.done)
	}
	k.bye()
	other.bye()
}

// Nothing waits for a frozen node once the cluster has declared it down, even if it has no queues.
func TestCluster_ReplyToANodeThatFreezes(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	asks, serves := dial(t, nodes[1]).guest(), dial(t, nodes[0]).guest()
	call[amqp.BasicConsumeOk](asks, 1, &amqp.BasicConsume{Queue: replyToAddress, ConsumerTag: "replies", NoAck: true})
	var address string
	nodes[1].replies.Range(func(name, _ any) bool { address = name.(string); return false })
	freeze(nodes[1])
	serves.confirms(1)
	serves.publish(1, "", address, nil, "answer")
	f := nodes[0].peers.forwarders.to(nodes[1].node.ID())
	connected := func(yes bool) func() bool {
		return func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			return (f.conn != nil) == yes && len(f.chunks) > 0
		}
	}
	eventually(t, "the reply is on its way", connected(true))
	nodes[1].cluster.Handle(serviceForward, nil)
	fence(t, nodes[0], nodes[1])
	want[amqp.BasicAck](serves, 1)
	eventually(t, "the reply is kept in case the node returns", connected(false))
}

// retryIn retries the waiting dead letters as if ms milliseconds had passed. That includes the lists for single targets,
// to which a letter moves if another node answers late: their timers are then as far ahead.
func (q *localQueue) retryIn(ms int64) {
	t := q.b.acquire()
	defer q.b.release(t)
	defer q.endSending(t)
	var lists []*retryList
	q.mu.Lock()
	if q.letters.sender == nil && !q.letters.scheduled {
		q.letters.sender = t
		lists = slices.Collect(maps.Values(q.letters.retries))
	}
	q.mu.Unlock()
	t.now += ms
	for _, x := range lists {
		x.retry(t)
	}
}

// refusedOf lists the nacked messages of a batch.
func refusedOf(a *confirm.Acks) (list []uint64) {
	for i := range batchMessages {
		if a.Refused(i) {
			list = append(list, uint64(i))
		}
	}
	return list
}
