package mgmt

import (
	"errors"

	"amqpd/cluster/meta"
)

// nodeActions maps the actions of POST /api/nodes/{node}/actions to the node state that they set.
var nodeActions = map[string]meta.DrainNode{
	"drain":  {Draining: true},
	"revive": {},
	"leave":  {Draining: true, Leaving: true},
}

// namedNode returns the path's node from the cluster's definitions.
func (c *call) namedNode() (*meta.Node, error) {
	if c.s.broker.Cluster() == nil && c.path("node") == c.s.broker.NodeName() {
		return nil, badRequest("node '%s' is not in a cluster", c.path("node"))
	}
	n, exists := c.view().NodeNamed(c.path("node"))
	if !exists {
		return nil, notFound()
	}
	return n, nil
}

// postNodeAction handles POST /api/nodes/{node}/actions.
func postNodeAction(c *call) error {
	n, err := c.namedNode()
	if err != nil {
		return err
	}
	b, action, err := c.action()
	if err != nil {
		return err
	}
	command, known := nodeActions[action]
	if !known {
		return badValue("unknown", string(b["action"]))
	}
	command.ID = n.ID
	return c.done(c.apply(command))
}

// deleteNode handles DELETE /api/nodes/{node}, which removes the node from the cluster.
func deleteNode(c *call) error {
	err := c.s.broker.Forget(c.r.Context(), c.actor(), c.path("node"), c.query("queues") == "true")
	if refused := (*meta.Error)(nil); errors.As(err, &refused) && errors.Is(refused, meta.ErrInUse) {
		if refused.Kind == "node" {
			return badRequest("node '%s' "+stopFirst, refused.Name)
		}
		return badRequest("no other node has all messages of queue '%s' in vhost '%s'; queues=true deletes such queues", refused.Name, refused.Vhost)
	}
	c.definitions = nil
	return c.done(err)
}

// rebalance handles POST /api/rebalance/queues. Replicas move in the background, and each node hands
// over the leadership of its excess queues.
func rebalance(c *call) error {
	if !c.proxied() {
		if err := c.apply(meta.SpreadQueues{}); err != nil {
			return err
		}
	}
	return onEachNode(func(c *call) error {
		c.s.broker.SpreadLeads()
		return c.noContent()
	})(c)
}
