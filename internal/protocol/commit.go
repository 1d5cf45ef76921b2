package protocol

import "amqpd/amqp"

// ErrInDoubt is the error of a commit that may have taken effect, wholly or in part. It has settled nothing unless all
// its messages are safe.
var ErrInDoubt = amqp.PreconditionFailed(amqp.MethodTxCommit, "partial tx completion: the outcome of the commit is unknown").Because(amqp.CauseNacked)

// Committer is an extra of the broker's Channel, for a protocol that keeps transactions itself until their commit.
type Committer interface {
	// CommitWith calls work, and commits what that publishes and settles on this channel and the others, as tx.commit
	// does. others may repeat channels. After any error but ErrInDoubt, none of it has taken effect.
	CommitWith(others []Channel, work func() error) error
}

// RoomWaiter is an extra of the broker's Conn.
type RoomWaiter interface {
	// AwaitRoom makes the current task of a Scheduler wait until room is closed, and shows the client as blocked. It returns
	// false if the connection ends first, or if the reader has to Join the task.
	AwaitRoom(reason string, room <-chan struct{}) bool
}
