package broker

import (
	"fmt"
	"testing"

	"amqpd/amqp"
	"amqpd/store"
)

// A connection does not keep the memory that one operation on millions of messages needed.
func TestBatchKeepsLittleMemory(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	q := b.classic(t, "q", nil)
	w := newBatch(b)
	w.tick()
	const n = 3 * retainedCap
	for range n { // as a transaction collects them
		w.add(&batchMessage{env: []byte{0, 1, 'q'}, header: plainHeader(0), ttl: -1}, []*queueRef{q.queueRef})
	}
	w.end()
	got, _, _ := q.purge(w)
	if got != n {
		t.Fatalf("%d messages were purged, want %d", got, n)
	}
	w.end()
	for what, have := range map[string]int{"messages": cap(w.msgs), "links": cap(w.links), "positions": cap(w.released)} {
		if have > retainedCap {
			t.Errorf("an empty batch has room for %d %s", have, what)
		}
	}
	if emptied(make([]store.Range, 5)) == nil {
		t.Error("what is usual is not used again")
	}
}

// Messages keep their order if their queue moves while the batch is being collected.
func TestBatch_KeepsTheOrderWhileAQueueMoves(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	inSync(t, nodes[0], "q", len(nodes))
	env, err := amqp.AppendEnvelope(nil, "", "q")
	if err != nil {
		t.Fatal(err)
	}
	lead := func(b *Broker) {
		t.Helper()
		r := b.vhost("/").queue("q")
		eventually(t, "the node leads", func() bool {
			for _, now := range nodes {
				_ = now.MoveLead(Actor{}, r.def.Load(), b.NodeName())
			}
			return r.here() != nil
		})
	}
	const publisher = 0
	for i, to := range []*Broker{nodes[1], nodes[0]} { // away from the publisher's node, and back
		batch := newBatch(nodes[publisher])
		gather := func(n int) {
			body := []byte(fmt.Sprint(n))
			header := amqp.AppendHeaderPayload(nil, uint64(len(body)), persistent)
			batch.add(&batchMessage{ttl: -1, persistent: true, env: env, header: header, body: body}, []*queueRef{nodes[publisher].vhost("/").queue("q")})
		}
		gather(0)
		lead(to)
		gather(1)
		gather(2)
		batch.end()
		for n := range 3 {
			if d := k.awaitGet(1, "q"); d.body != fmt.Sprint(n) {
				t.Errorf("move %d: message %s comes, want %d", i+1, d.body, n)
			}
		}
	}
	k.bye()
}

// A message for two queues survives if the first queue drops it before the second has it. Here another
// client purges the first in between.
func TestMessageOfSeveralQueuesOutlivesTheFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	setup := amqp.QueueDeclare{Queue: "first"}.Append(nil, 1)
	r.do(t, amqp.QueueDeclare{Queue: "second"}.Append(setup, 1))
	first, second := r.b.queue("/", "first"), r.b.queue("/", "second")

	w := newBatch(r.b)
	env, err := amqp.AppendEnvelope(nil, "", "first")
	if err != nil {
		t.Fatal(err)
	}
	header := amqp.AppendHeaderPayload(nil, 4, &amqp.PropertyList{})
	w.add(&batchMessage{env: env, header: header, body: []byte("body"), ttl: -1}, []*queueRef{first.queueRef, second.queueRef})
	w.tick()
	first.publish(w, w.touched[0].first)
	other := r.b.acquire()
	n, _, _ := first.purge(other)
	if n != 1 {
		t.Fatalf("purged %d", n)
	}
	r.b.release(other)
	if !w.msgs[0].spare {
		t.Error("the batch holds no reference while the second queue has none")
	}
	second.publish(w, w.touched[1].first)
	w.reportOutcomes()
	if w.msgs[0].pos == 0 {
		t.Error("the message was not stored")
	}
	w.reset()
	w.end()
	if n, _ := second.counters(); n != 1 {
		t.Errorf("%d messages in the second queue", n)
	}
}
