package peer

import "amqpd/internal/cluster/meta"

// EndCommand returns c in a form that all members know. If that cannot name epochs, the node first catches up and
// compares them itself.
func (n *Node) EndCommand(c meta.EndQueues) (meta.Command, error) {
	if n.Single() || n.Enabled(FeatureQueueEnds) { // a single node stores no commands, and retires no queue during a hold
		return c, nil
	}
	if err := n.CatchUp(); err != nil {
		return nil, err
	}
	return c.AsOf(n.View()), nil
}
