// Package clientid keeps client IDs unique in a cluster, and carries messages to the subscribers
// without a queue, called taps, on other nodes.
//
// A connection claims its client ID on its own node and on all others that answer. Each node closes
// its connections with older claims to that ID, and answers when they have ended. Raft takes no part,
// so clients can connect without a majority.
//
// Claims, keys and messages share one Conn per pair of nodes and direction. That orders them: the will
// of a connection arrives before the answer that lets its successor in.
package clientid
