package mqtt

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// session is the reader's part of a session's state.
type session struct {
	expiry uint32 // seconds from the end of the connection, or Never
	// persistent means that the queues are durable and the state is stored. That also holds for a resumed
	// session whose expiry is now 0.
	persistent bool
	queues     [3]bool // which exist, by QoS

	received map[uint16]receipt // the client's publishes with QoS 2 that wait for a PUBREL
	arriving []uint16           // those of them that are not committed

	inTx        bool // the transaction has publishes or acks
	releasing   bool // it has acks that the stored state must precede
	changed     bool // the state must be stored before the next replies
	broken      bool // an error has left the subscriptions in doubt, so the connection must end
	uncommitted bool // a commit has failed, so its replies must never be sent
	ended       bool
	sentAway    bool   // the broker has ended the connection, and may refuse the client for a while
	limited     bool   // the consumers of confirmChannel share one prefetch limit
	warned      reason // of the last refused subscription that was logged
	refresh     *time.Timer
}

const queuePrefix = protocol.SessionQueuePrefix

// queueName returns the name of a session's or shared subscription's queue. A name that AMQP cannot hold
// gets a hash instead of its end.
func queueName(owner, suffix string) string {
	if name := queuePrefix + owner + suffix; len(name) <= maxKey && !strings.ContainsAny(owner, "\r\n") {
		return name
	}
	const kept, hashed = 128, 16 // bytes
	sum := sha256.Sum256([]byte(owner))
	start := strings.ToValidUTF8(owner[:min(len(owner), kept)], "")
	start = strings.NewReplacer("\r", "", "\n", "").Replace(start)
	return queuePrefix + start + "~" + hex.EncodeToString(sum[:hashed]) + suffix
}

func (c *conn) ownQueue(qos byte) string { return queueName(c.id, ownTags[qos]) }

// lifetime returns how long an unused queue lasts for a session expiry interval. 0 means for ever.
func lifetime(expiry uint32) time.Duration {
	if d := time.Duration(max(expiry, 1)) * time.Second; d <= maxTTL {
		return d
	}
	return 0
}

func (s *Server) durableQueue(name string, expires time.Duration) *amqp.QueueDeclare {
	m := &amqp.QueueDeclare{Queue: name, Durable: true}
	if expires > 0 {
		m.Arguments = amqp.Table{{Key: "x-expires", Value: amqp.Long(expires.Milliseconds())}}
	}
	if s.QueueType != "" {
		m.Arguments = append(m.Arguments, textField("x-queue-type", s.QueueType))
	}
	return m
}

// enterSession resumes the client's session or replaces it, and reports whether it was present.
func (c *conn) enterSession(clean bool) (present bool, err error) {
	s, table := &c.session, c.broker.Table()
	stored, found := c.server.readState(table.State())
	if err := c.checked(table.EndWill(clean)); err != nil {
		return false, err
	}
	hasState := found
	whole := true // no queue of the session is missing
	for qos := range byte(len(s.queues)) {
		if s.queues[qos], err = c.resumeQueue(qos, clean); err != nil {
			return false, err
		}
		found, whole = found || s.queues[qos], whole && (s.queues[qos] || !stored.queues[qos])
	}
	s.persistent = s.expiry > 0 || found && !clean
	if found && !hasState { // its queues are from a backup or from imported definitions
		stored.shared, whole = c.recoverShared()
	}
	for _, sub := range stored.shared {
		if clean {
			err = c.unbindShared(sub)
		} else if err = c.bindShared(sub); err == nil {
			c.list(sub.name, sub)
		}
		if err != nil && (!clean || denialOf(err) == nil) {
			return false, err
		}
	}
	if present = found && whole && !clean; present {
		c.restore(stored)
	}
	if !s.persistent {
		return false, table.SetState(nil, time.Time{})
	}
	// A new session is stored before the CONNACK. Otherwise a crash could bring back the state of the one before.
	if err = c.saveState(); err == nil && found && !present {
		err = c.checked(table.Commit())
	}
	return present, err
}

// resumeQueue takes over the session's queue for a QoS with its subscriptions, and reports whether it exists.
func (c *conn) resumeQueue(qos byte, clean bool) (bool, error) {
	sessions, name := c.broker.Sessions(), c.ownQueue(qos)
	info, exists := sessions.Queue(name)
	if !exists {
		return false, nil
	}
	if clean || info.Exclusive {
		return false, c.checked(sessions.Discard(name))
	}
	bindings := slices.DeleteFunc(info.Bindings, func(b protocol.Binding) bool { return b.Exchange != c.server.Exchange })
	if err := c.authorizeResumed(name, bindings); err != nil {
		return false, err
	}
	// This fails if the queue's node is down. Otherwise it restarts the time to the queue's expiry.
	if err := c.define(&amqp.QueueDeclare{Queue: name, Passive: true}); err != nil {
		if _, exists = sessions.Queue(name); exists || !hasCode(err, amqp.CodeNotFound) {
			return false, err
		}
		return false, nil // it has just expired
	}
	c.listResumed(bindings, qos)
	return true, c.setExpires(name, info)
}

// authorizeResumed checks the permissions for the subscriptions of a queue. Another user may have made them, or the
// permissions may have changed since.
func (c *conn) authorizeResumed(queue string, bindings []protocol.Binding) error {
	if len(bindings) == 0 {
		return nil
	}
	keys := make([]string, len(bindings))
	for i, b := range bindings {
		keys[i] = b.Key
	}
	return c.broker.Sessions().Authorize(queue, c.server.Exchange, keys...)
}

// setExpires makes a queue expire with the session.
func (c *conn) setExpires(name string, info protocol.QueueInfo) error {
	v, _ := info.Arguments.Get("x-expires")
	want := lifetime(c.session.expiry)
	if ms, _ := v.Int(); ms == want.Milliseconds() {
		return nil
	}
	return c.checked(c.broker.Sessions().SetExpires(name, want))
}

// changeExpiry obeys the session expiry interval of a DISCONNECT.
func (c *conn) changeExpiry(expiry uint32) error {
	s := &c.session
	if s.expiry == 0 && expiry != 0 && c.server.MaxSessionExpiry != 0 {
		return violation("DISCONNECT gives an expiry interval to a session that had none")
	}
	s.expiry = min(expiry, c.server.MaxSessionExpiry)
	for _, sub := range c.subs.shared {
		if err := c.bindMember(sub); err != nil {
			return err
		}
	}
	for qos := range byte(len(s.queues)) {
		name := c.ownQueue(qos)
		if info, exists := c.broker.Sessions().Queue(name); exists && s.expiry > 0 {
			if err := c.setExpires(name, info); err != nil {
				return err
			}
		}
	}
	return nil
}

// resumeDeliveries repeats the PUBRELs of a resumed session, and consumes its queues.
func (c *conn) resumeDeliveries() error {
	c.mu.Lock()
	for _, id := range slices.Sorted(maps.Keys(c.window.flights)) {
		c.replies = c.appendAck(c.replies, typePubrel|flagsFixed, id, success)
	}
	c.mu.Unlock()
	if err := c.commit(); err != nil {
		return err
	}
	for qos, exists := range c.session.queues {
		if exists {
			if err := c.consumeOwn(byte(qos)); err != nil {
				return err
			}
		}
	}
	for _, s := range c.subs.shared {
		if err := c.consumeShared(s); err != nil {
			return err
		}
	}
	return nil
}

// bindQueue adds a binding to the session's queue for a QoS, which it creates and consumes if needed.
func (c *conn) bindQueue(changes protocol.SubscriptionChanges, qos byte, b protocol.Binding) error {
	s, name := &c.session, c.ownQueue(qos)
	if s.queues[qos] {
		return changes.Bind(name, b)
	}
	declare := &amqp.QueueDeclare{Queue: name, Exclusive: true}
	if s.persistent {
		declare = c.server.durableQueue(name, lifetime(s.expiry))
	}
	err := c.checked(c.broker.Sessions().Create(declare, b))
	if errors.Is(err, protocol.ErrExists) { // an operator has declared it since the CONNECT
		if err = c.define(declare); err == nil {
			err = changes.Bind(name, b)
		}
	}
	if err != nil {
		return err
	}
	s.queues[qos], s.changed = true, s.persistent
	return c.consumeOwn(qos)
}

// priorityEpoch is the start of 2025 in Unix seconds. From there, the time fits a consumer's priority.
const priorityEpoch = 1735689600

func (c *conn) consumeOwn(qos byte) error {
	m := &amqp.BasicConsume{Queue: c.ownQueue(qos), ConsumerTag: ownTags[qos], NoAck: qos == 0}
	if !c.session.persistent {
		return c.consume(uint16(min(qos, 1))+1, m)
	}
	// If a partition has hidden an older connection from the claim, this one is preferred.
	m.Arguments = amqp.Table{{Key: "x-priority", Value: amqp.Long(protocol.Now().Unix() - priorityEpoch)}}
	return c.consume(uint16(qos)+1, m)
}

func (c *conn) consume(channel uint16, m *amqp.BasicConsume) error {
	err := c.do(channel, m)
	c.session.broken = c.session.broken || err != nil
	return err
}

// leaveSession stores the session at the end of the connection, or ends it.
func (c *conn) leaveSession() error {
	s := &c.session
	if s.expiry > 0 {
		c.forgetIfOutdated() // this write replaces those of a newer connection behind a partition
		if err := c.saveState(); err != nil {
			return err
		}
		return c.keepMemberships()
	}
	for _, sub := range slices.Collect(maps.Values(c.subs.shared)) {
		if err := c.leave(sub); err != nil {
			return err
		}
	}
	if !s.persistent {
		return nil
	}
	for qos, exists := range s.queues {
		if exists {
			if err := c.broker.Sessions().Discard(c.ownQueue(byte(qos))); err != nil {
				return err
			}
		}
	}
	return c.broker.Table().SetState(nil, time.Time{})
}
