package broker

import (
	"strings"
	"testing"

	"amqpd/amqp"
)

// A cached route is dropped when anything that it depends on changes.
func TestRoutesAreForgotten(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	other := dial(t, b).guest()
	k.confirms(1)
	arrives := func(exchange, key string, to ...string) {
		t.Helper()
		k.publish(1, exchange, key, nil, "m")
		want[amqp.BasicAck](k, 1)
		for _, queue := range []string{"a", "b"} {
			_, ok := other.get(1, queue, true)
			if expected := strings.Contains(strings.Join(to, " "), queue); ok != expected {
				t.Fatalf("exchange %q: queue %s got it: %t, want %t", exchange, queue, ok, expected)
			}
		}
	}
	declare := func(name string) { call[amqp.QueueDeclareOk](other, 1, &amqp.QueueDeclare{Queue: name}) }
	bind := func(name string) {
		call[amqp.QueueBindOk](other, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.direct", RoutingKey: "k"})
	}
	declare("a")
	declare("b")
	arrives("amq.direct", "k")
	bind("a")
	for range 3 {
		arrives("amq.direct", "k", "a")
		arrives("", "a", "a")
	}
	bind("b")
	arrives("amq.direct", "k", "a", "b")
	call[amqp.QueueUnbindOk](other, 1, &amqp.QueueUnbind{Queue: "a", Exchange: "amq.direct", RoutingKey: "k"})
	arrives("amq.direct", "k", "b")
	call[amqp.QueueDeleteOk](other, 1, &amqp.QueueDelete{Queue: "b"})
	declare("b")
	arrives("amq.direct", "k")
	arrives("", "b", "b")
	bind("b")
	arrives("amq.direct", "k", "b")
}
