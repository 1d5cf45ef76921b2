package amqp091

import (
	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// contentFrame handles a header or body frame, and publishes the message once it is complete.
func (ch *channel) contentFrame(f *amqp.Frame) (err error) {
	c := ch.c
	if !c.admitted && !ch.closing {
		c.admitted, c.admitting = true, ch.id
		ch.announce(f)
		err = c.broker.Admit()
		c.admitting = 0
		if err != nil {
			return err
		}
	}
	if ch.closing { // possibly since Admit
		return nil
	}
	var done bool
	m := ch.content.Content()
	if f.Type == amqp.FrameHeader {
		if done, err = ch.content.Header(f.Payload); err == nil && m.TooLarge {
			return amqp.PreconditionFailed(amqp.MethodBasicPublish,
				"message size %d is larger than configured max size %d", m.Header.BodySize, ch.content.Max).Because(amqp.CauseTooLarge)
		}
	} else {
		done, err = ch.content.Body(f.Payload)
		ch.copied = ch.copied || !done
	}
	if err != nil || !done {
		return err
	}
	c.partial--
	err = ch.broker.Publish(&m.Publish, m.HeaderPayload, m.Body)
	if ch.copied && !ch.closing { // closing has flushed the batch and released the memory
		ch.copied = false
		c.broker.Flush()
		ch.content.Release()
	}
	return err
}

// publishWhole publishes the message at the start of b if amqp.Assembler.Whole can take it, and nothing has to be admitted
// or held first. It returns the bytes that it has used.
func (c *conn) publishWhole(b []byte) (used int, err error) {
	ch := c.latest
	if ch == nil || !c.admitted || c.waits || c.state != running || ch.closing {
		return 0, nil
	}
	used = ch.content.Whole(b, ch.id, c.frameMax)
	if used == 0 {
		return 0, nil
	}
	ch.countPublish()
	m := ch.content.Content()
	err = ch.broker.Publish(&m.Publish, m.HeaderPayload, m.Body)
	if err != nil {
		return used, c.fail(ch.id, err)
	}
	return used, nil
}

// announce describes the message of a frame to the size quota, if there is one.
func (ch *channel) announce(f *amqp.Frame) {
	quota := protocol.SizeQuotaOf(ch.c.broker)
	if quota == nil || !ch.content.Pending() {
		return
	}
	m := ch.content.Content()
	next := protocol.Upcoming{Exchange: m.Publish.Exchange, RoutingKey: m.Publish.RoutingKey, Header: m.HeaderPayload}
	if f.Type == amqp.FrameHeader {
		next.Header = f.Payload
	}
	h, _ := amqp.ParseHeader(next.Header) // a malformed one is refused later
	next.BodySize = int(min(h.BodySize, largestFrame))
	quota.Expect(next)
}

// keepPartial copies incomplete messages out of the read buffer. It returns the bytes that they take now, and
// those that their bodies will take.
func (c *conn) keepPartial() (size, expected int) {
	if c.partial == 0 {
		return 0, 0
	}
	c.partial = 0
	for _, ch := range c.channels {
		if ch.content.Pending() {
			ch.copied = true
			ch.content.Keep()
			size += ch.content.Size()
			if m := ch.content.Content(); m.HeaderPayload != nil && !m.TooLarge {
				expected += int(min(m.Header.BodySize, largestFrame))
			}
			c.partial++
		}
	}
	return size, expected
}

// Readmit implements protocol.Readmitter.
func (c *conn) Readmit() { c.admitted = false }
