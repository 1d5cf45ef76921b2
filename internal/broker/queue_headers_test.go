package broker

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// text returns all that was logged so far.
func (a *auditTrail) text() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.buf.String()
}

// elapse advances the fake time, and waits for the timers that are due by then.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// queuePolicy returns the command that sets the policy for all queues.
func queuePolicy(d policy.Definition) meta.PutPolicy {
	return meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", ApplyTo: "queues", Definition: d}}
}

// A message that some queues have already stored in memory is stored again for its key, and one that
// is dropped holds no reference.
func TestHeaders_TransientMessageInSeveralQueues(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		for _, name := range []string{"a", "q", "z"} {
			k.durable(1, name, fields("x-message-deduplication", name == "q"))
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
		}
		for _, body := range []string{"0", "1"} {
			k.publish(1, "amq.fanout", "", withHeaders(handling.DefaultKeyHeader, "k"), body)
		}
		if a, z := drainBodies(k, "a"), drainBodies(k, "z"); len(a) != 2 || len(z) != 2 || b.store.Stats().References != 1 {
			t.Errorf("the other queues had %v and %v, and %d references are left", a, z, b.store.Stats().References)
		}
		stop(t, b)
		_, k = reopen(t, b)
		k.wantDrained(interval(0, 1))
	})
}

// A change affects what arrives or returns afterwards, and what waits keeps its time.
func TestHeaders_ChangeOnARunningQueue(t *testing.T) {
	t.Parallel()
	on := policy.Definition{"delayed-delivery": true, "x-message-deduplication": true, "delayed-retry-min": int64(5000), "delivery-limit": int64(3)}
	for name, change := range map[string]func(t *testing.T, b *Broker, set bool){
		"policy": func(t *testing.T, b *Broker, set bool) {
			if set {
				put(t, b, queuePolicy(on))
			} else {
				put(t, b, meta.DeletePolicy{Vhost: "/", Name: "p"})
			}
		},
		"arguments": func(t *testing.T, b *Broker, set bool) {
			args, names := fields("x-delayed-delivery", true, "x-message-deduplication", true, "x-delayed-retry-min", 5000, "x-delivery-limit", 3), []string{}
			if !set {
				for _, f := range args {
					names = append(names, f.Key)
				}
				args = nil
			}
			if err := agentOf(t, b, "guest").SetQueueArguments("q", args, names); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				k.guest().durable(1, "q", nil)
				late := func(int) *amqp.PropertyList { return withHeaders("x-delay", 10_000, handling.DefaultKeyHeader, "k") }
				k.burst("q", interval(0, 2), late)
				first, _ := k.get(1, "q", false)
				change(t, b, true)
				k.send(1, &amqp.BasicNack{DeliveryTag: first.DeliveryTag, Requeue: true})
				k.burst("q", interval(2, 4), late)
				change(t, b, false)
				k.burst("q", interval(4, 6), late)
				k.wantDrained(interval(1, 2), interval(4, 6))
				elapse(4999 * time.Millisecond)
				k.wantDrained()
				elapse(2 * time.Millisecond)
				if d, _ := k.get(1, "q", true); d.body != "0" || len(d.properties(t).Headers) != 2 {
					t.Errorf("got %q with %v", d.body, d.properties(t).Headers)
				}
				elapse(4999 * time.Millisecond)
				k.wantDrained()
				elapse(2 * time.Millisecond)
				k.wantDrained(interval(2, 3))
			})
		})
	}
}

func TestHeaders_InvalidValuesThatAreStoredOrImported(t *testing.T) {
	t.Parallel()
	var log auditTrail
	o := Options{DataDir: t.TempDir(), Log: log.logger(slog.LevelWarn)}
	b := open(t, o)
	const file = `{"queues": [{"vhost": "/", "name": "q", "arguments": {"x-delayed-delivery": "yes", "x-message-deduplication": true}}],
		"policies": [{"vhost": "/", "name": "p", "pattern": "", "definition": {"x-cache-ttl": "long", "max-length": 2}}]}`
	if err := b.Import(Actor{}, strings.NewReader(file), ImportOptions{}); err != nil {
		t.Fatal(err)
	}
	stop(t, b)
	b = open(t, o)
	if text := log.text(); strings.Count(text, "invalid arg 'x-delayed-delivery'") != 2 || strings.Count(text, "is not a valid cache-ttl") != 2 {
		t.Errorf("the import and the start have logged\n%s", text)
	}
	k := dial(t, b).guest()
	k.burst("q", []int{0, 1, 2, 2}, keyed(handling.DefaultKeyHeader, "x-delay", hour))
	k.wantDrained(interval(1, 3))
	k.durable(1, "q", fields("x-delayed-delivery", "yes"))
	if err := agentOf(t, b, "guest").SetQueueArguments("q", fields("x-message-ttl", hour), nil); err != nil {
		t.Error(err)
	}
	k.bye()
}

// What a transfer moves is only grouped, also on another node. It passes over a message that a client holds.
func TestHeaders_MeanNothingInATransfer(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k, there := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	k.durable(1, "from", nil)
	there.durable(1, "q", fields("x-delayed-delivery", true, "x-message-deduplication", true, "x-prepared-messages", true, "x-group-by", "g"))
	headers := [][]any{{}, {"x-delay", hour}, {handling.DefaultKeyHeader, "k"}, {handling.DefaultKeyHeader, "k"}, {handling.PrepareHeader, "id"}, {"x-commit", 1}}
	k.burst("from", interval(0, 6), func(i int) *amqp.PropertyList { return withHeaders(append(headers[i], "g", "a")...) })
	first, _ := k.get(1, "from", false)
	m := &transferRig{Broker: nodes[0], t: t, k: k, a: agentOf(t, nodes[0], "guest")}
	m.run(toQueue("q"))
	k.send(1, &amqp.BasicReject{DeliveryTag: first.DeliveryTag, Requeue: true})
	if n := call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "from"}).MessageCount; n != 1 {
		t.Errorf("%d messages were left behind", n)
	}
	head, _ := there.get(1, "q", false)
	there.wantDrained()
	there.send(1, &amqp.BasicAck{DeliveryTag: head.DeliveryTag})
	there.wantDrained(interval(2, 6))
	k.bye()
	there.bye()
}

func TestHeaders_MeanNothingInAMigration(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	user, _ := b.state.View().User("guest")
	impersonator := *user
	impersonator.Tags = []string{"impersonator"}
	put(t, b, meta.PutUser{User: impersonator})
	k := dial(t, b).guest()
	k.durable(1, "q", fields("x-delayed-delivery", true, "x-message-deduplication", true))
	c := b.theOnly(t)
	done := make(chan struct{})
	c.post(func() { c.caps.migrates = true; close(done) })
	<-done
	k.burst("q", interval(0, 2), func(int) *amqp.PropertyList {
		p := withHeaders("x-delay", hour, handling.DefaultKeyHeader, "k")
		p.Headers = p.Headers.With(movedHeader, amqp.ArrayOf(amqp.LongStr("x"), amqp.LongStr("k"), amqp.Bool(true)))
		return p
	})
	k.wantDrained(interval(0, 2))
	k.bye()
}

func TestGetMessages_OnlyRejectingIsAFailure(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "q", fields("x-delayed-retry-min", hour, "x-delayed-retry-type", "failed"))
	k.burst("q", interval(0, 1), keyed("n"))
	for i, how := range []Settlement{SettleReturn, SettleRequeue, SettleAck} {
		if list, err := agentOf(t, b, "guest").GetMessages("q", 1, -1, how); err != nil || (len(list) == 1) != (i < 2) {
			t.Fatalf("get %d: %v, %v", i, list, err)
		}
	}
	k.wantPurged(1)
	k.bye()
}

// A relay tells basic.reject from basic.nack.
func TestRelay_RejectIsAFailure(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", fields("x-delayed-retry-min", hour, "x-delayed-retry-type", "failed"))
	k.burst("q", interval(0, 3), keyed("n"))
	for range 3 {
		k.get(1, "q", false)
	}
	k.send(1, &amqp.BasicReject{DeliveryTag: 1, Requeue: true}, &amqp.BasicNack{DeliveryTag: 3, Multiple: true, Requeue: true})
	k.wantDrained(interval(1, 3))
	k.wantPurged(1)
	k.bye()
	home.bye()
}

func TestPrepared_RefusalsAreLoggedWithALimit(t *testing.T) {
	t.Parallel()
	var log auditTrail
	timed(t, Options{Log: log.logger(slog.LevelWarn)}, func(t *testing.T, _ *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-prepared-messages", true))
		k.durable(1, "plain", nil)
		for round := 1; round <= 2; round++ {
			wantNacked(t, k.burst("q", interval(0, 5), func(int) *amqp.PropertyList {
				p := withHeaders(handling.PrepareHeader, "id")
				p.Headers = p.Headers.With("CC", amqp.ArrayOf(amqp.LongStr("plain")))
				return p
			}), interval(0, 5))
			wantNacked(t, k.burst("q", interval(0, 5), func(int) *amqp.PropertyList { return withHeaders(handling.PrepareHeader, 1) }), interval(0, 5))
			if text := log.text(); strings.Count(text, `"queue":"plain"`) != round || strings.Count(text, "its ID is not a string") != round {
				t.Fatalf("after round %d the log is\n%s", round, text)
			}
			elapse(10 * time.Second)
		}
	})
}

func TestPrepared_Defaults(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, _ *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-prepared-messages", true, "x-prepare-check-exchange", "amq.fanout"))
		k.durable(1, "questions", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "questions", Exchange: "amq.fanout"})
		k.burst("q", interval(0, 1), keyed(handling.PrepareHeader))
		elapse(time.Minute - time.Millisecond)
		if _, asked := k.get(1, "questions", true); asked {
			t.Error("asked before a minute")
		}
		elapse(time.Hour + time.Second) // the earlier questions have expired
		if d, asked := k.get(1, "questions", true); !asked || d.properties(t).Expiration != "60000" || len(drainBodies(k, "questions")) > 0 {
			t.Errorf("asked %t, or more than once", asked)
		}
		k.burst("q", interval(0, 1), keyed("x-rollback"))
		elapse(10*time.Minute - time.Second)
		wantNacked(t, k.burst("q", interval(0, 1), keyed(handling.PrepareHeader)), interval(0, 1))
		elapse(2 * time.Second)
		wantNacked(t, k.burst("q", interval(0, 1), keyed(handling.PrepareHeader)), nil)
	})
}
