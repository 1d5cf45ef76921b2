package broker

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol/amqp091"
)

// timed runs a test in fake time, with a broker and a client on a pipe.
func timed(t *testing.T, o Options, f func(t *testing.T, b *Broker, k *client)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		o.DataDir = dir
		b := open(t, o)
		k := pipe(t, b)
		k.timeout = 0
		f(t, b, k)
	})
}

// reopen starts a broker on a stopped broker's directory, with a client that has no timeout.
func reopen(t *testing.T, stopped *Broker) (*Broker, *client) {
	t.Helper()
	b := open(t, Options{DataDir: stopped.initial.DataDir})
	k := pipe(t, b)
	k.timeout = 0
	return b, k.guest()
}

// beats reads until EOF and returns the times of the heartbeats and of the EOF.
func (k *client) beats(since time.Time, n int) (at []time.Duration, end time.Duration) {
	k.t.Helper()
	buf := make([]byte, 8)
	for range n {
		for have := 0; have < len(buf); {
			m, err := k.nc.Read(buf[have:])
			if err != nil {
				return at, time.Since(since)
			}
			have += m
		}
		if string(buf) != string(amqp.AppendHeartbeat(nil)) {
			k.t.Fatalf("got % x, want a heartbeat", buf)
		}
		at = append(at, time.Since(since))
	}
	return at, 0
}

// The broker sends a heartbeat every half interval, and drops a silent client three intervals
// after its last byte (amqp-behaviour §1.9).
func TestHeartbeatsToASilentClient(t *testing.T) {
	t.Parallel()
	for _, interval := range []uint16{1, 2, 60} {
		t.Run(fmt.Sprint(interval), func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				k.beat = interval
				k.tune("guest", "guest")
				since := time.Now()
				call[amqp.ConnectionOpenOk](k, 0, &amqp.ConnectionOpen{VirtualHost: "/"})
				at, end := k.beats(since, 1000)
				whole := time.Duration(interval) * time.Second
				for i, d := range at {
					if want := whole / 2 * time.Duration(i+1); d != want {
						t.Errorf("heartbeat %d after %v, want %v", i+1, d, want)
					}
				}
				if len(at) < 4 {
					t.Errorf("%d heartbeats before the end", len(at))
				}
				if end != 3*whole {
					t.Errorf("dropped after %v, want three times %v", end, whole)
				}
			})
		})
	}
}

// A client has three whole intervals, wherever its last byte falls between two ticks.
func TestHeartbeatTimeoutCountsFromTheLastByte(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.beat = 10
		k.login("guest", "guest", "/")
		time.Sleep(4 * time.Second)
		k.channel(1)
		if _, end := k.beats(time.Now(), 1000); end != 30*time.Second {
			t.Errorf("dropped after %v, want 30 s", end)
		}
	})
}

// Any input keeps a connection alive, not only heartbeats.
func TestAnyBytesCountAsHeartbeat(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.beat = 2
		k.login("guest", "guest", "/")
		go func() { _, _ = k.beats(time.Now(), 1000) }()
		half := amqp.ChannelOpen{}.Append(nil, 1)
		for i := range 5 {
			time.Sleep(1900 * time.Millisecond)
			k.write(half[i : i+1])
		}
		synctest.Wait()
		c := b.theOnly(t)
		select {
		case <-c.life.gone:
			t.Error("dropped")
		default:
		}
		_ = k.nc.Close()
	})
}

// A client is not dropped for missed heartbeats while the broker is busy with its request and not
// reading.
func TestHeartbeatsWhileTheServerIsBusy(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.beat = 1
		k.guest()
		k.durable(1, "q", nil)
		q := b.queue("/", "q")
		q.mu.Lock()
		q.barrier = &barrier{forbids: toTouch, decided: make(chan struct{})}
		q.mu.Unlock()
		k.send(1, &amqp.BasicGet{Queue: "q"})
		go func() {
			time.Sleep(10 * time.Second)
			q.mu.Lock()
			defer q.mu.Unlock()
			close(q.barrier.decided)
			q.barrier = nil
		}()
		want[amqp.BasicGetEmpty](k, 1)
	})
}

func TestNoHeartbeats(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.login("guest", "guest", "/")
		time.Sleep(24 * time.Hour)
		k.channel(1)
	})
}

func TestHandshakeTimeout(t *testing.T) {
	t.Parallel()
	stages := map[string]func(k *client){
		"silent": func(k *client) {},
		"header": func(k *client) { k.write([]byte(offeredHeader)); want[amqp.ConnectionStart](k, 0) },
		"tuned":  func(k *client) { k.tune("guest", "guest") },
	}
	for name, stage := range stages {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{HandshakeTimeout: 7 * time.Second}, func(t *testing.T, b *Broker, k *client) {
				since := time.Now()
				stage(k)
				if f, ok := k.frameOrEnd(); ok {
					t.Fatalf("got %+v", f)
				}
				if d := time.Since(since); d != 7*time.Second {
					t.Errorf("ended after %v", d)
				}
			})
		})
	}
}

// An invalid tune-ok gets no reply (amqp-behaviour §1.4).
func TestSilenceAfterABadTune(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.frame = 100
		k.tune("guest", "guest")
		since := time.Now()
		if f, ok := k.frameOrEnd(); ok {
			t.Fatalf("got %+v", f)
		}
		if d := time.Since(since); d != 3*time.Second {
			t.Errorf("ended after %v, want %v", d, 3*time.Second)
		}
	})
}

// An overdue delivery closes its channel and is requeued. Channels that acknowledge in time or have no
// deliveries stay open.
func TestConsumerTimeout(t *testing.T) {
	t.Parallel()
	timed(t, Options{ConsumerTimeout: 10 * time.Minute}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		for ch, queue := range map[uint16]string{2: "late", 3: "prompt"} {
			k.channel(ch)
			call[amqp.QueueDeclareOk](k, ch, &amqp.QueueDeclare{Queue: queue})
			k.consume(ch, queue, false)
			k.publish(ch, "", queue, nil, queue)
			k.deliver(ch)
		}
		next := func(acked uint64) {
			k.send(3, &amqp.BasicAck{DeliveryTag: acked})
			k.publish(1, "", "prompt", nil, "next")
			k.deliver(3)
		}
		for i := range uint64(2) {
			time.Sleep(4 * time.Minute)
			next(i + 1)
		}
		var m amqp.ChannelClose
		for m.ReplyCode == 0 {
			f := k.next()
			if id, args := amqp.SplitMethod(f.Payload); f.Type == amqp.FrameMethod && id == amqp.MethodChannelClose {
				if err := m.Parse(args); err != nil || f.Channel != 2 {
					t.Fatalf("channel %d: %v", f.Channel, err)
				}
			}
		}
		const text = "PRECONDITION_FAILED - delivery acknowledgement on channel 2 timed out. Timeout value used: 600000 ms. " +
			"This timeout value can be configured, see consumers doc guide to learn more"
		if m.ReplyCode != 406 || m.ReplyText != text {
			t.Errorf("got %d %q", m.ReplyCode, m.ReplyText)
		}
		next(3)
		k.send(2, &amqp.ChannelCloseOk{})
		k.channel(4)
		if d, ok := k.get(4, "late", true); !ok || !d.Redelivered {
			t.Errorf("back in its queue: %t, redelivered %t", ok, d.Redelivered)
		}
	})
}

// A publisher briefly waits for an output that it has filled.
func TestStall(t *testing.T) {
	t.Parallel()
	full := func() *wire.Output {
		o := new(wire.Output)
		o.InitPeer(discard{})
		o.Append(wire.OutputHigh, func(b []byte) []byte { return b[:wire.OutputHigh] })
		return o
	}
	for _, row := range []struct {
		name      string
		o         *wire.Output
		meanwhile func(c *conn, o *wire.Output)
		want      time.Duration
	}{
		{"room", new(wire.Output), nil, 0},
		{"never drained", full(), nil, publishStall},
		{"drained", full(), func(_ *conn, o *wire.Output) { o.Flush() }, publishStall / 4},
		{"closed", full(), func(_ *conn, o *wire.Output) { o.Close() }, publishStall / 4},
		{"publisher gone", full(), func(c *conn, _ *wire.Output) { c.hangUp() }, publishStall / 4},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newConn(&Broker{log: slog.New(slog.DiscardHandler)}, discard{}, amqp091.Protocol())
				if row.meanwhile != nil {
					time.AfterFunc(publishStall/4, func() { row.meanwhile(c, row.o) })
				}
				since := time.Now()
				c.stall(row.o)
				if d := time.Since(since); d != row.want {
					t.Errorf("stalled %v, want %v", d, row.want)
				}
			})
		})
	}
}

// A client that sends heartbeats but reads nothing is disconnected, and its messages go to other
// consumers. A client that reads slowly is served for as long as it takes.
func TestClientThatReadsNothing(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		k.durable(1, "q", nil)
		k.consume(1, "q", false)
		slow := pipe(t, b)
		slow.timeout = 0
		slow.guest()
		body := strings.Repeat("m", 300_000)
		k.publish(1, "", "q", nil, body)
		since := time.Now()
		for {
			time.Sleep(5 * time.Second)
			if _, err := k.nc.Write(amqp.AppendHeartbeat(nil)); err != nil {
				break
			}
			if time.Since(since) > time.Hour {
				t.Fatal("the connection is there after an hour")
			}
		}
		if took := time.Since(since); took < wire.ClientWriteTimeout || took > wire.ClientWriteTimeout+5*time.Second {
			t.Errorf("given up after %v, want %v", took, wire.ClientWriteTimeout)
		}
		slow.send(1, &amqp.BasicConsume{Queue: "q", NoAck: true})
		got := 0
		for got < len(body) {
			time.Sleep(time.Second)
			n, err := slow.nc.Read(make([]byte, 1000))
			if err != nil {
				t.Fatalf("after %d bytes: %v", got, err)
			}
			got += n
			if _, err := slow.nc.Write(amqp.AppendHeartbeat(nil)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// scaled returns the small size of a test, or the large one if AMQPD_LONG is set (make delayed).
func scaled(small, long int) int {
	if os.Getenv("AMQPD_LONG") != "" {
		return long
	}
	return small
}

// classic declares and returns a transient queue in the virtual host "/".
func (b *Broker) classic(t testing.TB, name string, args amqp.Table) *localQueue {
	t.Helper()
	err := b.Apply(meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: name, Kind: "classic", Home: b.initial.NodeName, Arguments: args}})
	if err != nil {
		t.Fatal(err)
	}
	return b.queue("/", name)
}

// plainHeader returns the content header of a message of size bytes without properties.
func plainHeader(size int) []byte {
	h := make([]byte, 14)
	h[1], h[10], h[11] = 60, byte(size>>8), byte(size)
	return h
}

// put publishes a 100-byte message to q through the default exchange.
func (t *batch) put(q *localQueue, ttl int64) {
	env, _ := amqp.AppendEnvelope(nil, "", q.name)
	t.add(&batchMessage{env: env, header: plainHeader(100), body: make([]byte, 100), ttl: ttl}, []*queueRef{q.queueRef})
	if t.full() {
		t.flush()
	}
}

// watchPeaks polls until done returns true, and returns the peak number of goroutines and heap bytes.
func watchPeaks(t *testing.T, done func() bool) (goroutines int, bytes uint64) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		goroutines, bytes = max(goroutines, runtime.NumGoroutine()), max(bytes, m.HeapInuse+m.StackInuse)
		if done() {
			return goroutines, bytes
		}
		if time.Now().After(deadline) {
			t.Fatal("it takes more than a minute")
		}
		time.Sleep(2 * time.Millisecond)
	}
}

// Queues whose messages expire together do not need a goroutine each.
func TestManyQueuesExpireAtOnce(t *testing.T) {
	const ttl = 3000
	b := open(t, Options{})
	queues := make([]*localQueue, scaled(2000, 50_000))
	for i := range queues {
		queues[i] = b.classic(t, fmt.Sprint("q", i), nil)
	}
	w := newBatch(b)
	w.tick()
	at := w.now + ttl
	for _, q := range queues {
		w.put(q, max(at-b.clock(), 1))
	}
	w.end()
	before := runtime.NumGoroutine()
	left := len(queues)
	goroutines, bytes := watchPeaks(t, func() bool {
		for left > 0 {
			if ready, _ := queues[left-1].counters(); ready > 0 {
				return false
			}
			left--
		}
		return true
	})
	t.Logf("%d queues: %d ms late, %d goroutines more, %d MB", len(queues), b.clock()-at, goroutines-before, bytes>>20)
	if goroutines-before > 100 {
		t.Errorf("%d goroutines more", goroutines-before)
	}
}

// Messages of one queue with different expiry times do not need a timer each.
func TestManyMessagesExpireOneByOne(t *testing.T) {
	b := open(t, Options{})
	q := b.classic(t, "q", nil)
	n := scaled(20_000, 1_000_000)
	w := newBatch(b)
	w.tick()
	start := w.now
	for i := range n {
		w.put(q, max(500+int64(i)*4000/int64(n)+start-w.now, 1))
	}
	w.end()
	var early, late int
	_, bytes := watchPeaks(t, func() bool {
		ready, _ := q.counters()
		due := max(int(float64(b.clock()-start-500)/4000*float64(n)), 0)
		gone := n - ready
		late = max(late, min(due, n)-gone)
		early = max(early, gone-due-n/4000-1)
		return ready == 0
	})
	t.Logf("%d messages: at most %d too late (%d ms), %d too early, %d MB", n, late, late*4000/n, early, bytes>>20)
	if early > n/100 {
		t.Errorf("%d were gone before their time", early)
	}
}
