package timeseries

import (
	"amqpd/internal/broker"
)

// Metric identifies a sampled number, or one derived from sampled numbers. The lowest values are the
// counters of message_stats, numbered as in broker.Counter.
type Metric uint8

// Metrics other than those of message_stats.
const (
	Ready Metric = Metric(broker.NumCounters) + iota
	Unacked
	DeadLetters
	Messages
	Received
	Sent
	LinkReceived
	LinkSent

	ConnectionCreated
	ConnectionClosed
	ChannelCreated
	ChannelClosed
	QueueDeclared
	QueueCreated
	QueueDeleted

	Files
	Sockets
	Processes
	Memory
	DiskFree
	Collections
	Collected

	Reads
	ReadBytes
	ReadMicros
	ReadAverage
	Writes
	WriteBytes
	WriteMicros
	WriteAverage
	Syncs
	SyncMicros
	SyncAverage
	SeekAverage // always 0: there are no seeks

	Zero // always 0; stands in for metrics of the Erlang runtime

	// The numbers are stored, so new metrics go last.
	Delayed
	Prepared
	InStreams
	readyPeaks // see between.go
	unackedPeaks
	messagesPeaks
	numMetrics
)

// metricTable holds the JSON keys of each metric, and the formula of each derived metric.
var metricTable = func() (t [numMetrics]struct {
	key, details string   // the keys of the value and of the rate
	sum          []Metric // the metric is the sum of these
	per          Metric   // divided by this one and by 1000; 0 means no division
}) {
	for c := range Metric(broker.NumCounters) {
		t[c].key = broker.Counter(c).String()
	}
	for f, key := range metricKeys {
		t[f].key = key
	}
	t[broker.DeliverGet].sum = []Metric{Metric(broker.Deliver), Metric(broker.DeliverNoAck), Metric(broker.Get), Metric(broker.GetNoAck)}
	t[Messages].sum = []Metric{Ready, Unacked, DeadLetters, Delayed, Prepared}
	t[ReadAverage].sum, t[ReadAverage].per = []Metric{ReadMicros}, Reads
	t[WriteAverage].sum, t[WriteAverage].per = []Metric{WriteMicros}, Writes
	t[SyncAverage].sum, t[SyncAverage].per = []Metric{SyncMicros}, Syncs
	t[SeekAverage].sum, t[SeekAverage].per = []Metric{Zero}, Zero
	for f := range t {
		t[f].details = t[f].key + "_details"
		if t[f].sum == nil {
			t[f].sum = []Metric{Metric(f)}
		}
	}
	return t
}()

// metricKeys holds the JSON keys of the metrics outside message_stats. A metric without a key only
// contributes to others.
var metricKeys = map[Metric]string{
	Ready: "messages_ready", Unacked: "messages_unacknowledged", Messages: "messages",
	Delayed: "messages_delayed", Prepared: "messages_prepared", InStreams: "messages_in_streams",
	Received: "recv_oct", Sent: "send_oct",
	LinkReceived: "recv_bytes", LinkSent: "send_bytes",
	ConnectionCreated: "connection_created", ConnectionClosed: "connection_closed",
	ChannelCreated: "channel_created", ChannelClosed: "channel_closed",
	QueueDeclared: "queue_declared", QueueCreated: "queue_created", QueueDeleted: "queue_deleted",
	Files: "fd_used", Sockets: "sockets_used", Processes: "proc_used", Memory: "mem_used",
	DiskFree: "disk_free", Collections: "gc_num", Collected: "gc_bytes_reclaimed",
	Reads: "io_read_count", ReadBytes: "io_read_bytes", ReadAverage: "io_read_avg_time",
	Writes: "io_write_count", WriteBytes: "io_write_bytes", WriteAverage: "io_write_avg_time",
	Syncs: "io_sync_count", SyncAverage: "io_sync_avg_time", SeekAverage: "io_seek_avg_time",
}

// Keys returns the JSON keys of the metric's value and of its details.
func (f Metric) Keys() (value, details string) { return metricTable[f].key, metricTable[f].details }
