package broker

import (
	"fmt"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

func TestQuota_LeakIsRefusedAndOthersGoOn(t *testing.T) {
	t.Parallel()
	for kind, request := range map[string]func(name string) protocol.Method{
		"queues":    func(name string) protocol.Method { return &amqp.QueueDeclare{Queue: name} },
		"exchanges": func(name string) protocol.Method { return &amqp.ExchangeDeclare{Exchange: name, Type: "direct"} },
		"bindings": func(name string) protocol.Method {
			return &amqp.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: name}
		},
		"consumers": func(name string) protocol.Method { return &amqp.BasicConsume{Queue: "q", ConsumerTag: name} },
	} {
		b := open(t, Options{Caps: Caps{DefinitionsMemory: 200_000, SubscriptionsMemory: 200_000}})
		refused := func(k *client, name string) bool {
			k.send(1, request(name))
			_, m := k.method()
			closed, is := m.(*amqp.ChannelClose)
			return is && strings.HasSuffix(closed.ReplyText, "-memory is reached")
		}
		leaky, made := dial(t, b).guest(), 0
		call[amqp.QueueDeclareOk](leaky, 1, &amqp.QueueDeclare{Queue: "q"})
		for made < 1000 && !refused(leaky, fmt.Sprint(made)) {
			made++
		}
		if made < 50 || made == 1000 || refused(dial(t, b).guest(), "other") {
			t.Errorf("%s: one client has made %d, and the quotas are %+v", kind, made, b.Quotas())
		}
	}
}

func TestQuota_StoredStateAboveItWorks(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir()}
	use := func(b *Broker, sequence int) *client {
		k := dial(t, b).guest().stream("s")
		k.durable(1, "q", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "amq.topic"})
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Exclusive: true})
		k.consume(1, "q", false)
		k.appendTo("s", "a", headerProducer, "old", headerSequence, sequence)
		return k
	}
	b := open(t, o)
	use(b, 1).bye()
	stop(t, b)
	o.Caps = Caps{DefinitionsMemory: 1, SubscriptionsMemory: 1, StreamNamesMemory: 1}
	b = open(t, o)
	use(b, 2).bye()
	k := dial(t, b).guest()
	k.confirms(1)
	k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "new", headerSequence, 1)}, "m")
	want[amqp.BasicNack](k, 1)

	k = dial(t, b).guest()
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1})
	if m := call[amqp.ChannelClose](k, 1, &amqp.BasicConsume{Queue: "s", Arguments: fields(argGroup, "new")}); !strings.Contains(m.ReplyText, "max-stream-names-memory") {
		t.Errorf("a new group: %+v", m)
	}
}

func TestQuota_FollowsTheHighestMemoryLimit(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	b.SetLimits(Limits{Memory: 400 << 20})
	b.SetLimits(Limits{Memory: 1})
	if q := b.Quotas()[quotaDefinitions]; q.Limit != 100<<20 {
		t.Errorf("got %+v", q)
	}
}
