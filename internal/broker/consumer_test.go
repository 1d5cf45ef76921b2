package broker

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
)

// A delivery to a socket that is already closed is requeued when the connection ends.
func TestDeliveryToAClosedSocketIsRequeued(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	deaf := dial(t, b).guest()
	deaf.durable(1, "q", nil)
	deaf.consume(1, "q", false)
	c := b.theOnly(t)
	c.out.Close() // as hangUp does before the reader notices
	k := dial(t, b).guest()
	k.confirms(1)
	k.publish(1, "", "q", nil, "m")
	want[amqp.BasicAck](k, 1)
	_ = deaf.nc.Close()
	if d := k.awaitGet(1, "q"); d.body != "m" {
		t.Errorf("got %q", d.body)
	}
}

// A consumer that does not read gets no more than its output can hold, however many messages are
// ready.
func TestBacklogDoesNotFloodAConsumer(t *testing.T) {
	t.Parallel()
	for _, size := range []int{10, 1 << 10, 1 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			b := open(t, Options{})
			k := dial(t, b).guest()
			k.durable(1, "q", nil)
			const outputs = 4 // number of outputs that the messages would fill
			messages := bytes.Repeat(publishing(1, "", "q", false, nil, strings.Repeat("b", size)), outputs)
			writes := wire.OutputHigh / max(size, 100)
			for range writes {
				k.write(messages)
			}
			n := outputs * writes
			call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
			slow := dial(t, b).guest()
			slow.send(1, &amqp.BasicConsume{Queue: "q", NoAck: true, NoWait: true})
			q := b.queue("/", "q")
			eventually(t, "a delivery", func() bool { ready, _ := q.counters(); return ready < n })
			limit := int64(2*wire.OutputHigh + 2*size)
			for c := range connections(b) {
				if got := c.out.Size(); got > limit {
					t.Errorf("%d bytes wait for one socket, want at most %d", got, limit)
				}
			}
			for i := range n {
				if d := slow.deliver(1); len(d.body) != size {
					t.Fatalf("message %d of %d: %d bytes", i, n, len(d.body))
				}
			}
		})
	}
}

// connections lists the connections there are.
func connections(b *Broker) map[*conn]struct{} {
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	all := make(map[*conn]struct{})
	for c := range b.registry.conns {
		all[c] = struct{}{}
	}
	return all
}

// Deleting a consumer's queue does not affect a new channel that reuses the old channel's number.
func TestCancelledConsumer_OfAnEarlierChannel(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q"})
	k.consume(1, "q", false)
	c := b.theOnly(t)
	c.out.Mu.Lock()
	old := c.lists.consumers[0]
	c.out.Mu.Unlock()
	call[amqp.ChannelCloseOk](k, 1, &amqp.ChannelClose{ReplyCode: 200})
	k.channel(1)
	w := b.acquire()
	old.cancelled(w)
	b.release(w)
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
}

// x-expires counts from the end of the last consumer's connection, however long that was idle before.
func TestLeave_AfterALongSilence(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Arguments: amqp.Table{{Key: "x-expires", Value: amqp.Int32(60_000)}}})
		k.consume(1, "q", false)
		time.Sleep(time.Hour)
		_ = k.nc.Close()
		time.Sleep(59 * time.Second)
		if b.queue("/", "q") == nil {
			t.Fatal("it is gone before its time")
		}
		time.Sleep(2 * time.Second)
		if b.queue("/", "q") != nil {
			t.Error("it is still there")
		}
	})
}

// Only deliveries that were written to the socket are flagged as redelivered.
func TestLeave_WhatWasNotSentIsNotFlagged(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"classic", "quorum"} {
		t.Run(kind, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				const n, size = 100, wire.OutputChunk
				k.guest()
				k.durable(1, "q", amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr(kind)}})
				for i := range n {
					k.publish(1, "", "q", nil, fmt.Sprintf("%04d", i)+strings.Repeat("b", size))
				}
				slow := pipe(t, b)
				slow.timeout = 0
				slow.guest()
				slow.send(1, &amqp.BasicConsume{Queue: "q", NoWait: true})
				slow.deliver(1)
				synctest.Wait()
				ready, _ := b.queue("/", "q").counters()
				_ = slow.nc.Close()
				synctest.Wait()
				given, marked := n-ready, 0
				for i := range n {
					d, ok := k.get(1, "q", true)
					if !ok || d.body[:4] != fmt.Sprintf("%04d", i) {
						t.Fatalf("message %d: %t, %.4s", i, ok, d.body)
					}
					if d.Redelivered {
						marked++
					}
				}
				if given < 10 || marked < 1 || marked > 3 {
					t.Errorf("%d were given to a consumer that read one, and %d are marked", given, marked)
				}
			})
		})
	}
}

// Unflagged messages keep their order. So an unsent message is flagged too if another consumer has
// received later ones.
func TestLeave_WhatWasOvertakenIsFlagged(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		k.durable(1, "q", nil)
		gone := pipe(t, b)
		gone.timeout = 0
		gone.guest()
		call[amqp.BasicQosOk](gone, 1, &amqp.BasicQos{PrefetchCount: 1})
		gone.consume(1, "q", false)
		k.publish(1, "", "q", persistent, "0")
		synctest.Wait() // it is on its way to the client that does not read
		k.consume(1, "q", false)
		k.publish(1, "", "q", persistent, "1")
		if d := k.deliver(1); d.body != "1" || d.Redelivered {
			t.Errorf("got %q, redelivered %t", d.body, d.Redelivered)
		}
		_ = gone.nc.Close()
		if d := k.deliver(1); d.body != "0" || !d.Redelivered {
			t.Errorf("got %q behind that, redelivered %t", d.body, d.Redelivered)
		}
	})
}

// BenchmarkLeave closes a connection whose consumers share one queue or have one each.
func BenchmarkLeave(b *testing.B) {
	for _, row := range []struct {
		name string
		args amqp.QueueDeclare
		one  bool
	}{
		{name: "one queue", one: true},
		{name: "queues"},
		{name: "auto-delete", args: amqp.QueueDeclare{AutoDelete: true}},
		{name: "exclusive", args: amqp.QueueDeclare{Exclusive: true}},
	} {
		for _, n := range []int{1000, 10_000} {
			b.Run(fmt.Sprint(row.name, "/", n), func(b *testing.B) {
				r := newRig(b, Options{})
				for b.Loop() {
					b.StopTimer()
					ch := r.c.channels[1].id
					for i := range n {
						row.args.Queue = fmt.Sprint("q", i)
						if row.one {
							row.args.Queue = "q"
						}
						r.do(b, row.args.Append(nil, ch))
						r.do(b, amqp.BasicConsume{Queue: row.args.Queue, ConsumerTag: fmt.Sprint("c", i)}.Append(nil, ch))
						r.do(b, publishing(ch, "", row.args.Queue, false, nil, "m"))
					}
					b.StartTimer()
					r.c.release()
					b.StopTimer()
					r.c.life.ending.Store(false)
					r.do(b, amqp.ChannelOpen{}.Append(nil, 1))
					b.StartTimer()
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/consumer")
			})
		}
	}
}
