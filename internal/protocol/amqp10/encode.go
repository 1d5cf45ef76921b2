package amqp10

import (
	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// encoded is output that is ready for the socket.
type encoded []byte

func (e encoded) Append(b []byte, _ uint16) []byte { return append(b, e...) }

// send sends a frame with the given fields.
func (c *conn) send(channel uint16, k frame.Kind, fields ...any) {
	c.broker.Send(0, encoded(frame.Append(nil, channel, k, fields...)))
}

// emitter appends frames while conn.mu is held.
type emitter func(b []byte) []byte

func (e emitter) Append(b []byte, _ uint16) []byte { return e(b) }

// send sends a frame, unless the session has ended.
func (s *session) send(m protocol.Method) { s.c.broker.Send(s.channel+1, m) }

// emit is send for frames with state that conn.mu guards.
func (s *session) emit(e emitter) { s.send(e) }

// session returns the session for the broker's number of a channel, or nil if it has ended. REQUIRES mu, except in the reader.
func (c *conn) session(number uint16) *session {
	if i := int(number) - 1; i >= 0 && i < len(c.sessions) && c.sessions[i] != nil && !c.sessions[i].ended {
		return c.sessions[i]
	}
	return nil
}

// counts is what the broker's last reply has said of a queue.
type counts struct {
	queue               string
	messages, consumers uint32
}

// AppendMethod implements [protocol.Encoder].
func (c *conn) AppendMethod(b []byte, number uint16, m protocol.Method) []byte {
	switch m.(type) {
	case encoded, *frame.Open:
		return m.Append(b, 0)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.session(number)
	if s == nil {
		return b
	}
	switch m := m.(type) {
	case emitter, *frame.Begin, *frame.Attach, *frame.Detach, *frame.Disposition:
		return m.Append(b, s.channel)
	case *protocol.FlowReport:
		if l := s.consumers[m.Consumer]; l != nil && l.serial == m.Serial {
			l.report = new(*m)
			return l.appendReport(b)
		}
	case *protocol.ConsumerNotice:
		if l := s.consumers[m.Consumer]; l != nil && !l.detached {
			return l.appendNotice(b, m.Event)
		}
	case *protocol.QueueFull:
		s.published.at(m.Number).full = &m.Queue
	case *amqp.BasicCancel:
		if l := s.consumers[m.ConsumerTag]; l != nil && !l.timedOut {
			l.failLater(frame.Errorf(frame.Deleted, "queue '%s' was deleted, or its node is down", l.queue))
		}
	case *amqp.QueueDeclareOk:
		s.counts = counts{m.Queue, m.MessageCount, m.ConsumerCount}
	case *amqp.QueueDeleteOk:
		s.counts.messages = m.MessageCount
	case *amqp.QueuePurgeOk:
		s.counts.messages = m.MessageCount
	}
	return b
}

// AppendHeartbeat implements [protocol.Encoder].
func (*conn) AppendHeartbeat(b []byte) []byte { return append(b, frame.Heartbeat...) }

// Unsent implements [protocol.Encoder]. It reports the deliveries that still wait for their session's window.
func (c *conn) Unsent([][]byte) map[uint16]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := map[uint16]uint64{}
	for _, s := range c.sessions {
		for i := 0; s != nil && i < len(s.waiting) && first[s.channel+1] == 0; i++ {
			if tag := s.waiting[i].tag; tag != 0 {
				first[s.channel+1] = tag
			}
		}
	}
	return first
}
