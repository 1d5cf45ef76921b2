package mgmt

import "amqpd/broker"

// Metric identifies a sampled number, or one derived from sampled numbers. The lowest values are the
// counters of message_stats, numbered as in broker.Counter.
type figure uint8

// Metrics other than those of message_stats.
const (
	figReady figure = figure(broker.NumCounters) + iota
	figUnacked
	figLetters
	figMessages
	figReceived
	figSent
	figLinkReceived
	figLinkSent

	figConnectionCreated
	figConnectionClosed
	figChannelCreated
	figChannelClosed
	figQueueDeclared
	figQueueCreated
	figQueueDeleted

	figFiles
	figSockets
	figProcesses
	figMemory
	figDiskFree
	figCollections
	figCollected

	figReads
	figReadBytes
	figReadMicros
	figReadAverage
	figWrites
	figWriteBytes
	figWriteMicros
	figWriteAverage
	figSyncs
	figSyncMicros
	figSyncAverage
	figSeekAverage // always 0: there are no seeks

	figNothing // always 0; stands in for metrics of the Erlang runtime
	numMetrics
)

// metricTable holds the JSON keys of each metric, and the formula of each derived metric.
var metricTable = func() (t [numMetrics]struct {
	key, details string   // the keys of the value and of the rate
	sum          []figure // the metric is the sum of these
	per          figure   // divided by this one and by 1000; 0 means no division
}) {
	for c := range figure(broker.NumCounters) {
		t[c].key = broker.Counter(c).String()
	}
	for f, key := range metricKeys {
		t[f].key = key
	}
	t[broker.DeliverGet].sum = []figure{figure(broker.Deliver), figure(broker.DeliverNoAck), figure(broker.Get), figure(broker.GetNoAck)}
	t[figMessages].sum = []figure{figReady, figUnacked, figLetters}
	t[figReadAverage].sum, t[figReadAverage].per = []figure{figReadMicros}, figReads
	t[figWriteAverage].sum, t[figWriteAverage].per = []figure{figWriteMicros}, figWrites
	t[figSyncAverage].sum, t[figSyncAverage].per = []figure{figSyncMicros}, figSyncs
	t[figSeekAverage].sum, t[figSeekAverage].per = []figure{figNothing}, figNothing
	for f := range t {
		t[f].details = t[f].key + "_details"
		if t[f].sum == nil {
			t[f].sum = []figure{figure(f)}
		}
	}
	return t
}()

// metricKeys holds the JSON keys of the metrics outside message_stats. A metric without a key only
// contributes to others.
var metricKeys = map[figure]string{
	figReady: "messages_ready", figUnacked: "messages_unacknowledged", figMessages: "messages",
	figReceived: "recv_oct", figSent: "send_oct",
	figLinkReceived: "recv_bytes", figLinkSent: "send_bytes",
	figConnectionCreated: "connection_created", figConnectionClosed: "connection_closed",
	figChannelCreated: "channel_created", figChannelClosed: "channel_closed",
	figQueueDeclared: "queue_declared", figQueueCreated: "queue_created", figQueueDeleted: "queue_deleted",
	figFiles: "fd_used", figSockets: "sockets_used", figProcesses: "proc_used", figMemory: "mem_used",
	figDiskFree: "disk_free", figCollections: "gc_num", figCollected: "gc_bytes_reclaimed",
	figReads: "io_read_count", figReadBytes: "io_read_bytes", figReadAverage: "io_read_avg_time",
	figWrites: "io_write_count", figWriteBytes: "io_write_bytes", figWriteAverage: "io_write_avg_time",
	figSyncs: "io_sync_count", figSyncAverage: "io_sync_avg_time", figSeekAverage: "io_seek_avg_time",
}
