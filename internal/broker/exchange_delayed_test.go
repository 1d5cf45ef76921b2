package broker

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/cluster"
	"amqpd/store"
)

// declareDelayed declares the delayed exchange "later".
func declareDelayed(k *client) {
	k.t.Helper()
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true,
		Arguments: amqp.Table{{Key: "x-delayed-type", Value: amqp.LongStr("fanout")}}})
}

// delay returns the properties of a persistent message with x-delay.
func delay(ms int64) *amqp.PropertyList {
	return &amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{{Key: "x-delay", Value: amqp.Long(ms)}}}
}

// later declares the exchange "later" and binds the durable queue q to it.
func later(k *client) {
	k.t.Helper()
	declareDelayed(k)
	k.durable(1, "q", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "later"})
}

// A delayed message arrives in the millisecond that it is due or the next, and never early. The
// longest delay makes the message wait on disk.
func TestDelaysAreKept(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		k.consume(1, "q", true)
		k.publish(1, "later", "", delay(0), "at once")
		if d := k.deliver(1); d.body != "at once" {
			t.Errorf("got %q", d.body)
		}
		since := time.Now()
		delays := []int64{1, 2, 999, delayInMemory, delayInMemory + 1, 61_000, 24 * 3600 * 1000}
		for _, ms := range slices.Backward(delays) {
			for _, mode := range []byte{1, 2} {
				p := delay(ms)
				p.DeliveryMode = mode
				k.publish(1, "later", "", p, fmt.Sprint(ms))
			}
		}
		synctest.Wait()
		if n := b.Delayed(); n != 2*len(delays) {
			t.Errorf("%d messages are delayed, want %d", n, 2*len(delays))
		}
		for _, ms := range delays {
			for range 2 {
				d := k.deliver(1)
				took := time.Since(since) - time.Duration(ms)*time.Millisecond
				if d.body != fmt.Sprint(ms) || took < 0 || took > time.Millisecond {
					t.Errorf("message %s %v behind the delay of %d ms", d.body, took, ms)
				}
			}
		}
		if n, _, ok := b.DelayedBy("/", "later"); n != 0 || !ok || b.Delayed() != 0 {
			t.Errorf("%d messages are left, %d in all, %t", n, b.Delayed(), ok)
		}
	})
}

// On a busy machine, a sender can lose the CPU after it has read the clock, and then find messages that have come due
// since. Those must not count as early, or they would wait for a retry and be overtaken by later ones.
func TestDelayedMessageLeavesWithASenderThatHasWaited(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		k.consume(1, "q", true)
		k.publish(1, "later", "", delay(100), "due")
		synctest.Wait()
		q, sender := b.vhost("/").delayedExchange("later").queue().here(), b.acquire()
		q.mu.Lock()
		q.letters.sender = sender
		q.mu.Unlock()
		time.Sleep(200 * time.Millisecond)

		since := time.Now()
		q.mu.Lock()
		window := q.appendWindow(sender, nil, 1, nil)
		q.mu.Unlock()
		sender.publishWindow(window)
		q.endSending(sender)
		b.release(sender)
		if d := k.deliver(1); len(window) != 1 || d.body != "due" || time.Since(since) > 0 {
			t.Errorf("of a window of %d, %q came after %v", len(window), d.body, time.Since(since))
		}
	})
}

// x-delay is delivered negated, as a 32-bit integer if it fits, whatever its original type.
func TestDelayIsNegated(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		value, want amqp.Value
	}{
		{amqp.Byte(100), amqp.Int32(-100)},
		{amqp.UnsignedShort(300), amqp.Int32(-300)},
		{amqp.LongStr("250"), amqp.Int32(-250)},
		{amqp.Double(7.5), amqp.Int32(-7)},
		{amqp.Long(math.MaxInt32), amqp.Int32(-math.MaxInt32)},
		{amqp.Uint32(math.MaxUint32), amqp.Long(-math.MaxUint32)},
		{amqp.Long(200_000_000_000), amqp.Long(-200_000_000_000)},
	} {
		p := amqp.PropertyList{Headers: amqp.Table{{Key: "a", Value: amqp.Bool(true)}, {Key: "x-delay", Value: row.value}}}
		m := batchMessage{header: handling.NegateDelay(amqp.AppendHeaderPayload(nil, 0, &p))}
		headers, err := amqp.ParseTable(m.properties().Headers)
		if err != nil {
			t.Fatal(err)
		}
		if v, _ := headers.Get("x-delay"); v.Format() != row.want.Format() || v.Kind() != row.want.Kind() || len(headers) != 2 {
			t.Errorf("x-delay %v becomes %v of kind %v", row.value.Format(), v.Format(), v.Kind())
		}
	}
}

// Deleting an exchange drops its delayed messages in memory and on disk. They do not reappear in a new
// exchange of the same name.
func TestDelayedMessagesGoWithTheirExchange(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		k.confirms(1)
		for i := range uint64(50) {
			p := delay(200 + 400*int64(i%2))
			p.DeliveryMode = 1 + byte(i%4/2)
			k.publish(1, "later", "", p, "m")
			k.publish(1, "later", "", delay(24*3600*1000), "m")
			answers(t, k, 2*i+2)
		}
		call[amqp.ExchangeDeleteOk](k, 1, &amqp.ExchangeDelete{Exchange: "later"})
		if n := b.Delayed(); n != 0 {
			t.Errorf("%d messages are left", n)
		}
		if n := b.store.Stats().References; n != 0 {
			t.Errorf("%d references are left", n)
		}
		later(k)
		k.publish(1, "later", "", delay(700), "new")
		answers(t, k, 101)
		k.bye()
		stop(t, b)
		b, k = reopen(t, b)
		if n := b.Delayed(); n != 1 {
			t.Errorf("%d messages after a restart, want 1", n)
		}
		time.Sleep(25 * time.Hour)
		if d := k.awaitGet(1, "q"); d.body != "new" {
			t.Errorf("got %q", d.body)
		}
		if d, ok := k.get(1, "q", true); ok {
			t.Errorf("got %q too", d.body)
		}
	})
}

// Delayed messages survive a restart.
func TestDelayedMessagesSurvive(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		k.confirms(1)
		k.publish(1, "later", "", delay(90_000), "second")
		k.publish(1, "later", "", delay(60_000), "first")
		answers(t, k, 2)
		k.bye()
		stop(t, b)
		b, k = reopen(t, b)
		k.consume(1, "q", true)
		for _, body := range []string{"first", "second"} {
			d := k.deliver(1)
			v, _ := d.properties(t).Headers.Get("x-delay")
			if n, _ := v.Int(); d.body != body || n >= 0 {
				t.Errorf("got %q with x-delay %d, want %q and a negative one", d.body, n, body)
			}
		}
		awaitLog(b)
		eventually(t, "no references", func() bool { return b.store.Stats().References == 0 })
	})
}

// A transaction hands messages to a delayed exchange only at the commit.
func TestDelayedInATransaction(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	later(k)
	k.consume(1, "q", true)
	k.channel(2)
	call[amqp.TxSelectOk](k, 2, &amqp.TxSelect{})
	k.publish(2, "later", "", delay(1), "undone")
	call[amqp.TxRollbackOk](k, 2, &amqp.TxRollback{})
	k.publish(2, "later", "", delay(1), "done")
	k.publish(2, "later", "", nil, "at once")
	call[amqp.QueueDeclareOk](k, 2, &amqp.QueueDeclare{Queue: "q", Passive: true}) // a round trip, so the broker has seen both
	if n := b.Delayed(); n != 0 {
		t.Errorf("%d messages are delayed before the commit", n)
	}
	k.send(2, &amqp.TxCommit{})
	var got []string
	for len(got) < 2 {
		switch _, m := k.method(); m.(type) {
		case *amqp.BasicDeliver:
			_, body := k.content()
			got = append(got, body)
		case *amqp.TxCommitOk:
		default:
			t.Fatalf("got %T", m)
		}
	}
	if got[0] != "at once" || got[1] != "done" {
		t.Errorf("got %q", got)
	}
}

// BCC is applied when the message is due, and is hidden from consumers.
func TestDelayedBCC(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message",
		Arguments: amqp.Table{{Key: "x-delayed-type", Value: amqp.LongStr("direct")}}})
	for _, name := range []string{"a", "b"} {
		k.durable(1, name, nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "later", RoutingKey: name})
	}
	p := delay(1)
	p.Headers = append(p.Headers, amqp.Field{Key: "BCC", Value: amqp.ArrayOf(amqp.LongStr("b"))})
	k.publish(1, "later", "a", p, "m")
	for _, name := range []string{"a", "b"} {
		d := k.awaitGet(1, name)
		if _, shown := d.properties(t).Headers.Get("BCC"); d.body != "m" || shown {
			t.Errorf("queue %s: %q, BCC is shown: %t", name, d.body, shown)
		}
	}
}

// A transient message with a long delay is stored like a persistent one.
func TestLongDelaysAreStored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, Options{DataDir: dir})
	k := dial(t, b).guest()
	later(k)
	for _, mode := range []byte{1, 2} {
		p := delay(3_600_000)
		p.DeliveryMode = mode
		k.publish(1, "later", "", p, "m")
	}
	k.bye()
	if n, refs := b.Delayed(), b.store.Stats().References; n != 2 || refs != 2 {
		t.Errorf("%d messages are delayed, %d in the log, want 2", n, refs)
	}
	stop(t, b)
	b = open(t, Options{DataDir: dir})
	if n, refs := b.Delayed(), b.store.Stats().References; n != 2 || refs != 2 {
		t.Errorf("%d messages are delayed, %d in the log, want 2", n, refs)
	}
}

// A few messages with long delays do not pin whole store segments.
func TestDelayedMessagesPinNoSegments(t *testing.T) {
	t.Parallel()
	const segment = 64 << 10
	timed(t, Options{SegmentSize: segment}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		const n = 40
		body := strings.Repeat("x", 1000)
		for range n {
			p := delay(24 * 3600 * 1000)
			p.DeliveryMode = 1
			k.publish(1, "later", "", p, body)
			for range segment / len(body) {
				k.publish(1, "", "q", persistent, body)
			}
		}
		call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
		time.Sleep(time.Minute)
		if st := b.store.Stats(); st.Segments > n/4 || st.References != n {
			t.Errorf("%d delayed messages keep %d segments", st.References, st.Segments)
		}
	})
}

// Large messages that are due together are published in batches of limited size.
func TestDelayedBurstIsMovedInBatches(t *testing.T) {
	b := open(t, Options{})
	k := dial(t, b).guest()
	later(k)
	k.confirms(1)
	const n, size = 64, 300 << 10
	body := string(make([]byte, size))
	q, d := b.queue("/", "q"), b.vhost("/").delayedExchange("later")
	q.mu.Lock() // blocks the first batch
	due := time.Now().Add(time.Second)
	for range n {
		k.publish(1, "later", "", delay(max(time.Until(due).Milliseconds(), 1)), body)
	}
	answers(t, k, n)
	before := heap()
	eventually(t, "the first batch comes", func() bool {
		d.own.mu.Lock()
		defer d.own.mu.Unlock()
		return d.own.core.Waiting() < n
	})
	grown := heap() - before
	q.mu.Unlock()
	eventually(t, "all are there", func() bool { ready, _ := q.counters(); return ready == n })
	if grown > n*size/2 {
		t.Errorf("%d bytes more for %d bytes of messages", grown, n*size)
	}
	eventually(t, "none is left", func() bool { return b.Delayed() == 0 })
}

// publishLater publishes a 100-byte message to "later". Its first eight bytes hold its due time.
func (t *batch) publishLater(v *vhost, ms int64) {
	body := make([]byte, 100)
	binary.LittleEndian.PutUint64(body, uint64(t.now+ms))
	env, _ := amqp.AppendEnvelope(nil, "later", "")
	m := batchMessage{env: env, header: amqp.AppendHeaderPayload(nil, uint64(len(body)), delay(ms)), body: body, ttl: -1}
	queues, err := t.routeInternal(v, "later", &m)
	if err != nil {
		panic(err)
	}
	t.add(&m, queues)
	if t.full() {
		t.flush()
	}
}

// lateness reads n messages from publishLater and returns how late they were, in milliseconds and
// sorted.
func lateness(t *testing.T, k *client, n int) []int {
	t.Helper()
	late := make([]int, n)
	for i := range late {
		d := k.deliver(1)
		late[i] = int(time.Now().UnixMilli() - int64(binary.LittleEndian.Uint64([]byte(d.body))))
	}
	slices.Sort(late)
	return late
}

// heap returns the heap in use after a garbage collection, in bytes.
func heap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// Millions of pending messages take few bytes each, do not hold up messages that are due, and are
// restored quickly after a restart. make delayed runs this test with 5 million.
func TestDelayedByTheMillion(t *testing.T) {
	pending, rate, seconds := scaled(20_000, 5_000_000), scaled(1_000, 10_000), scaled(1, 10)
	dir := t.TempDir()
	o := Options{DataDir: dir, Sync: store.SyncInterval}
	b := open(t, o)
	k := dial(t, b).guest()
	later(k)
	v := b.vhost("/")
	before := heap()
	since := time.Now()
	w := newBatch(b)
	w.tick()
	r := rand.New(rand.NewPCG(1, 2))
	for range pending {
		w.publishLater(v, 3600_000+r.Int64N(365*24*3600_000))
	}
	w.end()
	awaitLog(b)
	_, memory, _ := b.DelayedBy("/", "later")
	t.Logf("%d pending after %v: %d bytes each for the index, %.1f in all with the log's", pending,
		time.Since(since).Round(time.Millisecond), memory/pending, float64(heap()-before)/float64(pending))
	if pending > 1_000_000 && memory > 100<<20 {
		t.Errorf("the index takes %d bytes", memory)
	}

	accuracy := func(b *Broker) {
		k := dial(t, b).guest()
		k.consume(1, "q", true)
		since := time.Now()
		var publisher sync.WaitGroup
		publisher.Go(func() {
			w := newBatch(b)
			v := b.vhost("/")
			for tick := range seconds * 100 {
				w.tick()
				for range rate / 100 {
					w.publishLater(v, 500+r.Int64N(2000))
				}
				w.end()
				time.Sleep(time.Until(since.Add(time.Duration(tick+1) * 10 * time.Millisecond)))
			}
		})
		late := lateness(t, k, rate*seconds)
		publisher.Wait()
		t.Logf("%d/s: late by %d ms at the median, %d ms at 99 %%, %d ms at most", rate, late[len(late)/2], late[len(late)*99/100], late[len(late)-1])
		if late[0] < 0 {
			t.Errorf("a message came %d ms before its time", -late[0])
		}
		k.bye()
	}
	accuracy(b)
	k.bye()
	since = time.Now()
	stop(t, b)
	t.Logf("stopped in %v", time.Since(since).Round(time.Millisecond))
	since = time.Now()
	b = open(t, o)
	t.Logf("started in %v", time.Since(since).Round(time.Millisecond))
	if n := b.Delayed(); n != pending {
		t.Errorf("%d pending after a restart, want %d", n, pending)
	}
	accuracy(b)
}

// A delayed message is not returned or sent to the alternate exchange at publish. It is routed only
// when it is due.
func TestDelayedIsNotUnroutable(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, _ *Broker, k *client) {
		k.guest()
		call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "other", Type: "fanout"})
		call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Arguments: amqp.Table{
			{Key: "x-delayed-type", Value: amqp.LongStr("direct")}, {Key: "alternate-exchange", Value: amqp.LongStr("other")}}})
		k.durable(1, "lost", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "lost", Exchange: "other"})
		k.write(publishing(1, "later", "nowhere", true, delay(1000), "m"))
		if _, early := k.get(1, "lost", true); early {
			t.Error("the alternate exchange has it at once")
		}
		time.Sleep(1100 * time.Millisecond)
		if d, ok := k.get(1, "lost", true); !ok || d.body != "m" {
			t.Errorf("when it is due the alternate exchange has %q", d.body)
		}
	})
}

// A delayed message that reached some of its queues is released again after a restart. Queues that
// already have it see the redelivered flag.
func TestCluster_DelayedMessageIsRetriedAfterARestart(t *testing.T) {
	t.Parallel()
	w, dirs := new(testCluster), []string{t.TempDir(), t.TempDir()}
	keeps, has, down := w.open(t, "amqpd@1", dirs[0]), w.open(t, "amqpd@2", t.TempDir()), w.open(t, "amqpd@3", dirs[1])
	k, other, c := dial(t, keeps).guest(), dial(t, has).guest(), dial(t, down).guest()
	declareDelayed(k)
	for _, q := range []struct {
		k    *client
		name string
	}{{k, "here"}, {other, "there"}, {c, "away"}} {
		q.k.durable(1, q.name, nil)
		call[amqp.QueueBindOk](q.k, 1, &amqp.QueueBind{Queue: q.name, Exchange: "later"})
	}
	stop(t, down)
	k.confirms(1)
	k.publish(1, "later", "", delay(1), "m")
	answers(t, k, 1)
	eventually(t, "one queue is owed it", keeps.vhost("/").delayedExchange("later").owes(1))
	k.bye()
	stop(t, keeps)
	keeps = w.open(t, "amqpd@1", dirs[0])
	w.open(t, "amqpd@3", dirs[1])
	d := keeps.vhost("/").delayedExchange("later")
	eventually(t, "the message is on its way", func() bool { d.now(); return keeps.Delayed() == 0 })
	k = dial(t, keeps).guest()
	for _, name := range []string{"here", "there", "away"} {
		if d := k.awaitGet(1, name); d.body != "m" || d.Redelivered && name != "away" {
			t.Errorf("%s: %q, redelivered %t", name, d.body, d.Redelivered)
		}
		if d, twice := k.get(1, name, true); twice && !d.Redelivered {
			t.Errorf("%s has it twice, redelivered %t", name, d.Redelivered)
		}
	}
	k.bye()
	other.bye()
}

// mute is a connection whose peer never replies.
type mute struct{ net.Conn }

func (mute) Write(b []byte) (int, error) { return len(b), nil }

// A delayed message that is sent again after a crash is flagged as redelivered.
func TestCluster_DelayedMessageAfterACrash(t *testing.T) {
	t.Parallel()
	w, dir, image := new(testCluster), t.TempDir(), t.TempDir()
	keeps, has := w.open(t, "amqpd@1", dir), w.open(t, "amqpd@2", t.TempDir())
	k, other := dial(t, keeps).guest(), dial(t, has).guest()
	declareDelayed(k)
	other.durable(1, "there", nil)
	call[amqp.QueueBindOk](other, 1, &amqp.QueueBind{Queue: "there", Exchange: "later"})
	n := has.cluster.(*testNode)
	serve := n.services[serviceForward]
	n.Handle(serviceForward, func(from cluster.Peer, conn net.Conn) { serve(from, mute{conn}) })
	k.confirms(1)
	k.publish(1, "later", "", delay(1), "m")
	answers(t, k, 1)
	if d := other.awaitGet(1, "there"); d.body != "m" || d.Redelivered {
		t.Errorf("%q, redelivered %t", d.body, d.Redelivered)
	}
	if err := os.CopyFS(image, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	k.bye()
	stop(t, keeps)
	n.Handle(serviceForward, serve)
	w.open(t, "amqpd@1", image)
	if d := other.awaitGet(1, "there"); d.body != "m" || !d.Redelivered {
		t.Errorf("%q behind the crash, redelivered %t", d.body, d.Redelivered)
	}
	other.bye()
}

// Retries for a queue arrive before newer messages, even if its node returns before the next attempt.
func TestCluster_DelayedMessagesStayInOrder(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	keeps, down := w.open(t, "amqpd@1", t.TempDir()), w.open(t, "amqpd@2", dir)
	k, c := dial(t, keeps).guest(), dial(t, down).guest()
	declareDelayed(k)
	c.durable(1, "away", nil)
	call[amqp.QueueBindOk](c, 1, &amqp.QueueBind{Queue: "away", Exchange: "later"})
	stop(t, down)
	d := keeps.vhost("/").delayedExchange("later")
	const n = 5
	for i := range n {
		if i == n-1 {
			w.open(t, "amqpd@2", dir)
		}
		k.publish(1, "later", "", delay(1), fmt.Sprint(i))
		eventually(t, "it waits", d.owes(i+1))
	}
	eventually(t, "all are on their way", func() bool { d.now(); return keeps.Delayed() == 0 })
	for i := range n {
		if d := k.awaitGet(1, "away"); d.body != fmt.Sprint(i) {
			t.Errorf("got %q, want %d", d.body, i)
		}
	}
	k.bye()
}

// Dead letters for a queue whose node was down keep their order, even if newer ones find the node
// back. Other queues get theirs in the meantime.
func TestCluster_DeadLettersStayInOrder(t *testing.T) {
	t.Parallel()
	w, dirs := new(testCluster), []string{t.TempDir(), t.TempDir()}
	first := w.open(t, "amqpd@1", t.TempDir())
	k := dial(t, first).guest()
	k.durable(1, "here", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "here", Exchange: "amq.fanout"})
	for i, dir := range dirs {
		name := fmt.Sprint("away", i)
		b := w.open(t, fmt.Sprint("amqpd@", i+2), dir)
		c := dial(t, b).guest()
		c.durable(1, name, nil)
		call[amqp.QueueBindOk](c, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
		stop(t, b)
	}
	k.durable(1, "in", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.fanout")}, {Key: "x-message-ttl", Value: amqp.Long(1)}})
	in, here := first.queue("/", "in"), first.queue("/", "here")
	const n = retryWindow + 8
	for i := range n {
		if i == n/2 {
			eventually(t, "letters are tried again", in.failing)
			w.open(t, "amqpd@2", dirs[0])
		}
		k.publish(1, "", "in", persistent, fmt.Sprint(i))
		eventually(t, "the queue that is there has it", func() bool { ready, _ := here.counters(); return ready == i+1 })
	}
	inOrder := func(queue string) {
		t.Helper()
		for i := range n {
			if d := k.awaitGet(1, queue); d.body != fmt.Sprint(i) {
				t.Fatalf("%s: got %q, want %d", queue, d.body, i)
			}
		}
	}
	inOrder("here")
	eventually(t, "one node is still down", func() bool { in.hurry(); return first.DeadLettersWaiting() == n && in.lacks() == 1 })
	inOrder("away0")
	w.open(t, "amqpd@3", dirs[1])
	eventually(t, "no letter waits", in.done)
	inOrder("away1")
	nothingLeft(t, first, "in")
	k.bye()
}

// A dead letter that is still waiting for one target when the node stops is dead-lettered again after
// the restart. Targets that already have it see the redelivered flag.
func TestCluster_DeadLetterAfterARestart(t *testing.T) {
	t.Parallel()
	w, dirs := new(testCluster), []string{t.TempDir(), t.TempDir()}
	first, down := w.open(t, "amqpd@1", dirs[0]), w.open(t, "amqpd@2", dirs[1])
	k, c := dial(t, first).guest(), dial(t, down).guest()
	k.durable(1, "here", nil)
	c.durable(1, "away", nil)
	for _, name := range []string{"here", "away"} {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
	}
	k.durable(1, "in", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.fanout")}, {Key: "x-message-ttl", Value: amqp.Long(1)}})
	stop(t, down)
	k.publish(1, "", "in", persistent, "m")
	eventually(t, "a letter waits", func() bool { return first.DeadLettersWaiting() == 1 })
	if d := k.awaitGet(1, "here"); d.body != "m" || d.Redelivered {
		t.Errorf("got %q, redelivered %t", d.body, d.Redelivered)
	}
	k.bye()
	stop(t, first)
	first = w.open(t, "amqpd@1", dirs[0])
	w.open(t, "amqpd@2", dirs[1])
	k = dial(t, first).guest()
	in := first.queue("/", "in")
	eventually(t, "it has gone", func() bool { n, _ := in.counters(); return n == 0 && in.done() })
	for _, name := range []string{"here", "away"} {
		if d := k.awaitGet(1, name); d.body != "m" || !d.Redelivered {
			t.Errorf("%s: %q behind the restart, redelivered %t", name, d.body, d.Redelivered)
		}
		if _, more := k.get(1, name, true); more {
			t.Errorf("%s has it once more", name)
		}
	}
	k.bye()
}

// lacks returns the number of target queues that dead letters wait for.
func (q *localQueue) lacks() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.letters.retries)
}

// Dead letters that a node held while it was cut off are published before those from after it caught
// up.
func TestCluster_DeadLettersOfANodeThatWasCutOff(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "dead", nil)
	k.durable(1, "in", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")}})
	const n = 3
	for i := range n {
		k.publish(1, "", "in", persistent, fmt.Sprint(i))
	}
	held := make([]delivery, n)
	for i := range held {
		held[i] = k.awaitUnsettled(1, "in")
	}
	w.cutOff(nodes[0])
	in := nodes[0].queue("/", "in")
	k.send(1, &amqp.BasicReject{DeliveryTag: held[0].DeliveryTag})
	eventually(t, "the letter waits", func() bool { return in.lacks() == 1 })
	w.reach(nodes[0], true)
	nodes[0].cluster.(*testNode).lost.Store(false)
	k.send(1, &amqp.BasicReject{DeliveryTag: held[1].DeliveryTag}, &amqp.BasicReject{DeliveryTag: held[2].DeliveryTag})
	for i := range n {
		if d := k.awaitGet(1, "dead"); d.body != fmt.Sprint(i) {
			t.Errorf("got %q, want %d", d.body, i)
		}
	}
	eventually(t, "none waits", in.done)
	k.bye()
}
