package stomp

import (
	"bytes"
	"strconv"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

// encoded is a finished frame.
type encoded []byte

func (e encoded) Append(b []byte, _ uint16) []byte { return append(b, e...) }

// AppendDelivery implements protocol.Encoder.
func (c *codec) AppendDelivery(b []byte, channel uint16, d *protocol.Delivery) []byte {
	b = append(b, "MESSAGE\n"...)
	if id, has := strings.CutPrefix(d.Consumer, byID); has {
		b = appendHeader(b, c.version, "subscription", id)
	}
	b = append(c.appendDestination(append(b, "destination:"...), d.Envelope), "\nmessage-id:"...)
	from := len(b)
	b = append(c.appendMessageID(b, channel, d), '\n')
	if id := b[from:]; channel != mainChannel && c.version == v12 {
		b = append(append(b, "ack:"...), id...)
	}
	b = append(strconv.AppendBool(append(b, "redelivered:"...), d.Redelivered), '\n')
	b = append(c.appendProperties(b, d.Header), "content-length:"...)
	b = append(strconv.AppendInt(b, int64(len(d.Body)), 10), "\n\n"...)
	b = append(b, d.Body...)
	return c.trim(append(b, frameEnd...), len(b))
}

// trim applies Options.NoLineBreak to b[from:], in which every NUL ends a frame.
func (c *codec) trim(b []byte, from int) []byte {
	if !c.options.NoLineBreak {
		return b
	}
	rest := b[from:]
	for b = b[:from]; len(rest) > 0; {
		size := Split(rest)
		b, rest = append(b, rest[:size-1]...), rest[size:]
	}
	return b
}

// appendProperties appends a message's properties and headers.
func (c *codec) appendProperties(b, payload []byte) []byte {
	h, err := amqp.ParseHeader(payload)
	if err != nil {
		return b
	}
	p, err := amqp.ParseProperties(h.Flags, h.Props)
	if err != nil {
		return b
	}
	texts := [properties][]byte{
		contentType: p.ContentType, contentEncoding: p.ContentEncoding, correlationID: p.CorrelationID, replyTo: p.ReplyTo,
		expiration: p.Expiration, messageID: p.MessageID, messageType: p.Type, userID: p.UserID, appID: p.AppID,
	}
	for i := range properties {
		if !p.Has(flagOf(i)) || i == headersTable {
			continue
		}
		switch b = append(append(b, propertyNames[i]...), ':'); i {
		case deliveryMode:
			b = strconv.AppendBool(b, p.DeliveryMode == 2)
		case priority:
			b = strconv.AppendUint(b, uint64(p.Priority), 10)
		case timestamp:
			b = strconv.AppendUint(b, p.Timestamp, 10)
		case replyTo:
			if _, _, isDestination := cutPrefix(p.ReplyTo); !isDestination {
				b = append(b, replyQueuePrefix...)
			}
		}
		b = append(appendEscaped(b, c.version, texts[i]), '\n')
	}
	for name, value := range amqp.Fields(p.Headers) {
		text, isText := value.Str()
		n, isNumber := value.Int()
		if !isText && !isNumber || c.shadows(name, p.Flags) {
			continue
		}
		if b = append(appendEscaped(b, c.version, name), ':'); isNumber {
			b = strconv.AppendInt(b, n, 10)
		}
		b = append(appendEscaped(b, c.version, text), '\n')
	}
	return b
}

// shadows reports whether a client could take an application's header for one that the broker sets. Many clients
// use the last of repeated headers.
func (c *codec) shadows(name []byte, flags uint16) bool {
	switch string(name) {
	case "", "subscription", "destination", "message-id", "ack", "redelivered", "content-length":
		return true
	}
	i := propertyOf(name)
	return i != headersTable && flags&flagOf(i) != 0 || bytes.IndexByte(name, 0) >= 0 || c.version == v10 && bytes.IndexByte(name, ':') >= 0
}

// AppendConfirm implements protocol.Encoder.
func (c *codec) AppendConfirm(b []byte, _ uint16, confirm protocol.Confirm) []byte {
	out, refused, done := c.receipts.confirm(b, confirm)
	if refused != nil {
		done = func() {
			f := fail("Message refused", "a queue has not taken the message, because it is full or unavailable")
			c.broker.Log().Warn("closing STOMP connection", "error", f)
			c.close(f.append(nil, refused))
		}
	}
	if done != nil {
		c.broker.Post(done)
	}
	return c.trim(out, len(b))
}

// AppendMethod implements protocol.Encoder.
func (c *codec) AppendMethod(b []byte, channel uint16, m protocol.Method) []byte {
	return c.trim(c.appendMethod(b, channel, m), len(b))
}

func (c *codec) appendMethod(b []byte, channel uint16, m protocol.Method) []byte {
	switch m := m.(type) {
	case encoded:
		return m.Append(b, channel)
	case dueReceipts:
		return c.receipts.appendDue(b, c.version, false)
	case *amqp.BasicConsumeOk:
		return c.receipts.appendDue(b, c.version, true)
	case *amqp.QueueDeclareOk:
		c.mu.Lock()
		c.lastQueue = m.Queue
		c.mu.Unlock()
	case *amqp.BasicCancel:
		c.mu.Lock()
		c.cancelled = append(c.cancelled, m.ConsumerTag)
		c.mu.Unlock()
		c.broker.Post(c.reap)
		id := m.ConsumerTag[len(byID):]
		f := harmless("Server cancelled subscription", "The server has canceled a subscription.\nNo more messages will be delivered for '%s'.", id)
		c.broker.Post(func() { refusal.Report(c.broker, f.refusal()) })
		return f.append(b, appendHeader(nil, c.version, "subscription", id))
	}
	return b
}

// AppendHeartbeat implements protocol.Encoder.
func (*codec) AppendHeartbeat(b []byte) []byte { return append(b, '\n') }

// AppendReturn implements protocol.Encoder. No publish is mandatory.
func (*codec) AppendReturn(b []byte, _ uint16, _ protocol.Return) []byte { return b }

// Unsent implements protocol.Encoder. All deliveries count as sent.
func (*codec) Unsent([][]byte) map[uint16]uint64 { return nil }
