package mgmt

import (
	"encoding/json"

	"amqpd/amqp"
	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/policy"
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
	if err := c.resetBody(b); err != nil {
		return err
	}
	return c.on(n, func(c *call) error {
		isNew, err := a.DeclareQueue(m)
		if err != nil {
			return err
		}
		return c.created(isNew)
	})
}

// patchArguments handles PATCH /api/queues/{vhost}/{queue}/arguments. It sets the given arguments,
// removes those that are null, and leaves the others unchanged.
func patchArguments(c *call) error {
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	b, err := c.bodyWith("arguments")
	if err != nil {
		return err
	}
	var wanted body
	if json.Unmarshal(b["arguments"], &wanted) != nil {
		return badRequest("arguments must be an object")
	}
	var remove []string
	for name := range wanted {
		if !wanted.has(name) {
			remove = append(remove, name)
			delete(wanted, name)
		}
	}
	text, err := json.Marshal(wanted)
	if err != nil {
		return err
	}
	set, err := body{"arguments": text}.table("arguments")
	if err != nil {
		return err
	}
	if err := a.SetQueueArguments(q.Name, set, remove); err != nil {
		return err
	}
	return c.noContent()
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
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	if err := a.DeleteQueue(q.Name, c.query("if-unused") == "true", c.query("if-empty") == "true"); err != nil {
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
