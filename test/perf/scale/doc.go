// Package scale measures the cost of the management API on a large node: listing 10,000 queues,
// listing 20,000 queues with 2,000 busy connections, sampling 50,000 queues, and previews of policies for them.
//
//	definitions ──import──> amqpd <──publish, consume── connections
//	                          │
//	    lists, overview, metrics: latency and CPU time of each
//	    message rate with and without polling
//	    the sampler's share of a core, memory per queue
//
// It prints a table of sizes and times. The tests use 2,000 queues unless
// SCALE_QUEUES is set; `make scale` uses 50,000. Only the long run enforces the latency limits. The
// short run checks that the measurements work.
package scale
