// Package streamread is the reading side of streams: cursors, consumer groups and stored offsets.
//
//	client's node:  Pump ◄─ Cursor ◄─ this node's log, or else another node's (remote.go)
//	                  └─ Member, offsets ─ notes (mail.go) ─► leader: groups, stored offsets
//
// A reader lives on its client's node and keeps its own offset, so a change of leader does not concern
// it. Groups are in the leader's memory; group.go says why two members are never active together.
//
// "REQUIRES definitions" means that the caller holds the broker's lock for changes of definitions.
package streamread
