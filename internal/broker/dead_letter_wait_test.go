package broker

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/queue"
)

// pauseSender gives the queue a sender that does nothing until resume.
func pauseSender(q *localQueue) (resume func()) {
	idle := new(batch)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.letters.sender = idle
	return func() {
		q.mu.Lock()
		q.letters.stalled = 0
		q.mu.Unlock()
		q.endSending(idle)
	}
}

// holdLetters is pauseSender for a queue that is known to be stuck, so that no request waits.
func holdLetters(q *localQueue) (resume func()) {
	q.mu.Lock()
	q.letters.stalled = stuckAfter
	q.mu.Unlock()
	return pauseSender(q)
}

func lettersOf(b *Broker, name string) int {
	v, _ := b.Queue("/", name)
	return v.Letters
}

// policyOf returns the command for a policy of one queue, which dead-letters to "work" if toWork is set.
func policyOf(name string, toWork bool, d policy.Definition) meta.PutPolicy {
	if toWork {
		d["dead-letter-exchange"], d["dead-letter-routing-key"] = "", "work"
	}
	return meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "own", Pattern: "^" + name + "$", ApplyTo: "queues", Priority: 9, Definition: d}}
}

// expiredBacklog returns the length of a backlog that has expired in "source", and whose sender is paused.
func expiredBacklog(b *Broker, k *client, args ...any) (n int, resume func()) {
	n = fillSource(k, append(fields(append(args, "x-message-ttl", 1000)...), lettersToWork...))
	resume = pauseSender(b.queue("/", "source"))
	elapse(2 * time.Second)
	return n, resume
}

func TestLetters_AreRoutedBeforeTheAnswer(t *testing.T) {
	t.Parallel()
	atLeastOnce := []any{"x-queue-type", "quorum", "x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish"}
	for name, c := range map[string]struct {
		request protocol.Method
		args    []any
	}{
		"declare":                {request: &amqp.QueueDeclare{Queue: "source", Passive: true}},
		"declare past x-expires": {&amqp.QueueDeclare{Queue: "source", Passive: true}, []any{"x-expires", 3000}},
		"get":                    {request: &amqp.BasicGet{Queue: "source"}},
		"purge":                  {request: &amqp.QueuePurge{Queue: "source"}},
		"delete":                 {request: &amqp.QueueDelete{Queue: "source"}},
		"delete if empty":        {request: &amqp.QueueDelete{Queue: "source", IfEmpty: true}},
		"delete, at least once":  {&amqp.QueueDelete{Queue: "source"}, atLeastOnce},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				n, resume := expiredBacklog(b, k, c.args...)
				time.AfterFunc(5*time.Second, resume)
				k.send(1, c.request)
				_, answer := k.method()
				if refusal, refused := answer.(*amqp.ChannelClose); refused {
					t.Fatal(refusal)
				}
				if ready, _ := b.queue("/", "work").counters(); ready != n || retiredName(b) != "" {
					t.Errorf("%d of %d have arrived at the answer, and the retired queue is %q", ready, n, retiredName(b))
				}
			})
		})
	}
}

// The queue has expired before the request, which goes through another node.
func TestLetters_OfARetiredQueueAreRoutedBeforeTheAnswer(t *testing.T) {
	t.Parallel()
	for _, request := range []protocol.Method{
		&amqp.QueueDeclare{Queue: "q", Durable: true}, &amqp.QueueDeclare{Queue: "q", Passive: true}, &amqp.QueueDelete{Queue: "q"},
	} {
		nodes := filledQueue(t, 100, nil)
		b, k := nodes[0], dial(t, nodes[2]).guest()
		declareOn(t, b, "work")
		q := b.queue("/", "q")
		holdLetters(q)
		put(t, b, policyOf("q", true, policy.Definition{"ha-mode": "all", "max-length": int64(0), "expires": int64(1)}))
		eventually(t, "the queue is retired", func() bool { return retiredName(nodes[2]) != "" })
		resume := pauseSender(q)
		q.mu.Lock()
		q.letters.stalled = 0
		q.mu.Unlock()
		k.send(1, request)
		eventually(t, "the request waits", func() bool {
			q.mu.Lock()
			defer q.mu.Unlock()
			return q.letters.waiters > 0
		})
		resume()
		k.method()
		if ready, _ := b.queue("/", "work").counters(); ready != 100 {
			t.Errorf("%d dead letters have arrived at the answer to %T", ready, request)
		}
	}
}

func TestLetters_HoldUpOnlyTheRequest(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		n, resume := expiredBacklog(b, k)
		began := time.Now()
		k.send(1, &amqp.QueueDeclare{Queue: "source", Passive: true})
		k.channel(2)
		k.consume(2, "source", true)
		k.publish(2, "", "source", persistent, "new")
		k.deliver(2)
		if v, _ := b.Queue("/", "source"); time.Since(began) > time.Second || v.Messages() != n {
			t.Errorf("a delivery took %v, and the queue shows %d of %d messages", time.Since(began), v.Messages(), n)
		}
		resume()
		want[amqp.QueueDeclareOk](k, 1)
	})
}

func TestLetters_StuckOnesEndTheWait(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		n, _ := expiredBacklog(b, k)
		began := time.Now()
		for range 2 {
			if counted := sourceDepth(k); counted != n {
				t.Errorf("a declare counts %d of %d stuck dead letters", counted, n)
			}
		}
		call[amqp.ChannelClose](k, 1, &amqp.QueueDelete{Queue: "source", IfEmpty: true})
		if waited := time.Since(began).Truncate(time.Second); waited != stuckAfter*time.Second {
			t.Errorf("three requests have waited for %v", waited)
		}
	})
}

func TestLetters_SlowThePublisherThatCausesThem(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", append(fields("x-max-length", 0), lettersToWork...))
		k.durable(1, "work", nil)
		resume := pauseSender(b.queue("/", "source"))
		time.AfterFunc(5*time.Second, func() {
			if n := lettersOf(b, "source"); n > 3*queue.StepEntries() {
				t.Errorf("the publisher is %d dead letters ahead", n)
			}
			resume()
		})
		n := 4 * queue.StepEntries()
		for i := range n {
			k.publish(1, "", "source", persistent, fmt.Sprint(i))
		}
		sourceDepth(k)
		takeNumbered(k, "work", n, true)
	})
}

// Dead letters of every kind stay dead letters, keep their order and wait for an exchange. One that does not exist discards them.
func TestLetters_OutlastARestartAndTheirExchange(t *testing.T) {
	t.Parallel()
	for exchange, arrive := range map[string][]string{"": {"refused", "rejected", "expired"}, "missing": nil} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			put(t, b, policyOf("source", true, policy.Definition{"max-length": int64(2), "overflow": "reject-publish-dlx", "message-ttl": int64(1000)}))
			k.guest().durable(1, "source", nil)
			k.durable(1, "work", nil)
			holdLetters(b.queue("/", "source"))
			for _, body := range []string{"rejected", "expired", "refused"} {
				k.publish(1, "", "source", persistent, body)
			}
			k.get(1, "source", false)
			k.send(1, &amqp.BasicNack{Multiple: true})
			elapse(2 * time.Second)
			put(t, b, meta.DeletePolicy{Vhost: "/", Name: "own"})
			k.bye()
			stop(t, b)
			b, k = reopen(t, b)
			k.wantGets("source")
			call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "source"})
			if v, _ := b.Queue("/", "source"); v.LettersWithoutExchange != 3 {
				t.Fatalf("%d dead letters wait for an exchange", v.LettersWithoutExchange)
			}
			put(t, b, policyOf("source", false, policy.Definition{"dead-letter-exchange": exchange, "dead-letter-routing-key": "work"}))
			synctest.Wait()
			k.wantGets("work", arrive...)
			if n := b.queue("/", "source").core.Since(0); n != 0 {
				t.Errorf("%d dead letters or notes are left", n)
			}
		})
	}
}

func TestLetters_ReachTheNextLeader(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 100, nil)
	b, k := nodes[0], dial(t, nodes[2]).guest()
	k.durable(1, "work", nil)
	holdLetters(b.queue("/", "q"))
	put(t, b, policyOf("q", true, policy.Definition{"ha-mode": "all", "max-length": int64(10)}))
	put(t, b, policyOf("q", true, policy.Definition{"ha-mode": "all"}))
	handOver(t, b, nodes[1], "q")
	if n := call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true}).MessageCount; n != 10 {
		t.Errorf("%d messages are ready", n)
	}
	takeNumbered(k, "work", 90, true)
}

func TestLetters_BehindTooManyParkedOnesHoldUpNoRequest(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		args := fields("x-queue-type", "quorum", "x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish", "x-message-ttl", 1000)
		k.guest().durable(1, "source", append(args, lettersToWork...))
		k.durable(1, "work", fields("x-max-length", 0, "x-overflow", "reject-publish"))
		n := 65 * queue.StepEntries()
		step := bytes.Repeat(publishing(1, "", "source", false, persistent, ""), queue.StepEntries())
		for range n / queue.StepEntries() {
			k.write(step)
		}
		sourceDepth(k)
		elapse(2 * time.Second)
		if parked := b.DeadLettersWaiting(); parked == 0 || parked == n {
			t.Fatalf("%d of %d dead letters are parked", parked, n)
		}
		began := time.Now()
		sourceDepth(k)
		call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source"})
		if waited := time.Since(began); waited >= time.Second {
			t.Errorf("a declare and a delete have waited for %v", waited)
		}
	})
}
