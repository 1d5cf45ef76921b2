package mgmt

import (
	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
)

var streamNameShape = jsonshape.Of[*broker.StreamName]{
	{"name", func(n *broker.StreamName) value { return str(n.Name) }},
	{"type", func(n *broker.StreamName) value {
		if n.Producer {
			return str("producer")
		}
		return str("offset")
	}},
	{"value", func(n *broker.StreamName) value {
		if n.Producer {
			return integer(n.Value)
		}
		return integer(int64(n.Value)) // -1 before the first message
	}},
	{"expired", func(n *broker.StreamName) value { return boolean(n.Expired) }},
	{"in_use", func(n *broker.StreamName) value { return boolean(n.InUse) }},
}

// getStreamNames handles GET /api/stream/{vhost}/{queue}/names, an amqpd extension.
func getStreamNames(c *call, _ *broker.StreamState) error {
	names := c.s.broker.StreamNames(c.path("vhost"), c.path("queue"))
	return paged(c, streamNameShape, names, func(n *broker.StreamName) string { return n.Name })
}

var deleteNamesInputs = []input{
	{name: "type", kind: "string", doc: "What to delete; required", choices: []string{"offset", "producer"}},
	{name: "name", kind: "string", doc: "One name"},
	{name: "prefix", kind: "string", doc: "Instead of name: the names that begin with this; empty for all"},
	{name: "expired", kind: "boolean", doc: "Only the names that retention has passed"},
}

// deleteStreamNames handles DELETE /api/stream/{vhost}/{queue}/names, an amqpd extension.
func deleteStreamNames(c *call) error {
	q, err := c.stream()
	if err != nil {
		return err
	}
	s := broker.NameSelection{Producers: c.query("type") == "producer", Name: c.query("name") + c.query("prefix"), Prefix: c.queries().Has("prefix")}
	s.Expired, err = c.queryFlag("expired")
	switch {
	case err != nil:
		return err
	case c.queries().Has("expired") && c.query("expired") == "": // read as false, it would delete names that are still needed
		return badRequest("Specify expired=true or expired=false")
	case !s.Producers && c.query("type") != "offset":
		return badRequest("Specify type=offset or type=producer")
	case s.Prefix == c.queries().Has("name"):
		return badRequest("Specify either name or prefix")
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	deleted, inUse, err := a.DeleteStreamNames(q.Name, s)
	if err != nil {
		return c.done(err)
	}
	return c.item(obj(m("deleted", integer(deleted)), m("in_use", integer(inUse))))
}
