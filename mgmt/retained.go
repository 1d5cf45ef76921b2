package mgmt

import (
	"amqpd/internal/broker"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

// The routes below /api/mqtt/retained are an amqpd extension.

// retainedInputs describes the query parameters that say how a retained message is shown.
var retainedInputs = []input{
	{name: "truncate", kind: "integer", doc: "Maximum bytes of each body; default 50000"},
	{name: "encoding", kind: "string", doc: "The encoding of bodies", choices: []string{"auto", "base64"}},
}

// retainedListInputs describes the query parameters of the list.
var retainedListInputs = append([]input{
	{name: "prefix", kind: "string", doc: "Text with which the topics begin"},
	{name: "limit", kind: "integer", doc: "Messages per page, up to 1000; default 50"},
	{name: "cursor", kind: "string", doc: "The cursor returned with the previous page"},
}, retainedInputs...)

// retainedPurgeInputs describes the query of a deletion by prefix.
var retainedPurgeInputs = []input{{name: "prefix", kind: "string", doc: "Text with which the topics begin; empty for all", required: true}}

// offWitness wraps a handler to run on a node that holds data.
func offWitness(handle handler) handler {
	return func(c *call) error {
		if self, known := c.view().Node(c.s.broker.ID()); known && self.Witness {
			for n := range c.view().Nodes() {
				if n.Alive && !n.Witness {
					return c.onNamed(n.Name, handle)
				}
			}
		}
		return handle(c)
	}
}

// retainedForm parses retainedInputs.
func (c *call) retainedForm() (maxBody int, encoding string, err error) {
	truncate, err := c.queryNumber("truncate", defaultTruncate)
	if err == nil {
		encoding, err = c.bodyEncoding()
	}
	return int(min(truncate, policy.MaxLargeBody)), encoding, err
}

func retainedObject(msg *broker.RetainedMessage, encoding string) object {
	expires := null
	if !msg.Expires.IsZero() {
		expires = integer(msg.Expires.UnixMilli())
	}
	payload, as := payloadText(msg.Body, encoding)
	return obj(m("topic", str(msg.Topic)), m("exchange", str(msg.Exchange)), m("routing_key", str(msg.RoutingKey)), m("expires_at", expires),
		m("properties", jsonshape.ObjectOrList(propertiesObject(&msg.Properties))), m("payload_bytes", integer(msg.Size)),
		m("payload", str(payload)), m("payload_encoding", str(as)))
}

// listRetained handles GET /api/mqtt/retained/{vhost}.
func listRetained(c *call) error {
	maxBody, encoding, err := c.retainedForm()
	if err != nil {
		return err
	}
	limit, err := c.queryNumber("limit", defaultBrowse)
	if err != nil {
		return err
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	page, err := a.ListRetained(broker.RetainedQuery{Prefix: c.query("prefix"), After: c.query("cursor"), Limit: int(min(limit, 1<<20)), MaxBody: maxBody})
	if err != nil {
		return readError(err)
	}
	cursor, most := null, null
	if page.Next != "" {
		cursor = str(page.Next)
	}
	if page.MaxBytes > 0 {
		most = integer(page.MaxBytes)
	}
	head := obj(m("total", integer(page.Total)), m("bytes", integer(page.Bytes)), m("max_bytes", most), m("cursor", cursor))
	return c.respondPage(head, len(page.Messages), func(i int) object { return retainedObject(&page.Messages[i], encoding) })
}

// getRetained handles GET /api/mqtt/retained/{vhost}/{topic}.
func getRetained(c *call) error {
	maxBody, encoding, err := c.retainedForm()
	if err != nil {
		return err
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	msg, err := a.Retained(c.path("topic"), maxBody)
	if err != nil {
		return readError(err)
	}
	return c.item(retainedObject(&msg, encoding))
}

// deleteRetained handles DELETE /api/mqtt/retained/{vhost}/{topic}.
func deleteRetained(c *call) error {
	a, err := c.agent()
	if err != nil {
		return err
	}
	return c.done(readError(a.DeleteRetained(c.path("topic"))))
}

// purgeRetained handles DELETE /api/mqtt/retained/{vhost}. The prefix is required, so that a script with an
// empty topic does not delete everything.
func purgeRetained(c *call) error {
	a, err := c.agent()
	if err != nil {
		return err
	}
	if !c.queries().Has("prefix") {
		return badRequest("Name a topic, or give the parameter prefix. An empty prefix deletes all retained messages.")
	}
	deleted, refused, err := a.PurgeRetained(c.query("prefix"))
	if err != nil {
		return readError(err)
	}
	return c.item(obj(m("deleted", integer(deleted)), m("refused", integer(refused))))
}
