package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
)

var lettersToWork = amqp.Table{
	{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")},
	{Key: "x-dead-letter-routing-key", Value: amqp.LongStr("work")},
}

// retiredName returns the name of a retired queue, or "".
func retiredName(b *Broker) string {
	for q := range b.state.View().Queues("/") {
		if q.Retired() {
			return q.Name
		}
	}
	return ""
}

// More messages are due than one tick expires, at the moment at which their queue expires.
func TestRetire_DueMessagesOutlastTheirQueue(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, _ *client) {
		const n = 10_000
		work := b.classic(t, "work", nil)
		q := b.classic(t, "delay", lettersToWork.With("x-message-ttl", amqp.Long(5000)).With("x-expires", amqp.Long(5000)))
		w := b.acquire()
		for range n {
			w.put(q, -1)
		}
		b.release(w)
		time.Sleep(time.Minute)
		synctest.Wait()
		if ready, _ := work.counters(); ready != n || b.state.View().QueueCount("/") != 1 {
			t.Errorf("%d of %d have arrived, and %d queues exist", ready, n, b.state.View().QueueCount("/"))
		}
	})
}

// A retired queue keeps only its dead letters, also through a restart, until they arrive or an operator deletes it.
func TestRetire_OnOneNode(t *testing.T) {
	t.Parallel()
	for _, discard := range []bool{false, true} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			k.guest().durable(1, "source", lettersToWork.With("x-queue-type", amqp.LongStr("quorum")).With("x-expires", amqp.Long(5000)).
				With("x-dead-letter-strategy", amqp.LongStr("at-least-once")).With("x-overflow", amqp.LongStr("reject-publish")))
			die(k, 0, 3)
			k.publish(1, "", "source", persistent, "not owed")
			k.bye()
			time.Sleep(time.Minute)
			synctest.Wait()
			stop(t, b)
			b, k = reopen(t, b)
			time.Sleep(time.Minute)
			synctest.Wait()
			name, arrive := retiredName(b), 3
			if v, _ := b.Queue("/", name); v.Name != name || v.Letters != 3 || b.queue("/", "source") != nil {
				t.Fatalf("the retired queue %q has %d dead letters", v.Name, v.Letters)
			}
			k.durable(1, "source", nil)
			k.publish(1, "", name, persistent, "unroutable")
			if discard {
				call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: name})
				arrive = 0
			}
			k.durable(1, "work", nil)
			time.Sleep(time.Minute)
			synctest.Wait()
			for range arrive {
				k.awaitGet(1, "work")
			}
			eventually(t, "nothing is held", func() bool { return b.store.Stats().References == 0 })
			if retiredName(b) != "" || b.queue("/", "source") == nil {
				t.Error("the wrong queue remains")
			}
		})
	}
}

// Dead letters reach a target whose node was down, however their queue has ended meanwhile.
func TestRetire_WhileTheTargetIsDown(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"auto-delete", "exclusive", "delete", "failover", "snapshot"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			w := new(testCluster)
			nodes := w.settle(t, 3)
			b, target := nodes[0], nodes[2]
			declareOn(t, target, "work")
			stop(t, target)
			k := dial(t, b).guest()
			call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{
				Queue: "source", Durable: true, AutoDelete: how != "exclusive", Exclusive: how == "exclusive", Arguments: lettersToWork,
			})
			failsOver := how == "failover" || how == "snapshot"
			if failsOver {
				mirrorAll(t, b)
				inSync(t, b, "source", 2)
			}
			die(k, 0, 3)
			k.consume(1, "source", false)
			switch how {
			case "delete":
				other := dial(t, b).guest()
				call[amqp.QueueDeleteOk](other, 1, &amqp.QueueDelete{Queue: "source"})
				other.bye()
				want[amqp.BasicCancel](k, 1)
			case "snapshot":
				w.leave(nodes[1])
			}
			k.bye()
			eventually(t, "the name is free", func() bool { return b.vhost("/").queue("source") == nil })
			if how == "snapshot" {
				w.catchUp(t, nodes[1], b)
			}
			if failsOver {
				stop(t, b)
			}
			target = w.open(t, target.initial.NodeName, target.initial.DataDir)
			k = dial(t, target).guest()
			for i := range 3 {
				if d := k.awaitGet(1, "work"); d.body != fmt.Sprint(i) {
					t.Errorf("got %s, want %d", d.body, i)
				}
			}
			eventually(t, "the source is deleted", func() bool { return target.state.View().QueueCount("/") == 1 })
			k.bye()
		})
	}
}

// A timer or the sender of dead letters can visit a retired queue before its deletion has counted the messages.
func TestRetire_DeleteCountsWhatTheQueueHad(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", lettersToWork.With("x-queue-type", amqp.LongStr("quorum")).
			With("x-dead-letter-strategy", amqp.LongStr("at-least-once")).With("x-overflow", amqp.LongStr("reject-publish")))
		die(k, 0, 3) // they wait for the queue work
		fillQueue(k, "source", 5, persistent)
		w := b.acquire()
		defer b.release(w)
		todo, err := b.proposeDelete(b.queue("/", "source").here(), w, condition{ifUnused: true})
		if err != nil || len(todo.retired) != 1 {
			t.Fatalf("%d queues are retired: %v", len(todo.retired), err)
		}
		q, visitor := todo.retired[0], b.acquire()
		q.mu.Lock()
		q.drainRetired(visitor)
		q.mu.Unlock()
		b.release(visitor)
		counted := -1
		b.finish(w, todo, func(ready int) { counted = ready })
		if counted != 5 {
			t.Errorf("the deletion has counted %d messages, want 5", counted)
		}
	})
}
