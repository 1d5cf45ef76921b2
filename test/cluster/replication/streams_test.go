package replication

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// streamLoad is the clients of one stream: a named producer, a reader on each node, and a group of two.
// Message n has the body n and must be at offset n, so every lost, repeated or replaced message shows.
type streamLoad struct {
	t    *testing.T
	load *load
	name string

	confirmed atomic.Int64    // number of messages
	read      [3]atomic.Int64 // each reader's next offset
	members   atomic.Int64    // subscriptions to the group so far

	mu        sync.Mutex
	processed int64  // guarded by mu: the group has had all offsets below this one
	turns     []turn // guarded by mu
}

// turn is a run of deliveries to one member of the group.
type turn struct {
	member int64
	began  time.Time
}

// streamPause is the producer's pause after each burst.
const streamPause = 50 * time.Millisecond

// startStreams starts the load on one stream for each node. The returned function stops it, and checks that
// every reader and each group has had all confirmed messages.
func (s *scenario) startStreams() (stop func()) {
	producing, stopProducers := context.WithCancel(s.t.Context())
	reading, stopReaders := context.WithCancel(s.t.Context())
	var producers, readers sync.WaitGroup
	for i, n := range s.load.nodes {
		l := &streamLoad{t: s.t, load: s.load, name: fmt.Sprint("stream.", i)}
		s.streams = append(s.streams, l)
		s.ask(http.MethodPut, "/api/queues/%2F/"+l.name, fmt.Sprintf(`{"durable":true,"node":%q,"arguments":
			{"x-queue-type":"stream","x-max-length-bytes":16000000,"x-stream-max-segment-size-bytes":200000}}`, n.Name()))
		producers.Go(func() { l.reconnect(producing, l.produce) })
		for j := range l.read {
			readers.Go(func() { l.readOn(reading, j) })
		}
		for range 2 {
			readers.Go(func() { l.reconnect(reading, l.member) })
		}
	}
	return func() {
		defer readers.Wait()
		defer stopReaders()
		stopProducers()
		producers.Wait()
		for _, l := range s.streams {
			// On a busy machine the group, with its prefetch of one, is far behind. Only a standstill is a failure.
			for state, since := "", time.Now(); !l.complete() && !s.t.Failed(); time.Sleep(50 * time.Millisecond) {
				if now := l.String(); now != state {
					state, since = now, time.Now()
				} else if time.Since(since) > timeout {
					s.t.Errorf("%s lacks confirmed messages", l.name)
				}
			}
			s.t.Log(l)
		}
	}
}

func (l *streamLoad) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprintf("%s: %d confirmed; the readers have %d, %d and %d, and the group %d after %d turns",
		l.name, l.confirmed.Load(), l.read[0].Load(), l.read[1].Load(), l.read[2].Load(), l.processed, len(l.turns))
}

func (l *streamLoad) groupOffset() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.processed
}

func (l *streamLoad) complete() bool {
	return min(l.read[0].Load(), l.read[1].Load(), l.read[2].Load(), l.groupOffset()) >= l.confirmed.Load()
}

// awaitStreams waits until each stream has confirmed another message, and its group has had another.
func (s *scenario) awaitStreams() {
	s.t.Helper()
	for _, l := range s.streams {
		confirmed, processed := l.confirmed.Load(), l.groupOffset()
		must.Eventually(s.t, "the producer and the group recover: "+l.String(), func() bool {
			return l.confirmed.Load() > confirmed && l.groupOffset() > processed || s.t.Failed()
		})
	}
}

// awaitStreamInSync waits until all three replicas of a stream are in sync.
func (s *scenario) awaitStreamInSync(name string) {
	s.t.Helper()
	must.Eventually(s.t, name+" has its replicas in sync", func() bool {
		text, _ := request(s.t, s.Nodes[s.leaderOf(name)], http.MethodGet, "/api/queues/%2F/"+name+"?columns=copies", "", 2*time.Second)
		return bytes.Count(text, []byte(`"in_sync":true`)) == 3
	})
}

// reconnect runs a client on one random node after another.
func (l *streamLoad) reconnect(ctx context.Context, client func(context.Context, *amqp.Channel)) {
	for c := l.load.dial(ctx); c != nil; c = l.load.dial(ctx) {
		serve(ctx, c, client)
	}
}

// serve runs a client on a connection, closes that, and pauses before the next attempt.
func serve(ctx context.Context, c *amqp.Connection, client func(context.Context, *amqp.Channel)) {
	if ch, err := c.Channel(); err == nil {
		client(ctx, ch)
	}
	_ = c.CloseDeadline(time.Now().Add(time.Second))
	time.Sleep(50 * time.Millisecond)
}

// produce publishes from the first unconfirmed message on, until one is not confirmed.
func (l *streamLoad) produce(ctx context.Context, ch *amqp.Channel) {
	if ch.Confirm(false) != nil {
		return
	}
	answers := ch.NotifyPublish(make(chan amqp.Confirmation, window))
	for next := l.confirmed.Load(); ctx.Err() == nil; next++ {
		for next-l.confirmed.Load() >= window || len(answers) > 0 {
			if a, ok := receive(answers); !ok || !a.Ack {
				return
			}
			l.confirmed.Add(1)
		}
		m := amqp.Publishing{Body: strconv.AppendInt(nil, next, 10), Headers: amqp.Table{"x-stream-producer": "p", "x-stream-sequence": next}}
		if ch.PublishWithContext(ctx, "", l.name, false, false, m) != nil {
			return
		}
		if next%burst == 0 {
			time.Sleep(streamPause)
		}
	}
}

// consume calls got with the offset of each delivery, and acknowledges it, until the subscription ends.
func (l *streamLoad) consume(ctx context.Context, ch *amqp.Channel, prefetch int, arguments amqp.Table, got func(offset int64)) {
	if ch.Qos(prefetch, 0, false) != nil {
		return
	}
	deliveries, err := ch.Consume(l.name, "", false, false, false, false, arguments)
	for ok := err == nil; ok && !l.t.Failed(); {
		var d amqp.Delivery
		select {
		case d, ok = <-deliveries:
		case <-ctx.Done():
			return
		}
		if offset, _ := d.Headers["x-stream-offset"].(int64); ok {
			if string(d.Body) != strconv.FormatInt(offset, 10) {
				l.t.Errorf("%s has message %s at offset %d", l.name, d.Body, offset)
			}
			got(offset)
			ok = d.Ack(false) == nil
		}
	}
}

// readOn reads the whole stream through one node.
func (l *streamLoad) readOn(ctx context.Context, node int) {
	next := &l.read[node]
	for address, _ := l.load.nodes[node].Addresses(); ctx.Err() == nil; {
		c, err := connect(address)
		if err != nil {
			time.Sleep(50 * time.Millisecond) // poll until the node is back
			continue
		}
		serve(ctx, c, func(ctx context.Context, ch *amqp.Channel) {
			l.consume(ctx, ch, 200, amqp.Table{"x-stream-offset": next.Load()}, func(offset int64) {
				if want := next.Swap(offset + 1); offset != want {
					l.t.Errorf("%s: the reader on n%d got offset %d in place of %d", l.name, node+1, offset, want)
				}
			})
		})
	}
}

// member is a member of the group. With a prefetch of one, each delivery was sent after the previous one was
// received, so it proves that the member was active at some moment in between.
func (l *streamLoad) member(ctx context.Context, ch *amqp.Channel) {
	id, previous := l.members.Add(1), time.Now()
	l.consume(ctx, ch, 1, amqp.Table{"x-stream-group": "g", "x-stream-offset": "first"}, func(offset int64) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if offset > l.processed {
			l.t.Errorf("%s: the group skipped from offset %d to %d", l.name, l.processed, offset)
		}
		now := time.Now()
		l.processed = max(l.processed, offset+1)
		l.active(id, previous, now)
		previous = now
	})
}

// active records that a member was active at some moment in the given time. A turn returns to a member only
// after its node has been fenced, so two members that keep alternating are active together. REQUIRES mu.
func (l *streamLoad) active(member int64, from, to time.Time) {
	switch n := len(l.turns); {
	case n > 0 && l.turns[n-1].member == member:
	case n > 0 && from.Before(l.turns[n-1].began): // it may have been sent before the other's turn began
	default:
		l.turns = append(l.turns, turn{member, to})
		if t := l.turns[max(n-3, 0):]; len(t) == 4 && t[0].member == t[2].member && t[1].member == member && to.Sub(t[1].began) < time.Second {
			l.t.Errorf("%s: members %d and %d of the group are active together", l.name, t[0].member, member)
		}
	}
}
