package meta

import "amqpd/amqp"

// replaceArguments encodes a SetQueueArguments that uses the deprecated Arguments field. It keeps the
// first release's command index and layout, so that the current layout need not change. Nodes of the
// second release cannot decode it, but amqpd itself never proposes it.
type replaceArguments struct{ SetQueueArguments }

func (c replaceArguments) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.uint64(&c.ID)
	if k.table(&c.Arguments); c.Arguments == nil {
		c.Arguments = amqp.Table{} // nil would select Had, Set and Remove
	}
	return c.SetQueueArguments
}
