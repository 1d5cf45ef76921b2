package broker

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
)

// fillSource declares the queues "source" and "work", and publishes over two steps of numbered messages to the first.
func fillSource(k *client, args amqp.Table) (n int) {
	k.guest().durable(1, "source", args)
	k.durable(1, "work", nil)
	n = 2*queue.StepEntries() + 100
	for i := range n {
		k.publish(1, "", "source", persistent, fmt.Sprint(i))
	}
	sourceDepth(k)
	return n
}

func sourceDepth(k *client) int {
	return int(call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "source", Passive: true}).MessageCount)
}

// takeNumbered gets the messages with the numbers below n, in order, and expects no more.
func takeNumbered(k *client, name string, n int, noAck bool) {
	k.t.Helper()
	for i := range n + 1 {
		d, ok := k.get(1, name, noAck)
		if ok != (i < n) || ok && d.body != fmt.Sprint(i) {
			k.t.Fatalf("get %d of %d from %s has %q", i, n, name, d.body)
		}
	}
}

// A limit holds at once although no dead letter can move, and they all arrive whatever happens to their queue.
func TestSteps_OwedLettersArrive(t *testing.T) {
	t.Parallel()
	for _, then := range []string{
		"purge", "delete", "no exchange", "other exchange", "restart", "delete and restart", "no exchange and restart", "end unasked",
	} {
		t.Run(then, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				n := fillSource(k, nil)
				setPolicy := func(d policy.Definition) {
					put(t, b, meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", Pattern: "^source$", ApplyTo: "queues", Definition: d}})
				}
				q := b.queue("/", "source")
				resume := holdLetters(q)
				setPolicy(policy.Definition{"max-length": int64(10), "dead-letter-exchange": "", "dead-letter-routing-key": "work"})
				v, _ := b.Queue("/", "source")
				if v.Ready != 10 || v.Unacked != 0 || v.Letters != n-10 {
					t.Fatalf("%d ready, %d unacknowledged, %d dead letters", v.Ready, v.Unacked, v.Letters)
				}
				switch then {
				case "purge":
					call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "source"})
				case "end unasked":
					q.mu.Lock()
					q.endReason = undelivered.NodeExpired
					q.mu.Unlock()
					put(t, b, meta.DeleteQueue{Vhost: "/", Name: "source", ID: q.id})
				case "delete", "delete and restart":
					call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source"})
				case "other exchange": // only the five that leave now go there
					setPolicy(policy.Definition{"max-length": int64(5), "dead-letter-exchange": "missing"})
					setPolicy(policy.Definition{"dead-letter-exchange": "", "dead-letter-routing-key": "source"})
				case "no exchange", "no exchange and restart":
					synctest.Wait()
					setPolicy(policy.Definition{"max-length": int64(10)})
				}
				if strings.HasSuffix(then, "restart") {
					k.bye()
					stop(t, b)
					b, k = reopen(t, b)
				} else {
					resume()
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				if then == "no exchange and restart" {
					v, _ = b.Queue("/", "source")
					if sourceDepth(k) != 10 || v.LettersWithoutExchange != n-10 {
						t.Errorf("%d messages are ready, and %d dead letters wait for an exchange", v.Ready, v.LettersWithoutExchange)
					}
					put(t, b, policyOf("source", true, policy.Definition{}))
					sourceDepth(k)
				}
				takeNumbered(k, "work", n-10, true)
			})
		})
	}
}

func TestSteps_LargeSettlementsKeepTheOrder(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(_ *testing.T, _ *Broker, k *client) {
		n := fillSource(k, lettersToWork.With("x-queue-type", amqp.LongStr("quorum")))
		for _, requeue := range []bool{true, false} {
			takeNumbered(k, "source", n, false)
			k.send(1, &amqp.BasicNack{Multiple: true, Requeue: requeue})
		}
		takeNumbered(k, "work", n, true)
	})
}

func TestSteps_PurgeAndDeleteReleaseAll(t *testing.T) {
	t.Parallel()
	for _, purges := range []bool{true, false} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			fillSource(k, nil)
			if purges {
				call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "source"})
				v, _ := b.Queue("/", "source")
				if v.Persistent != 0 {
					t.Errorf("%d entries are not settled at purge-ok", v.Persistent)
				}
			} else {
				call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source"})
			}
			eventually(t, "nothing is held", func() bool { return b.store.Stats().References == 0 })
		})
	}
}
