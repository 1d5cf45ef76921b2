// Package steady is the clock for deadlines that are stored or sent to other nodes, and so cannot be a time.Time with
// a monotonic reading. It starts at the wall clock's time and advances with the monotonic clock, so setting the wall
// clock neither expires nor delays anything.
//
// The next process starts at the wall clock's time again, so Follow gradually adopts a correction that lasts.
package steady
