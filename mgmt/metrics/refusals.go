package metrics

import (
	"cmp"
	"maps"
	"slices"

	"amqpd/internal/protocol/refusal"
)

var refusalMetrics = []metric{
	{ours, "client_refusals_total", counter, "errors", "", "Errors and refusals that clients have got", several(refusals)},
}

// refusals omits the zeros, which would be two hundred series, except for one that keeps the metric from being absent.
func refusals(s *scrape, out *page) {
	totals := map[refusal.Series]uint64{{Protocol: "amqp", Reason: refusal.Login}: 0}
	maps.Copy(totals, s.broker.Refusals().Totals())
	byLabels := func(a, b refusal.Series) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Reason, b.Reason))
	}
	for _, series := range slices.SortedFunc(maps.Keys(totals), byLabels) {
		out.add(labelled("protocol", series.Protocol, "reason", string(series.Reason)), float64(totals[series]))
	}
}
