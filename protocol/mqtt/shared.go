package mqtt

import (
	"errors"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/protocol"
)

// A shared subscription is one durable queue, and each connected member is a consumer of it. A member with
// a persistent session also has a binding with its client ID, which keeps the queue while it is offline. The
// last member that leaves deletes the queue. If members vanish instead, it expires like a session.

// argumentMember has the client ID in a member's binding.
const argumentMember = "x-mqtt-member"

// minSharedExpiry is the least time for which a shared queue outlives a crash of its members' nodes.
const minSharedExpiry = time.Minute

// joinAttempts limits how often a member starts again because another deletes the queue at that moment.
const joinAttempts = 5

// join makes the client a member of a shared subscription. old is its membership so far, or nil.
func (c *conn) join(s, old *subscription) (err error) {
	if old != nil {
		if err := c.cancelShared(old); err != nil {
			return err
		}
	}
	c.list(s.name, s)
	for range joinAttempts {
		if err = c.bindShared(s); err == nil {
			err = c.consumeShared(s)
		}
		if !hasCode(err, amqp.CodeNotFound) || c.session.broken {
			break
		}
	}
	if err != nil {
		c.list(s.name, old)
		c.session.broken = c.session.broken || old != nil
	}
	c.session.changed = c.session.persistent
	return err
}

// bindShared creates the queue if needed, and binds it, which checks the client's permissions.
func (c *conn) bindShared(s *subscription) error {
	sessions := c.broker.Sessions()
	b := protocol.Binding{Exchange: c.server.Exchange, Key: c.server.bindingKey(s.filter)}
	if c.session.persistent {
		b.Arguments = c.membership()
	}
	expires := lifetime(c.server.MaxSessionExpiry)
	if expires != 0 {
		expires = max(expires, minSharedExpiry)
	}
	if err := c.checked(sessions.Create(c.server.durableQueue(s.queue, expires), b)); !errors.Is(err, protocol.ErrExists) {
		return err
	}
	err := c.define(&amqp.QueueDeclare{Queue: s.queue, Passive: true})
	if err == nil {
		return c.ensureBinding(s.queue, b)
	}
	if info, exists := sessions.Queue(s.queue); exists && hasCode(err, amqp.CodeNotFound) && !hasPersistentMember(info) {
		// The queue's node is down. That has ended the connections of all members, and so their sessions.
		if failed := c.checked(sessions.Discard(s.queue)); failed != nil {
			return failed
		}
	}
	return err
}

func (c *conn) membership() amqp.Table { return amqp.Table{textField(argumentMember, c.id)} }

func hasPersistentMember(q protocol.QueueInfo) bool {
	return slices.ContainsFunc(q.Bindings, func(b protocol.Binding) bool {
		_, is := b.Arguments.Get(argumentMember)
		return is
	})
}

func (c *conn) consumeShared(s *subscription) error {
	return c.consume(uint16(s.qos())+1, &amqp.BasicConsume{Queue: s.queue, ConsumerTag: s.queue, NoAck: s.qos() == 0})
}

func (c *conn) cancelShared(s *subscription) error {
	err := c.do(uint16(s.qos())+1, &amqp.BasicCancel{ConsumerTag: s.queue})
	c.session.broken = c.session.broken || err != nil
	return err
}

// leave ends the client's membership.
func (c *conn) leave(s *subscription) error {
	if err := c.cancelShared(s); err != nil {
		return err
	}
	c.list(s.name, nil)
	c.session.changed = c.session.persistent
	return c.unbindShared(s, c.session.persistent)
}

// unbindShared removes the member's binding if it has one, and deletes the queue if no member is left.
func (c *conn) unbindShared(s *subscription, bound bool) error {
	sessions := c.broker.Sessions()
	if _, exists := sessions.Queue(s.queue); exists && bound {
		key := c.server.bindingKey(s.filter)
		err := c.define(&amqp.QueueBind{Queue: s.queue, Exchange: c.server.Exchange, RoutingKey: key}, // for the other members
			&amqp.QueueUnbind{Queue: s.queue, Exchange: c.server.Exchange, RoutingKey: key, Arguments: c.membership()})
		if err != nil && !hasCode(err, amqp.CodeNotFound) {
			return err
		}
	}
	if info, exists := sessions.Queue(s.queue); !exists || hasPersistentMember(info) {
		return nil
	}
	err := c.define(&amqp.QueueDelete{Queue: s.queue, IfUnused: true})
	if refusalOf(err) != nil { // it has consumers, or is left to expire
		return nil
	}
	return err
}
