package turns

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// kinds lists the kinds of queues. A mirrored queue is a classic queue whose policy has ha-mode.
var kinds = []string{"classic", "mirrored", "quorum"}

// subject is a durable queue under test, and the node through which the test reaches it.
type subject struct {
	t          *testing.T
	name, kind string
	via        *node.Node
	ch         *amqp.Channel
}

// declare declares a queue that the node n leads, with the members of a JSON object as its policy.
func declare(t *testing.T, n *node.Node, name, kind, keys string) *subject {
	t.Helper()
	q := (&subject{t: t, name: name, kind: kind}).through(n)
	q.setPolicy(keys)
	_, err := q.ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": strings.Replace(kind, "mirrored", "classic", 1)})
	must.OK(t, err)
	return q
}

// through returns the same queue, as the clients of another node reach it.
func (q *subject) through(n *node.Node) *subject {
	ch := n.Channel()
	must.OK(q.t, ch.Confirm(false))
	return &subject{q.t, q.name, q.kind, n, ch}
}

func (q *subject) path() string { return "/api/queues/%2F/" + q.name }

// setPolicy replaces the queue's policy, and keeps the queue mirrored if it is.
func (q *subject) setPolicy(keys string) {
	all := []string{`"max-length-bytes":1000000000`} // a policy must have some key
	if keys != "" {
		all = append(all, keys)
	}
	if q.kind == "mirrored" {
		all = append(all, `"ha-mode":"all","ha-sync-mode":"automatic"`)
	}
	body := fmt.Sprintf(`{"pattern":"^%s$","apply-to":"queues","definition":{%s}}`, q.name, strings.Join(all, ","))
	q.via.Ask(http.MethodPut, "/api/policies/%2F/"+q.name, body)
}

// awaitReplicas waits until all three nodes could lead the queue, and the first one does.
func (q *subject) awaitReplicas() {
	q.via.Shows(q.path()+"?columns=node", `"node":"amqpd@n1"`)
	switch q.kind {
	case "mirrored":
		q.via.Shows(q.path(), `"synchronised_slave_nodes":\["[^"]+","[^"]+"\]`)
	case "quorum":
		q.via.Shows(q.path(), `"online":\["[^"]+","[^"]+","[^"]+"\]`)
	}
}

// publish publishes a message for each word, with the word's first letter in the header "tenant".
func (q *subject) publish(bodies string) {
	q.t.Helper()
	for body := range strings.FieldsSeq(bodies) {
		q.send("", q.name, amqp.Publishing{Body: []byte(body), Headers: amqp.Table{"tenant": body[:1]}})
	}
}

func (q *subject) send(exchange, key string, m amqp.Publishing) {
	q.t.Helper()
	m.DeliveryMode = amqp.Persistent
	confirm, err := q.ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	must.OK(q.t, err)
	if !confirm.Wait() {
		q.t.Fatalf("%s was not confirmed", m.Body)
	}
}

// get returns the body that basic.get finds, or "".
func (q *subject) get() string {
	q.t.Helper()
	d, _, err := q.ch.Get(q.name, true)
	must.OK(q.t, err)
	return string(d.Body)
}

// consume subscribes on a new channel.
func (q *subject) consume(prefetch int, arguments amqp.Table) (*amqp.Channel, <-chan amqp.Delivery) {
	q.t.Helper()
	ch := q.via.Channel()
	must.OK(q.t, ch.Qos(prefetch, 0, false))
	deliveries, err := ch.Consume(q.name, "", false, false, false, false, arguments)
	must.OK(q.t, err)
	return ch, deliveries
}

func next(t *testing.T, deliveries <-chan amqp.Delivery) amqp.Delivery {
	t.Helper()
	select {
	case d, open := <-deliveries:
		if !open {
			t.Fatal("the consumer has ended")
		}
		return d
	case <-time.After(node.Patience):
		t.Fatal("no delivery")
		return amqp.Delivery{}
	}
}

// delivers checks the order in which a worker with a prefetch of 1 gets the queue's messages.
func (q *subject) delivers(want string) {
	q.t.Helper()
	ch, deliveries := q.consume(1, nil)
	var got []string
	for range strings.FieldsSeq(want) {
		d := next(q.t, deliveries)
		got = append(got, string(d.Body))
		must.OK(q.t, d.Ack(false))
	}
	must.OK(q.t, ch.Close())
	if strings.Join(got, " ") != want {
		q.t.Errorf("%s delivers %q, want %q", q.name, got, want)
	}
}

// run runs a command that must succeed against a node, and returns its output.
func run(t *testing.T, n *node.Node, arguments ...string) string {
	t.Helper()
	out, code := amqpd.Run(t, append(arguments, "--url", "http://guest:guest@"+n.HTTP)...)
	if code != 0 {
		t.Fatalf("amqpd %q: exit code %d\n%s", arguments, code, out)
	}
	return out
}

func says(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			t.Errorf("%q is not in:\n%s", part, out)
		}
	}
}
