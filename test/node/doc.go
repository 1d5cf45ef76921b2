// Package node runs amqpd as a real process, for tests that kill it, starve it or measure its memory.
//
//	Build ──> Binary ──Start──> Node ──Kill, Stop──> (down) ──Restart──> Node, same data
//	                             │
//	                             ├ Addr, HTTP      AMQP and management addresses
//	                             ├ RSS, Peak, CPU  from /proc
//	                             ├ DiskUsage       size of the data directory
//	                             └ Goroutines      from the pprof listener
//
// StartCluster starts a cluster of nodes on 127.0.0.1, 127.0.0.2 and so on or, where only the first of those
// exists, on different ports.
//
// Setting reads test parameters, such as the number of rounds, from the environment.
//
// When a test fails, the end of each node's log is printed. AMQPD_LOGS names a directory that receives
// the complete logs. No node outlives its test or, on Linux, the test process. On other systems the
// measurements from /proc skip the test. The package has no AMQP code of its own:
// Dial wraps RabbitMQ's Go client.
package node
