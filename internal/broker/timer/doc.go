// Package timer runs work that no client waits for: a Set when it is due, and a Worker or a Pool as soon as it can.
//
// None has a goroutine while it is idle. All pass a batch of type B to their functions, so that
// consecutive ones share locks, store records and socket writes.
package timer
