package timeseries

import (
	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
)

// counterReadings appends the non-zero counters, except DeliverGet, which is derived.
func counterReadings(list []Reading, counts *broker.Counters) []Reading {
	for c, n := range counts {
		if n != 0 && broker.Counter(c) != broker.DeliverGet {
			list = append(list, Reading{Metric(c), int64(n)})
		}
	}
	return list
}

// queueReadings includes the counters that are zero. A new leader's would otherwise be seen to restart only with its first
// messages, which would then be missing from the rates.
func queueReadings(list []Reading, q *broker.QueueSample) []Reading {
	for c, n := range &q.Stats {
		if broker.Counter(c) != broker.DeliverGet {
			list = append(list, Reading{Metric(c), int64(n)})
		}
	}
	return append(list, Reading{Ready, int64(q.Ready)}, Reading{Unacked, int64(q.Unacked)}, Reading{DeadLetters, int64(q.Letters)},
		Reading{Delayed, int64(q.Delayed)}, Reading{Prepared, int64(q.Prepared)})
}

func vhostReadings(list []Reading, t *broker.Totals) []Reading {
	list = counterReadings(list, &t.Stats)
	return append(list, Reading{Ready, t.Ready}, Reading{Unacked, t.Unacked}, Reading{DeadLetters, t.Letters},
		Reading{Delayed, t.Delayed}, Reading{Prepared, t.Prepared}, Reading{InStreams, t.InStreams},
		Reading{Received, int64(t.Received)}, Reading{Sent, int64(t.Sent)})
}

// totalReadings returns the cluster-wide readings.
func totalReadings(all *nodes.All) []Reading {
	t, churn := all.Totals(), all.Churn()
	return append(vhostReadings(nil, &t), ChurnReadings(&churn)...)
}

// NodeReadings returns the readings of one node.
func NodeReadings(n *nodes.Node) []Reading {
	return append(ChurnReadings(&n.Churn), machineReadings(&n.NodeView, &n.Store)...)
}

// ChurnReadings returns the readings of churn_rates, in order.
func ChurnReadings(c *broker.Churn) []Reading {
	return []Reading{
		{ConnectionCreated, int64(c.ConnectionsCreated)}, {ConnectionClosed, int64(c.ConnectionsClosed)},
		{ChannelCreated, int64(c.ChannelsCreated)}, {ChannelClosed, int64(c.ChannelsClosed)},
		{QueueDeclared, int64(c.QueuesDeclared)}, {QueueCreated, int64(c.QueuesCreated)}, {QueueDeleted, int64(c.QueuesDeleted)},
	}
}

// gauge reports whether the metric may decrease.
func (f Metric) gauge() bool {
	return f >= Ready && f <= Messages || f >= Files && f <= DiskFree || f == Delayed || f == Prepared || f == InStreams
}

// machineReadings returns the readings of the process and its disk.
func machineReadings(n *broker.NodeView, d *broker.StoreStats) []Reading {
	return []Reading{
		{Files, int64(n.FilesUsed)}, {Sockets, int64(n.SocketsUsed)}, {Processes, int64(n.Goroutines)},
		{Memory, int64(n.Memory.Resident)}, {DiskFree, int64(n.DiskFree)},
		{Collections, int64(n.GCCount)}, {Collected, int64(n.GCReclaimed)},
		{Reads, int64(d.DiskReads)}, {ReadBytes, int64(d.DiskRead)},
		{Writes, int64(d.Batches)}, {WriteBytes, int64(d.Written)},
		{Syncs, int64(d.Syncs)}, {SyncMicros, d.SyncTime.Microseconds()},
	}
}

// LengthReadings returns the readings of queue lengths. Those that RabbitMQ lacks are left out while r has
// only zeros for them.
func LengthReadings(t *broker.Totals, r *Reader) []Reading {
	list := []Reading{{Messages, t.Messages()}, {Ready, t.Ready}, {Unacked, t.Unacked}}
	for _, waiting := range []Reading{{Delayed, t.Delayed}, {Prepared, t.Prepared}, {InStreams, t.InStreams}} {
		if waiting.value > 0 || r.HasHistory(waiting.metric) {
			list = append(list, waiting)
		}
	}
	return list
}

// LinkReadings returns the readings of a link between two nodes.
func LinkReadings(l *broker.Link) []Reading {
	return []Reading{{LinkReceived, int64(l.Received)}, {LinkSent, int64(l.Sent)}}
}
