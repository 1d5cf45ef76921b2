package metrics

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	wire "amqpd/internal/protocol"
)

func TestStreams(t *testing.T) {
	b, s := open(t)
	declare(t, b, "s", amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("stream")}})
	a := agent(t, b)
	publish(t, a, "s", 5)
	for group, next := range map[string]uint64{"behind": 2, "done": 5} {
		if _, err := a.ResetGroup("s", group, wire.Start{Kind: wire.StartOffset, At: next}); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"/metrics/per-object", "/metrics/detailed?family=stream_consumer_metrics&family=queue_metrics"} {
		found := families(t, s, path)
		want(t, found, 3, "amqpd_stream_group_lag_messages", "vhost", "/", "queue", "s", "group", "behind")
		want(t, found, 0, "amqpd_stream_group_lag_messages", "group", "done")
		want(t, found, 0, "amqpd_stream_group_lag_seconds", "group", "done")
		want(t, found, 0, "amqpd_stream_group_members", "group", "behind")
		want(t, found, 5, "amqpd_stream_next_offset", "queue", "s")
		if _, has := sample(found["amqpd_stream_group_lag_seconds"], "group", "behind"); !has {
			t.Errorf("%s has no lag in seconds", path)
		}
	}
	found := families(t, s, "/metrics")
	want(t, found, 1, "rabbitmq_stream_segments")
	want(t, found, 0, "rabbitmq_stream_consumer_max_offset_lag")
	want(t, found, 0, "rabbitmq_global_stream_error_access_refused_total", "protocol", "stream")
	want(t, found, 0, "rabbitmq_global_messages_received_total", "protocol", "stream")
	want(t, found, 5, "rabbitmq_global_messages_received_total", "protocol", "amqp091")
	if found["amqpd_stream_group_lag_messages"] != nil {
		t.Error("/metrics has a sample per group")
	}
}

func TestStreams_ADeletedStreamLeavesTheTotals(t *testing.T) {
	b, s := open(t)
	declare(t, b, "s", amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("stream")}})
	publish(t, agent(t, b), "s", 5)
	want(t, families(t, s, "/metrics"), 5, "rabbitmq_queue_messages_ready")
	if err := b.Apply(meta.DeleteQueue{Vhost: "/", Name: "s"}); err != nil {
		t.Fatal(err)
	}
	found := families(t, s, "/metrics")
	want(t, found, 0, "rabbitmq_queue_messages_ready")
	want(t, found, 0, "rabbitmq_queue_messages_bytes")
	want(t, found, 5, "rabbitmq_queue_messages_published_total")
}
