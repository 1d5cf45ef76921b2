// Package audit keeps a node's latest audit records on disk, and searches them.
//
//	Broker.Audit ─► slog ─┬─► the log or the audit log
//	                      └─► Trail.Handle ─► pending ─► writer goroutine ─► kv.DB
//	                                             └────► Trail.Search ◄─────────┘
//
// Whoever logs only appends to a list in memory, so it may hold locks of the broker. A search sees
// a record at once; the disk has it within [writePause] and the time of one write. While the file
// cannot be written, records stay in memory.
//
// Records fall into three classes with a quota each: what was done, refused logins, and other
// refusals. A class over its quota loses its own oldest records, in memory as on disk. So a stranger,
// who can cause nothing but refused logins, cannot push out the record of a change.
package audit
