// Package task lets the channels of one connection wait independently, although one reader serves them all.
//
// A task is a method of a channel that runs as a coroutine of the reader. Where it would block, it calls Suspend: a
// goroutine does the waiting, the reader goes on, and the channel's later frames are held. Expect needs a goroutine
// only for a long wait. A task that would wait only to send its reply can Leave that to another goroutine.
//
//	reader     Start ─┐        ┌─ other channels ─ posted ─┐       ┌─ Replay
//	task              └─ work ─┤                     ▲     └─ rest ┘
//	goroutine                  └─ wait ──────────────┘
//
// The reader and its tasks never run at once, so they share the connection's state without locks. In return, a task
// must hold nothing during Suspend that the reader could block on, and other code must Join a channel before it uses it.
package task
