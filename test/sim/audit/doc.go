// Package audit checks the invariants of the replication protocol (docs/internals/replication.md) at each step of a
// leader or a mirror, against the real state of the other nodes.
//
// A client notices a broken rule only if a node also fails in the few milliseconds in which that matters. These
// checks ask what would be lost if it failed now.
//
// The overlay makes the nodes call the methods of Auditor. Those take no lock and never block, because other nodes
// may be frozen or dead.
package audit
