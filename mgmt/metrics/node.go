package metrics

import (
	"maps"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"

	"amqpd/internal/auth"
	"amqpd/internal/broker"
	wire "amqpd/internal/protocol"
)

// identityMetrics have exactly one sample each, because dashboards join everything else with them.
var identityMetrics = []metric{
	{rabbit, "build_info", untyped, "", always, "Versions; rabbitmq_version is the one reported to clients, and erlang_version is Go's", several(buildInfo)},
	{rabbit, "identity_info", untyped, "", always, "Names of the node, the cluster and the metrics endpoint", several(identityInfo)},
}

// clientVersion is the version of the Prometheus client library. It is unknown in a test binary.
var clientVersion = func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	for _, m := range info.Deps {
		if m.Path == "github.com/prometheus/client_golang" {
			return m.Version
		}
	}
	return "unknown"
}()

func buildInfo(s *scrape, out *page) {
	out.add(labelled(
		"rabbitmq_version", s.node.RabbitMQVersion, "prometheus_plugin_version", s.node.RabbitMQVersion,
		"prometheus_client_version", clientVersion, "erlang_version", runtime.Version(),
		"product_name", "amqpd", "product_version", s.node.Version,
	), 1)
}

func identityInfo(s *scrape, out *page) {
	out.add(labelled(
		"rabbitmq_node", s.node.Name, "rabbitmq_cluster", s.broker.ClusterName(),
		"rabbitmq_cluster_permanent_id", s.broker.ClusterID(), "rabbitmq_endpoint", s.endpoint,
	), 1)
}

// goroutineLimit stands in for RabbitMQ's Erlang process limit. Goroutines have none, so it is
// RabbitMQ's default, which lets dashboards compute a ratio.
const goroutineLimit = 1048576

// nodeMetrics are the node's resources, totals and churn.
var nodeMetrics = []metric{
	{rabbit, "process_open_fds", gauge, "files", "node_coarse_metrics", "Open file descriptors", scalar(func(s *scrape) float64 { return float64(s.node.FilesUsed) })},
	{rabbit, "process_open_tcp_sockets", gauge, "sockets", "node_coarse_metrics", "Open sockets", scalar(func(s *scrape) float64 { return float64(s.node.SocketsUsed) })},
	{rabbit, "process_resident_memory_bytes", gauge, "bytes", "node_coarse_metrics", "Resident memory of the process", scalar(func(s *scrape) float64 { return float64(s.node.Memory.Resident) })},
	{rabbit, "disk_space_available_bytes", gauge, "bytes", "node_coarse_metrics", "Free space on the data directory's file system", scalar(func(s *scrape) float64 { return float64(s.node.DiskFree) })},
	{rabbit, "erlang_processes_used", gauge, "goroutines", "node_coarse_metrics", "Goroutines", scalar(func(s *scrape) float64 { return float64(s.node.Goroutines) })},
	{rabbit, "erlang_gc_runs_total", counter, "collections", "node_coarse_metrics", "Runs of Go's garbage collector", scalar(func(s *scrape) float64 { return float64(s.node.GCCount) })},
	{rabbit, "erlang_gc_reclaimed_bytes_total", counter, "bytes", "node_coarse_metrics", "Memory freed by Go's garbage collector", scalar(func(s *scrape) float64 { return float64(s.node.GCReclaimed) })},
	{rabbit, "process_max_fds", gauge, "files", "node_metrics", "File descriptor limit", scalar(func(s *scrape) float64 { return float64(s.node.FilesTotal) })},
	{rabbit, "process_max_tcp_sockets", gauge, "sockets", "node_metrics", "File descriptors available for sockets", scalar(func(s *scrape) float64 { return float64(s.node.SocketsTotal) })},
	{rabbit, "resident_memory_limit_bytes", gauge, "bytes", "node_metrics", "Resident memory above which publishers are blocked (memory-limit)", scalar(func(s *scrape) float64 { return float64(s.node.MemoryLimit) })},
	{rabbit, "disk_space_available_limit_bytes", gauge, "bytes", "node_metrics", "Free space below which publishers are blocked (disk-free-limit)", scalar(func(s *scrape) float64 { return float64(s.node.DiskLimit) })},
	{rabbit, "erlang_processes_limit", gauge, "goroutines", "node_metrics", "RabbitMQ's default process limit; goroutines have no limit", scalar(func(*scrape) float64 { return goroutineLimit })},
	{rabbit, "erlang_scheduler_run_queue", gauge, "goroutines", "node_metrics", "Goroutines waiting for a CPU", scalar(func(*scrape) float64 { return runnable() })},
	{rabbit, "erlang_net_ticktime_seconds", gauge, "seconds", "node_metrics", "The setting cluster-net-ticktime", scalar(func(s *scrape) float64 { return s.node.NetTickTime.Seconds() })},
	{rabbit, "erlang_uptime_seconds", gauge, "seconds", "node_metrics", "Time since the node started", scalar(func(s *scrape) float64 { return s.node.Uptime.Seconds() })},

	{rabbit, "alarms_memory_used_watermark", untyped, "", "", "1 while the memory alarm is on", scalar(func(s *scrape) float64 { return truth(s.node.MemoryAlarm) })},
	{rabbit, "alarms_free_disk_space_watermark", untyped, "", "", "1 while the disk alarm is on", scalar(func(s *scrape) float64 { return truth(s.node.DiskAlarm) })},
	{rabbit, "alarms_file_descriptor_limit", untyped, "", "", "1 while no file descriptor is left", scalar(func(s *scrape) float64 {
		return truth(s.node.FilesTotal > 0 && s.node.FilesUsed >= s.node.FilesTotal)
	})},

	{rabbit, "connections", gauge, "connections", "", "Open connections", scalar(func(s *scrape) float64 { return float64(s.totals.Connections) })},
	{ours, "connections", gauge, "connections", "", "Open connections by protocol, named as in the list of connections", several(connectionsByProtocol)},
	{ours, "amqp10_sessions", gauge, "sessions", "", "Open sessions of AMQP 1.0, which also count as channels", scalar(func(s *scrape) float64 { return countSessions(s).sessions })},
	{ours, "amqp10_links", gauge, "links", "", "Attached links of AMQP 1.0; incoming ones carry messages to the node", several(linksByDirection)},
	{rabbit, "channels", gauge, "channels", "", "Open channels", scalar(func(s *scrape) float64 { return float64(s.totals.Channels) })},
	{rabbit, "consumers", gauge, "consumers", "", "Consumers", scalar(func(s *scrape) float64 { return float64(s.totals.Consumers) })},
	{rabbit, "queues", gauge, "queues", "", "Queues", scalar(func(s *scrape) float64 { return float64(s.totals.Queues) })},

	{rabbit, "connections_opened_total", counter, "connections", "connection_churn_metrics", "Connections opened", scalar(func(s *scrape) float64 { return float64(s.churn.ConnectionsCreated) })},
	{rabbit, "connections_closed_total", counter, "connections", "connection_churn_metrics", "Connections closed", scalar(func(s *scrape) float64 { return float64(s.churn.ConnectionsClosed) })},
	{rabbit, "channels_opened_total", counter, "channels", "connection_churn_metrics", "Channels opened", scalar(func(s *scrape) float64 { return float64(s.churn.ChannelsCreated) })},
	{rabbit, "channels_closed_total", counter, "channels", "connection_churn_metrics", "Channels closed", scalar(func(s *scrape) float64 { return float64(s.churn.ChannelsClosed) })},
	{rabbit, "queues_declared_total", counter, "declares", "connection_churn_metrics", "Queue declarations, including those of existing queues", scalar(func(s *scrape) float64 { return float64(s.churn.QueuesDeclared) })},
	{rabbit, "queues_created_total", counter, "queues", "connection_churn_metrics", "Queues created", scalar(func(s *scrape) float64 { return float64(s.churn.QueuesCreated) })},
	{rabbit, "queues_deleted_total", counter, "queues", "connection_churn_metrics", "Queues deleted, for any reason", scalar(func(s *scrape) float64 { return float64(s.churn.QueuesDeleted) })},

	{rabbit, "auth_attempts_total", counter, "logins", "auth_attempt_metrics", "Login attempts", perProtocol(func(l *broker.LoginCounts) uint64 { return l.Succeeded + l.Failed })},
	{rabbit, "auth_attempts_succeeded_total", counter, "logins", "auth_attempt_metrics", "Successful logins", perProtocol(func(l *broker.LoginCounts) uint64 { return l.Succeeded })},
	{rabbit, "auth_attempts_failed_total", counter, "logins", "auth_attempt_metrics", "Refused logins", perProtocol(func(l *broker.LoginCounts) uint64 { return l.Failed })},
	{ours, "auth_backend_allowed_total", counter, "requests", "", "Requests that a login backend allowed", perBackend(func(c *auth.ServiceCounts) float64 { return float64(c.Allowed) })},
	{ours, "auth_backend_refused_total", counter, "requests", "", "Requests that a login backend refused", perBackend(func(c *auth.ServiceCounts) float64 { return float64(c.Refused) })},
	{ours, "auth_backend_failed_total", counter, "requests", "", "Requests that a login backend did not answer", perBackend(func(c *auth.ServiceCounts) float64 { return float64(c.Failed) })},
	{ours, "auth_backend_seconds_total", counter, "seconds", "", "Total time spent waiting for a login backend", perBackend(func(c *auth.ServiceCounts) float64 { return c.Waited.Seconds() })},

	{rabbit, "io_read_ops_total", counter, "reads", persister, "Reads of messages from disk", scalar(func(s *scrape) float64 { return float64(s.store.DiskReads) })},
	{rabbit, "io_read_bytes_total", counter, "bytes", persister, "Bytes of messages read from disk", scalar(func(s *scrape) float64 { return float64(s.store.DiskRead) })},
	{rabbit, "io_write_ops_total", counter, "writes", persister, "Writes to the message store", scalar(func(s *scrape) float64 { return float64(s.store.Batches) })},
	{rabbit, "io_write_bytes_total", counter, "bytes", persister, "Bytes written to the message store", scalar(func(s *scrape) float64 { return float64(s.store.Written) })},
	{rabbit, "io_sync_ops_total", counter, "syncs", persister, "Fsyncs of the message store", scalar(func(s *scrape) float64 { return float64(s.store.Syncs) })},
	{rabbit, "io_sync_time_seconds_total", counter, "seconds", persister, "Total time spent in fsyncs of the message store", scalar(func(s *scrape) float64 { return s.store.SyncTime.Seconds() })},
	{rabbit, "msg_store_read_total", counter, "messages", persister, "Messages read from disk", scalar(func(s *scrape) float64 { return float64(s.store.DiskMessages) })},
	{rabbit, "msg_store_write_total", counter, "messages", persister, "Messages written to the message store", scalar(func(s *scrape) float64 { return float64(s.totals.Stats[broker.DiskWrites]) })},
}

const persister = "node_persister_metrics"

// perBackend returns a source with one sample per login backend.
func perBackend(f func(*auth.ServiceCounts) float64) source {
	return several(func(s *scrape, out *page) {
		for _, c := range s.broker.LoginBackends() {
			out.add(labelled("backend", c.Name), f(&c))
		}
	})
}

// perProtocol returns a source with one sample per login protocol.
func perProtocol(f func(*broker.LoginCounts) uint64) source {
	return several(func(s *scrape, out *page) {
		for _, l := range s.broker.Logins() {
			out.add(labelled("protocol", l.Protocol), float64(f(&l)))
		}
	})
}

func connectionsByProtocol(s *scrape, out *page) {
	counts := s.broker.ConnectionsByProtocol()
	counts["AMQP 0-9-1"] += 0 // so that the metric always has a sample
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		out.add(labelled("protocol", name), float64(counts[name]))
	}
}

type sessionCounts struct{ sessions, incoming, outgoing float64 }

// countSessions counts the sessions and links of AMQP 1.0, once per scrape.
func countSessions(s *scrape) *sessionCounts {
	if s.sessions == nil {
		s.sessions = new(sessionCounts)
		s.broker.EachSession(func(v *wire.SessionView) {
			s.sessions.sessions++
			s.sessions.incoming += float64(len(v.Incoming))
			s.sessions.outgoing += float64(len(v.Outgoing))
		})
	}
	return s.sessions
}

func linksByDirection(s *scrape, out *page) {
	out.add(labelled("direction", "incoming"), countSessions(s).incoming)
	out.add(labelled("direction", "outgoing"), countSessions(s).outgoing)
}

// runnable returns the number of goroutines waiting for a CPU.
func runnable() float64 {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return float64(sample[0].Value.Uint64())
}

// truth returns 1 for true and 0 for false.
func truth(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
