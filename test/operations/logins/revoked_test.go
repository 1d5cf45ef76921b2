package logins

import (
	"net/http"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// Each queue has a consumer on every node, so that local consumers and relays are both covered.
func TestRevokedRead_PausesConsumersAndEndsThemLater(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 2).Nodes
	home := nodes[0]
	permit := func(read string) {
		for _, n := range nodes { // so that each node has applied the change
			n.Ask(http.MethodPut, "/api/permissions/%2F/app", `{"configure":"","write":"","read":"`+read+`"}`)
		}
	}
	home.Ask(http.MethodPut, "/api/users/app", `{"password":"old","tags":""}`)
	permit(".*")
	publisher := home.Channel()
	must.OK(t, publisher.Confirm(false))
	type reader struct {
		queue      string
		deliveries <-chan amqp.Delivery
		closed     chan *amqp.Error
	}
	var readers []reader
	for i, n := range nodes {
		c, err := amqp.Dial("amqp://app:old@" + n.Addr)
		must.OK(t, err)
		defer c.Close()
		for _, kind := range []string{"classic", "quorum", "stream"} {
			r := reader{queue: kind + "ab"[i:i+1]}
			_, err = publisher.QueueDeclare(r.queue, true, false, false, false, amqp.Table{"x-queue-type": kind})
			must.OK(t, err)
			ch, err := c.Channel()
			must.OK(t, err)
			must.OK(t, ch.Qos(10, 0, false))
			r.deliveries, err = ch.Consume(r.queue, "", false, false, false, false, nil)
			must.OK(t, err)
			r.closed = ch.NotifyClose(make(chan *amqp.Error, 1))
			readers = append(readers, r)
		}
	}
	publish := func(body string) {
		for _, r := range readers {
			confirm, err := publisher.PublishWithDeferredConfirm("", r.queue, false, false, amqp.Publishing{Body: []byte(body)})
			must.OK(t, err)
			must.Equal(t, confirm.Wait(), true)
		}
	}
	next := func(r reader) string {
		select {
		case d := <-r.deliveries:
			return string(d.Body)
		case <-time.After(must.Timeout):
			return "nothing"
		}
	}

	home.Ask(http.MethodPut, "/api/users/app", `{"password":"new","tags":""}`)
	home.Ask(http.MethodDelete, "/api/permissions/%2F/app", "")
	publish("during")
	permit(".*")
	for _, r := range readers {
		must.Equal(t, next(r), "during")
	}

	permit("^classica$")
	publish("secret")
	must.Equal(t, next(readers[0]), "secret")
	for _, r := range readers[1:] {
		if got := next(r); got != "" { // the end of the channel has no body
			t.Fatalf("the consumer of %s has got %s", r.queue, got)
		}
		must.Equal(t, (<-r.closed).Code, amqp.AccessRefused)
	}
	publish("last")
	must.Equal(t, next(readers[0]), "last")
}
