package metrics

import (
	"maps"
	"slices"

	"amqpd/internal/broker"
)

// linkMetrics are the metrics of the shovels and federation links that run on this node.
var linkMetrics = []metric{
	{rabbit, "shovel_dynamic", gauge, "shovels", "", "Dynamic shovels by status", linksByState(func(l *broker.LinkStatus) bool { return l.Kind == "shovel" && !l.Static })},
	{rabbit, "shovel_static", gauge, "shovels", "", "Static shovels by status", linksByState(func(l *broker.LinkStatus) bool { return l.Kind == "shovel" && l.Static })},
	{rabbit, "federation_links", gauge, "links", "", "Federation links by status", linksByState(func(l *broker.LinkStatus) bool { return l.Kind != "shovel" })},
	{ours, "link_down", gauge, "links", "", "Links that are not running", summedLinks(func(l *broker.LinkStatus) bool {
		return l.State != "running" && !l.PausedByOperator() // an alert on this metric should not fire for a pause
	})},
	{ours, "link_blocked", gauge, "links", "", "Links whose destination takes no messages, or that wait for the cluster", summedLinks(func(l *broker.LinkStatus) bool {
		return l.Paused || l.Details["blocked"] != ""
	})},
	{ours, "link_pending_messages", gauge, "messages", "", "Messages that the link has received and not yet forwarded", linkCounter("pending")},
	{ours, "link_forwarded_total", counter, "messages", "", "Messages that the link has forwarded", linkCounter("forwarded")},
	{ours, "link_refused_total", counter, "times", "", "Times that the destination refused a message, which is then sent again", linkCounter("refused")},
	{ours, "link_unroutable_total", counter, "messages", "", "Messages that the destination routed to no queue", linkCounter("unroutable")},
}

// links returns the statuses of the node's links, which are read once for each scrape.
func (s *scrape) links() []broker.LinkStatus {
	if s.linkStatuses == nil {
		s.linkStatuses = s.broker.LocalLinks()
	}
	return s.linkStatuses
}

func linksByState(counts func(*broker.LinkStatus) bool) source {
	return several(func(s *scrape, out *page) {
		states := map[string]float64{"running": 0}
		for _, l := range s.links() {
			if counts(&l) {
				states[l.State]++
			}
		}
		for _, state := range slices.Sorted(maps.Keys(states)) {
			out.add(labelled("status", state), states[state])
		}
	})
}

// perLink is a source of one sample for each link.
type perLink func(*broker.LinkStatus) float64

func (f perLink) samples(s *scrape, out *page) {
	for _, l := range s.links() {
		out.add(labelled("vhost", l.Vhost, "kind", l.Kind, "link", l.Name), f(&l))
	}
}

// linkCounter has no sum, because that would fall whenever a link ends.
func linkCounter(name string) source {
	return summed{nil, perLink(func(l *broker.LinkStatus) float64 { return float64(l.Counters[name]) })}
}

func summedLinks(is func(*broker.LinkStatus) bool) source {
	one := func(l *broker.LinkStatus) float64 { return map[bool]float64{true: 1}[is(l)] }
	return summed{func(s *scrape) (n float64) {
		for _, l := range s.links() {
			n += one(&l)
		}
		return n
	}, perLink(one)}
}
