package broker

import (
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/limits/alarm"
	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// Before a message is read, conn.Admit holds its publisher back. This file is for messages that the broker has already, and
// that find no room on the disk or under a quota. Only consumers or an operator can make room, so such a wait has no timeout.

// roomPoll is how often a wait for room checks whether its client is still there.
const roomPoll = 100 * time.Millisecond

// waitForRoom is the one way for a client's batch to wait for room. wait must return soon after wanted returns false, which
// happens when the client disconnects, an operator closes it, or its own close waits for this task. The result is false then.
//
// In a task, such as a commit, only its channel waits, because the acknowledgements of the others may make the room. Otherwise
// the batch borrows the connection's input, and so the reader waits. No lock, turn or claim on the disk may be held.
func (t *batch) waitForRoom(reason string, wait func(wanted func() bool)) bool {
	c := t.owner
	c.flow.roomWaits.Add(1)
	c.noteBlocked(true)
	c.notifyBlocked(reason)
	c.tasks.Launch()
	for b := t; b != nil; b = b.outer {
		b.flushDirty()
	}
	c.awaitLog()
	c.out.Flush()

	inTask := c.tasks.InTask()
	var givenUp atomic.Bool
	giveUp := func() { givenUp.Store(true) }
	wanted := func() bool {
		if !c.connected() || (inTask && c.tasks.Draining()) || c.b.node.Context().Err() != nil {
			giveUp()
		}
		return !givenUp.Load()
	}
	t.waitOrCancel(func() { wait(wanted) }, giveUp)

	c.flow.roomWaits.Add(-1)
	c.notifyUnblocked()
	return !givenUp.Load()
}

// lacksRoom reports whether a quota or the disk holds the connection or one of its channels. It is safe for concurrent use.
func (c *conn) lacksRoom() bool { return c.metering.blocked.Load() || c.flow.roomWaits.Load() > 0 }

// connected reports whether the client is still there, even if its input is not read. It is safe for concurrent use.
func (c *conn) connected() bool {
	return !c.life.ending.Load() && !c.life.inputEnded.Load() && !socket.PeerClosed(c.nc)
}

// AwaitRoom implements protocol.LinkConn.
func (c *conn) AwaitRoom(reason string, room <-chan struct{}) bool {
	c.in.ReleaseClaim() // or the large messages of other clients would wait too
	return c.batch.waitForRoom(reason, func(wanted func() bool) {
		for waits := true; waits; waits = wanted() {
			select {
			case <-room:
				return
			case <-time.After(roomPoll):
			}
		}
	})
}

// claimRoom waits until the disk has room for need, and claims it. A batch without a client waits only briefly on a disk
// that is not full.
func (t *batch) claimRoom(need store.Need) (room store.Claim, fits bool) {
	s, c := t.b.store, t.owner
	if c == nil {
		return s.AwaitRoom(need, store.Briefly)
	}
	room, fits = s.TryRoom(need)
	if fits {
		return room, true
	}
	t.endTurn() // smaller batches may still fit
	if c.tasks.InTask() {
		return t.claimRoomInTask(need)
	}
	if c.protocol == protocol.AMQP10 && s.Full() && s.Extend(&room, need) {
		return room, true // it parks its later messages, so that its consumers go on; see AdmitInFlight
	}
	t.waitForRoom(alarm.Disk.Reason(), func(wanted func() bool) {
		room, fits = s.AwaitRoom(need, func(time.Duration) bool {
			if !s.Full() { // the large messages of other clients may fit
				c.in.ReleaseClaim()
			}
			return wanted()
		})
	})
	if !fits {
		c.dropPublish()
	}
	return room, fits
}

const droppedReason = "a message was dropped, because the connection ended while there was no room for it"

// dropPublish closes a connection whose reader has given up a publish. Later frames may have been read already, and must have
// no effect: an acknowledgement would remove the input whose output is lost. So each request asks afterDrop, after its flush.
func (c *conn) dropPublish() {
	if !c.life.dropped {
		c.life.dropped = true
		forceClose([]*conn{c}, errDropped())
	}
}

// afterDrop returns the error for a request that follows dropPublish or comes during a restore, and otherwise nil. What the codec
// does at its end, such as publishing a will, is no request.
func (c *conn) afterDrop() error {
	if c.life.dropped && !c.life.codecEnding {
		return errDropped()
	}
	if c.life.idleInHold.Load() {
		return c.afterIdleHold()
	}
	return nil
}

func errDropped() *amqp.Error { return amqp.ConnectionForced(droppedReason).Because(amqp.CauseBusy) }

// awaitRoomBeforeClose keeps a close from dropping the publishes of the same read, for as long as the client waits for the reply.
// It does not publish them, because the connection's own consumers could still get them.
func (c *conn) awaitRoomBeforeClose() {
	if c.batch == nil {
		return
	}
	var room store.Claim
	if !c.b.store.Extend(&room, c.batch.need) {
		room, _ = c.batch.claimRoom(c.batch.need)
	}
	room.Release()
}

// claimRoomInTask claims only once the task has been resumed. The reader, which does that, might otherwise wait for the claim.
func (t *batch) claimRoomInTask(need store.Need) (room store.Claim, fits bool) {
	s := t.b.store
	for !fits {
		wanted := t.waitForRoom(alarm.Disk.Reason(), func(wanted func() bool) {
			room, fits = s.AwaitRoom(need, func(time.Duration) bool { return wanted() })
			room.Release()
		})
		if !wanted || !fits {
			return store.Claim{}, false
		}
		room = store.Claim{}
		fits = s.Extend(&room, need)
	}
	return room, true
}
