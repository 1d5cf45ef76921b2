package federation

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func consume(t *testing.T, ch *amqp.Channel, prefetch int) <-chan amqp.Delivery {
	t.Helper()
	must.OK(t, ch.Qos(prefetch, 0, false))
	deliveries, err := ch.Consume("q", "", false, false, false, false, nil)
	must.OK(t, err)
	return deliveries
}

func receive(t *testing.T, deliveries <-chan amqp.Delivery) (d amqp.Delivery) {
	t.Helper()
	select {
	case d = <-deliveries:
	case <-time.After(2 * node.Patience):
		t.Fatal("no message arrived")
	}
	return d
}

func queueOnDemand(t *testing.T, sites []site) {
	const messages, prefetch = 200, 5
	up, down := sites[0], sites[1]
	far, local := up.subscribe("q", "k", nil), down.subscribe("q", "k", nil)
	down.subscribe("bystander", "other", nil)
	for i := range messages {
		must.OK(t, far.Publish("x", "k", false, false, amqp.Publishing{Body: fmt.Append(nil, i), Headers: amqp.Table{"CC": []any{"bystander"}}}))
	}
	// Both ways, so that each queue has the other's link as a consumer, if any.
	for from, s := range map[site]site{up: down, down: up} {
		s.upstream("u", from.uri(), fmt.Sprintf(`,"prefetch-count":%d`, prefetch))
		s.federate("^q$")
	}
	link := down.running(1)[0]
	up.running(1)
	must.Await(t, func() (bool, any) { q := inspect(t, far, "q"); return q.Messages == messages && q.Consumers == 0, q })

	deliveries := consume(t, down.Channel(), 1)
	d := receive(t, deliveries)
	want := amqp.Table{
		"x-original-exchange": "x", "x-original-routing-key": "k", "x-original-cc": []any{"bystander"},
		"x-received-from": []any{amqp.Table{"uri": link.URI, "queue": "q", "redelivered": false, "visit-count": int64(1)}},
	}
	if !reflect.DeepEqual(d.Headers, want) {
		t.Errorf("the headers are %v", d.Headers)
	}
	must.Await(t, func() (bool, any) { q := inspect(t, far, "q"); return q.Consumers == 0, q })
	if q := inspect(t, far, "q"); q.Messages < messages-3*prefetch && !down.isRabbit {
		t.Errorf("a busy consumer left only %d messages upstream", q.Messages)
	}
	for i := 1; i < messages; i++ {
		must.OK(t, d.Ack(false))
		if d = receive(t, deliveries); string(d.Body) != fmt.Sprint(i) {
			t.Fatalf("got %q, want %d", d.Body, i)
		}
	}
	if q := inspect(t, local, "bystander"); q.Messages > 0 {
		t.Errorf("CC routed %d messages to another queue", q.Messages)
	}
}

// A message follows its consumers to and fro, and its header counts the visits instead of growing.
func queueVisits(t *testing.T, sites []site) {
	publish(t, sites[1].subscribe("q", "k", nil), "", "q", "")
	sites[0].subscribe("q", "k", nil)
	for i, s := range sites {
		s.upstream("u", sites[1-i].uri(), "")
		s.federate("^q$")
	}
	var path []any
	for i := range 3 {
		ch := sites[i%2].Channel()
		path = receive(t, consume(t, ch, 1)).Headers["x-received-from"].([]any)
		must.OK(t, ch.Close())
	}
	if len(path) != 2 || path[0].(amqp.Table)["visit-count"] != int64(2) {
		t.Errorf("x-received-from is %v", path)
	}
}

// Consumers on both sides of two quorum queues that federate each other get every message, without a
// restart of the links.
func quorumQueuesBothWays(t *testing.T, sites []site) {
	const messages = 2000
	got := make(chan amqp.Delivery, 2*messages)
	for i, s := range sites {
		deliveries := consume(t, s.subscribe("q", "k", amqp.Table{"x-queue-type": "quorum"}), 1)
		go func() {
			for d := range deliveries {
				got <- d
				d.Ack(false)
			}
		}()
		s.upstream("u", sites[1-i].uri(), `,"prefetch-count":50`)
		s.federate("^q$")
	}
	ch := sites[0].Channel()
	must.Await(t, func() (bool, any) { q := inspect(t, ch, "q"); return q.Consumers == 2, q })
	for i := range messages {
		publish(t, ch, "", "q", fmt.Sprint(i))
	}
	federated := 0
	for seen := map[string]bool{}; len(seen) < messages; {
		d := receive(t, got)
		if seen[string(d.Body)] {
			t.Fatalf("%s arrived twice", d.Body)
		}
		if seen[string(d.Body)] = true; d.Headers["x-received-from"] != nil {
			federated++
		}
	}
	if federated == 0 {
		t.Error("the second site got no message")
	}
}

// A link that holds many bytes stops reading from the upstream, and must still be able to unsubscribe.
func TestQueue_PausesWithLargeMessages(t *testing.T) {
	t.Parallel()
	const messages = 64
	up, down := start(t, "up"), start(t, "down")
	far := up.subscribe("q", "k", nil)
	for range messages {
		must.OK(t, far.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, 256<<10)}))
	}
	deliveries := consume(t, down.subscribe("q", "k", nil), 1)
	down.upstream("u", up.uri(), `,"ack-mode":"no-ack"`)
	down.federate("^q$")
	d := receive(t, deliveries)
	down.await(func(a activity) bool { return a.Counters.Forwarded > 1 && a.Counters.Pending == 0 })
	for range messages - 1 {
		must.OK(t, d.Ack(false))
		d = receive(t, deliveries)
	}
	if a := get[[]activity](down, "/api/links")[0]; a.Error != "" {
		t.Errorf("the link has failed: %s", a.Error)
	}
}

// What a link has fetched for a consumer that leaves goes back to the upstream.
func TestQueue_GivesBackWhatNoConsumerWants(t *testing.T) {
	t.Parallel()
	up, down := start(t, "up"), start(t, "down")
	far, local := up.subscribe("q", "k", nil), down.subscribe("q", "k", nil)
	consume(t, local, 1)
	down.upstream("u", up.uri(), "")
	down.federate("^q$")
	must.Await(t, func() (bool, any) { q := inspect(t, far, "q"); return q.Consumers == 1, q })
	must.OK(t, local.Close())
	for range 100 {
		publish(t, far, "", "q", "")
	}
	must.Await(t, func() (bool, any) { q := inspect(t, far, "q"); return q.Consumers == 0 && q.Messages == 100, q })
}

// The link declares a missing upstream queue with the local one's arguments, but not with its state.
func TestQueue_UpstreamDoesNotInheritAPause(t *testing.T) {
	t.Parallel()
	up, down := start(t, "up"), start(t, "down")
	local := down.subscribe("q", "k", nil)
	down.Ask("PUT", "/api/queues/%2F/q/pause", "")
	down.upstream("u", up.uri(), "")
	down.federate("^q$")
	down.running(1)
	down.Ask("PUT", "/api/queues/%2F/q/resume", "")
	publish(t, up.Channel(), "", "q", "")
	receive(t, consume(t, local, 1))
}
