package metrics

import "amqpd/internal/broker"

// The families of queues on /metrics/detailed.
const (
	queueCoarse   = "queue_coarse_metrics"
	queueFine     = "queue_metrics"
	queueDelivery = "queue_delivery_metrics"
)

// queueMetrics are the metrics of queues. Their sums come from totals that the broker keeps anyway, so
// /metrics visits no idle queue.
var queueMetrics = []metric{
	{rabbit, "queue_messages_ready", gauge, "messages", queueCoarse, "Messages ready for delivery", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Ready) })},
	{rabbit, "queue_messages_unacked", gauge, "messages", queueCoarse, "Messages delivered but not yet acknowledged", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Unacked) })},
	{rabbit, "queue_messages", gauge, "messages", queueCoarse, "Ready, unacknowledged and waiting messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Messages()) })},
	{rabbit, "queue_consumers", gauge, "consumers", queueConsumers, "Consumers", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Consumers) })},
	{rabbit, "queue_consumer_capacity", gauge, "share", queueFine, "Fraction of the time in which a message could have been delivered immediately", summed{nil, perQueue(func(q *broker.QueueView) float64 { return q.Capacity })}},
	{rabbit, "queue_consumer_utilisation", gauge, "share", queueFine, "Older name of queue_consumer_capacity", summed{nil, perQueue(func(q *broker.QueueView) float64 { return q.Capacity })}},
	{rabbit, "queue_process_memory_bytes", gauge, "bytes", queueFine, "Memory used by the queue's index; on /metrics, by the messages in memory", summed{
		func(s *scrape) float64 { return float64(s.node.Memory.Messages) },
		perQueue(func(q *broker.QueueView) float64 { return float64(q.Memory) }),
	}},
	{rabbit, "queue_messages_bytes", gauge, "bytes", queueFine, "Body size of ready, unacknowledged and waiting messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Bytes()) })},
	{rabbit, "queue_messages_ready_bytes", gauge, "bytes", queueFine, "Body size of ready messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.ReadyBytes) })},
	{rabbit, "queue_messages_unacked_bytes", gauge, "bytes", queueFine, "Body size of unacknowledged messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.UnackedBytes) })},
	{rabbit, "queue_messages_ram", gauge, "messages", queueFine, "Transient messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Transient()) })},
	{rabbit, "queue_messages_ram_bytes", gauge, "bytes", queueFine, "Body size of transient messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.TransientBytes()) })},
	{rabbit, "queue_messages_persistent", gauge, "messages", queueFine, "Persistent messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Persistent) })},
	{rabbit, "queue_messages_persistent_bytes", gauge, "bytes", queueFine, "Body size of persistent messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.PersistentBytes) })},
	{rabbit, "queue_head_message_timestamp", gauge, "unix seconds", queueFine, "Timestamp property of the first message; omitted for queues without one", summed{nil, several(headTimestamps)}},
	{rabbit, "queue_disk_reads_total", counter, "messages", "", "Messages read from disk", scalar(func(s *scrape) float64 { return float64(s.store.DiskMessages) })},
	{rabbit, "queue_disk_writes_total", counter, "messages", queueFine, "Messages written to the message store", queueCount(broker.DiskWrites)},
	{rabbit, "queue_messages_published_total", counter, "messages", "channel_queue_exchange_metrics", "Messages routed to queues", summed{
		func(s *scrape) float64 { return float64(s.queueSum().Stats[broker.Publish]) }, several(publishedIntoQueues),
	}},

	{rabbit, "queue_messages_delivered_total", counter, "messages", queueDelivery, "Messages delivered to consumers, with automatic acknowledgement", queueCount(broker.DeliverNoAck)},
	{rabbit, "queue_messages_delivered_ack_total", counter, "messages", queueDelivery, "Messages delivered to consumers, with manual acknowledgement", queueCount(broker.Deliver)},
	{rabbit, "queue_messages_acked_total", counter, "messages", queueDelivery, "Messages acknowledged", queueCount(broker.Ack)},
	{rabbit, "queue_messages_redelivered_total", counter, "messages", queueDelivery, "Messages redelivered", queueCount(broker.Redeliver)},
	{rabbit, "queue_get_total", counter, "messages", queueDelivery, "Messages fetched with basic.get, with automatic acknowledgement", queueCount(broker.GetNoAck)},
	{rabbit, "queue_get_ack_total", counter, "messages", queueDelivery, "Messages fetched with basic.get, with manual acknowledgement", queueCount(broker.Get)},
	{rabbit, "queue_get_empty_total", counter, "polls", queueDelivery, "Calls of basic.get that found no message", queueCount(broker.GetEmpty)},
	{rabbit, "queue_info", gauge, "", queueFine, "Always 1; the labels give the queue type", summed{nil, several(queueInfo)}},

	{ours, "queue_messages_requeued_total", counter, "messages", queueFine, "Deliveries that came back unacknowledged; unlike redeliveries, not those that a failover flags", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Requeued) })},
	{ours, "queue_messages_backlog", gauge, "messages", queueFine, "Ready messages, without those that streams retain or that only wait for their TTL in a delay queue", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Backlog) })},
	{ours, "queue_messages_without_consumers", gauge, "messages", queueFine, "Ready messages in queues that have no consumer, except delay queues", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Unattended) })},
	{ours, "queue_oldest_message_age_seconds", gauge, "seconds", queueFine, "Age of the oldest ready or unacknowledged message; on /metrics, the maximum without streams and delay queues", queueAge(func(o *broker.Oldest) int64 { return o.Message })},
	{ours, "queue_oldest_unacked_age_seconds", gauge, "seconds", queueFine, "Age of the oldest delivery that a consumer holds; on /metrics, the maximum", queueAge(func(o *broker.Oldest) int64 { return o.Unacked })},
	{ours, "queue_time_to_delivery_median_seconds", gauge, "seconds", queueFine, "Median time from arrival to first delivery in the last five minutes; omitted without any", waitTime(toDelivery, median)},
	{ours, "queue_time_to_delivery_p95_seconds", gauge, "seconds", queueFine, "95th percentile of the time to delivery", waitTime(toDelivery, p95)},
	{ours, "queue_time_to_ack_median_seconds", gauge, "seconds", queueFine, "Median time from arrival to acknowledgement in the last five minutes; omitted without any", waitTime(toAck, median)},
	{ours, "queue_time_to_ack_p95_seconds", gauge, "seconds", queueFine, "95th percentile of the time to acknowledgement", waitTime(toAck, p95)},
	{ours, "queue_paused", gauge, "queues", queueFine, "Paused queues", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Paused) })},
	{ours, "queue_messages_discarded_total", counter, "messages", queueFine, "Messages that queues discarded or refused, by reason and by whether they were dead-lettered", several(discarded)},
	{ours, "queue_messages_delayed", gauge, "messages", queueFine, "Messages that wait for their delivery time or for a retry", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Delayed) })},
	{ours, "queue_messages_prepared", gauge, "messages", queueFine, "Prepared messages that wait for a decision", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Prepared) })},
	{ours, "queue_oldest_undecided_age_seconds", gauge, "seconds", queueFine, "Age of the oldest prepared message without a decision, or 0", summed{
		oldestUndecided, perQueue(func(q *broker.QueueView) float64 { return q.UndecidedAge.Seconds() }),
	}},
	{ours, "queue_decisions_refused_total", counter, "decisions", queueFine, "Commits and rollbacks that were refused", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.DecisionsRefused) })},
	{ours, "queue_deduplication_keys", gauge, "keys", queueFine, "Known deduplication keys and IDs of prepared messages", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Keys) })},
	{ours, "queue_duplicates_dropped_total", counter, "messages", queueFine, "Messages dropped because their key was known", queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Duplicates) })},
}

// queueConsumers is a family of its own, and part of queue_metrics too.
const queueConsumers = "queue_consumer_count"

// queueGauge returns the source for a value, per queue or summed.
func queueGauge(f func(*broker.QueueCounts) float64) source {
	return summed{
		func(s *scrape) float64 { return f(s.queueSum()) },
		perQueueCounts(f),
	}
}

// queueCount returns the source for a counter. The sum includes deleted queues, so it never decreases.
func queueCount(c broker.Counter) source {
	return queueGauge(func(q *broker.QueueCounts) float64 { return float64(q.Stats[c]) })
}

// oldestUndecided returns the largest UndecidedAge in seconds. It visits the queues only if there is one.
func oldestUndecided(s *scrape) (oldest float64) {
	if s.queueSum().Prepared == 0 {
		return 0
	}
	for i := range s.queues() {
		oldest = max(oldest, s.queueViews[i].UndecidedAge.Seconds())
	}
	return oldest
}

// publishedIntoQueues uses RabbitMQ's labels except channel and exchange, because amqpd counts per
// queue only.
func publishedIntoQueues(s *scrape, out *page) {
	for i := range s.queues() {
		q := &s.queueViews[i]
		out.add(labelled("queue_vhost", q.Vhost, "queue", q.Name), float64(q.Stats[broker.Publish]))
	}
}

func headTimestamps(s *scrape, out *page) {
	heads := s.broker.Heads()
	for i := range s.queues() {
		q := &s.queueViews[i]
		if at, has := heads.Timestamp(q.Vhost, q.Name); has {
			out.add(s.queueLabels[i], float64(at))
		}
	}
}

func queueInfo(s *scrape, out *page) {
	var text labels
	for _, q := range s.countedQueues() {
		text = append(text[:0], q.labels...).with("queue_type", kindLabels[q.kind]).with("membership", "leader")
		out.add(text, 1)
	}
}
