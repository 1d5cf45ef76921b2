package metrics

import (
	"cmp"
	"strings"

	dto "github.com/prometheus/client_model/go"

	"amqpd/internal/broker"
)

// protocol is the value of the protocol label for AMQP 0-9-1.
const protocol = "amqp091"

// kindLabels are RabbitMQ's names for the queue types.
var kindLabels = map[string]string{
	"classic": "rabbit_classic_queue", "quorum": "rabbit_quorum_queue", "stream": "rabbit_stream_queue",
}

// globalMetrics are the node-wide counters that dashboards are built on. Every label combination has a
// sample from the start, because rate() needs the first zero.
var globalMetrics = []metric{
	{rabbit, "global_messages_received_total", counter, "messages", "", "Messages published by clients", byProtocol(func(c *broker.ProtocolCounts) float64 { return float64(c.Published) })},
	{rabbit, "global_messages_received_confirm_total", counter, "messages", "", "Messages published on channels in confirm mode", byProtocol(func(c *broker.ProtocolCounts) float64 { return float64(c.InConfirmMode) })},
	{rabbit, "global_messages_confirmed_total", counter, "messages", "", "Messages confirmed to publishers", byProtocol(func(c *broker.ProtocolCounts) float64 { return float64(c.Confirmed) })},
	{rabbit, "global_messages_routed_total", counter, "messages", "", "Messages routed to queues, counted once per queue, including dead-lettered messages", several(routedByProtocol)},
	{rabbit, "global_messages_unroutable_dropped_total", counter, "messages", "", "Unroutable messages dropped", byProtocol(func(c *broker.ProtocolCounts) float64 { return float64(c.Dropped) })},
	{rabbit, "global_messages_unroutable_returned_total", counter, "messages", "", "Unroutable mandatory messages returned to publishers", byProtocol(func(c *broker.ProtocolCounts) float64 { return float64(c.Returned) })},
	{rabbit, "message_size_bytes", dto.MetricType_HISTOGRAM, "bytes", "", "Sizes of the bodies published by clients", several(messageSizes)},
	{rabbit, "global_publishers", gauge, "channels", "", "Open channels that have published, and publishers of the stream protocol", byProtocol(func(c *broker.ProtocolCounts) float64 { return float64(c.Publishers) })},
	{rabbit, "global_consumers", gauge, "consumers", "", "Consumers", byProtocol(func(c *broker.ProtocolCounts) float64 { return float64(c.Consumers) })},

	{rabbit, "global_messages_delivered_total", counter, "messages", "", "Messages delivered to consumers or fetched with basic.get", onKind(broker.DeliverGet)},
	{rabbit, "global_messages_delivered_consume_manual_ack_total", counter, "messages", "", "Messages delivered to consumers, with manual acknowledgement", onKind(broker.Deliver)},
	{rabbit, "global_messages_delivered_consume_auto_ack_total", counter, "messages", "", "Messages delivered to consumers, with automatic acknowledgement", onKind(broker.DeliverNoAck)},
	{rabbit, "global_messages_delivered_get_manual_ack_total", counter, "messages", "", "Messages fetched with basic.get, with manual acknowledgement", onKind(broker.Get)},
	{rabbit, "global_messages_delivered_get_auto_ack_total", counter, "messages", "", "Messages fetched with basic.get, with automatic acknowledgement", onKind(broker.GetNoAck)},
	{rabbit, "global_messages_get_empty_total", counter, "polls", "", "Calls of basic.get that found no message", onKind(broker.GetEmpty)},
	{rabbit, "global_messages_redelivered_total", counter, "messages", "", "Messages redelivered", onKind(broker.Redeliver)},
	{rabbit, "global_messages_acknowledged_total", counter, "messages", "", "Messages acknowledged", onKind(broker.Ack)},

	{rabbit, "global_messages_dead_lettered_expired_total", counter, "messages", "", "Messages removed from a queue because their TTL expired", died(nil, func(k *broker.KindTotals) uint64 { return k.Expired })},
	{rabbit, "global_messages_dead_lettered_rejected_total", counter, "messages", "", "Messages removed from a queue because they were rejected", died(nil, func(k *broker.KindTotals) uint64 { return k.Rejected })},
	{rabbit, "global_messages_dead_lettered_maxlen_total", counter, "messages", "", "Messages removed from a queue because it was full", droppedAsFull},
	{rabbit, "global_messages_dead_lettered_delivery_limit_total", counter, "messages", "", "Messages removed from a queue because they reached its delivery limit", died(ofQuorum, func(k *broker.KindTotals) uint64 { return k.DeliveryLimited })},
	{rabbit, "global_messages_dead_lettered_confirmed_total", counter, "messages", "", "Dead-lettered messages confirmed by their target queues", confirmedDeadLetters},
}

// routed returns the number of messages that have reached a queue.
func routed(s *scrape) float64 { return float64(s.queueSum().Stats[broker.Publish]) }

func messageSizes(s *scrape, out *page) {
	sizes := &s.node.MessageSizes
	out.histogram(labelled("protocol", protocol), sizes.Counts[:], float64(sizes.Bytes), func(i int) float64 { return float64(sizes.Bound(i)) })
}

// routedByProtocol has everything under AMQP 0-9-1, because queues count these messages and do not know their protocols.
func routedByProtocol(s *scrape, out *page) {
	out.add(labelled("protocol", protocol), routed(s))
	out.add(labelled("protocol", streamProtocol), 0)
}

// protocolLabels are the values of the protocol label, in the order of the samples.
var protocolLabels = []string{protocol, "amqp10", "mqtt310", "mqtt311", "mqtt50", streamProtocol}

// labelsByProtocol has the labels for the broker's names of protocols. As in RabbitMQ, STOMP and the HTTP API count as AMQP 0-9-1.
var labelsByProtocol = map[string]string{
	"AMQP 1-0": "amqp10", "MQTT 3-1": "mqtt310", "MQTT 3-1-1": "mqtt311", "MQTT 5-0": "mqtt50", "stream": streamProtocol,
}

// clientsOf returns the counts of the clients with a protocol label.
func (s *scrape) clientsOf(label string) *broker.ProtocolCounts {
	var sum broker.ProtocolCounts
	for name, counts := range s.protocols {
		if cmp.Or(labelsByProtocol[strings.TrimPrefix(name, "Web ")], protocol) == label {
			sum.Add(&counts)
		}
	}
	if label == streamProtocol { // every message of that protocol is confirmed
		sum.Published, sum.InConfirmMode, sum.Confirmed = s.streams.Published, s.streams.Published, s.streams.Confirmed
	}
	return &sum
}

// byProtocol returns a source with one sample for each protocol. A client counts on the node of its connection.
func byProtocol(count func(*broker.ProtocolCounts) float64) source {
	return several(func(s *scrape, out *page) {
		for _, label := range protocolLabels {
			out.add(labelled("protocol", label), count(s.clientsOf(label)))
		}
	})
}

// onKind returns a source with one sample per queue type, and one for the stream protocol.
func onKind(c broker.Counter) source {
	return several(func(s *scrape, out *page) {
		sums := map[string]uint64{}
		for i := range s.kinds {
			sums[s.kinds[i].Kind] += s.kinds[i].Stats[c]
		}
		// A stream's leader does not know the protocols of its readers, so their own nodes count.
		var inChunks uint64
		if c == broker.DeliverGet || c == broker.Deliver {
			sums["stream"] = s.streams.Delivered
		}
		if c == broker.DeliverGet {
			inChunks = s.streams.DeliveredInChunks
		}
		for _, kind := range []string{"classic", "quorum", "stream"} {
			out.add(labelled("protocol", protocol, "queue_type", kindLabels[kind]), float64(sums[kind]))
		}
		out.add(labelled("protocol", streamProtocol, "queue_type", kindLabels["stream"]), float64(inChunks))
		for _, label := range protocolLabels {
			if delivered := s.clientsOf(label).Queueless; delivered > 0 && (c == broker.DeliverGet || c == broker.DeliverNoAck) {
				out.add(labelled("protocol", label, "queue_type", queuelessLabel), float64(delivered))
			}
		}
	})
}

// died returns a source with one sample per queue type and dead-letter strategy. If has is not nil, it
// selects the combinations.
func died(has func(*broker.KindTotals) bool, f func(*broker.KindTotals) uint64) source {
	return several(func(s *scrape, out *page) {
		for i := range s.kinds {
			if k := &s.kinds[i]; k.Kind != "stream" && (has == nil || has(k)) { // a stream dead-letters nothing
				out.add(labelled("queue_type", kindLabels[k.Kind], "dead_letter_strategy", k.DeadLetters), float64(f(k)))
			}
		}
	})
}

// queuelessLabel is RabbitMQ's queue type for subscribers without a queue. Its samples begin with their
// first message, so a node without MQTT has none.
const queuelessLabel = "rabbit_mqtt_qos0_queue"

// droppedAsFull counts the messages that full queues have removed, and those dropped for slow subscribers
// without a queue.
var droppedAsFull = several(func(s *scrape, out *page) {
	died(notAtLeastOnce, func(k *broker.KindTotals) uint64 { return k.Dropped }).samples(s, out)
	if delivered, dropped := s.broker.QueuelessCounts(); delivered+dropped > 0 {
		out.add(labelled("queue_type", queuelessLabel, "dead_letter_strategy", broker.DeadLettersDisabled), float64(dropped))
	}
})

// At-least-once dead-lettering excludes dropping by length, and only quorum queues count deliveries.
func notAtLeastOnce(k *broker.KindTotals) bool { return k.DeadLetters != broker.DeadLettersAtLeastOnce }
func ofQuorum(k *broker.KindTotals) bool       { return k.Kind == "quorum" }

// confirmedDeadLetters has one sample, for quorum queues with at-least-once dead-lettering.
var confirmedDeadLetters = several(func(s *scrape, out *page) {
	out.add(labelled("queue_type", kindLabels["quorum"], "dead_letter_strategy", broker.DeadLettersAtLeastOnce),
		float64(s.broker.DeadLettersConfirmed()))
})
