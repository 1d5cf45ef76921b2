package mgmt

import (
	"errors"
	"net/http"

	"amqpd/amqp"
	"amqpd/broker"
)

// alivenessQueue is the queue that the aliveness test declares. It is never deleted.
const alivenessQueue = "aliveness-test"

// getAliveness handles GET /api/aliveness-test/{vhost}: it declares a queue, publishes a message to it
// and gets the message back. The round trip runs on the node that hosts the queue.
func getAliveness(c *call) error {
	if _, err := c.vhost(); err != nil {
		return err
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	if _, err := a.DeclareQueue(amqp.QueueDeclare{Queue: alivenessQueue}); err != nil {
		return readError(err)
	}
	c.definitions = nil // reload them: the queue exists now
	if q, exists := c.view().Queue(c.path("vhost"), alivenessQueue); exists {
		return c.onNamed(c.s.nodes.NodeOf(q), func(c *call) error { return c.roundTripMessage(a) })
	}
	return c.roundTripMessage(a)
}

// roundTripMessage publishes one message to the aliveness queue, which must be local, and gets it
// back.
func (c *call) roundTripMessage(a *broker.Agent) error {
	msg := broker.Message{RoutingKey: alivenessQueue, Body: []byte("test_message")}
	if _, err := a.Publish(msg); err != nil {
		return messageError(err)
	}
	got, err := a.GetMessages(alivenessQueue, 1, -1, broker.SettleAck)
	var e *amqp.Error
	switch {
	case errors.As(err, &e):
		return messageError(e)
	case err != nil:
		return err
	case len(got) == 0:
		return c.respond(http.StatusServiceUnavailable, func(e *encoder) {
			obj(m("status", str("failed")), m("reason", str("the message did not arrive"))).write(e, nil)
		})
	}
	return c.healthy()
}
