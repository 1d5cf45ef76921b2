package protocol

import "amqpd/amqp"

// Scheduler lets the channels of a connection wait independently. Without it, a method that waits for a disk or another
// node holds up the whole connection. Only the reader may use it. Its errors drop the connection.
type Scheduler interface {
	// MayWait reports whether Channel.Do with such a method is worth a task.
	MayWait(id amqp.MethodID) bool

	// Start runs work as a task of a channel that has none. If work has to wait in the broker, Start returns nil, and
	// work continues later, where a posted function could run. So it must not use the input of Decode. It never runs at
	// the same time as other code of the reader, and reports its result to the client itself. It must not call Admit.
	Start(channel uint16, work func() error) error

	// Busy reports whether the codec has to call the methods below. Only Start makes it true.
	Busy() bool

	// Waits reports whether a channel has a task or held frames.
	Waits(channel uint16) bool

	// Hold keeps a copy of a frame if its channel Waits, or has yet to get the reply to tx.commit. If too much is held, it
	// first makes room as RunUntil does.
	Hold(channel uint16, frame []byte) (held bool, err error)

	// Replay passes the frames that need not be held any longer to the codec. Call it at the start of Decode.
	Replay() error

	// Drain waits for all tasks, and replays all frames. It is for the end of the connection: a commit that lacks room fails.
	Drain() error

	// RunUntil waits for tasks and replays frames until done returns true.
	RunUntil(done func() bool) error

	// Join waits for the task of a channel, if it has one. A task that calls it becomes that channel's too.
	Join(channel uint16)
}

// Replayer is a codec that uses a Scheduler. After a task has ended, Decode is called without input.
type Replayer interface {
	Decode(b []byte) (Progress, error)
	// HandleHeld handles a frame from Scheduler.Hold, whose bytes it may keep.
	HandleHeld(frame []byte) error
	// Passes reports whether HandleHeld may get a frame now, while the codec waits in a call of the broker.
	Passes(frame []byte) bool
}

// SchedulerOf returns the Scheduler of c or of the Conn that it wraps, or nil if that has none.
func SchedulerOf(c Conn, codec Replayer) Scheduler {
	switch c := c.(type) {
	case interface{ Unwrap() Conn }:
		return SchedulerOf(c.Unwrap(), codec)
	case interface{ Scheduler(Replayer) Scheduler }:
		return c.Scheduler(codec)
	}
	return nil
}
