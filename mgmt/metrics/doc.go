// Package metrics serves Prometheus metrics. It uses RabbitMQ's names and labels, so that
// existing dashboards and alerts work, and adds amqpd's own.
//
// Terms used here:
//
//	metric   one row of the table: name, kind, unit, family, help text and
//	         source of samples. Rows are grouped by subject in node.go,
//	         global.go, queue.go, stream.go, channel.go, object.go, cluster.go and own.go.
//	view     one of the three responses: aggregated (/metrics), per-object, or
//	         detailed (the families that the query selects).
//	scrape   one response in progress, with the statistics it has read.
//	page     the writer of the text format.
//
// A request flows like this:
//
//	GET /metrics… ─► Server.ServeHTTP ─► newScrape: Broker.Totals, Node, Store …
//	                                       │
//	                                     for each row of the table that is shown
//	                                       source.samples ─► page ─► text ─► gzip ─► socket
//	                                       │
//	                                     client_golang's registry: Go, process, telemetry
//
// # Cost
//
// /metrics, Prometheus's default path, has as many samples for one queue as for 50,000. It
// visits no queue or channel that has been idle since the last scrape, because the sums come from
// totals that package broker keeps. The other two views have samples per object. They are written one
// metric at a time through a reused buffer, so a large response needs little memory. At most
// maxScrapes responses are built concurrently; more are refused.
//
// # Adding a metric
//
// Add a row next to similar ones, then run `go test ./mgmt/metrics -run Docs -update` to
// regenerate docs/reference/metrics.md.
//
// The package keeps no counters except those about its own responses. Like RabbitMQ it requires
// no password by default, so bind the listener to an address that only the monitoring can reach.
package metrics
