package mgmt

// vhostMetrics holds a virtual host's statistics. Each is omitted until there is something to count
// (management-api §8.8).
var vhostMetrics = func() (fields shape[*vhostRow]) {
	fields = shape[*vhostRow]{{"message_stats", func(r *vhostRow) value {
		return r.read.messageStats(&r.totals.Stats, groupConfirm, groupDeliver)
	}}}
	for _, f := range []figure{figMessages, figReady, figUnacked, figReceived, figSent} {
		row := metricTable[f]
		fields = append(fields,
			field[*vhostRow]{row.key, func(r *vhostRow) value { return r.metric(f, (*measured).number) }},
			field[*vhostRow]{row.details, func(r *vhostRow) value { return r.metric(f, (*measured).details) }})
	}
	return fields
}()

// metric measures one metric and formats it with show.
func (r *vhostRow) metric(f figure, show func(*measured) value) value {
	t := &r.totals
	w, now, counted := r.read.lengths, t.Messages(), t.Queues > 0 || t.Stats.Any()
	switch f {
	case figReady:
		now = t.Ready
	case figUnacked:
		now = t.Unacked
	case figReceived:
		w, now, counted = r.read.data, int64(t.Received), t.Received+t.Sent > 0
	case figSent:
		w, now, counted = r.read.data, int64(t.Sent), t.Received+t.Sent > 0
	}
	if !counted && (w == nil || !r.read.moved(metricTable[f].sum...)) {
		return missing
	}
	found := r.read.figure(f, now, w)
	return show(&found)
}
