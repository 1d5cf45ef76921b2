// Package timer runs work that no client waits for: a Set when it is due, and a Worker as soon as it can.
//
// Neither has a goroutine while it is idle. Both pass a batch of type B to their functions, so that
// consecutive ones share locks, store records and socket writes.
package timer
