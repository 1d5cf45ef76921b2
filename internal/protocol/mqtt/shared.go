package mqtt

import (
	"errors"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// A shared subscription is one durable queue, and each connected member is a consumer of it. A member with
// a persistent session also has a binding with its client ID, which keeps the queue while it is offline. The
// last member that leaves deletes the queue. The broker does the same for members that vanish or expire; see
// protocol.SharedQueuePrefix.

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
	expires := lifetime(c.server.MaxSessionExpiry)
	if expires != 0 {
		expires = max(expires, minSharedExpiry)
	}
	if err := c.checked(sessions.Create(c.server.durableQueue(s.queue, expires), c.memberBinding(s))); !errors.Is(err, protocol.ErrExists) {
		return err
	}
	err := c.define(&amqp.QueueDeclare{Queue: s.queue, Passive: true})
	if err == nil {
		return c.bindMember(s)
	}
	if info, exists := sessions.Queue(s.queue); exists && hasCode(err, amqp.CodeNotFound) && !hasPersistentMember(info) {
		// The queue's node is down. That has ended the connections of all members, and so their sessions.
		if failed := c.checked(sessions.Discard(s.queue)); failed != nil {
			return failed
		}
	}
	return err
}

// memberBinding returns the binding that the client needs as a member.
func (c *conn) memberBinding(s *subscription) protocol.Binding {
	b := c.bindingOf(s)
	if c.session.persistent {
		b.Arguments = append(c.bindingArguments(s), textField(protocol.MemberArgument, c.id),
			amqp.Field{Key: protocol.MemberExpiresArgument, Value: amqp.Long(lifetime(c.session.expiry).Milliseconds())})
	}
	return b
}

// bindMember replaces the client's bindings to an existing queue, if its options or its expiry have changed.
func (c *conn) bindMember(s *subscription) error {
	own := c.ownBindings(s.queue)
	err := c.rebind(s.queue, c.memberBinding(s), own...)
	if r := denialOf(err); r != nil && r.why == quotaExceeded && len(own) > 0 {
		return nil // a member stays one at any limit
	}
	return err
}

// keepMemberships restores the member's bindings before it goes offline. The broker may have removed one for an
// expired session of the same client just as this one began.
func (c *conn) keepMemberships() error {
	for _, s := range c.subs.shared {
		if err := c.rebind(s.queue, c.memberBinding(s)); err != nil && !hasCode(err, amqp.CodeNotFound) {
			return err
		}
	}
	return nil
}

// ownBindings returns the bindings to a shared queue that have the client's ID.
func (c *conn) ownBindings(queue string) []protocol.Binding {
	info, _ := c.broker.Sessions().Queue(queue)
	return slices.DeleteFunc(info.Bindings, func(b protocol.Binding) bool {
		member, _ := b.Arguments.Get(protocol.MemberArgument)
		return member != amqp.LongStr(c.id)
	})
}

// recoverShared returns the shared subscriptions of a session without a stored state. whole is false if one is
// missing, because its name was too long for its queue's.
func (c *conn) recoverShared() (list []*subscription, whole bool) {
	memberships := c.broker.Sessions().Memberships()
	for queue, b := range memberships {
		name := strings.TrimSuffix(strings.TrimPrefix(queue, queuePrefix), protocol.SharedQueueSuffix)
		if s, _ := c.server.parseFilter([]byte(name)); s != nil && s.queue == queue && c.server.bindingKey(s.filter) == b.Key {
			s.options = 1 // the QoS, if the binding is from a release that did not store it
			s.takeOptions(b.Arguments)
			list = append(list, s)
		}
	}
	return list, len(list) == len(memberships)
}

func hasPersistentMember(q protocol.QueueInfo) bool {
	return slices.ContainsFunc(q.Bindings, func(b protocol.Binding) bool {
		_, is := b.Arguments.Get(protocol.MemberArgument)
		return is
	})
}

// consumeShared consumes a shared queue. Several of them share one prefetch limit, so that a message for which the
// window has no room stays on disk, where another member can get it.
func (c *conn) consumeShared(s *subscription) error {
	m := &amqp.BasicConsume{Queue: s.queue, ConsumerTag: s.queue, NoAck: s.qos() == 0}
	if m.NoAck {
		return c.consume(plainChannel, m)
	}
	if len(c.subs.shared) > 1 && !c.session.limited {
		if err := c.do(confirmChannel, &amqp.BasicQos{PrefetchCount: uint16(c.window.size), Global: true}); err != nil {
			return err
		}
		c.session.limited = true
	}
	m.Arguments = amqp.Table{{Key: protocol.SharedPrefetchArgument, Value: amqp.Bool(true)}}
	return c.consume(confirmChannel, m)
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
	return c.unbindShared(s)
}

// unbindShared removes the member's binding if it has one, and deletes the queue if no member is left.
func (c *conn) unbindShared(s *subscription) error {
	sessions := c.broker.Sessions()
	if own := c.ownBindings(s.queue); len(own) > 0 {
		err := c.rebind(s.queue, c.bindingOf(s), own...) // a binding stays for the other members
		if err != nil && !hasCode(err, amqp.CodeNotFound) {
			return err
		}
	}
	if info, exists := sessions.Queue(s.queue); !exists || hasPersistentMember(info) {
		return nil
	}
	err := c.define(&amqp.QueueDelete{Queue: s.queue, IfUnused: true})
	if denialOf(err) != nil { // it has consumers, or is left to expire
		return nil
	}
	return err
}
