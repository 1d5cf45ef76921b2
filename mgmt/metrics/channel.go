package metrics

import "amqpd/internal/broker"

// The families of channels and connections on /metrics/detailed.
const (
	channelFine      = "channel_metrics"
	channelExchange  = "channel_exchange_metrics"
	channelQueue     = "channel_queue_metrics"
	connectionCoarse = "connection_coarse_metrics"
	connectionFine   = "connection_metrics"
)

// channelMetrics are the metrics of channels. Summed counters include closed channels, so they never
// decrease.
var channelMetrics = []metric{
	{rabbit, "channel_consumers", gauge, "consumers", channelFine, "Consumers", summed{
		func(s *scrape) float64 { return float64(s.totals.Consumers) },
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.Consumers) }),
	}},
	{rabbit, "channel_messages_unacked", gauge, "messages", channelFine, "Messages delivered but not yet acknowledged", summed{
		clientSum(broker.GaugeUnacknowledged),
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.Unacknowledged) }),
	}},
	{rabbit, "channel_messages_unconfirmed", gauge, "messages", channelFine, "Messages published but not yet confirmed", summed{
		clientSum(broker.GaugeUnconfirmed),
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.Unconfirmed) }),
	}},
	{rabbit, "channel_messages_uncommitted", gauge, "messages", channelFine, "Messages published in open transactions", summed{
		clientSum(broker.GaugeUncommittedMessages),
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.UncommittedMessages) }),
	}},
	{rabbit, "channel_acks_uncommitted", gauge, "messages", channelFine, "Acknowledgements in open transactions", summed{
		clientSum(broker.GaugeUncommittedAcks),
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.UncommittedAcks) }),
	}},
	{rabbit, "consumer_prefetch", gauge, "messages", channelFine, "Prefetch limit for new consumers", summed{
		clientSum(broker.GaugePrefetch),
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.Prefetch) }),
	}},
	{rabbit, "channel_prefetch", gauge, "messages", channelFine, "Prefetch limit of the whole channel", summed{
		clientSum(broker.GaugeGlobalPrefetch),
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.GlobalPrefetch) }),
	}},

	{rabbit, "channel_messages_published_total", counter, "messages", channelExchange, "Messages published", channelCount(broker.Publish)},
	{rabbit, "channel_messages_confirmed_total", counter, "messages", channelExchange, "Messages published and confirmed", channelCount(broker.Confirm)},
	{rabbit, "channel_messages_unroutable_returned_total", counter, "messages", channelExchange, "Unroutable mandatory messages returned to publishers", channelCount(broker.ReturnUnroutable)},
	{rabbit, "channel_messages_unroutable_dropped_total", counter, "messages", channelExchange, "Unroutable messages dropped", channelCount(broker.DropUnroutable)},

	{rabbit, "channel_get_ack_total", counter, "messages", channelQueue, "Messages fetched with basic.get, with manual acknowledgement", channelCount(broker.Get)},
	{rabbit, "channel_get_total", counter, "messages", channelQueue, "Messages fetched with basic.get, with automatic acknowledgement", channelCount(broker.GetNoAck)},
	{rabbit, "channel_messages_delivered_ack_total", counter, "messages", channelQueue, "Messages delivered to consumers, with manual acknowledgement", channelCount(broker.Deliver)},
	{rabbit, "channel_messages_delivered_total", counter, "messages", channelQueue, "Messages delivered to consumers, with automatic acknowledgement", channelCount(broker.DeliverNoAck)},
	{rabbit, "channel_messages_redelivered_total", counter, "messages", channelQueue, "Messages redelivered", channelCount(broker.Redeliver)},
	{rabbit, "channel_messages_acked_total", counter, "messages", channelQueue, "Messages acknowledged", channelCount(broker.Ack)},
	{rabbit, "channel_get_empty_total", counter, "polls", channelQueue, "Calls of basic.get that found no message", channelCount(broker.GetEmpty)},
}

// channelCount returns the source for a counter, per channel or summed.
func channelCount(n broker.Counter) source {
	return summed{
		total(n),
		perChannel(func(c *broker.ChannelView) float64 { return float64(c.Stats[n]) }),
	}
}

// connectionMetrics are the metrics of connections. A packet is one read or write on the socket.
var connectionMetrics = []metric{
	{rabbit, "connection_incoming_bytes_total", counter, "bytes", connectionCoarse, "Bytes received from clients", summed{
		func(s *scrape) float64 { return float64(s.totals.Received) },
		perConnection(func(c *broker.ConnectionView) float64 { return float64(c.Received) }),
	}},
	{rabbit, "connection_outgoing_bytes_total", counter, "bytes", connectionCoarse, "Bytes sent to clients", summed{
		func(s *scrape) float64 { return float64(s.totals.Sent) },
		perConnection(func(c *broker.ConnectionView) float64 { return float64(c.Sent) }),
	}},
	{rabbit, "connection_incoming_packets_total", counter, "packets", connectionFine, "Reads from client sockets", summed{
		func(s *scrape) float64 { return float64(s.totals.ReceivedPackets) },
		perConnection(func(c *broker.ConnectionView) float64 { return float64(c.ReceivedPackets) }),
	}},
	{rabbit, "connection_outgoing_packets_total", counter, "packets", connectionFine, "Writes to client sockets", summed{
		func(s *scrape) float64 { return float64(s.totals.SentPackets) },
		perConnection(func(c *broker.ConnectionView) float64 { return float64(c.SentPackets) }),
	}},
	{rabbit, "connection_pending_packets", gauge, "bytes", connectionFine, "Bytes waiting to be sent", summed{
		clientSum(broker.GaugeSendPending),
		perConnection(func(c *broker.ConnectionView) float64 { return float64(c.SendPending) }),
	}},
	{rabbit, "connection_channels", gauge, "channels", connectionFine, "Channels", summed{
		func(s *scrape) float64 { return float64(s.totals.Channels) },
		perConnection(func(c *broker.ConnectionView) float64 { return float64(c.Channels) }),
	}},
}
