// Package nodes shows the nodes of a cluster as one. All of them have the definitions; what
// happens on a node only that node knows: what its queues hold, who is connected, how much
// memory it takes. So each asks the others, and shows what they said beside its own.
//
//	mgmt ─► All.Queue, EachConnection … ─┬─► broker.Broker    this node, as it is now
//	                                     └─► picture          each other one, as it last said
//	        All.Look ─► other.ask ─► question ══════► teller ─► broker.Broker
//	                    other.take ◄─ answer ◄══════ what has changed since the answer before
//
// # What it costs
//
// Nobody is asked unless somebody looks, and then at most so often that answers take a
// twentieth of the time. A request waits lookPatience for fresh answers, and sees the last ones
// after that; a node that did not answer in time is not waited for again until it has
// answered. An answer names only queues that something has happened to, and connections,
// channels and consumers only while people look at them.
//
// The answers of other nodes are kept in memory: 450 bytes for each queue that was ever used, and about
// 2 kB for each connection with a channel and a consumer.
//
// # Counters
//
// The counters of a node begin at 0 when it starts again. Totals keep what they had reached, as
// long as this node has seen it, so those of the cluster never fall.
package nodes
