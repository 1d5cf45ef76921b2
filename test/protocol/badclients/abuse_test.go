package badclients

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the tests mostly wait; the command line is parsed later, and wins
	os.Exit(node.Main(m, &amqpd))
}

// slack is how much more memory a node may hold than at its start. It covers the message store's
// cached tail and the memory that Go's heap releases only later.
const slack = (64 + 60) * node.MB

// victim is a node under abuse.
type victim struct {
	*node.Node
	before node.Footprint
}

// start starts a node, serves one client, and records the node's footprint.
func start(t *testing.T, flags ...string) *victim {
	t.Helper()
	system.NeedsProc(t)
	v := &victim{Node: amqpd.Start(t, flags...)}
	v.alive(t)
	v.before = v.Footprint()
	return v
}

// alive checks that a new client can promptly declare a queue, publish with a confirm, and get the
// message.
func (v *victim) alive(t *testing.T) {
	t.Helper()
	begin := time.Now()
	c, err := v.Dial()
	if err != nil {
		t.Fatalf("a fresh client cannot connect: %v", err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		t.Fatalf("a fresh client: %v", err)
	}
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		t.Fatalf("a fresh client: %v", err)
	}
	roundTrip(t, ch, q.Name)
	if took := time.Since(begin); took > 10*time.Second {
		t.Errorf("a fresh client was served in %v", took)
	}
}

// roundTrip publishes a message with a confirm and gets it.
func roundTrip(t *testing.T, ch *amqp.Channel, queue string) {
	t.Helper()
	if err := ch.Confirm(false); err != nil {
		t.Fatalf("confirm.select: %v", err)
	}
	want := fmt.Sprint(time.Now())
	ctx, cancel := context.WithTimeout(context.Background(), node.Patience)
	defer cancel()
	sent, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, false, false, amqp.Publishing{Body: []byte(want)})
	if err != nil {
		t.Fatalf("publishing: %v", err)
	}
	if ok, err := sent.WaitContext(ctx); !ok || err != nil {
		t.Fatalf("a publish was not confirmed: %v", err)
	}
	d, ok, err := ch.Get(queue, true)
	if err != nil || !ok || string(d.Body) != want {
		t.Fatalf("got %q, %v, %v; want %q", d.Body, ok, err, want)
	}
}

// recovers checks that the node serves other clients and soon returns to its initial footprint.
func (v *victim) recovers(t *testing.T) {
	t.Helper()
	v.alive(t)
	v.Returns(t, v.before, slack, must.Timeout)
}
