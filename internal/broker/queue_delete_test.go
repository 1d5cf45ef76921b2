package broker

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// A conditional delete is atomic: no publish is confirmed and no consumer is accepted on a queue that
// is then deleted for being empty or unused.
func TestDeleteIf_IsOneStep(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	agent, err := b.As(Actor{User: "guest", Via: "http"}, "/")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		name              string
		ifUnused, ifEmpty bool
		spoil             func() (took bool)
	}{
		{"if-empty", false, true, func() bool {
			p, err := agent.Publish(Message{RoutingKey: "q", Body: []byte("m")})
			return err == nil && p.Routed
		}},
		{"if-unused", true, false, func() (took bool) {
			_ = agent.withChannel(func(ch *channel) error {
				q, err := ch.queue(amqp.MethodBasicConsume, "q")
				if err != nil {
					return err
				}
				ch.c.nc, _ = net.Pipe()
				took = ch.subscribe(q.here(), &amqp.BasicConsume{ConsumerTag: "c", NoWait: true}, 0) == nil
				return nil
			})
			return took
		}},
	} {
		spoiled := 0
		for i := range 300 {
			if _, err := agent.DeclareQueue(amqp.QueueDeclare{Queue: "q"}); err != nil {
				t.Fatal(err)
			}
			var took bool
			var refused error
			start := make(chan struct{})
			var both sync.WaitGroup
			sides := []func(){
				func() { <-start; took = row.spoil() },
				func() { <-start; refused = agent.DeleteQueue("q", row.ifUnused, row.ifEmpty) },
			}
			both.Go(sides[i%2])
			both.Go(sides[1-i%2])
			close(start)
			both.Wait()
			if took && refused == nil {
				t.Fatalf("%s: the queue took it, and was deleted all the same", row.name)
			}
			if took {
				spoiled++
			}
			if err := agent.DeleteQueue("q", false, false); err != nil {
				t.Fatal(err)
			}
		}
		t.Logf("%s: %d of 300 came first", row.name, spoiled)
	}
}

// A queue whose delete fails continues unchanged.
func TestDeletionThatFails_LeavesTheQueueAlive(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	q := b.classic(t, "q", amqp.Table{{Key: "x-expires", Value: amqp.Long(60_000)}})
	h := hold(b)
	defer func() { b.definitions.agreement = h.agreement }()
	w := b.acquire()
	w.now += 61_000
	q.tick(w)
	if len(w.idle) != 1 {
		t.Fatalf("%d queues expired, want one", len(w.idle))
	}
	w.idle = w.idle[:0]
	b.expired.list = []*localQueue{q}
	go func() {
		<-h.asked
		h.verdict <- errRefused
	}()
	b.deleteExpired(w)
	if q.gone || q.deleteScheduled || q.armed != w.now+deleteRetry {
		t.Errorf("gone %t, dying %t, next look at %d, want %d", q.gone, q.deleteScheduled, q.armed, w.now+deleteRetry)
	}
	w.put(q, -1)
	b.release(w)
	if ready, _ := q.counters(); ready != 1 {
		t.Errorf("%d messages ready, want 1", ready)
	}
}

// A queue that is used between its expiry and its deletion is kept.
func TestExpiredQueue_IsLookedAtAgain(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	q := b.classic(t, "q", amqp.Table{{Key: "x-expires", Value: amqp.Long(60_000)}})
	w := b.acquire()
	w.now += 61_000
	q.tick(w)
	if len(w.idle) != 1 {
		t.Fatalf("%d queues expired, want one", len(w.idle))
	}
	q.declared(w)
	w.idle = w.idle[:0]
	b.expired.list = []*localQueue{q}
	b.deleteExpired(w)
	b.release(w)
	if b.queue("/", "q") == nil {
		t.Fatal("it was deleted although it had been declared again")
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.deleteScheduled || q.armed == 0 {
		t.Errorf("dying %t, armed %d: it will never expire", q.deleteScheduled, q.armed)
	}
}

// Deleting an exchange with if-unused is atomic with respect to new bindings.
func TestExchangeDeleteIfUnused_IsOneStep(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	agent, err := b.As(Actor{User: "guest", Via: "http"}, "/")
	if err != nil {
		t.Fatal(err)
	}
	b.classic(t, "q", nil)
	for range 200 {
		if _, err := agent.DeclareExchange(amqp.ExchangeDeclare{Exchange: "x", Type: "fanout"}); err != nil {
			t.Fatal(err)
		}
		var bound, deleted error
		var both sync.WaitGroup
		both.Go(func() {
			bound = agent.Bind(meta.Binding{Source: "x", Destination: "q", DestinationType: "queue"})
		})
		both.Go(func() { deleted = agent.DeleteExchange("x", true) })
		both.Wait()
		if (bound == nil) == (deleted == nil) {
			t.Fatalf("bound: %v, deleted: %v", bound, deleted)
		}
		if err := agent.DeleteExchange("x", false); err != nil {
			t.Fatal(err)
		}
	}
}

// Durable queues that expire together share disk syncs, and their store references are released
// immediately.
func TestManyQueuesAreDeletedAtOnce(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, _ *client) {
		n := scaled(2000, 10_000)
		var batch meta.Batch
		for i := range n {
			batch.Commands = append(batch.Commands, meta.PutQueue{Queue: meta.Queue{
				Vhost: "/", Name: fmt.Sprint("q", i), Kind: "classic", Durable: true, Home: b.initial.NodeName,
				Arguments: amqp.Table{{Key: "x-expires", Value: amqp.Long(10_000)}},
			}})
		}
		put(t, b, batch)
		w := b.acquire()
		for i := range n {
			w.put(b.queue("/", fmt.Sprint("q", i)), -1)
		}
		b.release(w)
		before := b.store.Stats().Syncs
		eventually(t, "they are deleted", func() bool { return b.state.View().QueueCount("/") == 0 })
		syncs := b.store.Stats().Syncs - before
		if t.Logf("%d queues: %d syncs", n, syncs); syncs > uint64(n)/10 {
			t.Errorf("%d syncs for %d queues", syncs, n)
		}
		eventually(t, "nothing is held", func() bool { return b.store.Stats().References == 0 })
	})
}

func TestAutomaticDelete_IsCountedAndLogged(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	timed(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "asked", nil)
		k.durable(1, "expiring", amqp.Table{{Key: "x-expires", Value: amqp.Long(5000)}})
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "own", Exclusive: true})
		for _, name := range []string{"asked", "expiring", "expiring", "own"} {
			k.publish(1, "", name, persistent, "m")
		}
		call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "asked", IfUnused: true})
		k.bye()
		time.Sleep(time.Minute)
		synctest.Wait()
		got := dropped(b)
		if !maps.Equal(got, map[string]uint64{"queue_expired": 2, "owner_closed": 1}) {
			t.Errorf("counted %v", got)
		}
	})
	if text := log.String(); strings.Count(text, "deleted automatically") != 1 || !strings.Contains(text, "queue=expiring reason=queue_expired messages=2") {
		t.Errorf("the log has:\n%s", text)
	}
}
