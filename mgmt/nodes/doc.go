// Package nodes presents the nodes of a cluster as one. Every node has the definitions, but
// only a node itself knows its queue contents, its connections and its memory use. So each node
// asks its peers, and combines their answers with its own state.
//
//	mgmt ─► All.Queue, EachConnection … ─┬─► broker.Broker    this node, live
//	                                     └─► snapshot         each peer, as of its last answer
//	        All.Look ─► peer.ask ─► question ══════► responder ─► broker.Broker
//	                    peer.apply ◄─ answer ◄══════ the changes since the previous answer
//
// # Cost
//
// Peers are asked only on demand, and rarely enough that answering takes a twentieth of the
// time. A request waits up to lookTimeout for fresh answers and then uses the previous ones. A
// node that missed the timeout is not waited for again until it has answered. An answer lists
// only the queues that changed, and lists connections, channels and consumers only while they
// are being viewed. Reading a queue that has no consumers does not count as viewing them.
//
// Snapshots are kept in memory: 450 bytes for each queue that was ever used, and about 2 kB for
// each connection with a channel and a consumer.
//
// # Without a majority
//
// No node can be declared down then, so a node counts as down if it does not answer (outage.go).
//
// # Counters
//
// A node's counters start at 0 when it restarts. Totals keep the last values that this node saw,
// so the cluster's counters never decrease.
package nodes
