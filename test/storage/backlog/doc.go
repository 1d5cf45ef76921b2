// Package backlog fills queues with far more messages than fit in memory. It checks resident memory
// while the queues fill, idle and drain, disk usage afterwards, and startup time.
//
//	publisher ──confirms──> amqpd ──acknowledged──> consumer
//	                          │  └──one message, never acknowledged──> holder
//	                          v
//	       RSS and its peak, size of the data directory, startup time
//
// The tests use 100,000 messages unless BACKLOG_COUNT is set. `make backlog` uses ten million,
// which takes a few minutes and 12 GB in the temporary directory.
//
// `make copies` measures the cost of adding a replica to a long queue, and `make backup` that of a backup and its restore.
// `make streams` measures many streams and a long one, which needs 21 GB.
package backlog
