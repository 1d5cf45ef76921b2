package amqp10

import (
	"slices"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
)

// What may wait for a disk or another node runs as a task of its session (protocol.Scheduler): attach, detach and end, and
// the requests to a coordinator or to management. Meanwhile the session's later frames are held, and other sessions go on.

// start runs work as a task of the session on a channel. The error drops the connection.
func (c *conn) start(channel uint16, work func() error) error {
	c.waits = true
	return c.scheduler.Start(channel+1, func() error { return c.handle(work()) })
}

// later is conn.later for work that must not run in the middle of the session's task. Joining a task would end its wait for
// room, and so drop its parked messages. The work waits for that too.
func (s *session) later(work func() error) {
	s.c.later(func() error {
		if s.awaitsRoom {
			s.afterRoom = append(s.afterRoom, work)
			return nil
		}
		s.c.scheduler.Join(s.channel + 1)
		return work()
	})
}

// handleFrame handles a frame that need not be held. f is parsed from encoded.
func (c *conn) handleFrame(f *frame.Frame, encoded []byte) error {
	if f.Kind != frame.KindDisposition && c.settling.s != nil {
		if err := c.handle(c.settleGathered()); err != nil {
			return err
		}
	}
	if f.Kind == frame.KindClose || c.draining {
		err := c.unparkBeforeClose()
		if err != nil {
			return err
		}
	}
	if f.Kind != frame.KindAttach && f.Kind != frame.KindDetach && f.Kind != frame.KindEnd || c.state != running {
		return c.handle(c.dispatch(f))
	}
	own := new(frame.Frame)
	_, _ = own.Parse(slices.Clone(encoded), c.frameMax) // it was parsed before
	return c.start(f.Channel, func() error {
		if own.Kind != frame.KindAttach {
			c.awaitPresettled(own.Channel)
		}
		return c.dispatch(own)
	})
}

// HandleHeld implements [protocol.Replayer].
func (c *conn) HandleHeld(encoded []byte) error {
	var f frame.Frame
	_, _ = f.Parse(encoded, c.frameMax) // it was parsed before
	if c.busy {
		return c.handleFrame(&f, encoded)
	}
	c.busy = true // the reader waits in hold
	err := c.handleFrame(&f, encoded)
	if err != nil {
		return err
	}
	return c.endFrames()
}

// Passes implements [protocol.Replayer]. Alarms and quotas close windows, and rarely block the reader.
func (c *conn) Passes([]byte) bool { return false }

// hold reports whether a frame is kept until its session's task has ended. A close waits for all that came before it. Work
// for the transaction of another session holds up the reader until its own session is free, or the discharge would overtake it.
func (c *conn) hold(f frame.Frame, encoded []byte) (held bool, err error) {
	s, channel := c.scheduler, f.Channel+1
	switch {
	case f.Kind == frame.KindClose:
		return false, c.drain()
	case !s.Waits(channel):
		return s.Hold(channel, encoded)
	}
	// The reader may wait here for a task that lacks room, so settlements and pollQuota must not wait for the reader.
	defer func() { c.busy = true }()
	err = c.endFrames()
	if err != nil {
		return false, err
	}
	if c.isForOtherSession(&f) {
		return false, s.RunUntil(func() bool { return !s.Waits(channel) })
	}
	return s.Hold(channel, encoded)
}

// drain finishes what came before a close. The scheduler's Drain ends the waits for room, so it must not meet a detach that
// waits for pre-settled messages.
func (c *conn) drain() error {
	c.draining = true
	err := c.unparkBeforeClose()
	if err != nil {
		return err
	}
	return c.scheduler.Drain()
}

// isForOtherSession reads f, and reports whether it names a transaction that another session has declared.
func (c *conn) isForOtherSession(f *frame.Frame) bool {
	var state amqp10.Encoded
	var t frame.Transfer
	var d frame.Disposition
	switch {
	case f.Kind == frame.KindTransfer && t.Read(&f.Fields) == nil:
		state = t.State
	case f.Kind == frame.KindDisposition && d.Read(&f.Fields) == nil:
		state = d.State
	}
	tx, _, _ := c.transactionOf(state)
	return tx != nil && tx.coordinator.s.channel != f.Channel
}

// request runs the work for the current message of a coordinator or of management as a task.
func (l *inLink) request(work func() error) error {
	err := l.s.c.start(l.s.channel, func() error { return l.conclude(work()) })
	return l.s.check(err)
}

// startManaging is manage as a task, with a message of its own.
func (l *inLink) startManaging(payload []byte) error {
	m := new(amqp10.Message)
	if err := m.ParseRequest(slices.Clone(payload)); err != nil {
		return frame.Errorf(frame.DecodeError, "%v", err)
	}
	return l.request(func() error { return l.manage(m) })
}
