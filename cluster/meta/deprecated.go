package meta

import "amqpd/amqp"

// replaceArguments is how a SetQueueArguments with the deprecated field Arguments is encoded: under
// the row and in the layout of the first release, so that the current layout stays as it is. A node
// of the second release cannot decode it, and amqpd itself never proposes it.
type replaceArguments struct{ SetQueueArguments }

func (c replaceArguments) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.uint64(&c.ID)
	if k.table(&c.Arguments); c.Arguments == nil {
		c.Arguments = amqp.Table{} // nil would mean that Had, Set and Remove count
	}
	return c.SetQueueArguments
}
