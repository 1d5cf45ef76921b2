package amqp10

import (
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
)

// role says what an incoming link's messages are for.
type role uint8

const (
	publisher role = iota
	manager
	coordinator
)

// inLink is a link on which the client sends.
type inLink struct {
	*link
	role role

	// target is that of the link, or that of its last message if it has no address.
	target  address
	to      string
	publish amqp.Publish

	exchanges []string // that a link without an address has published to, the latest last

	queue     string      // if the link's address is that of a queue
	available func() bool // of that queue

	current incoming
	partial []byte // of current; nil between messages

	unconfirmed int // guarded by conn.mu
}

// open checks the target, and sets the address of a dynamic one.
func (l *inLink) open(t *frame.Terminus) (err error) {
	switch {
	case t.Kind == frame.KindCoordinator:
		return l.openCoordinator(t)
	case t.Kind != frame.KindTarget:
		t.Kind = frame.KindTarget // no target is one without an address
		return nil
	case t.Dynamic && kindOf(t) == jmsTopic:
		t.Address = temporaryTopic()
	case t.Dynamic:
		if err := l.declareTemporary(t); err != nil {
			return err
		}
	case t.Address == managementAddress:
		l.role = manager
		return nil
	case t.Address == "":
		return nil
	}
	c := l.s.c
	a, err := c.options.parseAddress(t.Address, kindOf(t))
	if err != nil {
		return err
	}
	l.aim(a)
	if err := l.checkTarget(); err != nil {
		return err
	}
	if err := l.s.declare(&a, t.Durable > 0); err != nil || !a.isQueue() || strings.HasPrefix(a.key, replyPrefix) {
		return err
	}
	l.queue, l.available = a.key, c.links.WatchAvailable(a.key)
	l.stop, err = c.links.WatchQueue(a.key, func() { l.failLater(frame.Errorf(frame.Deleted, "queue '%s' was deleted", a.key)) })
	return err
}

// aim sets the target. The envelope is new, because the batch may still borrow the last one.
func (l *inLink) aim(a address) {
	l.target = a
	envelope, _ := amqp.AppendEnvelope(nil, a.exchange, a.key) // the lengths are checked
	l.publish = amqp.Publish{Envelope: envelope, Exchange: envelope[1 : 1+len(a.exchange)], RoutingKey: envelope[2+len(a.exchange):]}
}

func (l *inLink) checkTarget() error {
	p := l.publish
	if l.target.bySubject {
		p.RoutingKey = nil
	}
	return l.s.c.links.CheckTarget(&p)
}

// maxExchanges limits inLink.exchanges.
const maxExchanges = 12

// noteExchange remembers that the link was allowed to publish to its present exchange.
func (l *inLink) noteExchange() {
	if slices.Contains(l.exchanges, l.target.exchange) {
		return
	}
	if len(l.exchanges) == maxExchanges {
		l.exchanges = slices.Delete(l.exchanges, 0, 1)
	}
	l.exchanges = append(l.exchanges, l.target.exchange)
}

// hadPermission reports whether the link lacks a permission for its target that it once had. Only its messages are
// refused then: RabbitMQ does not check again, so its clients would not recover from the end of the session.
func (l *inLink) hadPermission() bool {
	if l.role != publisher {
		return false
	}
	if l.address != "" {
		return true // the attach has checked it
	}
	return slices.Contains(l.exchanges, l.target.exchange) && l.s.c.links.CheckTarget(&amqp.Publish{Exchange: l.publish.Exchange}) != nil
}

// jmsKinds has the values of the annotation x-opt-jms-dest: a queue, a topic, and temporary ones.
var jmsKinds = [...]jmsKind{jmsQueue, jmsTopic, notJMS, jmsTopic}

// aimFor sets the target for a message, as far as the link has left it open.
func (l *inLink) aimFor(m *amqp10.Message) error {
	if l.address == "" {
		to, kind := m.Property(amqp10.FieldTo).Data, notJMS
		if v := m.Annotation("x-opt-jms-dest"); !v.Absent() && len(v.Data) <= 8 && uint64(v.Signed()) < uint64(len(jmsKinds)) {
			kind = jmsKinds[v.Signed()]
		}
		if len(to) == 0 {
			return frame.Errorf(frame.PreconditionFailed, "a message on a link without an address needs the property 'to'")
		}
		if string(to) != l.to || kind != l.target.kind {
			a, err := l.s.c.options.parseAddress(string(to), kind)
			if err != nil || a.declares && kind == notJMS && !l.s.c.broker.HasQueue([]byte(a.key)) {
				return frame.Errorf(frame.PreconditionFailed, "bad 'to' address: %.300s", to)
			}
			a.declares = a.declares && kind != notJMS
			l.to = string(to)
			l.aim(a)
		}
		if err := l.s.declare(&l.target, true); err != nil {
			return err
		}
	}
	if subject := m.Property(amqp10.FieldSubject).Data; l.target.bySubject && string(subject) != l.target.key {
		a := l.target
		a.key = string(subject)
		if !isName(a.key) {
			return frame.Errorf(frame.InvalidField, "the subject is no valid routing key")
		}
		l.aim(a)
	}
	return nil
}
