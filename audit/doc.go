// Package audit stores a node's latest audit records on disk and searches them.
//
//	Broker.Audit ─► slog ─┬─► the log file or the audit log file
//	                      └─► Trail.Handle ─► pending ─► writer goroutine ─► kv.DB
//	                                             └────► Trail.Search ◄─────────┘
//
// Logging a record only appends to a list in memory, so the caller may hold broker locks. A search
// sees the record immediately, and it is on disk within [writePause] plus the time of one write. While
// the file cannot be written, records stay in memory.
//
// Records fall into three classes, each with its own quota: completed actions, refused logins, and
// other refusals. A class that exceeds its quota loses its own oldest records, both in memory and on
// disk. An unauthenticated client, who can only cause refused logins, therefore cannot push out the
// record of a change.
package audit
