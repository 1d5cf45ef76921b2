package streams

import (
	"testing"
	"time"

	"amqpd/test/internal/must"
)

// A subscription is reported on the event exchange, also when it ends with its connection.
func TestEvents_Subscription(t *testing.T) {
	n := amqpd.Start(t, append([]string{"--event-exchange"}, listen...)...)
	n.DeclareQueues([]string{"events"})
	ch := n.Channel()
	if err := ch.QueueBind("events", "consumer.*", "amq.rabbitmq.event", false, nil); err != nil {
		t.Fatal(err)
	}
	c := dial(t, addressOf(t, n, ""))
	c.call(create, "s", uint32(0))
	c.subscribeAt("s")
	_ = c.conn.Close()
	events, err := ch.Consume("events", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"consumer.created", "consumer.deleted"} {
		for found := false; !found; {
			select {
			case e := <-events:
				if found = e.Headers["queue"] == "s"; found && e.RoutingKey != want {
					t.Fatalf("got %s, want %s", e.RoutingKey, want)
				}
			case <-time.After(must.Timeout):
				t.Fatalf("no event %s", want)
			}
		}
	}
}
