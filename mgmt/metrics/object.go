package metrics

import (
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
)

// exchangeFamily is the family of exchanges on /metrics/detailed.
const exchangeFamily = "exchange_metrics"

// objectMetrics are the metrics of exchanges and virtual hosts.
var objectMetrics = []metric{
	{rabbit, "exchange_messages_published_total", counter, "messages", exchangeFamily, "Messages published directly to the exchange", summed{total(broker.Publish), perExchange(broker.PublishIn)}},
	{rabbit, "exchange_messages_confirmed_total", counter, "messages", "", "Messages published and confirmed, over all exchanges", total(broker.Confirm)},
	{rabbit, "exchange_messages_unroutable_returned_total", counter, "messages", exchangeFamily, "Unroutable mandatory messages returned to publishers", summed{total(broker.ReturnUnroutable), perExchange(broker.ReturnUnroutable)}},
	{rabbit, "exchange_messages_unroutable_dropped_total", counter, "messages", exchangeFamily, "Unroutable messages dropped", summed{total(broker.DropUnroutable), perExchange(broker.DropUnroutable)}},
	{rabbit, "queue_exchange_messages_published_total", counter, "messages", "queue_exchange_metrics", "Messages routed to queues; per queue only on /metrics/detailed", several(routedByView)},

	{cluster, "vhost_status", gauge, "", "vhost_status", "1 while the virtual host is running", several(func(s *scrape, out *page) {
		s.eachVhost(func(name string) { out.add(labelled("vhost", name), 1) })
	})},
	{cluster, "exchange_bindings", gauge, "bindings", "exchange_bindings", "Bindings from the exchange", eachExchange(func(s *scrape, x *meta.Exchange) float64 {
		n := 0
		for range s.definitions.BindingsFrom(x.Vhost, x.Name) {
			n++
		}
		return float64(n)
	})},
	{cluster, "exchange_name", gauge, "", "exchange_names", "1 for each exchange", eachExchange(func(*scrape, *meta.Exchange) float64 { return 1 })},
}

// routedByView has the messages that exchanges have routed to queues. Released dashboards read one series without labels on
// /metrics/per-object, where queue_messages_published_total has the count of each queue.
func routedByView(s *scrape, out *page) {
	if s.registry == detailed {
		queueCount(broker.Publish).samples(s, out)
		return
	}
	scalar(routed).samples(s, out)
}

// total returns a source with the node's total of a counter.
func total(n broker.Counter) scalar {
	return func(s *scrape) float64 { return float64(s.totals.Stats[n]) }
}

// perExchange returns a source with a counter of each exchange that has been published to.
func perExchange(n broker.Counter) several {
	return func(s *scrape, out *page) {
		s.broker.VisitExchanges(func(x *broker.ExchangeSample) bool {
			if s.wants(x.Vhost) {
				out.add(labelled("vhost", x.Vhost, "exchange", x.Name), float64(x.Stats[n]))
			}
			return true
		})
	}
}

// eachExchange returns a source with one sample per exchange.
func eachExchange(f func(*scrape, *meta.Exchange) float64) source {
	return several(func(s *scrape, out *page) {
		s.eachVhost(func(vhost string) {
			for x := range s.definitions.Exchanges(vhost) {
				out.add(labelled("vhost", vhost, "exchange", x.Name, "type", x.Type), f(s, x))
			}
		})
	})
}
