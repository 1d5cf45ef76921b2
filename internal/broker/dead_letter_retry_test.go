package broker

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/retry"
)

// atLeastOnceQueue declares the quorum queue "source", which holds at most limit messages and
// dead-letters at least once to exchange x.
func atLeastOnceQueue(k *client, exchange string, limit int64) {
	k.t.Helper()
	k.durable(1, "source", amqp.Table{
		{Key: "x-queue-type", Value: amqp.LongStr("quorum")},
		{Key: "x-dead-letter-exchange", Value: amqp.LongStr(exchange)},
		{Key: "x-dead-letter-strategy", Value: amqp.LongStr("at-least-once")},
		{Key: "x-overflow", Value: amqp.LongStr("reject-publish")},
		{Key: "x-max-length", Value: amqp.Long(limit)},
	})
}

// die publishes numbered messages to "source" and rejects them.
func die(k *client, from, n int) {
	k.t.Helper()
	for i := range n {
		k.publish(1, "", "source", persistent, fmt.Sprint(from+i))
	}
	for range n {
		d := k.awaitUnsettled(1, "source")
		k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
	}
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "source", Passive: true})
}

// awaitUnsettled is like awaitGet, with manual acknowledgement.
func (k *client) awaitUnsettled(ch uint16, queue string) delivery {
	k.t.Helper()
	var d delivery
	eventually(k.t, "a message in "+queue, func() (ok bool) { d, ok = k.get(ch, queue, false); return ok })
	return d
}

// tryAgain advances the fake clock until the waiting dead letters of "source" have been retried.
func tryAgain(b *Broker) {
	b.queue("/", "source").hurry()
	synctest.Wait()
}

func TestAtLeastOnceLetters_WaitForTheirExchange(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		atLeastOnceQueue(k, "later", 1000)
		k.durable(1, "dead", nil)
		const n = 3*retryWindow + 5
		die(k, 0, n)
		if got := b.DeadLettersWaiting(); got != n {
			t.Fatalf("%d letters wait, want %d", got, n)
		}
		if v, _ := b.Queue("/", "source"); v.Letters != n || v.Ready+v.Unacked != 0 {
			t.Errorf("the queue that they died in has %+v", v.QueueCounts)
		}
		call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "fanout"})
		tryAgain(b) // still unroutable
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "dead", Exchange: "later"})
		for i := range n {
			tryAgain(b)
			if d := k.awaitGet(1, "dead"); d.body != fmt.Sprint(i) {
				t.Fatalf("got %s, want %d", d.body, i)
			}
		}
		nothingLeft(t, b, "source")
		if waits, came := b.DeadLettersWaiting(), b.DeadLettersConfirmed(); waits != 0 || came != n {
			t.Errorf("%d wait, %d came", waits, came)
		}
	})
}

// If one of two targets is full, the other still gets each message only once.
func TestAtLeastOnceLetters_AreNotRepeatedToWhoHasThem(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		atLeastOnceQueue(k, "amq.fanout", 1000)
		k.durable(1, "all", nil)
		k.durable(1, "full", amqp.Table{{Key: "x-max-length", Value: amqp.Long(1)}, {Key: "x-overflow", Value: amqp.LongStr("reject-publish")}})
		for _, queue := range []string{"all", "full"} {
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: queue, Exchange: "amq.fanout"})
		}
		const n = 5
		die(k, 0, n)
		if got := b.DeadLettersWaiting(); got != n-1 {
			t.Fatalf("%d letters wait, want %d", got, n-1)
		}
		if ready, _ := b.queue("/", "all").counters(); ready != n {
			t.Errorf("the queue with room has %d letters, want %d", ready, n)
		}
		for i := range n {
			if d := k.awaitGet(1, "full"); d.body != fmt.Sprint(i) {
				t.Errorf("got %s, want %d", d.body, i)
			}
			tryAgain(b)
		}
		eventually(t, "all have gone", func() bool { return b.DeadLettersWaiting() == 0 })
		var bodies []string
		for {
			d, ok := k.get(1, "all", true)
			if !ok {
				break
			}
			bodies = append(bodies, d.body)
		}
		slices.Sort(bodies)
		if fmt.Sprint(bodies) != "[0 1 2 3 4]" {
			t.Errorf("the other queue got %v", bodies)
		}
		nothingLeft(t, b, "source")
	})
}

// A delayed exchange also gets a dead letter only once while a queue rejects it.
func TestAtLeastOnceLetters_AreDelayedOnce(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		declareDelayed(k)
		atLeastOnceQueue(k, "amq.fanout", 1000)
		k.durable(1, "full", amqp.Table{{Key: "x-max-length", Value: amqp.Long(0)}, {Key: "x-overflow", Value: amqp.LongStr("reject-publish")}})
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "full", Exchange: "amq.fanout"})
		call[amqp.ExchangeBindOk](k, 1, &amqp.ExchangeBind{Destination: "later", Source: "amq.fanout"})
		k.publish(1, "", "source", delay(3_600_000), "m")
		k.send(1, &amqp.BasicReject{DeliveryTag: k.awaitUnsettled(1, "source").DeliveryTag})
		for range 3 {
			tryAgain(b)
		}
		if held, waits := b.Delayed(), b.DeadLettersWaiting(); held != 1 || waits != 1 {
			t.Errorf("the exchange has %d messages, %d letters wait, want one each", held, waits)
		}
	})
}

// Waiting dead letters count toward their source queue's limit, are deleted with it, and still wait
// after a restart.
func TestAtLeastOnceLetters_BelongToTheirQueue(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, Options{DataDir: dir})
	k := dial(t, b).guest()
	atLeastOnceQueue(k, "nowhere", 3)
	die(k, 0, 3)
	k.confirms(1)
	refused := false
	for i := uint64(1); i <= 3 && !refused; i++ { // a quorum queue accepts one message over its limit
		k.publish(1, "", "source", persistent, "more")
		_, m := k.method()
		_, refused = m.(*amqp.BasicNack)
	}
	if !refused {
		t.Error("the letters that wait do not count")
	}
	k.bye()
	stop(t, b)

	b = open(t, Options{DataDir: dir})
	k = dial(t, b).guest()
	k.wantGets("source", "more")
	if n := b.DeadLettersWaiting(); n != 3 {
		t.Errorf("%d letters wait, want 3", n)
	}
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source"})
	eventually(t, "nothing is held", func() bool { return b.store.Stats().References == 0 && b.DeadLettersWaiting() == 0 })
	k.bye()
}

// A message that is dead-lettered on arrival is confirmed only once it is on disk, and is retried like
// any other.
func TestAtLeastOnceLetters_ThatNeverLivedSurvive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, Options{DataDir: dir})
	k := dial(t, b).guest()
	atLeastOnceQueue(k, "nowhere", 3)
	k.confirms(1)
	k.publish(1, "", "source", &amqp.PropertyList{DeliveryMode: 2, Expiration: "0"}, "stillborn")
	want[amqp.BasicAck](k, 1)
	if got := b.DeadLettersWaiting(); got != 1 {
		t.Fatalf("%d letters wait, want one", got)
	}
	k.bye()
	stop(t, b)

	b = open(t, Options{DataDir: dir})
	eventually(t, "it dies again", func() bool { return b.DeadLettersWaiting() == 1 })
}

// A goroutine that resumes consumers after a socket write, such as the committer, leaves dead letters
// to a worker.
func TestResume_LeavesDeadLettersToAWorker(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "dead", nil)
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")}})
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1, Global: true})
	k.consume(1, "q", false)
	k.publish(1, "", "q", nil, "closes the consumer's gate")
	k.deliver(1)
	b.timers.Stop()
	k.publish(1, "", "q", &amqp.PropertyList{DeliveryMode: 2, Expiration: "1"}, "m")
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "dead", Passive: true})
	q, dead := b.queue("/", "q"), b.queue("/", "dead")
	c := b.theOnly(t)
	dead.mu.Lock() // would block resume, if that published
	eventually(t, "the message is found expired", func() bool {
		c.resume()
		ready, _ := q.counters()
		return ready == 0
	})
	dead.mu.Unlock()
	k.awaitGet(1, "dead")
}

// A binding that is made in the middle of a retry does not let the later dead letters overtake.
func TestDeadLetters_NewBindingKeepsTheirOrder(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "dead", nil)
		k.durable(1, "source", fields("x-queue-type", "quorum", "x-dead-letter-exchange", "amq.fanout",
			"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish", "x-message-ttl", 1))
		k.publish(1, "", "source", persistent, "first")
		k.publish(1, "", "source", persistent, "second")
		elapse(10 * time.Millisecond)
		list, retry := b.queue("/", "source").letters.retries[0], b.acquire()
		window := list.window()
		retry.addDeadLetter(&window[0])
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "dead", Exchange: "amq.fanout"})
		retry.offer(window[1:])
		list.conclude(retry, window)
		b.release(retry)
		if d := k.awaitGet(1, "dead"); d.body != "first" {
			t.Errorf("the %s arrives first", d.body)
		}
	})
}

// expiringTo declares the queue "source" behind amq.fanout, whose messages go to amq.direct at once and at least once.
func expiringTo(k *client, targets map[string]amqp.Table) {
	k.guest().durable(1, "source", fields("x-queue-type", "quorum", "x-dead-letter-exchange", "amq.direct",
		"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish", "x-message-ttl", 0))
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "source", Exchange: "amq.fanout"})
	for name, arguments := range targets {
		k.durable(1, name, arguments)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.direct", RoutingKey: name})
	}
}

var refusesAll = fields("x-max-length", 0, "x-overflow", "reject-publish")

func TestAtLeastOnceLetters_HoldUpOnlyTheirOwnTarget(t *testing.T) {
	t.Parallel()
	for _, stuck := range []int{1, 100, 600} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			expiringTo(k, map[string]amqp.Table{"work": nil, "full": refusesAll})
			for range stuck {
				k.publish(1, "amq.fanout", "gone", nil, "stuck")
				k.publish(1, "amq.fanout", "full", nil, "stuck")
			}
			k.publish(1, "amq.fanout", "late", nil, "old")
			elapse(35 * time.Second)
			k.publish(1, "amq.fanout", "work", nil, "prompt")
			elapse(time.Millisecond)
			k.fetches("work", "prompt")

			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "work", Exchange: "amq.direct", RoutingKey: "late"})
			k.publish(1, "amq.fanout", "late", nil, "new")
			elapse(time.Second)
			if stuck < retry.Short {
				k.fetches("work", "old new")
			} else {
				k.fetches("work", "new")
				elapse(time.Minute)
				k.fetches("work", "old")
			}
			if n := b.DeadLettersWaiting(); n != 2*stuck {
				t.Errorf("%d letters wait, want %d", n, 2*stuck)
			}
		})
	}
}

// A letter outlasts the queues that have refused it.
func TestAtLeastOnceLetters_FollowTheirRoute(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		expiringTo(k, map[string]amqp.Table{"work": nil, "a": refusesAll, "b": refusesAll})
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "b", Exchange: "amq.direct", RoutingKey: "a"})
		k.publish(1, "amq.fanout", "a", nil, "1")
		k.publish(1, "amq.fanout", "a", nil, "2")
		elapse(time.Second)
		call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "a"})
		call[amqp.QueueUnbindOk](k, 1, &amqp.QueueUnbind{Queue: "b", Exchange: "amq.direct", RoutingKey: "a"})
		elapse(time.Minute)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "work", Exchange: "amq.direct", RoutingKey: "a"})
		elapse(time.Minute)
		k.fetches("work", "1 2")
		nothingLeft(t, b, "source")
	})
}

// One of two full targets is replaced, and the other makes room only after that.
func TestAtLeastOnceLetters_ReachAReplacedTarget(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		expiringTo(k, map[string]amqp.Table{"a": refusesAll, "b": fields("x-max-length", 1, "x-overflow", "reject-publish")})
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "b", Exchange: "amq.direct", RoutingKey: "a"})
		k.publish(1, "", "b", nil, "filler")
		k.publish(1, "amq.fanout", "a", nil, "letter")
		elapse(time.Second)
		call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "a"})
		k.durable(1, "a", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "a", Exchange: "amq.direct", RoutingKey: "a"})
		elapse(time.Minute)
		k.fetches("b", "filler")
		elapse(time.Minute)
		k.fetches("a", "letter")
		k.fetches("b", "letter")
		nothingLeft(t, b, "source")
	})
}

// A long list is swept only after a change of routes, and for the default exchange a declaration is one.
func TestAtLeastOnceLetters_FindANewQueueBehindManyOthers(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", replicated(fields("x-dead-letter-exchange", "",
			"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish", "x-message-ttl", 0)))
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "source", Exchange: "amq.fanout"})
		for range 2 * retry.Short {
			k.publish(1, "amq.fanout", "source", nil, "a cycle")
		}
		k.publish(1, "amq.fanout", "late", nil, "letter")
		elapse(time.Minute)
		k.durable(1, "late", nil)
		elapse(time.Minute)
		k.fetches("late", "letter")
	})
}
