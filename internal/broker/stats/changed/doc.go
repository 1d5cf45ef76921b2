// Package changed lists objects by their last change, newest first, so that statistics can visit the active queues or
// connections and skip 50,000 idle ones.
//
//	first ─► q9 (stamp 7) ─► q2 (7) ─► q4 (6) ─► q1 (3) ─► …
//	               a visitor with cursor 7 stops here ▲
//
// Each visit starts a new epoch. An object moves to the front on its first change in an epoch, and later
// changes cost one comparison. So all visitors share the list, and each keeps only a number.
//
// Invariant: stamps never increase along the list, and an object that changed after a visitor saw it has
// a stamp of at least that visitor's cursor.
package changed
