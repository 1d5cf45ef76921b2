package mgmt

import (
	"slices"

	"amqpd/broker"
	"amqpd/mgmt/nodes"
)

// counterReadings appends the counters that are not 0, but for the sum.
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

// totalReadings is what is sampled of all nodes together.
func totalReadings(all *nodes.All) []reading {
	t, churn := all.Totals(), all.Churn()
	return append(vhostReadings(nil, &t), churnReadings(&churn)...)
}

// nodeReadings is what is sampled of one node.
func nodeReadings(n *nodes.Node) []reading {
	return append(churnReadings(&n.Churn), machineReadings(&n.NodeView, &n.Store)...)
}

// churnReadings are the figures of churn_rates in their order.
func churnReadings(c *broker.Churn) []reading {
	return []reading{
		{figConnectionCreated, int64(c.ConnectionsCreated)}, {figConnectionClosed, int64(c.ConnectionsClosed)},
		{figChannelCreated, int64(c.ChannelsCreated)}, {figChannelClosed, int64(c.ChannelsClosed)},
		{figQueueDeclared, int64(c.QueuesDeclared)}, {figQueueCreated, int64(c.QueuesCreated)}, {figQueueDeleted, int64(c.QueuesDeleted)},
	}
}

// gauge tells whether a figure may fall.
func (f figure) gauge() bool {
	return f >= figReady && f <= figMessages || f >= figFiles && f <= figDiskFree
}

// machineReadings are the process's own figures.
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

// readout is an object's place in the sampler, with what a request wants to know
// of its past.
type readout struct {
	sampler *sampler
	series  *series // nil: nothing is known
	keep    retention
	gaps    gaps
	windows
}

// readoutOf is the place of an object in one of the sampler's books.
func readoutOf[K comparable](s *sampler, b *book[K], key K, keep retention, w windows) readout {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return readout{sampler: s, series: b.find(key), keep: keep, gaps: s.objectGaps, windows: w}
}

// figure is one of the object's figures, which is value now.
func (r *readout) figure(f figure, value int64, w *window) measured {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	return r.measure(f, value, w)
}

// measure is figure for who holds the sampler's lock.
func (r *readout) measure(f figure, value int64, w *window) measured {
	m := r.series.measure(r.keep, f, value, w, r.now)
	if m.past != nil {
		m.past.gaps = r.gaps
	}
	return m
}

// moved reports whether one of the figures has a past.
func (r *readout) moved(figures ...figure) bool {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	return r.series.moved(figures...)
}

// figures are several that share a window.
func (r *readout) figures(readings []reading, w *window) stats {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	all := make(stats, len(readings))
	for i, m := range readings {
		all[i] = r.measure(m.figure, m.value, w)
	}
	return all
}

// messageStats is the object's message_stats: those groups in which something was counted, and for
// a request of samples also those that moved before a restart. Without any it is missing.
func (r *readout) messageStats(counts *broker.Counters, groups ...group) value {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	moved := func(c broker.Counter) bool { return r.messages != nil && r.series.moved(figure(c)) }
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

// lengths are the figures of what is in queues.
func lengths(t *broker.Totals) []reading {
	return []reading{{figMessages, t.Messages()}, {figReady, t.Ready}, {figUnacked, t.Unacked}}
}

// figureFields are the two keys of a figure at the top of an object.
func figureFields[T any](f figure, get func(T) measured) []field[T] {
	return []field[T]{
		{figureTable[f].key, func(t T) value { m := get(t); return m.number() }},
		{figureTable[f].details, func(t T) value { m := get(t); return m.details() }},
	}
}

// nothing are the two keys of a figure that only RabbitMQ's runtime has.
func nothing[T any](key string, get func(T) measured) []field[T] {
	fields := figureFields(figNothing, get)
	fields[0].key, fields[1].key = key, key+"_details"
	return fields
}
