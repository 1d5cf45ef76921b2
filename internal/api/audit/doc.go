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
// Trail.Observe adds what the node has seen for the timeline: findings, and its own starts and stops. Those records
// are in no log, and only Trail.Each returns them.
//
// Records fall into four classes, each with its own quota: completed actions, refused logins, other
// refusals, and observations. A class that exceeds its quota loses its own records, both in memory and on
// disk. An unauthenticated client, who can only cause refused logins, therefore cannot push out the
// record of a change. Within a class, the action that uses the most space loses its oldest records. So a
// client that declares queues all night does not push out the change of a policy.
package audit
