package mgmt

import (
	"encoding/json"
	"errors"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// putQueue handles PUT /api/queues/{vhost}/{queue} (management-api §7.4).
func putQueue(c *call) error {
	a, b, err := c.agentAndBody()
	if err != nil {
		return err
	}
	m := amqp.QueueDeclare{Queue: c.path("queue")}
	if err := b.flags(flagTo{"durable", &m.Durable}, flagTo{"auto_delete", &m.AutoDelete}, flagTo{"passive", &m.Passive}); err != nil {
		return err
	}
	if m.Arguments, err = b.table("arguments"); err != nil {
		return err
	}
	n, err := c.nodeFor(b)
	if err != nil {
		return err
	}
	if len(m.Queue) > policy.MaxName { // RabbitMQ's text ends with a newline
		return badRequest("queue should be less than %d bytes, actually was %d\n", policy.MaxName, len(m.Queue))
	}
	declare := func(c *call) error {
		isNew, err := a.DeclareQueue(m)
		if err != nil {
			return err
		}
		return c.created(isNew)
	}
	if n.ID == c.s.broker.ID() {
		return declare(c)
	}
	if err := c.resetBody(b); err != nil {
		return err
	}
	return c.on(n, declare)
}

// patchArguments handles PATCH /api/queues/{vhost}/{queue}/arguments. It sets the given arguments,
// removes those that are null, and leaves the others unchanged.
func patchArguments(c *call) error {
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	set, remove, err := c.argumentChanges()
	if err != nil {
		return err
	}
	return c.done(c.ifUnchanged(func() error { return a.SetQueueArguments(q.Name, set, remove) }))
}

// argumentChanges returns the arguments that the request's body sets, and the names of those that it removes.
func (c *call) argumentChanges() (set amqp.Table, remove []string, err error) {
	b, err := c.bodyWith("arguments")
	if err != nil {
		return nil, nil, err
	}
	var wanted body
	if json.Unmarshal(b["arguments"], &wanted) != nil {
		return nil, nil, badRequest("arguments must be an object")
	}
	for name := range wanted {
		if !wanted.has(name) {
			remove = append(remove, name)
			delete(wanted, name)
		}
	}
	text, err := json.Marshal(wanted)
	if err != nil {
		return nil, nil, err
	}
	set, err = body{"arguments": text}.table("arguments")
	return set, remove, err
}

// queue returns the queue named in the path, or a 404 error.
func (c *call) queue() (*meta.Queue, error) {
	q, ok := c.view().Queue(c.path("vhost"), c.path("queue"))
	if !ok {
		return nil, notFound()
	}
	return q, nil
}

// queueAndAgent returns the path's queue and the caller's agent.
func (c *call) queueAndAgent() (*meta.Queue, *broker.Agent, error) {
	q, err := c.queue()
	if err != nil {
		return nil, nil, err
	}
	a, err := c.agent()
	return q, a, err
}

// deleteQueue handles DELETE /api/queues/{vhost}/{queue}.
func deleteQueue(c *call) error {
	if c.query("strict") == "true" {
		if c.query("if-empty") != "true" {
			return badRequest("strict=true needs if-empty=true.")
		}
		return onQueueNode(deleteEmptyQueue)(c)
	}
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	if err := a.DeleteQueue(q.Name, c.query("if-unused") == "true", c.query("if-empty") == "true"); err != nil {
		return err
	}
	return c.noContent()
}

// deleteEmptyQueue is deleteQueue with strict=true, an amqpd extension.
func deleteEmptyQueue(c *call) error {
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	if err := a.DeleteEmptyQueue(q.Name, c.query("if-unused") == "true"); err != nil {
		return err
	}
	return c.noContent()
}

// deleteQueueContents handles DELETE /api/queues/{vhost}/{queue}/contents.
func deleteQueueContents(c *call) error {
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	if _, err := a.PurgeQueue(q.Name); err != nil {
		return err
	}
	return c.noContent()
}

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
		err := c.s.broker.ForceLead(c.requester(), q, node)
		if errors.Is(err, broker.ErrNotCompared) {
			return unavailable(err.Error())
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
