package amqp10

import (
	"slices"

	"amqpd/internal/protocol"
)

// A parked message is lost with its connection. If the message is pre-settled, its sender goes on and accepts the delivery that
// it was made from. So accepting a delivery that was sent before such a message waits until the message is published. Later
// deliveries cannot be its inputs: they are settled at once, and so the connection can still make room.

// inputs are accepted deliveries that wait for a parked message.
type inputs struct {
	s    *session
	tags []protocol.TagRange
	how  protocol.Settlement
}

// unanswered reports whether neither an outcome nor a commit would tell the client that the message is lost.
func (m *parked) unanswered() bool { return m.current.settled && m.current.state == nil }

// markInputs counts all deliveries so far as possible inputs.
func (c *conn) markInputs() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.sessions {
		if s != nil {
			s.inputsEnd = s.unsettled.next
		}
	}
}

// holdInputs moves the possible inputs in a range of deliveries to the last unanswered message that is parked, if any.
func (s *session) holdInputs(first, last uint32) {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	span := s.unsettled.span(first, last)
	if len(span) == 0 || span[0].id >= s.inputsEnd {
		return
	}
	m := c.lastUnanswered()
	if m == nil {
		return
	}
	var tags []protocol.TagRange
	for i := 0; i < len(span) && span[i].id < s.inputsEnd; i++ {
		tags = s.unsettled.remove(tags, &span[i])
	}
	if len(tags) > 0 {
		m.inputs = append(m.inputs, inputs{s, tags, protocol.Ack})
	}
}

func (c *conn) lastUnanswered() *parked {
	for i := range slices.Backward(c.parked) {
		if c.parked[i].unanswered() {
			return &c.parked[i]
		}
	}
	return nil
}

// settleInputs follows process. A detached link means that the message was dropped, so the inputs return to their queues.
func (m *parked) settleInputs() error {
	for _, in := range m.inputs {
		if m.link.detached {
			in.how = protocol.Release
		}
		if in.s.awaitsRoom { // a settlement would end that wait; see session.later
			in.s.dueInputs = append(in.s.dueInputs, in)
			continue
		}
		if err := in.settle(); err != nil && err != errEnded {
			return err
		}
	}
	return nil
}

func (in inputs) settle() error {
	in.s.c.scheduler.Join(in.s.channel + 1) // the session may be in the middle of its end
	return in.s.settle(in.tags, in.how)
}
