// Package standby keeps a copy of a cluster in a directory of another site, with every point of the last day.
//
// # Terms
//
//	primary  the cluster that is copied
//	round    one request for an increment (package archive), and the storing of its answer
//	copy     the entries that the standby has of one queue, stream or delayed exchange, or one table of a virtual host
//	point    the definitions and all copies after one round
//	complete said of a point whose copies lack nothing, and during whose round no message moved between queues
//
// A complete point has every message that was confirmed before its round and was still queued after it. The exception is a
// queue whose node was down, which keeps its earlier copy.
//
// # Files
//
//	000000000041.full    point 41, with all that it needs
//	000000000042.round   what has changed between the points 41 and 42
//	status.json          what the running standby knows besides the points; it may be lost
//	moved.txt            the cluster that a promotion or a switchover has last opened, so that no second site is opened
//	moved/               the point that this cluster has got, for amqpd standby recover
//
// A round that changes nothing writes no file. A file is synced, gets its name, and never changes again, so no answer of
// the primary and no crash can harm a stored point. A point is read from the nearest full file before it and the rounds in
// between. Once those files are mostly messages that have left, the standby folds them into a new full file. Files go only
// when a later full file serves all points that are to be kept, and points age only while the primary answers.
//
//	file.go, index.go  the format of a file, into which blocks.go puts blocks
//	directory.go       which points the files make up
//	state.go           one point in memory: where its messages are, but not the messages
//	read.go            the messages of a copy, in the order of their queue
//	export.go          a point as an archive, for package restore
//	follower.go        the running standby, with primary.go (its connection), round.go (one answer) and upkeep.go
//	identity.go        which cluster is the primary
//	clock.go           the time of a point, also when this machine's clock jumps
//	prune.go, room.go  which files go, and how a full volume recovers
//	status.go          what a person or a monitor wants to know
//	move.go            the records of a promotion; missing.go finds the messages that the promotion lacked
//	promotion.go       what a promotion asks first, with probe.go (whether the primary still serves clients)
//	report.go          what the standby tells the primary about itself; metrics.go tells Prometheus
//	control.go         the socket through which other commands reach the running standby
package standby
