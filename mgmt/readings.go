package mgmt

import (
	"slices"

	"amqpd/broker"
	"amqpd/mgmt/nodes"
)

// counterReadings appends the non-zero counters, except DeliverGet, which is derived.
func counterReadings(list []reading, counts *broker.Counters) []reading {
	for c, n := range counts {
		if n != 0 && broker.Counter(c) != broker.DeliverGet {
			list = append(list, reading{figure(c), int64(n)})
		}
	}
	return list
}

func queueReadings(list []reading, q *broker.QueueSample) []reading {
	list = counterReadings(list, &q.Stats)
	return append(list, reading{figReady, int64(q.Ready)}, reading{figUnacked, int64(q.Unacked)}, reading{figLetters, int64(q.Letters)})
}

func vhostReadings(list []reading, t *broker.Totals) []reading {
	list = counterReadings(list, &t.Stats)
	return append(list, reading{figReady, t.Ready}, reading{figUnacked, t.Unacked}, reading{figLetters, t.Letters},
		reading{figReceived, int64(t.Received)}, reading{figSent, int64(t.Sent)})
}

// totalReadings returns the cluster-wide readings.
func totalReadings(all *nodes.All) []reading {
	t, churn := all.Totals(), all.Churn()
	return append(vhostReadings(nil, &t), churnReadings(&churn)...)
}

// NodeReadings returns the readings of one node.
func nodeReadings(n *nodes.Node) []reading {
	return append(churnReadings(&n.Churn), machineReadings(&n.NodeView, &n.Store)...)
}

// ChurnReadings returns the readings of churn_rates, in order.
func churnReadings(c *broker.Churn) []reading {
	return []reading{
		{figConnectionCreated, int64(c.ConnectionsCreated)}, {figConnectionClosed, int64(c.ConnectionsClosed)},
		{figChannelCreated, int64(c.ChannelsCreated)}, {figChannelClosed, int64(c.ChannelsClosed)},
		{figQueueDeclared, int64(c.QueuesDeclared)}, {figQueueCreated, int64(c.QueuesCreated)}, {figQueueDeleted, int64(c.QueuesDeleted)},
	}
}

// gauge reports whether the metric may decrease.
func (f figure) gauge() bool {
	return f >= figReady && f <= figMessages || f >= figFiles && f <= figDiskFree
}

// machineReadings returns the readings of the process and its disk.
func machineReadings(n *broker.NodeView, d *broker.StoreStats) []reading {
	return []reading{
		{figFiles, int64(n.FilesUsed)}, {figSockets, int64(n.SocketsUsed)}, {figProcesses, int64(n.Goroutines)},
		{figMemory, int64(n.Memory.Resident)}, {figDiskFree, int64(n.DiskFree)},
		{figCollections, int64(n.GCCount)}, {figCollected, int64(n.GCReclaimed)},
		{figReads, int64(d.DiskReads)}, {figReadBytes, int64(d.DiskRead)},
		{figWrites, int64(d.Batches)}, {figWriteBytes, int64(d.Written)},
		{figSyncs, int64(d.Syncs)}, {figSyncMicros, d.SyncTime.Microseconds()},
	}
}

// Reader reads one object's history over the windows that a request asks for.
type readout struct {
	sampler *sampler
	series  *series // nil if the object has no samples
	keep    retention
	gaps    gaps
	windows
}

// readerOf returns a reader for an object in one of the sampler's maps.
func readerOf[K comparable](s *sampler, b *seriesMap[K], key K, keep retention, w windows) readout {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return readout{sampler: s, series: b.find(key), keep: keep, gaps: s.objectGaps, windows: w}
}

// Measure returns the measurement of metric f, whose current value is value.
func (r *readout) figure(f figure, value int64, w *window) measured {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	return r.measure(f, value, w)
}

// measure is Measure for a caller that holds the sampler's lock.
func (r *readout) measure(f figure, value int64, w *window) measured {
	m := r.series.measure(r.keep, f, value, w, r.now)
	if m.samples != nil {
		m.samples.gaps = r.gaps
	}
	return m
}

// HasHistory reports whether any of the metrics has changed within the retention period.
func (r *readout) moved(figures ...figure) bool {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	return r.series.hasHistoryOf(figures...)
}

// MeasureAll measures several readings over one window.
func (r *readout) figures(readings []reading, w *window) stats {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	all := make(stats, len(readings))
	for i, m := range readings {
		all[i] = r.measure(m.metric, m.value, w)
	}
	return all
}

// MessageStats returns the object's message_stats. It includes the groups with a non-zero counter and,
// if samples were requested, those that changed before a restart. It is missing if no group qualifies.
func (r *readout) messageStats(counts *broker.Counters, groups ...group) value {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	moved := func(c broker.Counter) bool { return r.messages != nil && r.series.hasHistoryOf(figure(c)) }
	var all stats
	for _, g := range groups {
		if !g.used(counts) && !slices.ContainsFunc(g, moved) {
			continue
		}
		for _, c := range g {
			all = append(all, r.measure(figure(c), int64(counts[c]), r.messages))
		}
	}
	if all == nil {
		return missing
	}
	return of(all)
}

// LengthReadings returns the readings of queue lengths.
func lengths(t *broker.Totals) []reading {
	return []reading{{figMessages, t.Messages()}, {figReady, t.Ready}, {figUnacked, t.Unacked}}
}

// metricFields returns a metric's two top-level fields, KEY and KEY_details.
func metricFields[T any](f figure, get func(T) measured) []field[T] {
	return []field[T]{
		{metricTable[f].key, func(t T) value { m := get(t); return m.number() }},
		{metricTable[f].details, func(t T) value { m := get(t); return m.details() }},
	}
}

// zeroFields returns the two fields of a metric that only RabbitMQ's runtime has.
func zeroFields[T any](key string, get func(T) measured) []field[T] {
	fields := metricFields(figNothing, get)
	fields[0].key, fields[1].key = key, key+"_details"
	return fields
}
