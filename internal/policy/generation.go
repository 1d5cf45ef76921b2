package policy

import "amqpd/internal/rabbitmq/generation"

// A generation is the number of the RabbitMQ whose behaviour a node has; see package generation. It decides which
// policy a queue gets (Matcher.Generation) and its settings (ResolveIn). Resolve does not depend on it, because every
// node of a cluster must compute the same placements.

// defaultDeliveryLimit is the delivery limit of a quorum queue that has none, from generation 4 on.
const defaultDeliveryLimit = 20

// InGeneration returns s with the defaults of generation g.
func (s Settings) InGeneration(g int) Settings {
	if s.Kind != Quorum {
		return s
	}
	if s.DeliveryLimit < 0 && !s.unlimitedDeliveries && generation.DefaultDeliveryLimit.In(g) {
		s.DeliveryLimit = defaultDeliveryLimit
	}
	s.FreeReturns, s.CountsReturns = generation.FreeReturns.In(g), generation.AcquiredCount.In(g)
	s.ReleasesCount = generation.ReleasesCount.In(g) && !s.FreeReturns
	s.ReturnsGoFirst, s.StrictPriorities = generation.ReturnsGoFirst.In(g), generation.StrictPriorities.In(g)
	s.TwoPriorities, s.ActivePreempts = generation.TwoPriorities.In(g) && !s.StrictPriorities, generation.ActivePreempts.In(g)
	return s
}

// useIn is use in generation g.
func (r *Row) useIn(g int, k Kind) Use {
	use := r.use(k)
	if r.laterRule != Refused && r.laterWith.In(g) {
		use.Policy = r.laterRule
	}
	return use
}
