// Package fair shares a first-in, first-out path between bulk and light senders. The paths are the log's way to the
// disk, and the connections that carry messages to other nodes.
//
// Nothing can overtake on such a path, so a small message is quick only if little is in flight ahead of it. A Window
// measures the path's throughput and admits what the path completes in a target time. Beyond that, senders wait in
// order of arrival. One that has much less than an equal share in flight never waits.
//
// A Window is no memory limit. It admits everything while its path is stalled, and leaves a dead node or a full disk
// to the limits and timeouts of the path's owner.
package fair
