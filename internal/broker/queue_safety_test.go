package broker

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/plumbing/disk"
)

// hour is a wait, in ms, that outlasts a test.
const hour = 3_600_000

// withHeaders returns the properties of a transient message with alternating header names and values.
func withHeaders(pairs ...any) *amqp.PropertyList {
	return &amqp.PropertyList{Headers: fields(pairs...)}
}

// burst publishes a message with the body i for each i in numbers, all in one write, on a channel of its
// own. It returns the numbers of those that were nacked.
func (k *client) burst(queue string, numbers []int, properties func(i int) *amqp.PropertyList) (nacked []int) {
	k.t.Helper()
	const ch = 9
	k.channel(ch)
	k.confirms(ch)
	var frames []byte
	for _, i := range numbers {
		frames = append(frames, publishing(ch, "", queue, true, properties(i), strconv.Itoa(i))...)
	}
	k.write(frames)
	answers(k.t, k, uint64(len(numbers)))
	for _, tag := range slices.Sorted(slices.Values(k.confirmedOn[ch].nacked)) {
		nacked = append(nacked, numbers[tag-1])
	}
	call[amqp.ChannelCloseOk](k, ch, &amqp.ChannelClose{})
	return nacked
}

// interval returns the numbers in [from, to).
func interval(from, to int) (numbers []int) {
	for i := from; i < to; i++ {
		numbers = append(numbers, i)
	}
	return numbers
}

// keyed returns properties in which the given header is the message's number.
func keyed(header string, others ...any) func(int) *amqp.PropertyList {
	return func(i int) *amqp.PropertyList {
		p := withHeaders(append([]any{header, strconv.Itoa(i)}, others...)...)
		if header != handling.DefaultKeyHeader && header != handling.PrepareHeader { // those are stored whatever their mode
			p.DeliveryMode = 2
		}
		return p
	}
}

// Nothing that depends on a key or a decision reaches a client before the disk has it.
func TestSafety_WaitsForTheDisk(t *testing.T) {
	t.Parallel()
	key, prepare := withHeaders(handling.DefaultKeyHeader, "k"), withHeaders(handling.PrepareHeader, "k")
	consume := func(k *client) { k.consume(1, "q", true) }
	publish := func(p *amqp.PropertyList) func(*client) {
		return func(k *client) { k.publish(1, "", "q", p, "m") }
	}
	for _, c := range []struct {
		name    string
		before  *amqp.PropertyList // is safe
		prepare func(k *client)
		first   *amqp.PropertyList // of another client, while the disk stands still
		then    func(k *client)
		answer  amqp.MethodID
	}{
		{name: "a keyed message", prepare: consume, then: publish(key), answer: amqp.MethodBasicDeliver},
		{name: "a message behind it", prepare: consume, first: key, then: publish(nil), answer: amqp.MethodBasicDeliver},
		{name: "a committed message", before: prepare, prepare: consume, then: publish(withHeaders("x-commit", "k")), answer: amqp.MethodBasicDeliver},
		{name: "the confirm of a duplicate", first: key, then: publish(key), answer: amqp.MethodBasicAck},
		{name: "the confirm of a rollback", then: publish(withHeaders("x-rollback", "k")), answer: amqp.MethodBasicAck},
		{name: "the confirm of a repeated commit", before: prepare, first: withHeaders("x-commit", "k"), then: publish(withHeaders("x-commit", "k")), answer: amqp.MethodBasicAck},
		{name: "basic.get after a commit", before: prepare, first: withHeaders("x-commit", "k"), then: func(k *client) { k.send(1, &amqp.BasicGet{Queue: "q"}) }, answer: amqp.MethodBasicGetOk},
		{name: "basic.get", first: key, then: func(k *client) { k.send(1, &amqp.BasicGet{Queue: "q"}) }, answer: amqp.MethodBasicGetOk},
	} {
		t.Run(c.name, func(t *testing.T) {
			var slow stalled
			timed(t, Options{SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: slow.before}}, func(t *testing.T, b *Broker, k *client) {
				k.guest().durable(1, "q", fields("x-message-deduplication", true, "x-prepared-messages", true))
				other := pipe(t, b)
				other.timeout = 0
				if other.guest(); c.before != nil {
					other.burst("q", interval(0, 1), func(int) *amqp.PropertyList { return c.before })
				}
				if c.prepare != nil {
					c.prepare(k)
				} else {
					k.confirms(1)
				}
				release := slow.stall()
				if c.first != nil {
					other.publish(1, "", "q", c.first, "m")
					synctest.Wait()
				}
				answer := make(chan amqp.Method, 1)
				c.then(k)
				go func() { _, m := k.method(); answer <- m }()
				time.Sleep(time.Second)
				if len(answer) > 0 {
					t.Error("answered before the disk has it")
				}
				release()
				if m := <-answer; m.ID() != c.answer {
					t.Errorf("got %T", m)
				}
			})
		})
	}
}

// A queue that is read with basic.get is not slowed down by the syncs for later messages, and a transaction
// of duplicates waits for their originals.
func TestSafety_OnlyWhatDependsOnASyncWaitsForIt(t *testing.T) {
	t.Parallel()
	var slow stalled
	timed(t, Options{SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: slow.before}}, func(t *testing.T, _ *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-message-deduplication", true))
		k.burst("q", interval(0, 1), keyed(handling.DefaultKeyHeader))
		synctest.Wait() // the queue may learn of the sync after the publisher
		release := slow.stall()
		k.publish(1, "", "q", keyed(handling.DefaultKeyHeader)(1), "1")
		if n := call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true}).MessageCount; n != 2 {
			t.Errorf("%d messages are ready", n)
		}
		if d, _ := k.get(1, "q", true); d.body != "0" {
			t.Errorf("got %q", d.body)
		}
		call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
		k.publish(1, "", "q", keyed(handling.DefaultKeyHeader)(1), "again")
		k.send(1, &amqp.TxCommit{})
		answer := make(chan amqp.Method, 1)
		go func() { _, m := k.method(); answer <- m }()
		if time.Sleep(time.Second); len(answer) > 0 {
			t.Error("committed before the disk has the original")
		}
		release()
		<-answer
		k.wantDrained(interval(1, 2))
	})
}

// failure starts a broker or a cluster for the queue "q". fail ends the queue's leader, and returns a node
// that serves clients then.
type failure func(t *testing.T) (leader, serving *Broker, fail func() *Broker)

var failures = map[string]failure{
	"restart": func(t *testing.T) (*Broker, *Broker, func() *Broker) {
		o := Options{DataDir: "data", FS: disk.NewMemoryFS(), SegmentSize: 1 << 20}
		b := open(t, o)
		return b, b, func() *Broker {
			b.abandonClients()
			stop(t, b)
			return open(t, o)
		}
	},
	"power cut": func(t *testing.T) (*Broker, *Broker, func() *Broker) {
		fs := disk.NewMemoryFS()
		b := open(t, Options{DataDir: "data", FS: fs, SegmentSize: 1 << 20})
		return b, b, func() *Broker {
			after := fs.Crash(func(int) int { return 0 })
			b.abandonClients()
			return open(t, Options{DataDir: "data", FS: after, SegmentSize: 1 << 20})
		}
	},
	"failover": func(t *testing.T) (*Broker, *Broker, func() *Broker) {
		nodes := new(testCluster).settle(t, 3)
		mirrorAll(t, nodes[0])
		return nodes[0], nodes[2], func() *Broker {
			stop(t, nodes[0])
			return nodes[1]
		}
	},
	"handover and back": func(t *testing.T) (*Broker, *Broker, func() *Broker) {
		nodes := new(testCluster).settle(t, 3)
		mirrorAll(t, nodes[0])
		return nodes[0], nodes[2], func() *Broker {
			handOver(t, nodes[0], nodes[1], "q")
			handOver(t, nodes[1], nodes[0], "q")
			return nodes[2]
		}
	},
}

// abandonClients closes the sockets of all clients, so that a stop does not wait for them.
func (b *Broker) abandonClients() {
	for _, c := range b.connections() {
		c.hangUp()
	}
}

// throughFailures runs before and after around each failure, on both queue types. What before has done is
// safe by then, and it must leave no delivery unsettled.
func throughFailures(t *testing.T, args amqp.Table, before, after func(t *testing.T, k *client)) {
	for name, start := range failures {
		for _, kind := range []string{"classic", "quorum"} {
			t.Run(name+" of a "+kind+" queue", func(t *testing.T) {
				leader, serving, fail := start(t)
				k := dial(t, leader).guest()
				k.durable(1, "q", args.With("x-queue-type", amqp.LongStr(kind)))
				k.bye()
				if leader != serving {
					inSync(t, leader, "q", 3)
				}
				k = dial(t, serving).guest()
				before(t, k)
				k.bye()
				eventually(t, "no dead letter awaits a late ack", func() bool { return leader.DeadLettersWaiting() == 0 })
				awaitLog(leader)
				acquired := leader.acquire()
				leader.queue("/", "q").awaitChanges(acquired)
				leader.release(acquired)
				b := fail()
				k = dial(t, b).guest()
				after(t, k)
				k.bye()
				if err := b.Verify(); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// wantDrained checks that "q" has exactly these ready messages, and takes them.
func (k *client) wantDrained(numbers ...[]int) {
	k.t.Helper()
	if got, want := fmt.Sprint(drainBodies(k, "q")), fmt.Sprint(slices.Concat(numbers...)); got != want {
		k.t.Errorf("got  %s\nwant %s", got, want)
	}
}

// wantPurged checks the number of messages that are left in "q", and purges them.
func (k *client) wantPurged(n uint32) {
	k.t.Helper()
	if got := call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"}).MessageCount; got != n {
		k.t.Errorf("%d messages were left, want %d", got, n)
	}
}

// wantNacked checks the result of a burst.
func wantNacked(t *testing.T, got, want []int) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("nacked %v\nwant   %v", got, want)
	}
}

// Delayed messages come without a further publish, not early, and not behind ones with a longer delay.
func TestFailure_DelaysKeepTheirTimes(t *testing.T) {
	t.Parallel()
	const delay = 150
	var published time.Time
	throughFailures(t, fields("x-delayed-delivery", true), func(t *testing.T, k *client) {
		wantNacked(t, k.burst("q", interval(0, 100), keyed("n", "x-delay", hour)), nil)
		published = time.Now()
		wantNacked(t, k.burst("q", interval(100, 200), keyed("n", "x-delay", delay)), nil)
	}, func(t *testing.T, k *client) {
		k.consume(1, "q", true)
		for i := 100; i < 200; i++ {
			if d := k.deliver(1); d.body != strconv.Itoa(i) || time.Since(published) < delay*time.Millisecond {
				t.Fatalf("got %s after %v, want %d", d.body, time.Since(published), i)
			}
		}
		k.wantPurged(100)
	})
}

func TestFailure_RetriesKeepTheirTimesAndCounts(t *testing.T) {
	t.Parallel()
	args := fields("x-delayed-retry-min", hour, "x-delayed-retry-type", "failed", "x-delivery-limit", 1)
	throughFailures(t, args, func(t *testing.T, k *client) {
		wantNacked(t, k.burst("q", interval(0, 40), keyed("n")), nil)
		for range 40 {
			k.get(1, "q", false)
		}
		for tag := range uint64(20) {
			k.send(1, &amqp.BasicReject{DeliveryTag: tag + 1, Requeue: true})
		}
		k.send(1, &amqp.BasicNack{DeliveryTag: 40, Multiple: true, Requeue: true})
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
	}, func(t *testing.T, k *client) {
		for i := 20; i < 40; i++ {
			d, _ := k.get(1, "q", false)
			if n, _ := d.properties(t).Headers.Get("x-delivery-count"); d.body != strconv.Itoa(i) || n != amqp.Long(1) {
				t.Fatalf("got %q with the count %s, want %d", d.body, n.Format(), i)
			}
		}
		k.send(1, &amqp.BasicNack{Multiple: true, Requeue: true}) // once too often
		k.wantDrained()
		k.wantPurged(20)
	})
}

func TestFailure_KeysStayKnown(t *testing.T) {
	t.Parallel()
	throughFailures(t, fields("x-message-deduplication", true, "x-cache-size", 40), func(t *testing.T, k *client) {
		wantNacked(t, k.burst("q", slices.Concat(interval(0, 100), interval(0, 100)), keyed(handling.DefaultKeyHeader)), nil)
		for range 50 {
			k.get(1, "q", true)
		}
	}, func(t *testing.T, k *client) {
		wantNacked(t, k.burst("q", interval(0, 110), keyed(handling.DefaultKeyHeader)), nil)
		k.wantDrained(interval(50, 100), interval(0, 10), interval(100, 110))
	})
}

// A key is free again once its message has been rejected, and does not make the dead letter a duplicate.
func TestFailure_RejectedMessagesFreeTheirKeys(t *testing.T) {
	t.Parallel()
	throughFailures(t, append(lettersTo("dead"), fields("x-message-deduplication", true)...), func(t *testing.T, k *client) {
		k.durable(1, "dead", fields("x-message-deduplication", true))
		wantNacked(t, k.burst("dead", interval(0, 20), keyed(handling.DefaultKeyHeader)), nil)
		wantNacked(t, k.burst("q", interval(0, 30), keyed(handling.DefaultKeyHeader)), nil)
		for range 20 {
			k.get(1, "q", false)
		}
		k.send(1, &amqp.BasicNack{Multiple: true})
		eventually(t, "the dead letters have arrived", func() bool {
			return call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "dead", Passive: true}).MessageCount == 40
		})
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
	}, func(t *testing.T, k *client) {
		wantNacked(t, k.burst("q", interval(0, 30), keyed(handling.DefaultKeyHeader)), nil)
		k.wantDrained(interval(20, 30), interval(0, 20))
	})
}

func TestFailure_GroupsStayInOrder(t *testing.T) {
	t.Parallel()
	const groups = 10
	throughFailures(t, fields("x-group-by", "g"), func(t *testing.T, k *client) {
		wantNacked(t, k.burst("q", interval(0, 6*groups), func(i int) *amqp.PropertyList { return keyed("g")(i % groups) }), nil)
		for i := range 2 * groups {
			k.get(1, "q", i < groups)
		}
	}, func(t *testing.T, k *client) {
		for round := 1; round < 6; round++ {
			for i := range groups {
				if d, _ := k.get(1, "q", false); d.body != strconv.Itoa(round*groups+i) {
					t.Fatalf("got %q, want %d", d.body, round*groups+i)
				}
			}
			k.wantDrained()
			k.send(1, &amqp.BasicAck{Multiple: true})
		}
		k.wantPurged(0)
	})
}

// A decision holds however often it or its opposite comes, and only undecided messages are asked about.
func TestFailure_DecisionsHold(t *testing.T) {
	t.Parallel()
	consumed, committed, rolledBack, undecided, cancellable := interval(0, 10), interval(10, 30), interval(30, 50), interval(50, 70), interval(70, 80)
	args := fields("x-prepared-messages", true, "x-delayed-delivery", true, "x-prepare-timeout", 100,
		"x-prepare-check-exchange", "", "x-prepare-check-routing-key", "questions")
	throughFailures(t, args, func(t *testing.T, k *client) {
		wantNacked(t, k.burst("q", interval(0, 70), keyed(handling.PrepareHeader)), nil)
		wantNacked(t, k.burst("q", cancellable, keyed("x-cancellable", "x-delay", hour)), nil)
		wantNacked(t, k.burst("q", slices.Concat(consumed, committed, committed), keyed("x-commit")), nil)
		wantNacked(t, k.burst("q", rolledBack, keyed("x-rollback")), nil)
		for range consumed {
			k.get(1, "q", true)
		}
	}, func(t *testing.T, k *client) {
		k.durable(1, "questions", nil)
		k.consume(1, "questions", true)
		for open := slices.Clone(undecided); len(open) > 0; {
			id, _ := k.deliver(1).properties(t).Headers.Get("x-check")
			i, _ := strconv.Atoi(id.Format())
			if !slices.Contains(undecided, i) {
				t.Fatalf("asked about %s", id.Format())
			}
			open = slices.DeleteFunc(open, func(other int) bool { return other == i })
		}
		k.send(1, &amqp.BasicCancel{ConsumerTag: "questions"})
		for _, m := k.method(); m.ID() == amqp.MethodBasicDeliver; _, m = k.method() {
			k.content()
		}
		wantNacked(t, k.burst("q", interval(0, 70), keyed(handling.PrepareHeader)), rolledBack)
		wantNacked(t, k.burst("q", slices.Concat(consumed, committed, cancellable), keyed("x-rollback")), slices.Concat(consumed, committed))
		wantNacked(t, k.burst("q", interval(0, 80), keyed("x-commit")), slices.Concat(rolledBack, cancellable))
		k.wantDrained(committed, undecided)
		k.wantPurged(0)
	})
}

// Consumers on other nodes keep what they hold through a failover, so no wait starts and no group is
// released.
func TestFailover_HeldMessageKeepsItsGroupBlocked(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 3, fields("x-group-by", "routing_key", "x-delayed-retry-min", hour))
	announced(t, nodes[0], "q")
	k, other := dial(t, nodes[2]).guest(), dial(t, nodes[1]).guest()
	k.consume(1, "q", false)
	held := k.fresh("0")
	stop(t, nodes[0])
	other.wantDrained()
	k.send(1, &amqp.BasicAck{DeliveryTag: held.DeliveryTag})
	if held = k.deliver(1); held.body != "1" {
		t.Fatalf("got %q", held.body)
	}
	k.send(1, &amqp.BasicReject{DeliveryTag: held.DeliveryTag, Requeue: true})
	k.wantDrained()
	k.wantPurged(2)
	k.bye()
	other.bye()
}

func TestStop_StartsNoRetry(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-delayed-retry-min", hour))
		k.publish(1, "", "q", persistent, "0")
		k.get(1, "q", false)
		stop(t, b)
		_, k = reopen(t, b)
		k.wantDrained(interval(0, 1))
	})
}

// A committed message whose dead letter waits for longer than its ID is remembered is still committed after a
// restart, and a late rollback does not lose it.
func TestPrepared_StuckDeadLetterOutlastsItsID(t *testing.T) {
	t.Parallel()
	for _, lateRollback := range []bool{false, true} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			k.guest().durable(1, "q", append(lettersTo("dead"), fields("x-queue-type", "quorum", "x-prepared-messages", true,
				"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish")...))
			wantNacked(t, k.burst("q", interval(0, 1), keyed(handling.PrepareHeader)), nil)
			wantNacked(t, k.burst("q", interval(0, 1), keyed("x-commit")), nil)
			d, _ := k.get(1, "q", false)
			k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
			if time.Sleep(11 * time.Minute); b.DeadLettersWaiting() != 1 {
				t.Fatal("the dead letter does not wait")
			}
			if lateRollback {
				wantNacked(t, k.burst("q", interval(0, 1), keyed("x-rollback")), nil)
			}
			k.bye()
			stop(t, b)

			b, k = reopen(t, b)
			if !lateRollback {
				wantNacked(t, k.burst("q", interval(0, 1), keyed("x-rollback")), interval(0, 1))
			}
			k.wantGets("q")
			k.durable(1, "dead", nil)
			time.Sleep(time.Hour)
			k.wantGets("dead", "0")
			if k.wantPurged(0); b.DeadLettersWaiting() != 0 {
				t.Error("the dead letter still waits")
			}
			if err := b.Verify(); err != nil {
				t.Error(err)
			}
		})
	}
}
