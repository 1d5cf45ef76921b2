package metrics

import (
	"strings"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/protocol/stream"
)

const (
	// streamConsumers is the family of consumers' and groups' lag on /metrics/detailed.
	streamConsumers = "stream_consumer_metrics"

	// streamProtocol is the value of the protocol label for the stream protocol.
	streamProtocol = "stream"

	// lagTime is how long a response may read from disk to find out how old unread messages are.
	lagTime = 2 * time.Second
)

// streamMetrics are the metrics of streams. A group's are on the node that leads its stream, and a
// consumer's on the node of its connection.
var streamMetrics = append([]metric{
	{rabbit, "stream_segments", gauge, "files", queueFine, "Segments of the stream; on /metrics, of all replicas on the node", summed{
		func(s *scrape) float64 { return float64(s.streams.Segments) },
		perStream(func(v *broker.StreamState) float64 { return float64(v.Segments) }),
	}},
	{rabbit, "stream_consumer_max_offset_lag", gauge, "messages", streamConsumers, "The most messages that a consumer has yet to be sent", several(consumerLag)},
	{ours, "stream_first_offset", gauge, "", queueFine, "Offset of the oldest message that is retained", summed{nil, perStream(func(v *broker.StreamState) float64 { return float64(v.FirstOffset) })}},
	{ours, "stream_next_offset", gauge, "", queueFine, "Offset after the newest committed message", summed{nil, perStream(func(v *broker.StreamState) float64 { return float64(v.NextOffset) })}},
	{ours, "stream_group_lag_messages", gauge, "messages", streamConsumers, "Messages after the offset that is stored for a group or a consumer's name", summed{nil, perGroup(func(g *broker.StreamGroup) (float64, bool) {
		return float64(g.Lag), g.Stored
	})}},
	{ours, "stream_group_lag_seconds", gauge, "seconds", streamConsumers, "Age of the oldest of those messages; 0 without any; on /metrics, the maximum", summed{longestGroupLag, perGroup(func(g *broker.StreamGroup) (float64, bool) {
		return g.Behind.Seconds(), g.Stored && g.Behind >= 0
	})}},
	{ours, "stream_group_members", gauge, "consumers", streamConsumers, "Members of the group, of which one is active", summed{nil, perGroup(func(g *broker.StreamGroup) (float64, bool) {
		return float64(g.Members), true
	})}},
	{ours, "stream_names_forgotten_total", counter, "names", "", "Stored offsets and producer names that retention had passed, and that were forgotten to make room", scalar(func(s *scrape) float64 { return float64(s.streams.NamesForgotten) })},
	{ours, "stream_names_refused_total", counter, "times", "", "Times that a new stored offset or producer name was refused for lack of room", scalar(func(s *scrape) float64 { return float64(s.streams.NamesRefused) })},
	{ours, "stream_tail_bytes", gauge, "bytes", "", "Stream data that is in the message store and not yet synced in a segment", scalar(func(s *scrape) float64 { return float64(s.streams.TailBytes) })},
	{ours, "stream_readers_overtaken_total", counter, "times", "", "Times that retention removed messages which a reader had yet to read", scalar(func(s *scrape) float64 { return float64(s.streams.Overtaken) })},
	{ours, "stream_records_repaired_total", counter, "records", "", "Damaged records that were replaced with another replica's", scalar(func(s *scrape) float64 { return float64(s.streams.Repaired) })},
	{ours, "stream_records_skipped_total", counter, "times", "", "Times that a reader skipped a damaged record, whose messages are lost", scalar(func(s *scrape) float64 { return float64(s.streams.Skipped) })},
	{ours, "stream_records_damaged_total", counter, "records", "", "Damaged records found in segments", scalar(func(s *scrape) float64 { return float64(s.streams.Damaged) })},
}, streamErrorMetrics()...)

// streamErrorMetrics returns a counter for each error code of the stream protocol.
func streamErrorMetrics() (rows []metric) {
	for name := range new(stream.Server).Errors() {
		help := "Errors sent to clients of the stream protocol: " + strings.ReplaceAll(name, "_", " ")
		rows = append(rows, metric{rabbit, "global_stream_error_" + name + "_total", counter, "errors", "", help, several(func(s *scrape, out *page) {
			out.add(labelled("protocol", streamProtocol), float64(s.streamErrors[name]))
		})})
	}
	return rows
}

// perStream is a source of one sample for each stream that the node leads.
type perStream func(*broker.StreamState) float64

func (f perStream) samples(s *scrape, out *page) {
	for i := range s.queues() {
		if v := s.queueViews[i].Stream; v != nil {
			out.add(s.queueLabels[i], f(v))
		}
	}
}

// perGroup is a source of at most one sample for each group of those streams.
type perGroup func(*broker.StreamGroup) (value float64, known bool)

func (f perGroup) samples(s *scrape, out *page) {
	for i := range s.groups() {
		if value, known := f(&s.groupViews[i]); known {
			out.add(s.groupLabels[i], value)
		}
	}
}

// groups returns the views of the groups, and fills groupLabels.
func (s *scrape) groups() []broker.StreamGroup {
	if s.groupViews != nil {
		return s.groupViews
	}
	s.groupViews = []broker.StreamGroup{}
	until := time.Now().Add(lagTime)
	for i := range s.queues() {
		if q := &s.queueViews[i]; q.Stream != nil {
			for _, g := range s.broker.MonitoredGroups(q.Vhost, q.Name, until) {
				s.groupViews = append(s.groupViews, g)
				s.groupLabels = append(s.groupLabels, labelled("vhost", q.Vhost, "queue", q.Name, "group", g.Name))
			}
		}
	}
	return s.groupViews
}

// consumerLag adds the highest lag of each stream that has consumers, or on /metrics of all.
func consumerLag(s *scrape, out *page) {
	type name struct{ vhost, queue string }
	var names []name
	lag, highest := map[name]uint64{}, uint64(0)
	for k := range s.broker.EachStreamConsumer {
		n := name{k.Vhost, k.Queue}
		if _, known := lag[n]; !known && s.wants(k.Vhost) {
			names = append(names, n)
		}
		lag[n], highest = max(lag[n], k.Lag), max(highest, k.Lag)
	}
	if s.registry == aggregated {
		out.add(nil, float64(highest))
		return
	}
	for _, n := range names {
		out.add(labelled("vhost", n.vhost, "queue", n.queue), float64(lag[n]))
	}
}
