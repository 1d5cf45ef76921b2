package amqp10

import (
	"slices"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// incoming is what the frames of a message have said of it.
type incoming struct {
	id, format uint32
	settled    bool
	state      amqp10.Encoded
}

// transfer handles one frame of a message.
func (s *session) transfer(f *frame.Frame) error {
	var t frame.Transfer
	if err := t.Read(&f.Fields); err != nil {
		return err
	}
	attached, err := s.link(t.Handle)
	if err != nil {
		return err
	}
	l := attached.in
	if l == nil {
		return s.fail(frame.Errorf(frame.IllegalState, "a transfer on link %d, which receives", t.Handle))
	}
	first, most := l.partial == nil, int(s.c.settings.MaxMessageSize)
	l.countFrame(!t.More || t.Aborted)
	switch {
	case l.detached:
		return l.refuse(&t, errDetached)
	case t.Resume:
		return l.refuse(&t, frame.Errorf(frame.NotImplemented, "deliveries cannot be resumed"))
	case first && !t.ID.Set, !first && t.ID.Set && t.ID.N != l.current.id:
		return l.refuse(&t, frame.Errorf(frame.InvalidField, "a transfer has no delivery-id, or that of another message"))
	case len(t.State) > maxState:
		return l.refuse(&t, frame.Errorf(frame.InvalidField, "the state of a transfer has over %d bytes", maxState))
	case t.Aborted:
		l.dropPartial()
		return nil
	case most > 0 && len(l.partial)+len(f.Payload) > most:
		return l.refuse(&t, frame.Errorf(frame.MessageTooLarge, "a message exceeds the limit of %d bytes", most))
	case l.role != publisher && (t.More || !first) && s.c.partialRequests+len(f.Payload) > maxPartialRequests:
		return l.refuse(&t, errRequestsTooLarge)
	case first:
		l.current = incoming{id: t.ID.N, format: t.Format}
	}
	l.current.settled = l.current.settled || t.Settled || l.senderMode == frame.SendSettled
	if t.State != nil {
		l.current.state = slices.Clone(t.State)
	}
	if l.role == publisher {
		if !s.c.admitted && !s.c.overQuota {
			l.announce(f.Payload, first && !t.More)
		}
		if err := s.admit(len(f.Payload)); err != nil {
			return err
		}
		if l.detached { // by a parked message
			return l.refuse(&t, errDetached)
		}
	}
	if first && !t.More {
		return l.receive(f.Payload)
	}
	return l.assemble(f.Payload, t.More)
}

// refuse drops the message of a transfer, and detaches the link.
func (l *inLink) refuse(t *frame.Transfer, e *frame.Error) error {
	l.s.failTransaction(t.State, e)
	if l.detached {
		return nil
	}
	return l.fail(e)
}

// assemble adds a frame to a message that has several.
func (l *inLink) assemble(payload []byte, more bool) error {
	c := l.s.c
	if need := len(l.partial) + len(payload); l.partial == nil || need > cap(l.partial) {
		grown := append(c.settings.Memory.Get(max(need, 2*len(l.partial), frame.MinSize)), l.partial...)
		l.dropPartial()
		l.partial, c.partial = grown, c.partial+cap(grown)
		l.countRequest(len(grown))
	}
	l.partial = append(l.partial, payload...)
	l.countRequest(len(payload))
	if more {
		return nil
	}
	whole := l.takePartial()
	err := l.receive(whole)
	c.broker.Flush()
	c.settings.Memory.Put(whole)
	return err
}

func (l *inLink) takePartial() (b []byte) {
	b, l.partial = l.partial, nil
	l.s.c.partial -= cap(b)
	l.countRequest(-len(b))
	return b
}

// countRequest adds to the connection's bytes of incomplete requests, unless the link publishes.
func (l *inLink) countRequest(bytes int) {
	if l.role != publisher {
		l.s.c.partialRequests += bytes
	}
}

func (l *inLink) dropPartial() {
	if l.partial != nil {
		l.s.c.settings.Memory.Put(l.takePartial())
	}
}

// scratch is the memory for the messages of one read.
type scratch struct {
	message amqp10.Message
	decoder amqp10.Decoder
	headers []byte // which the batch borrows
}

// scratchHeaders is the size in bytes from which the headers are flushed and their memory is reused.
const scratchHeaders = 128 << 10

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func (c *conn) releaseScratch() {
	if m := c.scratch; m != nil {
		c.broker.Flush()
		c.scratch, m.message, m.headers = nil, amqp10.Message{}, m.headers[:0]
		if cap(m.headers) <= 4*scratchHeaders {
			scratches.Put(m)
		}
	}
}

// receive takes a complete message.
func (l *inLink) receive(payload []byte) error {
	if c := l.s.c; c.overQuota && l.role == publisher {
		c.park(l, payload)
		return nil
	}
	return l.process(payload)
}

// process handles a message. An error rejects it, or detaches the link if the client awaits no outcome.
func (l *inLink) process(payload []byte) error {
	c := l.s.c
	if c.scratch == nil || len(c.scratch.headers) > scratchHeaders {
		c.releaseScratch()
		c.scratch = scratches.Get().(*scratch)
	}
	m := &c.scratch.message
	err := m.Parse(payload)
	switch {
	case l.current.format != 0:
		err = frame.Errorf(frame.NotImplemented, "the message format %#x is unknown", l.current.format)
	case l.role == manager:
		err = l.startManaging(payload)
	case err != nil:
		err = frame.Errorf(frame.DecodeError, "%v", err)
	case l.role == coordinator:
		err = l.coordinate(m)
	default:
		c.flood.published++
		err = l.route(m)
		if err == nil && l.address == "" {
			l.noteExchange()
		}
	}
	if err == nil {
		return nil
	}
	return l.conclude(err)
}

// conclude tells the client if the current message has failed.
func (l *inLink) conclude(err error) error {
	if err == nil || isFatal(err) {
		return err
	}
	e := errorOf(err)
	l.s.failTransaction(l.current.state, e)
	switch {
	case l.current.settled, e == errBadCC:
	case l.endsSession(e) && !l.hadPermission():
	case e.Condition == frame.Unauthorized && !l.jms && !l.endsSession(e): // an internal exchange, or another's user-id
	case codeOf(err) == amqp.CodeNotFound && l.address != "": // its exchange was deleted
		l.answer(frame.Released)
	default:
		l.s.c.count(e)
		l.answer(frame.Encode(frame.KindRejected, e.Encode()))
		return nil
	}
	return l.fail(e)
}

// answer settles the current message, unless the client has.
func (l *inLink) answer(state amqp10.Encoded) {
	if id := l.current.id; !l.current.settled {
		l.s.send(&frame.Disposition{Receiver: true, First: id, Last: id, Settled: true, State: state})
	}
}

// errBadCC ends the link, as in RabbitMQ.
var errBadCC = frame.Errorf(frame.InvalidField, "bad value for 'x-cc' message-annotation: it must be a list of strings")

// route publishes a message, or adds it to its transaction.
func (l *inLink) route(m *amqp10.Message) error {
	s, c := l.s, l.s.c
	if !m.HasValidCC() {
		return errBadCC
	}
	if err := l.aimFor(m); err != nil {
		return err
	}
	if l.target.kind != jmsTopic && isDelayed(m) && !c.links.Delays(&l.publish) { // every subscription to a topic delays
		return frame.Errorf(frame.PreconditionFailed, "a message with a delivery time needs queues with x-delayed-delivery")
	}
	if l.jms || l.target.v1 { // RabbitMQ ignores it, and its clients use neither
		m.ObeyExpiry(time.Now, protocol.Now)
	}
	if l.target.kind == jmsTopic || c.noLocal && l.target.exchange != "" {
		m.Origin = c.origin
	}
	headers, body, err := c.scratch.decoder.AppendStored(c.scratch.headers, m, c.options.UnwrapValues)
	if err == amqp10.ErrUserID {
		return amqp.PreconditionFailed(0, "%v", err).Because(amqp.CausePermission)
	} else if err != nil {
		return frame.Errorf(frame.DecodeError, "%v", err)
	}
	header := slices.Clip(headers[len(c.scratch.headers):])
	c.scratch.headers, l.publish.Mandatory = headers, false
	switch tx, _, err := c.transactionOf(l.current.state); {
	case err != nil:
		return err
	case tx != nil:
		return tx.add(l, header, body)
	case l.current.settled:
		return s.check(s.ch.PublishUnconfirmed(&l.publish, header, body))
	}
	l.publish.Mandatory = l.target.kind != jmsTopic // a topic needs no subscriber
	return l.publishConfirmed(header, body)
}

func isDelayed(m *amqp10.Message) bool {
	due := m.Annotation(amqp10.KeyDeliveryTime)
	return len(due.Data) == 8 && due.Signed() > time.Now().UnixMilli()
}
