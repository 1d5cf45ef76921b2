package migrate

import (
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/migrate/mover"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// migration is a source, a target, and the number of queues and messages to move.
type migration struct {
	t           *testing.T
	from, api   string // the source's URLs
	data        string // the target's data directory
	target      *node.Node
	queues, all int
}

func (w *migration) name(i int) string { return fmt.Sprintf("migrated-%d", i) }

// message returns message j of queue i.
func (w *migration) message(i, j int) amqp.Publishing {
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%d/%d", i, j), UserId: "guest"}
	switch i % 4 {
	case 0: // identical messages, which can only be counted
		m.Body = []byte("the same")
	case 1:
		m.Headers = amqp.Table{"CC": []any{w.name(0)}, "n": int64(j)}
		m.MessageId, m.CorrelationId, m.ReplyTo, m.Type, m.AppId = "id", "correlation", "reply", "type", "app"
	case 2:
		m.ContentType, m.ContentEncoding = "text/plain", "none"
		m.Timestamp = time.Unix(1_700_000_000+int64(j), 0)
	}
	return m
}

// fill publishes all messages to the source through a direct exchange, with one routing key per queue.
// The CC header matches no binding there, but would match a queue on the default exchange.
func (w *migration) fill() {
	conn, err := amqp.Dial(w.from)
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = ch.ExchangeDeclare("migrated", "direct", true, false, false, false, nil)
	}
	for i := 0; i < w.queues && err == nil; i++ {
		if _, err = ch.QueueDelete(w.name(i), false, false, false); err == nil {
			_, err = ch.QueueDeclare(w.name(i), true, false, false, false, nil)
		}
		if err == nil {
			err = ch.QueueBind(w.name(i), "key of "+w.name(i), "migrated", false, nil)
		}
	}
	if err == nil {
		err = ch.Confirm(false)
	}
	var last *amqp.DeferredConfirmation
	for i := 0; i < w.queues; i++ {
		for j := 0; j < w.all/w.queues && err == nil; j++ {
			last, err = ch.PublishWithDeferredConfirm("migrated", "key of "+w.name(i), false, false, w.message(i, j))
		}
	}
	if err != nil || !last.Wait() {
		w.t.Fatal(err)
	}
}

// start starts amqpd migrate.
func (w *migration) start() (*exec.Cmd, *strings.Builder) {
	w.t.Helper()
	c := amqpd.Command("migrate", "--from", w.from, "--from-http", w.api, "--data-dir", w.data)
	var out strings.Builder
	c.Stdout, c.Stderr = &out, &out
	if err := c.Start(); err != nil {
		w.t.Fatal(err)
	}
	return c, &out
}

// arrived returns the number of messages on the target.
func (w *migration) arrived() (n int) {
	ch := w.target.Channel()
	defer ch.Close()
	for i := range w.queues {
		q, err := ch.QueueDeclarePassive(w.name(i), false, false, false, false, nil)
		if err != nil {
			return n // the queue does not exist yet, and the error closed the channel
		}
		n += q.Messages
	}
	return n
}

func TestMigrate_KilledAndResumed(t *testing.T) {
	w := &migration{t: t, from: os.Getenv("MIGRATE_FROM"), api: os.Getenv("MIGRATE_FROM_HTTP"), data: t.TempDir(),
		queues: int(node.Setting(t, "MIGRATE_QUEUES", 8)), all: int(node.Setting(t, "MIGRATE_MESSAGES", 40_000))}
	if w.from == "" {
		source := amqpd.Start(t, "--sync", "os")
		w.from, w.api = "amqp://guest:guest@"+source.Addr, "http://guest:guest@"+source.HTTP
	}
	w.target = amqpd.StartAt(t, w.data, "--sync", "os")
	w.fill()
	for _, part := range []int{5, 2} {
		c, out := w.start()
		for began := time.Now(); w.arrived() < w.all/part; time.Sleep(time.Millisecond) {
			if time.Since(began) > 4*node.Patience {
				t.Fatalf("a part does not arrive: %s", out)
			}
		}
		_ = c.Process.Kill()
		_ = c.Wait()
		t.Logf("killed with %d of %d messages on the target", w.arrived(), w.all)
	}
	c, out := w.start()
	if err := c.Wait(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("%s", out)
	for i := range w.queues {
		w.check(i)
	}
}

// check takes a queue's messages from the target and compares each with what was published.
func (w *migration) check(i int) {
	w.t.Helper()
	ch := w.target.Channel()
	defer ch.Close()
	q, err := ch.QueueDeclarePassive(w.name(i), false, false, false, false, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	if want := w.all / w.queues; q.Messages != want {
		w.t.Errorf("%s has %d messages, and should have %d", w.name(i), q.Messages, want)
	}
	got, err := ch.Consume(w.name(i), "", true, false, false, false, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	for j := range q.Messages {
		d := <-got
		was := amqp.Publishing{
			Headers: d.Headers, ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode, Priority: d.Priority,
			CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Expiration: d.Expiration, MessageId: d.MessageId, Timestamp: d.Timestamp,
			Type: d.Type, UserId: d.UserId, AppId: d.AppId, Body: d.Body,
		}
		if want := w.message(i, j); !reflect.DeepEqual(was, want) || d.Exchange != "migrated" || d.RoutingKey != "key of "+w.name(i) {
			w.t.Fatalf("%s, number %d: from %q by %q:\n%+v\nwanted\n%+v", w.name(i), j, d.Exchange, d.RoutingKey, was, want)
		}
	}
}

// Messages published during a move are moved too, if the source delivers them.
func TestMigrate_MessagesPublishedDuringTheMove(t *testing.T) {
	source, target := amqpd.Start(t, "--sync", "os"), amqpd.Start(t, "--sync", "os")
	from, to := source.Channel(), target.Channel()
	for _, ch := range []*amqp.Channel{from, to} {
		if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := from.Confirm(false); err != nil {
		t.Fatal(err)
	}
	publish := func() {
		for range 10 {
			if c, err := from.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}); err != nil || !c.Wait() {
				t.Error("the source has not taken a message", err)
			}
		}
	}
	publish()
	moved := 0
	m := mover.Mover{Source: "amqp://guest:guest@" + source.Addr, Target: "amqp://guest:guest@" + target.Addr, Moved: func(n int) {
		if moved += n; moved == 10 {
			publish()
		}
	}}
	if err := m.Move(t.Context(), mover.Queue{Vhost: "/", Name: "q"}); err != nil {
		t.Fatal(err)
	}
	if q, err := to.QueueDeclarePassive("q", false, false, false, false, nil); err != nil || q.Messages != 20 || moved != 20 {
		t.Errorf("%d messages were moved, and the target has %d; want 20 (%v)", moved, q.Messages, err)
	}
}
