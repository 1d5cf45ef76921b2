package broker

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/store"
)

// keepDelayedMessages makes a node put the messages of the exchange "later" into its own delay queue, as it does before it
// joins a cluster. The result ends that.
func keepDelayedMessages(t *testing.T, b *Broker) (share func()) {
	var d *delayedExchange
	eventually(t, "the exchange has a shared delay queue", func() bool {
		d = b.vhost("/").delayedExchange("later")
		return d != nil && d.shared.Load() != nil
	})
	shared := d.shared.Swap(nil)
	return func() { d.shared.Store(shared) }
}

// Messages in a node's own delay queue keep their node from being removed, until they have moved to
// the shared delay queue with their due times.
func TestCluster_DelayedMessagesAreHandedOver(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	b := nodes[2]
	k := dial(t, b).guest()
	later(k)
	share := keepDelayedMessages(t, b)
	k.confirms(1)
	const n = batchMessages + 5
	for i := range int64(n) {
		k.publish(1, "later", "", delay(hour+i), "m")
	}
	answers(t, k, n)
	dueTimes := func(q *localQueue) (list []int64) {
		q.mu.Lock()
		defer q.mu.Unlock()
		for e := range q.core.Snapshot().All() {
			list = append(list, e.Expiry)
		}
		return list
	}
	before := dueTimes(b.vhost("/").delayedExchange("later").own)
	eventually(t, "the cluster knows of them", func() bool { return b.state.View().HoldsDelayed(b.node.ID()) })
	if err := b.Forget(context.Background(), nodeActor, b.NodeName(), false); !errors.Is(err, meta.ErrInUse) {
		t.Errorf("removing the node: %v", err)
	}
	share()
	eventually(t, "they have left", func() bool { return !b.state.View().HoldsDelayed(b.node.ID()) })
	var after []int64
	for _, b := range nodes {
		if q := b.vhost("/").delayedExchange("later").shared.Load().here(); q != nil {
			after = dueTimes(q)
		}
	}
	if len(after) != n || fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("due times %v, want %v", after, before)
	}
	call[amqp.ExchangeDeleteOk](k, 1, &amqp.ExchangeDelete{Exchange: "later"})
	for _, b := range nodes {
		eventually(t, "the replicas are dropped", func() bool { return b.store.Stats().References == 0 })
	}
	k.bye()
}

func TestCluster_PolicyRaisesTheDisksOfADelayedExchange(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		nodes         int
		least         any
		with, without uint8
	}{{2, int64(2), 2, 1}, {2, "majority", 2, 1}, {3, int64(1), 2, 2}} {
		b := new(testCluster).settle(t, c.nodes)[0]
		expect := func(when string, want uint8) {
			p, _ := b.state.View().Placement(b.vhost("/").delayedExchange("later").queue().id)
			if p.Min != want || p.Target.Len() != c.nodes {
				t.Errorf("%+v, %s: %+v", c, when, p)
			}
		}
		demand := meta.PutPolicy{Policy: meta.Policy{
			Vhost: "/", Name: "disks", Pattern: "^later$", ApplyTo: "exchanges",
			Definition: policy.Definition{"ha-mode": "exactly", "ha-params": int64(1), "ha-min-in-sync": c.least},
		}}
		put(t, b, demand)
		k := dial(t, b).guest()
		declareDelayed(k)
		expect("declared under the policy", c.with)
		put(t, b, meta.DeletePolicy{Vhost: "/", Name: "disks"})
		expect("without the policy", c.without)
		put(t, b, demand)
		expect("with a later policy", c.with)
		k.bye()
	}
}

// A retry that an earlier release stored for one queue reaches that queue and no other.
func TestDelayedRetryOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		k.durable(1, "owed", nil)
		env, _ := amqp.AppendEnvelope(nil, "later", "")
		pos := b.store.PutDurable(env, amqp.AppendHeaderPayload(nil, 1, delay(5)), []byte("m"))
		b.store.Enqueue(b.vhost("/").delayedExchange("later").own.id, []store.Entry{{Seq: 1, Pos: pos, Size: 1, Expiry: -int64(b.queue("/", "owed").id)}})
		k.bye()
		stop(t, b)
		_, k = reopen(t, b)
		d := k.awaitGet(1, "owed")
		if v, _ := d.properties(t).Headers.Get("x-delay"); v.Format() != amqp.Int32(-5).Format() || !d.Redelivered {
			t.Errorf("x-delay %s, redelivered %t", v.Format(), d.Redelivered)
		}
		if _, got := k.get(1, "q", true); got {
			t.Error("the bound queue has it too")
		}
	})
}

// A release writes entries but no message, and the queue still has the message after a restart.
func TestDelayedMessageIsStoredOnce(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		k.confirms(1)
		body := string(make([]byte, 100_000))
		k.publish(1, "later", "", delay(1000), body)
		answers(t, k, 1)
		before := b.store.End()
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if written := b.store.End() - before; b.Delayed() != 0 || written > 10_000 {
			t.Errorf("%d messages wait, and %d bytes were written", b.Delayed(), written)
		}
		k.bye()
		stop(t, b)
		_, k = reopen(t, b)
		if d := k.awaitGet(1, "q"); d.body != body {
			t.Errorf("got %d bytes", len(d.body))
		}
	})
}
