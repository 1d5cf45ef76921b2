package metrics

import (
	"maps"
	"net/url"
	"slices"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/nodes"
)

// scrape is the state of one response. Each statistic is read once, when first needed, so that the
// response is consistent. It is not safe for concurrent use.
type scrape struct {
	broker       *broker.Broker
	dropped      func() (log, audit uint64)
	certificates func() []Certificate
	health       Health
	registry     registry
	endpoint     string   // the view's name
	families     []string // requested on /metrics/detailed
	vhosts       []string // requested and existing; nil means all

	definitions  *meta.View
	node         broker.NodeView
	totals       broker.Totals
	churn        broker.Churn
	store        broker.StoreStats
	kinds        []broker.KindTotals
	streams      broker.StreamTotals
	streamErrors map[string]uint64
	earliest     *broker.Oldest
	clients      broker.ClientGauges
	protocols    map[string]broker.ProtocolCounts
	allQueues    *broker.QueueCounts
	nodes        *nodes.Group

	queueCounts      []countedQueue
	queueViews       []broker.QueueView
	queueLabels      []labels
	groupViews       []broker.StreamGroup
	groupLabels      []labels
	channelViews     []broker.ChannelView
	channelLabels    []labels
	connectionViews  []broker.ConnectionView
	connectionLabels []labels

	linkStatuses []broker.LinkStatus // see links

	sessions *sessionCounts // nil until countSessions
}

// newScrape reads the statistics whose cost does not depend on the number of objects.
func newScrape(from *Server, r registry, endpoint string) *scrape {
	b := from.broker
	return &scrape{
		broker: b, dropped: from.dropped, certificates: from.certificates, health: from.health, registry: r, endpoint: endpoint,
		definitions: b.Definitions(), node: b.Node(), totals: b.Totals(), churn: b.Churn(), store: b.Store(), kinds: b.KindTotals(),
		clients: b.ClientGauges(), streams: b.StreamTotals(), streamErrors: maps.Collect(from.streams.Errors()), protocols: b.ClientsByProtocol(),
	}
}

// ask applies the query, which only /metrics/detailed uses. Unknown virtual hosts and families select
// nothing.
func (s *scrape) ask(query url.Values) {
	if s.registry != detailed {
		return
	}
	s.families = query["family"]
	if names, asked := query["vhost"]; asked {
		s.vhosts = []string{}
		for _, name := range names {
			if _, exists := s.definitions.Vhost(name); exists && !slices.Contains(s.vhosts, name) {
				s.vhosts = append(s.vhosts, name)
			}
		}
	}
}

// queueSum returns the totals of all queues.
func (s *scrape) queueSum() *broker.QueueCounts {
	if s.allQueues == nil {
		s.allQueues = &broker.QueueCounts{}
		for i := range s.kinds {
			s.allQueues.Add(&s.kinds[i].QueueCounts)
		}
	}
	return s.allQueues
}

// clientSum returns a sum over all connections or channels.
func clientSum(g broker.ClientGauge) func(*scrape) float64 {
	return func(s *scrape) float64 { return float64(s.clients[g]) }
}

// eachVhost calls f for every requested virtual host.
func (s *scrape) eachVhost(f func(name string)) {
	if s.vhosts != nil {
		for _, name := range s.vhosts {
			f(name)
		}
		return
	}
	for v := range s.definitions.Vhosts() {
		f(v.Name)
	}
}

// wants reports whether a virtual host was requested.
func (s *scrape) wants(vhost string) bool {
	return s.vhosts == nil || slices.Contains(s.vhosts, vhost)
}

// queues returns the views of the queues, and fills queueLabels.
func (s *scrape) queues() []broker.QueueView {
	if s.queueViews == nil {
		s.queueViews = []broker.QueueView{}
		s.eachVhost(func(vhost string) {
			s.queueViews = slices.Grow(s.queueViews, s.definitions.QueueCount(vhost))
			s.broker.EachQueue(vhost, "", func(q *broker.QueueView) bool {
				s.queueViews = append(s.queueViews, *q)
				s.queueLabels = append(s.queueLabels, labelled("vhost", q.Vhost, "queue", q.Name))
				return true
			})
		})
	}
	return s.queueViews
}

// countedQueue is what the metrics of a queue's counts need.
type countedQueue struct {
	counts *broker.QueueCounts
	kind   string
	labels labels
}

// countedQueues returns the counts of the queues. A response that needs the views anyway takes the counts from those, so that its
// figures agree. Any other response reads only the counts, which is far cheaper.
func (s *scrape) countedQueues() []countedQueue {
	if s.queueCounts != nil {
		return s.queueCounts
	}
	s.queueCounts = []countedQueue{}
	if s.registry == detailed && !slices.Contains(s.families, queueFine) {
		s.eachVhost(s.readQueueCounts)
		return s.queueCounts
	}
	s.queueCounts = slices.Grow(s.queueCounts, len(s.queues()))
	for i := range s.queueViews {
		q := &s.queueViews[i]
		s.queueCounts = append(s.queueCounts, countedQueue{&q.QueueCounts, q.Kind, s.queueLabels[i]})
	}
	return s.queueCounts
}

// readQueueCounts adds the queues of a virtual host that this node leads to queueCounts.
func (s *scrape) readQueueCounts(vhost string) {
	read := make([]broker.QueueCounts, 0, s.definitions.QueueCount(vhost))
	s.queueCounts = slices.Grow(s.queueCounts, cap(read))
	for d := range s.definitions.Queues(vhost) {
		if counts, here := s.broker.QueueCounts(d); here {
			read = append(read, counts)
			s.queueCounts = append(s.queueCounts, countedQueue{&read[len(read)-1], d.Kind, labelled("vhost", vhost, "queue", d.Name)})
		}
	}
}

// channels returns the views of the channels, and fills channelLabels.
func (s *scrape) channels() []broker.ChannelView {
	if s.channelViews == nil {
		s.channelViews = []broker.ChannelView{}
		s.broker.EachChannel(func(c *broker.ChannelView) bool {
			if s.wants(c.Vhost) {
				s.channelViews = append(s.channelViews, *c)
				s.channelLabels = append(s.channelLabels, labelled("channel", c.Name, "vhost", c.Vhost))
			}
			return true
		})
	}
	return s.channelViews
}

// connections returns the views of the connections, and fills connectionLabels. The label is
// "channel", as in RabbitMQ.
func (s *scrape) connections() []broker.ConnectionView {
	if s.connectionViews == nil {
		s.connectionViews = []broker.ConnectionView{}
		s.broker.EachConnection(func(c *broker.ConnectionView) bool {
			s.connectionViews = append(s.connectionViews, *c)
			s.connectionLabels = append(s.connectionLabels, labelled("channel", c.Name))
			return true
		})
	}
	return s.connectionViews
}
