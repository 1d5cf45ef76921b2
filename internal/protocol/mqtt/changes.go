package mqtt

import (
	"amqpd/internal/protocol"
)

// rebind gives a queue the binding b in place of the others. It comes first, so that no message falls between.
func (c *conn) rebind(queue string, b protocol.Binding, others ...protocol.Binding) error {
	changes := c.broker.Sessions().Changes()
	if err := changes.Bind(queue, b); err != nil {
		return err
	}
	if err := c.checked(changes.Commit()); err != nil {
		return err
	}
	changes = c.broker.Sessions().Changes()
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
