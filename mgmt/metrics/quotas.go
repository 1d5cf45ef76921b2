package metrics

import "amqpd/internal/broker"

// quotaMetrics describe the limits on the memory of what clients create.
var quotaMetrics = []metric{
	{ours, "quota_used_bytes", gauge, "bytes", "", "Estimated memory that counts against a quota", several(byQuota(func(q broker.QuotaView) float64 { return float64(q.Used) }))},
	{ours, "quota_limit_bytes", gauge, "bytes", "", "The limit of a quota; 0 means none", several(byQuota(func(q broker.QuotaView) float64 { return float64(q.Limit) }))},
	{ours, "quota_refused_total", counter, "requests", "", "Requests that a quota has refused", several(byQuota(func(q broker.QuotaView) float64 { return float64(q.Refused) }))},
}

func byQuota(value func(broker.QuotaView) float64) func(*scrape, *page) {
	return func(s *scrape, out *page) {
		for _, q := range s.broker.Quotas() {
			out.add(labelled("quota", q.Name), value(q))
		}
	}
}
