package amqp091

import (
	"slices"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// AppendDelivery implements [protocol.Encoder].
func (c *conn) AppendDelivery(b []byte, channel uint16, d *protocol.Delivery) []byte {
	if d.Consumer == "" {
		b = amqp.AppendGetOk(b, channel, d.Tag, d.Redelivered, d.Envelope, d.Left)
	} else {
		b = amqp.AppendDeliver(b, channel, d.Consumer, d.Tag, d.Redelivered, d.Envelope)
	}
	if amqp.HasTrailer(d.Header) && c.relay == nil {
		b = amqp.AppendHeaderFrameWithoutTrailer(b, channel, d.Header)
	} else {
		b = amqp.AppendHeaderFrame(b, channel, d.Header)
	}
	return amqp.AppendBodyFrames(b, channel, d.Body, c.frameMax)
}

// AppendDeliveryAround implements [protocol.GapEncoder].
func (c *conn) AppendDeliveryAround(b []byte, channel uint16, d *protocol.Delivery) ([]byte, []protocol.Gap) {
	head := *d
	head.Body = nil
	b = c.AppendDelivery(b, channel, &head)
	room := len(d.Body)
	if c.frameMax > amqp.FrameOverhead {
		room = int(c.frameMax - amqp.FrameOverhead)
	}
	gaps := make([]protocol.Gap, 0, len(d.Body)/room+1)
	for piece := range slices.Chunk(d.Body, room) {
		b = amqp.AppendFrameHeader(b, amqp.FrameBody, channel, uint32(len(piece)))
		gaps = append(gaps, protocol.Gap{At: len(b), Size: len(piece)})
		b = append(b, amqp.FrameEnd)
	}
	return b, gaps
}

// AppendReturn implements [protocol.Encoder].
func (c *conn) AppendReturn(b []byte, channel uint16, m protocol.Return) []byte {
	b = amqp.AppendReturn(b, channel, amqp.CodeNoRoute, "NO_ROUTE", m.Envelope)
	b = amqp.AppendHeaderFrame(b, channel, m.Header)
	return amqp.AppendBodyFrames(b, channel, m.Body, c.frameMax)
}

// AppendConfirm implements [protocol.Encoder]. The flags are RabbitMQ's (amqp-behaviour §5.2). The flag
// multiple covers all earlier publishes, so a confirm that overtakes takes one frame per publish.
func (*conn) AppendConfirm(b []byte, channel uint16, c protocol.Confirm) []byte {
	first := c.Last
	if c.Overtakes {
		first = c.First
	}
	for tag := first; tag <= c.Last; tag++ {
		if c.Nack {
			b = amqp.BasicNack{DeliveryTag: tag, Multiple: !c.Overtakes, Requeue: true}.Append(b, channel)
		} else {
			b = amqp.BasicAck{DeliveryTag: tag, Multiple: first > c.First}.Append(b, channel)
		}
	}
	return b
}

// AppendMethod implements [protocol.Encoder].
func (*conn) AppendMethod(b []byte, channel uint16, m protocol.Method) []byte {
	return m.Append(b, channel)
}

// AppendHeartbeat implements [protocol.Encoder].
func (*conn) AppendHeartbeat(b []byte) []byte { return amqp.AppendHeartbeat(b) }

// Unsent implements [protocol.Encoder].
func (*conn) Unsent(chunks [][]byte) map[uint16]uint64 {
	first := make(map[uint16]uint64)
	for _, b := range chunks {
		for len(b) > 0 {
			f, n, err := amqp.ParseFrame(b, 0)
			if err != nil || n == 0 {
				break
			}
			b = b[n:]
			if f.Type != amqp.FrameMethod {
				continue
			}
			if tag, ok := deliveryTag(f.Payload); ok && (first[f.Channel] == 0 || tag < first[f.Channel]) {
				first[f.Channel] = tag
			}
		}
	}
	return first
}

// deliveryTag returns the tag of a basic.deliver or basic.get-ok. ok is false for other methods.
func deliveryTag(payload []byte) (tag uint64, ok bool) {
	switch id, args := amqp.SplitMethod(payload); id {
	case amqp.MethodBasicDeliver:
		var m amqp.BasicDeliver
		err := m.Parse(args)
		return m.DeliveryTag, err == nil
	case amqp.MethodBasicGetOk:
		var m amqp.BasicGetOk
		err := m.Parse(args)
		return m.DeliveryTag, err == nil
	}
	return 0, false
}
