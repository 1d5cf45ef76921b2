package broker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
)

// hangingMove returns a broker on which a policy moves the backlogs of more queues than there are workers. The move hangs on
// the disk until the test ends.
func hangingMove(t *testing.T, backlog int) *Broker {
	b, h := openHanging(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "dead", nil)
	for i := range 3 * letterWorkers {
		name := fmt.Sprint("old", i)
		k.durable(1, name, lettersTo("dead"))
		for range backlog {
			k.publish(1, "", name, persistent, "")
		}
	}
	k.publish(1, "", "dead", persistent, strings.Repeat("x", 300<<10)) // the log's last chunk stays in memory
	k.bye()
	awaitLog(b)
	h.on.Store(true)
	b.store.ReleaseMemory()
	var operator sync.WaitGroup
	t.Cleanup(operator.Wait)
	t.Cleanup(h.resume)
	operator.Go(func() {
		put(t, b, meta.PutPolicy{Policy: meta.Policy{
			Vhost: "/", Name: "move", Pattern: "^old", ApplyTo: "queues", Definition: policy.Definition{"max-length": int64(0)},
		}})
	})
	eventually(t, "every backlog has become dead letters", func() bool {
		for i := range 3 * letterWorkers {
			if lettersOf(b, fmt.Sprint("old", i)) != backlog {
				return false
			}
		}
		return h.waiting.Load() > 0
	})
	return b
}

func TestLetters_DoNotWaitForOtherQueues(t *testing.T) {
	t.Parallel()
	const backlog = 40
	b := hangingMove(t, backlog)
	k := dial(t, b).guest()
	k.durable(1, "work", nil)
	arrived := 0
	awaitArrivals := func(what string, n int) {
		t.Helper()
		arrived += n
		eventually(t, what+" arrive", func() bool {
			ready, _ := b.queue("/", "work").counters()
			return ready == arrived
		})
	}

	k.durable(1, "source", append(fields("x-message-ttl", 1), lettersToWork...))
	for _, n := range []int{1, backlog, 3000} {
		for range n {
			k.publish(1, "", "source", nil, "")
		}
		awaitArrivals(fmt.Sprint(n, " retries"), n)
	}

	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{
		Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: fields("x-delayed-type", "fanout"),
	})
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "work", Exchange: "later"})
	k.publish(1, "later", "", &amqp.PropertyList{Headers: fields("x-delay", 1)}, "")
	awaitArrivals("delayed messages", 1)

	// A request with the size of the hanging backlogs could share its line with the policy's own wait.
	const owed = 10 * backlog
	for _, request := range []protocol.Method{
		&amqp.QueueDeclare{Queue: "source", Passive: true}, &amqp.QueuePurge{Queue: "source"}, &amqp.QueueDelete{Queue: "source"},
	} {
		resume := pauseSender(b.queue("/", "source"))
		for range owed {
			k.publish(1, "", "source", nil, "")
		}
		eventually(t, "the messages expire", func() bool { return lettersOf(b, "source") == owed })
		k.send(1, request)
		resume()
		k.method()
		arrived += owed
		wantArrived(t, b, arrived)
	}
}

// A request moves its queue out of the line that the queue shares with the other backlogs of a move.
func TestLetters_RequestPassesTheRestOfAMove(t *testing.T) {
	t.Parallel()
	b := hangingMove(t, 40)
	k := dial(t, b).guest()
	k.durable(1, "work", nil)
	k.durable(1, "source", lettersToWork)
	k.publish(1, "", "source", nil, "")
	sourceDepth(k)
	put(t, b, policyOf("source", false, policy.Definition{"max-length": int64(0)}))
	wantArrived(t, b, 1)
}

func TestLetters_SendersShareOneBudget(t *testing.T) {
	t.Parallel()
	const size, queues = 1 << 20, 2 * letterWorkers
	expire := func(*Broker, *client, string) {}
	reject := func(b *Broker, k *client, name string) {
		other := pipe(k.t, b).guest()
		d, _ := other.get(1, name, false)
		other.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
	}
	for name, c := range map[string]struct {
		ttl    time.Duration
		cause  func(b *Broker, k *client, queue string)
		parked bool
	}{
		"workers": {ttl: time.Second, cause: expire},
		"readers": {ttl: time.Hour, cause: reject},
		"retries": {ttl: time.Second, cause: expire, parked: true},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				b.letterBudget = budget.NewPool(func() int { return size })
				k.guest().durable(1, "work", nil)
				for i := range queues {
					name := fmt.Sprint("large", i)
					k.durable(1, name, append(fields("x-message-ttl", int(c.ttl.Milliseconds())), lettersToWork...))
					k.publish(1, "", name, nil, strings.Repeat("x", size/2))
				}
				k.durable(1, "source", append(fields("x-message-ttl", 10), lettersToWork...))
				work := b.queue("/", "work")
				if c.parked {
					work.keptEmpty.Store(true)
					elapse(2 * time.Second)
				}
				otherSender := b.letterBudget.NewClaim(nil)
				defer otherSender.Release()
				otherSender.Grow(2 * size)
				work.keptEmpty.Store(false)
				for i := range queues {
					c.cause(b, k, fmt.Sprint("large", i))
				}
				elapse(5 * time.Second)
				wantArrived(t, b, 0)

				k.publish(1, "", "source", nil, "small")
				elapse(20 * time.Millisecond)
				wantArrived(t, b, 1)

				otherSender.Release()
				synctest.Wait()
				wantArrived(t, b, 1+queues)
			})
		})
	}
}
