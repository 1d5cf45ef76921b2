package xdeath

// This file has the shorthands that only tests use.

// Cycle reports whether routing a message dead-lettered for reason to queue would form a cycle: it was
// dead-lettered from that queue before, and no client has rejected or republished it since.
func (ds Deaths) Cycle(queue, reason string) bool { return ds.encode().Cycle(queue, reason) }
