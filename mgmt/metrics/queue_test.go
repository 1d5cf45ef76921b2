package metrics

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker"
)

func TestValues_Waiting(t *testing.T) {
	b, s := open(t)
	declare(t, b, "q", amqp.Table{{Key: "x-delayed-delivery", Value: amqp.Bool(true)}, {Key: "x-prepared-messages", Value: amqp.Bool(true)}})
	const age = "amqpd_queue_oldest_undecided_age_seconds"
	want(t, families(t, s, "/metrics"), 0, age)
	for _, header := range []amqp.Field{
		{Key: "x-delay", Value: amqp.Long(1 << 20)}, {Key: "x-prepare", Value: amqp.LongStr("a")},
		{Key: "x-prepare", Value: amqp.LongStr("a")}, {Key: "x-commit", Value: amqp.LongStr("unknown")},
	} {
		_, err := agent(t, b).Publish(broker.Message{RoutingKey: "q", Properties: amqp.PropertyList{Headers: amqp.Table{header}}})
		if err != nil {
			t.Fatalf("%s: %v", header.Key, err)
		}
	}
	for _, path := range []string{"/metrics", "/metrics/per-object"} {
		found := families(t, s, path)
		for _, name := range []string{"messages_delayed", "messages_prepared", "deduplication_keys", "duplicates_dropped_total", "decisions_refused_total"} {
			want(t, found, 1, "amqpd_queue_"+name)
		}
		want(t, found, 2, "rabbitmq_queue_messages")
		if seconds, _ := sample(found[age]); !(seconds > 0) {
			t.Errorf("%s: the age is %v", path, seconds)
		}
	}
}

func TestDetailed_FamiliesOfRabbitMQ4(t *testing.T) {
	b, s := open(t)
	declare(t, b, "q", nil)
	publish(t, agent(t, b), "q", 2)
	const path = "/metrics/detailed?family="
	want(t, families(t, s, path+"queue_exchange_metrics"), 2, "rabbitmq_detailed_queue_exchange_messages_published_total", "vhost", "/", "queue", "q")
	want(t, families(t, s, path+"node_metrics"), 60, "rabbitmq_detailed_erlang_net_ticktime_seconds")
	for _, family := range []string{queueCoarse, queueConsumers, queueFine} {
		want(t, families(t, s, path+family), 1, "rabbitmq_detailed_queue_info", "queue", "q")
	}
}

func TestPerObject_RoutedMessagesAreOneSum(t *testing.T) {
	b, s := open(t)
	for _, name := range []string{"a", "b"} {
		declare(t, b, name, nil)
		publish(t, agent(t, b), name, 2)
	}
	want(t, families(t, s, "/metrics/per-object"), 4, "rabbitmq_queue_exchange_messages_published_total")
}

func TestValues_DelayQueueHasNoBacklog(t *testing.T) {
	b, s := open(t)
	ttl, dlx := amqp.Field{Key: "x-message-ttl", Value: amqp.Long(1 << 30)}, amqp.Field{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}
	fill := func(queue string, arguments amqp.Table, total float64) {
		t.Helper()
		declare(t, b, queue, arguments)
		if _, err := agent(t, b).Publish(broker.Message{RoutingKey: queue}); err != nil {
			t.Fatal(err)
		}
		found := families(t, s, "/metrics")
		want(t, found, total, "amqpd_queue_messages_without_consumers")
		want(t, found, total, "amqpd_queue_messages_backlog")
	}
	fill("delay", amqp.Table{ttl, dlx}, 0)
	if oldest := b.Oldest().Message; oldest != 0 {
		t.Errorf("the oldest message of the node is from %d", oldest)
	}
	fill("drops", amqp.Table{ttl}, 1)
	fill("stays", amqp.Table{dlx}, 2)
}

func TestWaitTimes_AreOmittedWithoutSamples(t *testing.T) {
	b, s := open(t)
	a := agent(t, b)
	for _, queue := range []string{"served", "unserved"} {
		declare(t, b, queue, nil)
		publish(t, a, queue, 1)
	}
	if _, err := a.GetMessages("served", 1, -1, broker.SettleAck); err != nil {
		t.Fatal(err)
	}
	detailed, summed := families(t, s, "/metrics/detailed?family=queue_metrics"), families(t, s, "/metrics")
	for _, figure := range []string{"delivery_median", "delivery_p95", "ack_median", "ack_p95"} {
		name := "amqpd_queue_time_to_" + figure + "_seconds"
		_, served := sample(detailed[name], "queue", "served")
		_, unserved := sample(detailed[name], "queue", "unserved")
		if !served || unserved || summed[name] != nil {
			t.Errorf("%s: %v, and on /metrics %v", name, detailed[name], summed[name])
		}
	}
}
