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
