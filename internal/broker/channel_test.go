package broker

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// Every error of package meta maps to an error for the client.
func TestDefinitionsError_EveryReason(t *testing.T) {
	t.Parallel()
	object := meta.Error{Kind: "queue", Vhost: "v", Name: "q", Limit: 5}
	for _, why := range meta.Reasons() {
		want := map[error]string{
			meta.ErrNotFound: "404 NOT_FOUND - no queue 'q' in vhost 'v'",
			meta.ErrExists:   "406 PRECONDITION_FAILED - queue 'q' in vhost 'v' already exists",
			meta.ErrInUse:    "406 PRECONDITION_FAILED - queue 'q' in vhost 'v' in use",
			meta.ErrReserved: "403 ACCESS_REFUSED - operation not permitted on queue 'q' in vhost 'v'",
			meta.ErrLimit:    "406 PRECONDITION_FAILED - cannot declare queue 'q': queue limit in vhost 'v' (5) is reached",
			meta.ErrChanged:  "406 PRECONDITION_FAILED - queue 'q' in vhost 'v' was changed concurrently",
			meta.ErrInvalid:  "406 PRECONDITION_FAILED - queue 'q' in vhost 'v': invalid command",
			meta.ErrDecode:   "", // only for stored or replicated data, never from a client
		}[why]
		e := object
		e.Err = why
		var got *amqp.Error
		if err := refuse.Definitions(amqp.MethodQueueDeclare, &meta.BatchError{Err: &e}); !errors.As(err, &got) {
			if want != "" {
				t.Errorf("%v: %v is no answer", why, err)
			}
		} else if got.Error() != want || got.Hard {
			t.Errorf("%v: %v (hard: %t), want %s", why, got, got.Hard, want)
		}
	}
	gone := refuse.Definitions(amqp.MethodQueueDeclare, &meta.Error{Err: meta.ErrNotFound, Kind: "vhost", Name: "v"})
	if got := gone.Error(); got != "320 CONNECTION_FORCED - vhost 'v' is deleted" {
		t.Errorf("a virtual host that is not there: %s", got)
	}
}

// Clients that change the same objects concurrently get only replies that are also possible without a
// race.
func TestClientsThatRace(t *testing.T) {
	t.Parallel()
	b := open(t, Options{Sync: store.SyncOS})
	put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "v"}})
	everything := meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "v", Configure: ".*", Write: ".*", Read: ".*"}}
	put(t, b, everything)
	var clients, operator sync.WaitGroup
	done := make(chan struct{})
	operator.Go(func() { // creates and deletes the virtual host and its limit
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			if i%200 == 0 {
				_ = b.Apply(meta.DeleteVhost{Name: "v"})
				_ = b.Apply(meta.Batch{Commands: []meta.Command{meta.PutVhost{Vhost: meta.Vhost{Name: "v"}}, everything}})
			}
			_ = b.Apply(meta.PutVhostLimit{Vhost: "v", Limit: meta.Limit{Name: meta.MaxQueues, Value: int64(i % 3)}})
		}
	})
	for i := range 4 {
		clients.Go(func() {
			r := &racer{t: t, b: b, random: rand.New(rand.NewPCG(1, uint64(i))), seen: map[string]int{}}
			for range scaled(200, 20_000) {
				r.step()
			}
			t.Log(r.seen)
		})
	}
	clients.Wait()
	close(done)
	operator.Wait()
}

// racer is a client that runs random methods.
type racer struct {
	t      *testing.T
	b      *Broker
	k      *client // nil while disconnected
	random *rand.Rand
	seen   map[string]int
}

// expected lists the prefixes of the errors that a racer may get.
var expected = []string{
	"320 CONNECTION_FORCED - vhost 'v' is deleted",
	"404 NOT_FOUND - no queue 'q", "404 NOT_FOUND - no exchange 'x",
	"406 PRECONDITION_FAILED - cannot declare queue 'q", "406 PRECONDITION_FAILED - exchange 'x",
	"406 PRECONDITION_FAILED - inequivalent arg 'type' for exchange 'x",
	"530 NOT_ALLOWED - vhost v not found", "530 NOT_ALLOWED - access to vhost 'v' refused for user 'guest'",
}

func (r *racer) step() {
	if r.k == nil {
		r.k = pipe(r.t, r.b)
		r.k.tune("guest", "guest")
		r.k.send(0, &amqp.ConnectionOpen{VirtualHost: "v"})
		if !r.answered() {
			return
		}
		r.k.send(1, &amqp.ChannelOpen{})
		if !r.answered() {
			return
		}
	}
	queue, exchange := fmt.Sprint("q", r.random.IntN(3)), fmt.Sprint("x", r.random.IntN(2))
	kind := []string{"fanout", "topic"}[r.random.IntN(2)]
	r.k.send(1, []protocol.Method{
		&amqp.QueueDeclare{Queue: queue},
		&amqp.QueueDelete{Queue: queue},
		&amqp.ExchangeDeclare{Exchange: exchange, Type: kind},
		&amqp.ExchangeDelete{Exchange: exchange, IfUnused: r.random.IntN(2) == 0},
		&amqp.QueueBind{Queue: queue, Exchange: exchange},
		&amqp.QueueUnbind{Queue: queue, Exchange: exchange},
		&amqp.ExchangeBind{Destination: "x0", Source: "x1"},
	}[r.random.IntN(7)])
	r.answered()
}

// answered reads a reply and reports whether the channel stayed open. It reopens a closed channel.
func (r *racer) answered() bool {
	_, m := r.k.method()
	said := ""
	switch m := m.(type) {
	case *amqp.ChannelClose:
		said = fmt.Sprint(m.ReplyCode, " ", m.ReplyText)
		r.k.send(1, &amqp.ChannelCloseOk{}, &amqp.ChannelOpen{})
		if r.answered() {
			defer r.note(said)
		}
		return false
	case *amqp.ConnectionClose:
		said = fmt.Sprint(m.ReplyCode, " ", m.ReplyText)
		_ = r.k.nc.Close()
		r.k = nil
	default:
		r.seen["ok"]++
		return true
	}
	r.note(said)
	return false
}

func (r *racer) note(said string) {
	for _, begin := range expected {
		if strings.HasPrefix(said, begin) {
			r.seen[begin]++
			return
		}
	}
	r.t.Errorf("answered %s", said)
}

// An import skips objects that others declare concurrently, as it skips existing ones.
func TestImportsThatRace(t *testing.T) {
	t.Parallel()
	b := open(t, Options{Sync: store.SyncOS})
	var queues, bindings []string
	for i := range 50 {
		queues = append(queues, fmt.Sprintf(`{"name":"q%d","vhost":"/","durable":true,"auto_delete":false,"arguments":{}}`, i))
		bindings = append(bindings, fmt.Sprintf(`{"source":"amq.direct","vhost":"/","destination":"q%d","destination_type":"queue","routing_key":"","arguments":{}}`, i))
	}
	file := fmt.Sprintf(`{"queues":[%s],"bindings":[%s]}`, strings.Join(queues, ","), strings.Join(bindings, ","))
	for range 20 {
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if err := b.Import(Actor{User: "guest"}, strings.NewReader(file), ImportOptions{}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Go(func() {
			for i := range 50 {
				_ = b.Apply(meta.DeleteQueue{Vhost: "/", Name: fmt.Sprint("q", i)})
			}
		})
		all.Wait()
	}
}
