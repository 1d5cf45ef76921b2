package metrics

import (
	dto "github.com/prometheus/client_model/go"

	"amqpd/internal/api/standbyreport"
	"amqpd/internal/broker"
)

// ownMetrics have no equivalent in RabbitMQ. Most describe the message store.
var ownMetrics = []metric{
	{ours, "log_sync_seconds", dto.MetricType_HISTOGRAM, "seconds", "", "Duration of the message store's fsyncs, which confirms wait for", several(syncHistogram)},
	{ours, "log_batch_bytes", dto.MetricType_HISTOGRAM, "bytes", "", "Sizes of the batches written to the message store", several(batchHistogram)},
	{ours, "log_batches_total", counter, "writes", "", "Batches written to the message store", scalar(func(s *scrape) float64 { return float64(s.store.Batches) })},
	{ours, "log_largest_batch_bytes", gauge, "bytes", "", "Size of the largest batch written to the message store", scalar(func(s *scrape) float64 { return float64(s.store.LargestBatch) })},
	{ours, "log_written_bytes_total", counter, "bytes", "", "Bytes written to the message store", scalar(func(s *scrape) float64 { return float64(s.store.Written) })},
	{ours, "log_unsynced_bytes", gauge, "bytes", "", "Bytes appended to the message store but not yet durable", scalar(func(s *scrape) float64 { return float64(s.store.Appended - min(s.store.Appended, s.store.Durable)) })},
	{ours, "log_reclaimed_bytes_total", counter, "bytes", "", "Disk space reclaimed from segments that are no longer needed", scalar(func(s *scrape) float64 { return float64(s.store.Reclaimed) })},
	{ours, "log_carried_bytes_total", counter, "bytes", "", "Bytes copied by compaction in order to reclaim sparse segments", scalar(func(s *scrape) float64 { return float64(s.store.Carried) })},
	{ours, "log_sorted_bytes_total", counter, "bytes", "", "Bytes of backlogs written again in order of queue", scalar(func(s *scrape) float64 { return float64(s.store.Sorted) })},
	{ours, "index_written_bytes_total", counter, "bytes", "", "Bytes written to index runs and checkpoints", scalar(func(s *scrape) float64 { return float64(s.store.Indexed) })},
	{ours, "log_write_amplification", gauge, "", "", "Bytes written to disk per byte received since startup, including compaction, index runs and checkpoints", scalar(func(s *scrape) float64 { return s.store.Amplification() })},
	{ours, "log_segments_by_live_share", gauge, "files", "", "Sealed segments, by the upper bound of their share of live data", several(liveShares)},
	{ours, "log_segments", gauge, "files", "", "Segment files in the message store", scalar(func(s *scrape) float64 { return float64(s.store.Segments) })},
	{ours, "log_size_bytes", gauge, "bytes", "", "Total size of the segment files", scalar(func(s *scrape) float64 { return float64(s.store.LogOctets) })},
	{ours, "log_throttled_seconds_total", counter, "seconds", "", "Total time publishers were throttled by a slow or full disk", scalar(func(s *scrape) float64 { return s.store.Throttled.Seconds() })},
	{ours, "log_throttled_publishers", gauge, "connections", "", "Publishers currently throttled by a slow or full disk", scalar(func(s *scrape) float64 { return float64(s.store.Throttling) })},
	{ours, "log_disk_full", gauge, "", "", "1 while the message store is waiting for disk space or file descriptors", scalar(func(s *scrape) float64 { return truth(s.store.DiskFull) })},
	{ours, "log_damage_total", counter, "places", "", "Damaged places found in the message store, including those found at startup", scalar(func(s *scrape) float64 { return float64(s.store.Damaged) })},
	{ours, "messages_damaged_total", counter, "messages", "", "Messages that queues dropped or streams skip because they are damaged or missing on disk", scalar(func(s *scrape) float64 { return float64(s.broker.DamagedMessages()) })},
	{ours, "messages_dropped_total", counter, "messages", "", "Messages that the node dropped without an acknowledgement, a purge or a delete, by reason", several(droppedByReason)},
	{ours, "dead_letters_waiting", gauge, "messages", "", "Dead-lettered messages waiting for a target queue to accept them", scalar(func(s *scrape) float64 { return float64(s.broker.DeadLettersWaiting()) })},
	{ours, "bin_size_bytes", gauge, "bytes", "", "Estimated disk space of what this node's bin keeps for an undo", scalar(func(s *scrape) float64 { return float64(s.broker.BinStats().Bytes) })},
	{ours, "bin_messages", gauge, "messages", "", "Messages in this node's bin", scalar(func(s *scrape) float64 { return float64(s.broker.BinStats().Messages) })},
	{ours, "bin_removals", gauge, "removals", "", "Purges, deletions and other removals in this node's bin", scalar(func(s *scrape) float64 { return float64(s.broker.BinStats().Removals) })},
	{ours, "bin_messages_not_kept_total", counter, "messages", "", "Removed messages that found no room in the bin, or left it early for lack of room", scalar(func(s *scrape) float64 { return float64(s.broker.BinStats().NotKept) })},
	{ours, "transfers", gauge, "transfers", "", "Transfers of messages between queues, by state: running or paused", several(transfersNow)},
	{ours, "transfers_ended_total", counter, "transfers", "", "Transfers that have ended, by state: done, stopped or failed", several(transfersEnded)},
	{ours, "transfer_messages_total", counter, "messages", "", "Messages transferred, by action: move, copy, redrive or delete", several(transferred)},
	{ours, "transfer_messages_failed_total", counter, "messages", "", "Messages that could not be transferred and stayed in their queue", scalar(func(s *scrape) float64 { return float64(s.broker.TransferTotals().Failed) })},
	{ours, "delayed_messages", gauge, "messages", "", "Messages held by x-delayed-message exchanges until they are due", scalar(func(s *scrape) float64 { return float64(s.broker.Delayed()) })},
	{ours, "index_runs", gauge, "files", "", "Index run files, which record the live entries of sealed segments", scalar(func(s *scrape) float64 { return float64(s.store.IndexRuns) })},
	{ours, "index_size_bytes", gauge, "bytes", "", "Size of the index runs", scalar(func(s *scrape) float64 { return float64(s.store.IndexOctets) })},
	{ours, "checkpoints_total", counter, "checkpoints", "", "Checkpoints written", scalar(func(s *scrape) float64 { return float64(s.store.Checkpoints) })},
	{ours, "messages_memory_bytes", gauge, "bytes", "", "Memory used by messages and the read cache", scalar(func(s *scrape) float64 { return float64(s.store.Memory) })},
	{ours, "spill_size_bytes", gauge, "bytes", "", "Size of the transient messages spilled to disk to save memory", scalar(func(s *scrape) float64 { return float64(s.store.Spilled) })},
	{ours, "spilled_bytes_total", counter, "bytes", "", "Bytes of transient messages spilled to disk since startup", scalar(func(s *scrape) float64 { return float64(s.store.SpillOctets) })},
	{ours, "read_cache_hits_total", counter, "lookups", "", "Lookups that found their data in the read cache; reading ahead in a backlog bypasses that cache", scalar(func(s *scrape) float64 { return float64(s.store.CacheHits) })},
	{ours, "read_cache_misses_total", counter, "lookups", "", "Lookups that missed the read cache, and led to a read from disk", scalar(func(s *scrape) float64 { return float64(s.store.CacheMisses) })},
	{ours, "logging_lines_dropped_total", counter, "lines", "", "Log lines dropped because they could not be written fast enough, by log: log or audit", several(linesDropped)},
	{ours, "certificate_expiry_timestamp_seconds", gauge, "Unix time", "", "When a TLS certificate in use expires, by file and use: amqp, http, metrics or cluster for the first of a chain, and the same with -ca for the last of the CAs", several(certificateExpiry)},
	{ours, "backup_last_success_timestamp_seconds", gauge, "Unix time", "", "When the cluster's last complete and verified backup with --keep began; absent before the first", several(lastBackupTime)},
	{ours, "backup_interval_seconds", gauge, "seconds", "", "The value of --every of that backup; absent without it", several(backupInterval)},
	{ours, standbyreport.MetricPointTime, gauge, "Unix time", "", "When the last complete point that a standby has reported began, by standby and id; 0 before its first", ofStandbys(standbyPoint)},
	{ours, standbyreport.MetricInterval, gauge, "seconds", "", "The standby's value of --interval", ofStandbys(standbyInterval)},
	{ours, standbyreport.MetricLacking, gauge, "messages", "", "Messages that the standby's last round has not brought", ofStandbys(standbyLacking)},
	{ours, standbyreport.MetricFailing, gauge, "", "", "1 while the standby reports an error", ofStandbys(standbyFailing)},
	{ours, "recovery_segments", gauge, "files", "", "Segments replayed at startup", scalar(func(s *scrape) float64 { return float64(s.store.ReplayedSegments) })},
	{ours, "recovery_records", gauge, "records", "", "Records replayed at startup", scalar(func(s *scrape) float64 { return float64(s.store.ReplayedRecords) })},
	{ours, "recovery_seconds", gauge, "seconds", "", "Time taken to open the data directory at startup", scalar(func(s *scrape) float64 { return s.store.Recovery.Seconds() })},
}

// syncHistogram adds the store's histogram of fsync durations.
func syncHistogram(s *scrape, out *page) {
	out.histogram(nil, s.store.SyncHistogram[:], s.store.SyncTime.Seconds(), func(i int) float64 { return broker.SyncBounds()[i].Seconds() })
}

// batchHistogram adds the store's histogram of batch sizes.
func batchHistogram(s *scrape, out *page) {
	out.histogram(nil, s.store.BatchHistogram[:], float64(s.store.Written), func(i int) float64 { return float64(broker.BatchBounds()[i]) })
}

// liveShareLabels label the store's classes of segments.
var liveShareLabels = [...]labels{labelled("share", "0.25"), labelled("share", "0.5"), labelled("share", "0.75"), labelled("share", "1")}

// liveShares adds the number of segments in each class.
func liveShares(s *scrape, out *page) {
	for i, n := range s.store.LiveShares {
		out.add(liveShareLabels[i], float64(n))
	}
}

// linesDropped adds the number of lines dropped from each log.
func linesDropped(s *scrape, out *page) {
	log, audit := s.dropped()
	out.add(labelled("log", "log"), float64(log))
	out.add(labelled("log", "audit"), float64(audit))
}

func certificateExpiry(s *scrape, out *page) {
	for _, c := range s.certificates() {
		out.add(labelled("use", c.Use, "file", c.File), float64(c.Expires.Unix()))
	}
}

// transfersNow counts the transfers that have not ended.
func transfersNow(s *scrape, out *page) {
	now := map[broker.TransferState]int{}
	for _, t := range s.broker.Transfers() {
		now[t.State]++
	}
	for _, state := range []broker.TransferState{broker.TransferRunning, broker.TransferPaused} {
		out.add(labelled("state", string(state)), float64(now[state]))
	}
}

func transfersEnded(s *scrape, out *page) {
	t := s.broker.TransferTotals()
	for _, state := range []broker.TransferState{broker.TransferDone, broker.TransferStopped, broker.TransferFailed} {
		out.add(labelled("state", string(state)), float64(t.Ended[state]))
	}
}

func transferred(s *scrape, out *page) {
	t := s.broker.TransferTotals()
	for _, action := range []broker.TransferAction{broker.TransferMove, broker.TransferCopy, broker.TransferRedrive, broker.TransferDelete} {
		out.add(labelled("action", string(action)), float64(t.Moved[action]))
	}
}

func droppedByReason(s *scrape, out *page) {
	for reason, n := range s.broker.Dropped {
		out.add(labelled("reason", reason), float64(n))
	}
}
