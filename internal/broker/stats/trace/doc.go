// Package trace follows messages through a cluster while an operator watches.
//
//	the broker ─► Set.Record ─► a buffer for each trace, on each node ◄─ Trace.Next, on the operator's node
//
// A Trace polls every node. Its first request creates the node's buffer, so a node that starts later joins in, and a
// buffer that is no longer polled expires. Recording never waits: a full buffer counts what it skips. A message that is
// only on disk is recorded as a reference, and read and filtered when the buffer is polled.
//
// The package knows nothing of permissions. The broker checks each event when it hands it out.
package trace
