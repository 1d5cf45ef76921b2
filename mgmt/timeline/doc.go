// Package timeline tells what has happened in a cluster. It has no store of its own: each node keeps its part in its audit
// trail, and a request merges the parts.
//
//	changes, failovers ──────────┐
//	starts, stops, crashes ──────┼─► audit.Trail ─► Read ─► Part ─┐
//	findings ─► Recorder ────────┘                                ├─► Merge ─► a page of events
//	                                      the other nodes' Parts ─┘
//
// A change is recorded only by the node that made it. Findings and failovers are shared: every node records them, so that
// they can still be read when a node is lost. Merge takes records of different nodes for copies of one event if they
// follow each other within [copyWindow], and shows the earliest.
//
// The text of an event is made from the fields of its record (audit.Facts) when it is read. An operation such as a restore
// has one record of its own, and its steps count as routine.
//
// Read applies the viewer's permissions, so a Part holds nothing that the viewer may not see.
package timeline
