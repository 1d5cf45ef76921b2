package metrics

// retainedMetrics describe the retained messages and sessions of MQTT. Every node has all of them.
var retainedMetrics = []metric{
	{ours, "mqtt_retained_messages", gauge, "messages", "", "Retained messages; every node has all of them", scalar(func(s *scrape) float64 { return float64(s.broker.RetainedTotals().Messages) })},
	{ours, "mqtt_retained_bytes", gauge, "bytes", "", "Size of the retained messages, as their limit counts it", scalar(func(s *scrape) float64 { return float64(s.broker.RetainedTotals().Bytes) })},
	{ours, "mqtt_retained_limit_used_ratio", gauge, "ratio", "", "The share of mqtt-retained-max-bytes that the fullest virtual host uses; 0 without a limit", scalar(retainedLimitUsed)},
	{ours, "mqtt_retained_refused_total", counter, "messages", "", "Messages that were not retained because of mqtt-retained-max-bytes or max-retained-memory", scalar(func(s *scrape) float64 { return float64(s.broker.RetainedTotals().Refused) })},
	{ours, "mqtt_table_entries", gauge, "entries", "", "Entries that every node has, by kind: retained, session, will, or tombstone for a deletion that is kept until all nodes have it", several(tableEntries)},
	{ours, "mqtt_table_lagging_nodes", gauge, "nodes", "", "Nodes that are up, but so slow to store these entries that this node's clients do not wait for them", scalar(func(s *scrape) float64 { return float64(s.broker.RetainedTotals().Lagging) })},
}

func retainedLimitUsed(s *scrape) float64 {
	if t := s.broker.RetainedTotals(); t.MaxBytes > 0 {
		return float64(t.LargestBytes) / float64(t.MaxBytes)
	}
	return 0
}

func tableEntries(s *scrape, out *page) {
	t := s.broker.RetainedTotals()
	out.add(labelled("kind", "retained"), float64(t.Messages))
	out.add(labelled("kind", "session"), float64(t.Sessions))
	out.add(labelled("kind", "will"), float64(t.Wills))
	out.add(labelled("kind", "tombstone"), float64(t.Tombstones))
}
