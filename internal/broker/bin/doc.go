// Package bin keeps the messages that leave this node without a consumer's acknowledgement, so that an operator can bring them
// back. fate.go lists the few ways to leave that opt out.
//
// # Terms
//
// A removal is what a user sees in the list and undoes as a whole. Its ID is the same on all nodes. On one node, a removal
// has one part for each queue whose messages it has taken, so only the removal of a virtual host has several parts. A part has
// a Record, which says who removed what and when, and a list of blocks. A block has the entries of one step of the removal.
//
// A purge or a deletion is a removal of its own. Everything else that a queue or an exchange drops forms one removal, its history
// (history.go).
//
// A change of the definitions is a removal too. Each of its parts has the edits of one commit, and no messages (change.go, edit.go).
// restore.go plans their undo, and that of the definitions which a deletion keeps (definitions.go).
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
//	                                                      └─► Run evicts it, for its age or for room (evict.go)
//
// Keep adds to a history at any time. Its messages leave in the same three ways, but Run drops only the oldest (cut.go).
// A Selection (select.go) chooses the messages that an undo returns, and those that Search lists or erases.
// room.go says how much of the disk the bin may use.
//
// Only the queue's leader keeps a removal, and nothing replicates the bin. So each message has one owner, and an undo needs
// no agreement among nodes.
//
// # Locks
//
// Fill.Add and Keep run inside a group of the store, and take Bin.mu there. So no code may append to the store while it holds Bin.mu.
package bin
