// Package bin keeps the messages that a purge, a deletion or a similar removal takes from the queues of this node, so that
// an operator can undo the removal.
//
// # Terms
//
// A removal is what a user sees in the list and undoes as a whole. Its ID is the same on all nodes. On one node, a removal
// has one part for each queue whose messages it has taken, so only the removal of a virtual host has several parts. A part has
// a Record, which says who removed what and when, and a list of blocks. A block has the entries of one step of the removal.
//
// A part may have files instead of blocks (files.go). Those are the leader's replica of a deleted stream, the segments that a
// lowered limit has removed from a stream (both in stream.go), or the data that the node had before a reset.
//
// # References
//
// No message body is copied. For each message the bin takes a reference of its own, and writes an entry of its own to the
// store. The queue settles and releases its entry as if there were no bin. So the two never pass a reference to each other, and
// the store can compact segments that only the bin still needs. log.go describes what is stored.
//
// # Life of a removal
//
//	Begin ─► Fill.Add, once for each step ─► Fill.Finish ─┬─► GiveBack: the messages return to a queue (give_back.go)
//	                                                      ├─► Forget
//	                                                      └─► Run evicts it, for its age or for room (bounds.go)
//
// Only the queue's leader keeps a removal, and nothing replicates the bin. So each message has one owner, and an undo needs
// no agreement among nodes.
//
// # Locks
//
// Fill.Add runs inside a group of the store, and takes Bin.mu there. So no code may append to the store while it holds Bin.mu.
package bin
