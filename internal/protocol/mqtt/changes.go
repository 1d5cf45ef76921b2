package mqtt

import (
	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// changes returns an empty set of changes to the session's subscriptions.
func (c *conn) changes() protocol.SubscriptionChanges {
	sessions := c.broker.Sessions()
	if bulk, is := sessions.(protocol.BulkSessions); is {
		return bulk.Changes()
	}
	return singleChanges{sessions, c}
}

// singleChanges applies each change at once, for a broker without protocol.BulkSessions.
type singleChanges struct {
	protocol.Sessions
	c *conn
}

func (s singleChanges) Bind(queue string, b protocol.Binding) error {
	return s.c.define(&amqp.QueueBind{Queue: queue, Exchange: b.Exchange, RoutingKey: b.Key, Arguments: b.Arguments})
}

func (s singleChanges) Unbind(queue string, b protocol.Binding) error {
	return s.c.define(&amqp.QueueUnbind{Queue: queue, Exchange: b.Exchange, RoutingKey: b.Key, Arguments: b.Arguments})
}

func (singleChanges) Commit() error { return nil }

// rebind gives a queue the binding b in place of the others. It comes first, so that no message falls between.
func (c *conn) rebind(queue string, b protocol.Binding, others ...protocol.Binding) error {
	changes := c.changes()
	if err := changes.Bind(queue, b); err != nil {
		return err
	}
	if err := c.checked(changes.Commit()); err != nil {
		return err
	}
	changes = c.changes()
	for _, old := range others {
		if old.Exchange == b.Exchange && old.Key == b.Key && old.Arguments.Canonical() == b.Arguments.Canonical() {
			continue
		}
		if err := changes.Unbind(queue, old); err != nil {
			return err
		}
	}
	return c.checked(changes.Commit())
}
