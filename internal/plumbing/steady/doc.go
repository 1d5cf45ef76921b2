// Package steady is the clock for deadlines that are stored or sent to other nodes, and so cannot be a time.Time with
// a monotonic reading. It starts at the wall clock's time and advances with the monotonic clock, so setting the wall
// clock neither expires nor delays anything. On Linux it also counts the time for which the machine is suspended.
//
// A starting node may step it, to continue the clock of its stored deadlines (Process). Follow gradually adopts a correction
// of the wall clock that lasts. Until then, times from and for the outside are converted with Offset.
package steady
