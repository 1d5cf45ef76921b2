package broker

import (
	"testing"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/mirror"
	"amqpd/policy"
	"amqpd/store"
)

// A mirror asks for a queue whose definition went a moment ago.
func TestCluster_MirrorOfADeletedQueue(t *testing.T) {
	b := new(town).settle(t, 1)[0]
	dial(t, b).guest().durable(1, "q", nil)
	q := b.queue("/", "q")
	b.definitions.Lock()
	c := meta.DeleteQueue{Vhost: "/", Name: "q", ID: q.id}
	result, err := b.state.Apply(c)
	if err != nil {
		t.Fatal(err)
	}
	if q.withLeader(func(int64, *mirror.Leader, *mirror.Effects) {}) {
		t.Error("the queue is led")
	}
	done := b.follow(nil, c, &result, 0)
	b.definitions.Unlock()
	batch := b.borrow()
	defer b.giveBack(batch)
	b.finish(batch, done, nil)
}

// A leader has a copy given up, and the node is to have one again before it has seen to that. The log would
// forget what comes under the old number.
func TestMirrored_CopyBehindOneThatWasGivenUp(t *testing.T) {
	w := new(town)
	nodes := w.settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	answers(t, k, 1)
	inSync(t, nodes[0], "q", 2)
	b := nodes[1]
	r, old := b.vhost("/").queue("q"), uint64(0)
	b.definitions.Lock()
	b.mirrors.Copy(r.id, func(c *mirror.Copy) {
		old = c.Number
		c.Delete(&b.mirrors.in)
	})
	batch := b.borrow()
	b.relocate(batch, r)
	b.giveBack(batch)
	b.definitions.Unlock()
	eventually(t, "the message is there again", func() (there bool) {
		b.mirrors.Copy(r.id, func(c *mirror.Copy) { there = c.Core.Ready() == 1 && c.Number != old })
		return there
	})
}

// A node delivers a message while its mirror is away, and both are stopped and started. The message comes
// marked from the mirror, too.
func TestMirrored_DeliveredBeforeARestart(t *testing.T) {
	w := new(town)
	w.settle(t, 1) // it has no copy
	dirs := []string{t.TempDir(), t.TempDir()}
	start := func(i int) *Broker { return w.open(t, []string{"one", "two"}[i], dirs[i]) }
	one, two := start(0), start(1)
	put(t, one, meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "ha", Pattern: "", ApplyTo: "queues", Definition: policy.Definition{
		"ha-mode": "nodes", "ha-params": []any{"one", "two"},
	}}})
	k := dial(t, one).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	answers(t, k, 1)
	inSync(t, one, "q", 2)
	stop(t, two)
	inSync(t, one, "q", 1)
	if d, ok := k.get(1, "q", false); !ok || d.Redelivered {
		t.Fatalf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	k.bye()
	stop(t, one)
	one, two = start(0), start(1)
	inSync(t, one, "q", 2)
	stop(t, one)
	if d, ok := dial(t, two).guest().get(1, "q", false); !ok || !d.Redelivered {
		t.Errorf("then got %q, redelivered %t", d.body, d.Redelivered)
	}
}

// A transient message that a client held before its queue had copies comes marked from them.
func TestMirrored_DeliveredBeforeThePolicy(t *testing.T) {
	nodes := new(town).settle(t, 2)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", nil, "m")
	k.get(1, "q", false)
	mirrorAll(t, nodes[0])
	handOver(t, nodes[0], nodes[1], "q")
	if d, ok := k.get(1, "q", false); !ok || !d.Redelivered {
		t.Errorf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	k.bye()
}

// The log had a copy under a number when the clock was ahead. It does not come again.
func TestCluster_NumbersOfCopiesAreNew(t *testing.T) {
	const later = 1<<63 | 1<<62
	dir := t.TempDir()
	s, err := store.Open(store.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	s.RecoveryDone()
	s.Enqueue(later, []store.Entry{{Seq: 1, Pos: s.PutDurable(nil, nil, []byte("m"))}})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if n := new(town).open(t, "one", dir).mirrors.in.Number(); n <= later {
		t.Errorf("the next copy gets number %x, behind %x", n, uint64(later))
	}
}

// Leaders ask again and again while nobody decides. That does not gather.
func TestAskedOnceForEachQueue(t *testing.T) {
	m := mirrors{inSync: map[uint64]meta.InSyncChange{}, moves: map[uint64]meta.LeadMove{}}
	m.asks.ended = true
	for version := range uint64(3) {
		m.ask(&mirror.Effects{
			InSync: []meta.InSyncChange{{Queue: 1, Version: version}}, Moves: []meta.LeadMove{{Queue: 2, Version: version}},
		})
	}
	if len(m.inSync) != 1 || m.inSync[1].Version != 2 || len(m.moves) != 1 || m.moves[2].Version != 2 {
		t.Errorf("asked for are %v and %v", m.inSync, m.moves)
	}
}

// A consumer that is ready gets a new message without waiting for the copies. So the message neither expires nor
// fills the queue meanwhile, as it would not in a queue without copies.
func TestMirrored_ReadyConsumer(t *testing.T) {
	for name, arguments := range map[string]amqp.Table{
		"no time to live": bothCopies.With("x-message-ttl", amqp.Long(0)),
		"room for one":    bothCopies.With("x-max-length", amqp.Long(1)).With("x-overflow", amqp.LongStr("reject-publish")),
	} {
		t.Run(name, func(t *testing.T) {
			nodes := new(town).settle(t, 2)
			mirrorAll(t, nodes[0])
			k := dial(t, nodes[0]).guest()
			k.durable(1, "q", arguments)
			defer stallCopies(nodes[0])()
			k.consume(1, "q", false)
			bodies := []string{"a", "b", "c"}
			for _, body := range bodies {
				k.publish(1, "", "q", persistent, body)
			}
			for _, body := range bodies {
				if d := k.deliver(1); d.body != body {
					t.Fatalf("got %q, want %q", d.body, body)
				}
			}
			k.bye()
		})
	}
}
