package metrics

import "amqpd/internal/broker"

// oldest returns the node's earliest times.
func (s *scrape) oldest() *broker.Oldest {
	if s.earliest == nil {
		s.earliest = new(s.broker.Oldest())
	}
	return s.earliest
}

// queueAge returns the source for an age, per queue or as the maximum.
func queueAge(since func(*broker.Oldest) int64) source {
	return summed{
		func(s *scrape) float64 { return broker.SecondsSince(since(s.oldest())) },
		perQueue(func(q *broker.QueueView) float64 { return broker.SecondsSince(since(&q.Oldest)) }),
	}
}

func longestGroupLag(s *scrape) float64 { return broker.SecondsSince(s.oldest().Unread) }

// waitTime returns the source for one figure of a waiting time. It has no sum, because the percentiles of queues cannot be combined.
func waitTime(time func(*broker.Waits) broker.Quantiles, figure func(broker.Quantiles) int64) source {
	return summed{nil, several(func(s *scrape, out *page) {
		for i := range s.queues() {
			if q := time(&s.queueViews[i].Waits); q.Known {
				out.add(s.queueLabels[i], float64(figure(q))/1000)
			}
		}
	})}
}

func toDelivery(w *broker.Waits) broker.Quantiles { return w.ToDelivery }
func toAck(w *broker.Waits) broker.Quantiles      { return w.ToAck }
func median(q broker.Quantiles) int64             { return q.Median }
func p95(q broker.Quantiles) int64                { return q.P95 }
