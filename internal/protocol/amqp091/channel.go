package amqp091

import (
	"encoding/binary"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// channel is the wire state of one channel.
type channel struct {
	c      *conn
	broker protocol.Channel
	id     uint16
	// closing is set once either side has sent channel.close. Only close and close-ok are handled then.
	closing bool

	// content assembles the message that is being published.
	content amqp.Assembler
	// copied means that the message is in the assembler's memory and not in the read buffer. The next
	// message reuses that memory, so the batch is flushed first.
	copied bool

	confirms confirmHabit
}

// channelFrame handles a frame of a running connection on a channel other than 0.
func (c *conn) channelFrame(f *amqp.Frame) error {
	ch := c.latest
	if ch == nil || ch.id != f.Channel {
		ch = c.channels[f.Channel]
		c.latest = ch
	}
	switch f.Type {
	case amqp.FrameHeartbeat:
		return amqp.UnexpectedFrameType(*f)
	case amqp.FrameHeader, amqp.FrameBody:
		if ch == nil {
			return amqp.ChannelError(0, "expected 'channel.open'")
		}
		return ch.contentFrame(f)
	}
	id, args := amqp.SplitMethod(f.Payload)
	switch {
	case ch == nil:
		return c.openChannel(f.Channel, id, args)
	case ch.closing:
		return ch.methodWhileClosing(id, args)
	case ch.content.Pending():
		return ch.content.Method(id, args) // an error: content is due
	case id == amqp.MethodBasicPublish:
		c.partial++
		ch.countPublish()
		return ch.content.Method(id, args)
	case id == amqp.MethodBasicAck: // as frequent as messages, so parsed without allocating
		c.messages++
		if len(args) != 9 {
			return decodeError(id, args, amqp.ErrMalformed)
		}
		return ch.broker.Settle(id, binary.BigEndian.Uint64(args), args[8]&1 == 1, protocol.Ack)
	}
	c.flood.Interrupt()
	return ch.method(id, args)
}

// openChannel handles a method on a channel that is not open. Only channel.open is valid.
func (c *conn) openChannel(number uint16, id amqp.MethodID, args []byte) error {
	if !amqp.KnownMethod(id) {
		return errUnknownMethod
	}
	if id != amqp.MethodChannelOpen {
		return amqp.ChannelError(id, "expected 'channel.open'")
	}
	if err := parse(new(amqp.ChannelOpen), args); err != nil {
		return err
	}
	if n, limit := len(c.channels), c.client.ChannelMax; limit > 0 && n >= int(limit) {
		return amqp.NotAllowed(0, "number of channels opened (%d) has reached the negotiated channel_max (%d)", n, limit).Because(amqp.CauseLimit)
	}
	opened, err := c.broker.Channel(number)
	if err != nil {
		return err
	}
	ch, settings := &channel{c: c, id: number, broker: opened}, c.broker.Settings()
	ch.content.Max, ch.content.Memory = uint64(settings.MaxMessageSize), settings.Memory
	if c.channels == nil {
		c.channels, c.tasks = make(map[uint16]*channel), protocol.SchedulerOf(c.broker, c)
	}
	c.channels[number] = ch
	ch.send(&amqp.ChannelOpenOk{})
	return nil
}

// method handles the methods that exist only on the wire, and passes the others to the broker.
func (ch *channel) method(id amqp.MethodID, args []byte) error {
	m := amqp.NewMethod(id)
	if m == nil {
		return errUnknownMethod
	}
	if err := parse(m, args); err != nil {
		return err
	}
	switch m := m.(type) {
	case *amqp.BasicReject:
		return ch.broker.Settle(id, m.DeliveryTag, false, rejection(m.Requeue, protocol.Fail))
	case *amqp.BasicNack:
		return ch.broker.Settle(id, m.DeliveryTag, m.Multiple, rejection(m.Requeue, protocol.Requeue))
	case *amqp.ChannelOpen:
		return secondOpen()
	case *amqp.ChannelClose:
		return ch.start(m, ch.closeForClient)
	case *amqp.ChannelFlow:
		// A channel is always active. Clients slow deliveries with basic.qos (amqp-behaviour §2).
		if !m.Active {
			return amqp.NotImplemented(id, "active=false")
		}
		ch.reply(&amqp.ChannelFlowOk{Active: true})
	case *amqp.AccessRequest: // from AMQP 0-8; old clients still send it
		ch.reply(&amqp.AccessRequestOk{Ticket: 1})
	case *amqp.ConfirmSelect:
		ch.confirms.selected = true
		return ch.start(m, func() error { return ch.broker.Do(m) })
	default:
		return ch.start(m, func() error { return ch.broker.Do(m) })
	}
	return nil
}

// closeForClient handles channel.close. The number is freed at the end of the read. Frames that the client sent before
// it could see close-ok are treated as on a closing channel.
func (ch *channel) closeForClient() error {
	ch.close()
	ch.c.closed = append(ch.c.closed, ch)
	ch.send(&amqp.ChannelCloseOk{})
	return nil
}

// rejection returns the settlement of basic.reject or basic.nack, given the one that it has with requeue.
func rejection(requeue bool, requeued protocol.Settlement) protocol.Settlement {
	if requeue {
		return requeued
	}
	return protocol.Discard
}

func secondOpen() error {
	return amqp.ChannelError(amqp.MethodChannelOpen, "second 'channel.open' seen")
}

// methodWhileClosing handles a method on a closing channel (amqp-behaviour §2).
func (ch *channel) methodWhileClosing(id amqp.MethodID, args []byte) error {
	switch id {
	case amqp.MethodChannelCloseOk:
		ch.free()
	case amqp.MethodChannelClose:
		ch.send(&amqp.ChannelCloseOk{})
	case amqp.MethodChannelOpen:
		if ch.c.relay == nil {
			ch.c.reopenedEarly = true
			return secondOpen()
		}
		ch.free() // a relay does not wait for close-ok
		return ch.c.openChannel(ch.id, id, args)
	}
	return nil
}

func (ch *channel) send(m protocol.Method) { ch.c.broker.Send(ch.id, m) }

// reply sends m after the returns and deliveries that earlier publishes cause.
func (ch *channel) reply(m protocol.Method) {
	ch.c.broker.Flush()
	ch.send(m)
}

func (ch *channel) close() {
	ch.broker.Close()
	ch.content.Reset()
	ch.resetHabit()
	ch.closing = true
}

// free releases the number of a closed channel. It does nothing if the number is already free or reused.
func (ch *channel) free() {
	if c := ch.c; c.channels[ch.id] == ch {
		delete(c.channels, ch.id)
		c.latest = nil
		ch.broker.Free()
	}
}
