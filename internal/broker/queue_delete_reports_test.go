package broker

import (
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// These are losses that users have reported for other brokers. Each case leaves the message "m" in the queue "work".
func TestReportedLosses(t *testing.T) {
	t.Parallel()
	waiting := func(ttl int, next string) amqp.Table {
		return fields("x-message-ttl", ttl, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", next)
	}
	for name, scenario := range map[string]func(t *testing.T, b *Broker, k *client){
		"a quorum queue expires although it is redeclared": func(t *testing.T, b *Broker, k *client) { // rabbitmq-server#5894
			putPolicy(t, b, "^q$", policy.Definition{"expires": int64(20_000)})
			arguments := append(waiting(90_000, "work"), fields("x-queue-type", "quorum")...)
			k.durable(1, "q", arguments)
			k.publish(1, "", "q", persistent, "m")
			for range 6 {
				elapse(15 * time.Second)
				k.durable(1, "q", arguments)
			}
		},
		"the timer of a deleted queue ends its successor": func(_ *testing.T, _ *Broker, k *client) { // rabbitmq-server#9798
			k.durable(1, "q", fields("x-expires", 1000))
			call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
			k.durable(1, "q", waiting(5000, "work"))
			k.publish(1, "", "q", persistent, "m")
		},
		"a cycle with a rejection is broken": func(_ *testing.T, _ *Broker, k *client) { // rabbitmq-server#11159
			k.durable(1, "retry", waiting(1000, "q"))
			k.durable(1, "q", waiting(1000, "work"))
			k.publish(1, "", "retry", persistent, "m")
			for range 3 {
				k.send(1, &amqp.BasicReject{DeliveryTag: k.awaitUnsettled(1, "work").DeliveryTag})
			}
		},
		"a second delay is taken for a cycle": func(t *testing.T, _ *Broker, k *client) { // lavinmq#1134
			k.durable(1, "q", append(waiting(1000, "work"), fields("x-expires", 11_000)...))
			k.publish(1, "", "q", persistent, "first")
			k.publish(1, "", "q", new(k.awaitGet(1, "work").properties(t)), "m")
		},
		"a cycle through one target affects the others": func(_ *testing.T, _ *Broker, k *client) { // lavinmq#1723
			k.durable(1, "q", fields("x-message-ttl", 1000, "x-dead-letter-exchange", "amq.fanout"))
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "amq.fanout"})
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "work", Exchange: "amq.fanout"})
			k.publish(1, "", "q", persistent, "m")
		},
		"a dead letter keeps its age": func(t *testing.T, b *Broker, k *client) { // lavinmq#583
			putPolicy(t, b, "^work$", policy.Definition{"message-ttl": int64(40_000)})
			k.durable(1, "q", waiting(40_000, "work"))
			k.publish(1, "", "q", persistent, "m")
		},
		"expiry stops behind a message without a TTL": func(_ *testing.T, _ *Broker, k *client) { // lavinmq#1596
			k.durable(1, "q", lettersToWork)
			k.publish(1, "", "q", persistent, "lasting")
			k.publish(1, "", "q", &amqp.PropertyList{Expiration: "1000"}, "m")
			k.awaitGet(1, "q")
		},
		"a TTL passes while the node is stopped": func(t *testing.T, b *Broker, k *client) { // rabbitmq-server#37
			k.durable(1, "q", append(waiting(1000, "work"), fields("x-expires", 2000)...))
			k.publish(1, "", "q", persistent, "m")
			k.bye()
			stop(t, b)
		},
		"a delay passes while the node is stopped": func(t *testing.T, b *Broker, k *client) { // rabbitmq-delayed-message-exchange#25
			declareDelayed(k)
			put(t, b, meta.Bind{Binding: meta.Binding{Vhost: "/", Source: "later", DestinationType: "queue", Destination: "work"}})
			k.publish(1, "later", "", delay(1000), "m")
			k.bye()
			stop(t, b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
				k.guest().durable(1, "work", fields("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "retry"))
				scenario(t, b, k)
				elapse(time.Minute)
				if b.isStopping() {
					_, k = reopen(t, b)
					elapse(time.Minute)
				}
				k.wantGets("work", "m")
			})
		})
	}
}
