package broker

import (
	"fmt"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/queue"
)

// fillThroughExchange returns the length of a backlog in "source", which dead-letters to "work" through the exchange "dead".
// The messages with the keys in unroutable come first, and do not count.
func fillThroughExchange(k *client, args amqp.Table, unroutable ...string) (n int) {
	k.guest().durable(1, "source", append(fields("x-dead-letter-exchange", "dead"), args...))
	k.durable(1, "work", nil)
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "dead", Type: "direct", Durable: true})
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "work", Exchange: "dead", RoutingKey: "job"})
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "source", Exchange: "amq.fanout"})
	for _, key := range unroutable {
		k.publish(1, "amq.fanout", key, persistent, key)
	}
	n = queue.StepEntries() + 100
	for i := range n {
		k.publish(1, "amq.fanout", "job", persistent, fmt.Sprint(i))
	}
	sourceDepth(k)
	return n
}

func wantArrived(t *testing.T, b *Broker, n int) {
	t.Helper()
	if ready, _ := b.queue("/", "work").counters(); ready != n {
		t.Errorf("%d of %d dead letters have arrived", ready, n)
	}
}

func TestLetters_DeleteKeepsUntriedAtLeastOnceOnes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		unroutable []string
		pause      time.Duration
	}{
		"all have a route":           {nil, time.Second},
		"behind one without a route": {[]string{"other"}, time.Second},
		"stuck for a while":          {nil, 2 * stuckAfter * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				args := fields("x-queue-type", "quorum", "x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish", "x-message-ttl", 1000)
				n := fillThroughExchange(k, args, c.unroutable...)
				resume := pauseSender(b.queue("/", "source"))
				elapse(2 * time.Second)
				time.AfterFunc(c.pause, resume)
				call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source"})
				elapse(time.Minute)
				wantArrived(t, b, n)
			})
		})
	}
}

func TestLetters_OfAnExpiredQueueAreRoutedBeforeTheAnswer(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]protocol.Method{
		"delete":          &amqp.QueueDelete{Queue: "source", IfEmpty: true},
		"declare":         &amqp.QueueDeclare{Queue: "source", Durable: true},
		"passive declare": &amqp.QueueDeclare{Queue: "source", Passive: true},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				n := fillThroughExchange(k, fields("x-message-ttl", 1000, "x-expires", 2000))
				time.AfterFunc(5*time.Second, pauseSender(b.queue("/", "source")))
				elapse(3 * time.Second)
				k.send(1, request)
				k.method()
				k.channel(2)
				call[amqp.ExchangeDeleteOk](k, 2, &amqp.ExchangeDelete{Exchange: "dead"})
				elapse(time.Minute)
				wantArrived(t, b, n)
			})
		})
	}
}

// abandon sends requests while "source" has one ready message and n dead letters, and disconnects during the wait.
func abandon(t *testing.T, requests ...protocol.Method) (b *Broker, n int) {
	b = open(t, Options{})
	k := dial(t, b)
	n = fillThroughExchange(k, nil) - 1
	q := b.queue("/", "source")
	resume := holdLetters(q)
	put(t, b, policyOf("source", false, map[string]any{"max-length": int64(1)}))
	q.mu.Lock()
	q.letters.stalled = 0
	q.mu.Unlock()
	k.send(1, requests...)
	eventually(t, "the request waits", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.letters.waiters > 0
	})
	_ = k.nc.Close()
	eventually(t, "the connection ends", func() bool { return len(connections(b)) == 0 })
	resume()
	sourceDepth(dial(t, b).guest())
	return b, n
}

func TestLetters_AbandonedGetTakesNoMessage(t *testing.T) {
	t.Parallel()
	b, _ := abandon(t, &amqp.BasicGet{Queue: "source", NoAck: true})
	if ready, _ := b.queue("/", "source").counters(); ready != 1 {
		t.Error("the message was given to a client that had disconnected")
	}
}

func TestLetters_AbandonedWaitKeepsTheirRoute(t *testing.T) {
	t.Parallel()
	b, n := abandon(t, &amqp.QueuePurge{Queue: "source", NoWait: true}, &amqp.ExchangeDelete{Exchange: "dead"})
	wantArrived(t, b, n)
}

// The sender is another client, so no worker is busy.
func TestLetters_GetHoldsUpOnlyItsChannel(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		_, resume := expiredBacklog(b, k)
		b.moves.Enter() // as each sender does
		defer b.moves.Leave()
		time.AfterFunc(5*time.Second, resume)
		k.send(1, &amqp.BasicGet{Queue: "source"})
		k.send(2, &amqp.ChannelOpen{})
		if ch, _ := k.method(); ch != 2 {
			t.Error("another channel has waited for the get")
		}
		k.method()
	})
}
