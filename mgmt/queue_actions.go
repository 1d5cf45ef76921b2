package mgmt

import (
	"errors"

	"amqpd/cluster/meta"
)

// queueAction is an action of POST /api/queues/{vhost}/{queue}/actions. RabbitMQ has only sync and
// cancel_sync.
type queueAction struct {
	name    string
	anyNode bool // if false, the action runs on the queue's leader
	do      func(c *call, q *meta.Queue, node string) error
}

var queueActions = []queueAction{
	{"sync", true, func(c *call, q *meta.Queue, _ string) error {
		return c.apply(meta.SyncQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID})
	}},
	{"cancel_sync", true, func(c *call, q *meta.Queue, _ string) error {
		return c.apply(meta.SyncQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Cancel: true})
	}},
	{"lead", false, func(c *call, q *meta.Queue, node string) error {
		return c.s.broker.MoveLead(c.actor(), q, node)
	}},
	{"force_lead", true, func(c *call, q *meta.Queue, node string) error {
		if n, exists := c.view().NodeNamed(node); !exists || !n.Alive {
			return badRequest("node '%s' is not running", node)
		}
		err := c.apply(meta.ForceLead{Vhost: q.Vhost, Name: q.Name, ID: q.ID, To: node})
		if errors.Is(err, meta.ErrInUse) {
			return badRequest("another running node has all messages of queue '%s' in vhost '%s': make that node the leader", q.Name, q.Vhost)
		}
		return err
	}},
}

// postQueueAction handles POST /api/queues/{vhost}/{queue}/actions.
func postQueueAction(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	b, action, err := c.action()
	if err != nil {
		return err
	}
	for _, a := range queueActions {
		if a.name != action {
			continue
		}
		node := ""
		if a.name == "lead" || a.name == "force_lead" {
			if node, err = b.mandatoryText("node"); err != nil {
				return err
			}
		}
		do := func(c *call) error { return c.done(a.do(c, q, node)) }
		if a.anyNode {
			return do(c)
		}
		if err := c.resetBody(b); err != nil {
			return err
		}
		return onQueueNode(do)(c)
	}
	return badValue("unknown", action)
}
