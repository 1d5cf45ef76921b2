// Package streams is a model of the replication of one stream (docs/internals/replication.md §14). state.go has the
// invariants, and steps.go the transitions.
//
// It has delayed placements, wrong fences, deposed leaders that do not know of their successor, crashes
// that lose the unsynced data or the entire disk, retention on each node, and a named producer whose
// messages are lost, reordered and repeated, and which queries its sequence. A part or an acknowledgement
// arrives at once or never, because a late one has the effect of an early one that is handled late. The
// model has no Min, ForceLead or damage.
package streams
