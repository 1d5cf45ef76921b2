// Package turns tests delivery rates and fair queues with real processes: through other nodes and protocols, beside an operator's
// commands, and through failovers, backups and a standby. test/perf/turns measures how exact and how fast they are.
package turns
