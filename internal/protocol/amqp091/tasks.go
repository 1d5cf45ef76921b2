package amqp091

import (
	"slices"

	"amqpd/amqp"
)

// start runs work, which may wait for a disk or another node, as a task of the channel.
func (ch *channel) start(m amqp.Method, work func() error) error {
	c := ch.c
	if c.tasks == nil || !c.tasks.MayWait(m.ID()) {
		return work()
	}
	c.waits = true
	c.unanswered = slices.DeleteFunc(c.unanswered, func(id uint16) bool { return id == ch.id || !c.tasks.Waits(id) })
	if hasNoWait(m) {
		c.unanswered = append(c.unanswered, ch.id)
	}
	return c.tasks.Start(ch.id, func() error {
		err := work()
		if err == nil || c.state != running {
			return nil
		}
		return c.fail(ch.id, err)
	})
}

// hold reports whether a frame is kept until its channel's task has ended. Only the end of the connection waits for all that
// came before it, because a commit may wait for the room that later frames make.
func (c *conn) hold(f *amqp.Frame, encoded []byte) (held bool, err error) {
	if f.Type != amqp.FrameMethod {
		return c.tasks.Hold(f.Channel, encoded)
	}
	channel := f.Channel
	id, _ := amqp.SplitMethod(f.Payload)
	switch {
	case channel == 0 && id != amqp.MethodConnectionUpdateSecret:
		return false, c.tasks.Drain()
	case c.overtakes(channel, id):
		err = c.tasks.RunUntil(func() bool { return !c.overtakes(channel, id) })
	}
	if err != nil {
		return false, err
	}
	return c.tasks.Hold(channel, encoded)
}

// overtakes reports whether a method would use queues ahead of another channel's method with no-wait. The client takes that
// one for done, so a confirmed message could miss its binding, or be purged.
func (c *conn) overtakes(channel uint16, id amqp.MethodID) bool {
	if id != amqp.MethodBasicPublish && id != amqp.MethodBasicConsume && id != amqp.MethodBasicGet {
		return false
	}
	return slices.ContainsFunc(c.unanswered, func(other uint16) bool { return other != channel && c.tasks.Waits(other) })
}

// hasNoWait reports whether the client expects no reply to m.
func hasNoWait(m amqp.Method) bool {
	switch m := m.(type) {
	case *amqp.ExchangeDeclare:
		return m.NoWait
	case *amqp.ExchangeDelete:
		return m.NoWait
	case *amqp.ExchangeBind:
		return m.NoWait
	case *amqp.ExchangeUnbind:
		return m.NoWait
	case *amqp.QueueDeclare:
		return m.NoWait
	case *amqp.QueueDelete:
		return m.NoWait
	case *amqp.QueueBind:
		return m.NoWait
	case *amqp.QueuePurge:
		return m.NoWait
	case *amqp.BasicConsume:
		return m.NoWait
	case *amqp.BasicCancel:
		return m.NoWait
	case *amqp.ConfirmSelect:
		return m.NoWait
	}
	return false
}

// Passes implements [protocol.Replayer]. While a publish is blocked, other channels go on up to their own next publish.
func (c *conn) Passes(encoded []byte) bool {
	f, _, _ := amqp.ParseFrame(encoded, 0) // it was parsed before
	if c.admitting == 0 || c.admitting == f.Channel || f.Type != amqp.FrameMethod {
		return false
	}
	id, _ := amqp.SplitMethod(f.Payload)
	return id != amqp.MethodBasicPublish
}

// HandleHeld implements [protocol.Replayer].
func (c *conn) HandleHeld(encoded []byte) error {
	f, _, _ := amqp.ParseFrame(encoded, 0) // it was parsed before
	if err := c.channelFrame(&f); err != nil {
		return c.fail(f.Channel, err)
	}
	return nil
}
