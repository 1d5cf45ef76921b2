package metrics

import "amqpd/internal/broker"

// discarded is the source of the discards by reason. For a single queue it omits the zeros, which would be twelve
// series for each.
func discarded(s *scrape, out *page) {
	reasons := broker.DiscardReasons()
	add := func(d broker.Discards, labels ...string) {
		for i, reason := range reasons {
			sample := func(deadLettered string, n uint64) {
				if n > 0 || labels == nil {
					out.add(labelled(append(labels, "reason", reason, "dead_lettered", deadLettered)...), float64(n))
				}
			}
			sample("false", d.All[i]-d.DeadLettered[i])
			sample("true", d.DeadLettered[i])
		}
	}
	if s.registry == aggregated {
		add(s.broker.Discards())
		return
	}
	for i := range s.queues() {
		q := &s.queueViews[i]
		add(q.Discarded(), "vhost", q.Vhost, "queue", q.Name)
	}
}
