package metrics

import (
	"slices"

	dto "github.com/prometheus/client_model/go"

	"amqpd/internal/broker"
)

// metric is a row of the metrics table. Names are RabbitMQ's, so that its dashboards and alerts
// work (management-api §14); amqpd's own start with "amqpd_". The responses, docs/reference/metrics.md and
// the tests are all derived from the table.
type metric struct {
	space  space
	name   string // without the prefix of its space
	kind   dto.MetricType
	unit   string // for the docs
	family string // on /metrics/detailed; empty if it is not served there
	help   string // what it measures; no full stop
	source source
}

// space is the namespace of a metric's name.
type space uint8

const (
	rabbit  space = iota // "rabbitmq_", or "rabbitmq_detailed_" on /metrics/detailed
	cluster              // "rabbitmq_cluster_", on /metrics/detailed only
	ours                 // "amqpd_"
	erlang               // "erlang_"
)

// prefixes holds each space's prefix, and its prefix on /metrics/detailed.
var prefixes = [...][2]string{
	rabbit: {"rabbitmq_", "rabbitmq_detailed_"}, cluster: {"", "rabbitmq_cluster_"}, ours: {"amqpd_", "amqpd_"}, erlang: {"erlang_", "erlang_"},
}

// The kinds of metrics.
const (
	counter = dto.MetricType_COUNTER
	gauge   = dto.MetricType_GAUGE
	untyped = dto.MetricType_UNTYPED
)

// registry selects one of the three views: /metrics, /metrics/per-object or /metrics/detailed.
type registry uint8

const (
	aggregated registry = iota // one sample per metric, summed over all objects
	perObject                  // one sample per object
	detailed                   // per object, only the requested families
)

// registries maps the last part of the path, which is also the rabbitmq_endpoint label, to a view.
var registries = map[string]registry{"aggregated": aggregated, "per-object": perObject, "detailed": detailed}

// source produces a metric's samples.
type source interface {
	samples(s *scrape, out *page)
}

// table lists every metric, in the order of the response.
var table = slices.Concat(identityMetrics, nodeMetrics, globalMetrics, queueMetrics, streamMetrics, channelMetrics, connectionMetrics, objectMetrics, ownMetrics, healthMetrics, quotaMetrics, refusalMetrics, diskUseMetrics, retainedMetrics, linkMetrics, clusterMetrics)

// fullName returns the metric's name in a view.
func (m *metric) fullName(r registry) string {
	if r == detailed && m.family != "" && m.family != always {
		return prefixes[m.space][1] + m.name
	}
	return prefixes[m.space][0] + m.name
}

// shown reports whether a response includes the metric.
func (m *metric) shown(r registry, families []string) bool {
	switch {
	case r == detailed:
		isWanted := func(family string) bool { return slices.Contains(families, family) }
		return m.family == always || isWanted(m.family) || slices.ContainsFunc(furtherFamilies[m.name], isWanted)
	case m.space == cluster:
		return false
	}
	return true
}

// furtherFamilies has the metrics that RabbitMQ serves in more than one family, by name.
var furtherFamilies = map[string][]string{"queue_consumers": {queueFine}, "queue_info": {queueCoarse, queueConsumers}}

// always is the family of metrics that every response of /metrics/detailed includes.
const always = "*"

// scalar is a source of one sample without labels.
type scalar func(s *scrape) float64

func (f scalar) samples(s *scrape, out *page) { out.add(nil, f(s)) }

// several is a source of samples with labels of their own.
type several func(s *scrape, out *page)

func (f several) samples(s *scrape, out *page) { f(s, out) }

// perQueue is a source of one sample for each queue.
type perQueue func(q *broker.QueueView) float64

func (f perQueue) samples(s *scrape, out *page) {
	for i := range s.queues() {
		out.add(s.queueLabels[i], f(&s.queueViews[i]))
	}
}

// perQueueCounts is a perQueue that needs only the counts.
type perQueueCounts func(q *broker.QueueCounts) float64

func (f perQueueCounts) samples(s *scrape, out *page) {
	for _, q := range s.countedQueues() {
		out.add(q.labels, f(q.counts))
	}
}

// perChannel is a source of one sample for each channel.
type perChannel func(c *broker.ChannelView) float64

func (f perChannel) samples(s *scrape, out *page) {
	for i := range s.channels() {
		out.add(s.channelLabels[i], f(&s.channelViews[i]))
	}
}

// perConnection is a source of one sample for each connection.
type perConnection func(c *broker.ConnectionView) float64

func (f perConnection) samples(s *scrape, out *page) {
	for i := range s.connections() {
		out.add(s.connectionLabels[i], f(&s.connectionViews[i]))
	}
}

// summed is a source of one sample in the aggregated view, and of one per object otherwise. sum is nil
// where a total makes no sense, as for ratios.
type summed struct {
	sum  scalar
	each source
}

func (f summed) samples(s *scrape, out *page) {
	switch {
	case s.registry != aggregated:
		f.each.samples(s, out)
	case f.sum != nil:
		f.sum.samples(s, out)
	}
}
