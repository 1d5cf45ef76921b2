package mgmt

import (
	"encoding/json"
	"net/http"
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// transferShape is the JSON form of a transfer, an amqpd extension.
var transferShape = jsonshape.Of[*broker.TransferView]{
	{"id", func(t *broker.TransferView) value { return str(t.ID) }},
	{"action", func(t *broker.TransferView) value { return str(string(t.Action)) }},
	{"vhost", func(t *broker.TransferView) value { return str(t.Vhost) }},
	{"queue", func(t *broker.TransferView) value { return str(t.Queue) }},
	{"destination", destinationValue},
	{"redrive_to", func(t *broker.TransferView) value {
		switch {
		case t.Action != broker.TransferRedrive:
			return null
		case t.RedriveToQueue:
			return str("queue")
		}
		return str("exchange")
	}},
	{"filter", func(t *broker.TransferView) value { return of(filterObject(&t.Filter)) }},
	{"rate_limit", func(t *broker.TransferView) value { return integerOrNull(int64(t.MaxRate)) }},
	{"limit", func(t *broker.TransferView) value { return integerOrNull(t.Limit) }},
	{"last_position", func(t *broker.TransferView) value { return integerOrNull(int64(t.LastPosition)) }},
	{"user", func(t *broker.TransferView) value { return str(t.User) }},
	{"state", func(t *broker.TransferView) value { return str(string(t.State)) }},
	{"total", func(t *broker.TransferView) value { return integer(t.Total) }},
	{"examined", func(t *broker.TransferView) value { return integer(t.Examined) }},
	{"moved", func(t *broker.TransferView) value { return integer(t.Moved) }},
	{"failed", func(t *broker.TransferView) value { return integer(t.Failed) }},
	{"rate", func(t *broker.TransferView) value { return jsonshape.Float(t.Rate) }},
	{"error", func(t *broker.TransferView) value { return jsonshape.StringOrNull(t.Error) }},
	{"started", func(t *broker.TransferView) value { return integer(t.Started.UnixMilli()) }},
	{"ended", func(t *broker.TransferView) value {
		if t.Ended.IsZero() {
			return null
		}
		return integer(t.Ended.UnixMilli())
	}},
}

// integerOrNull returns n, or null if n is 0.
func integerOrNull(n int64) value {
	if n == 0 {
		return null
	}
	return integer(n)
}

// destinationValue returns the transfer's destination, or null for a redrive or a deletion.
func destinationValue(t *broker.TransferView) value {
	switch {
	case t.ToQueue != nil:
		return of(obj(m("queue", str(*t.ToQueue))))
	case t.ToExchange == nil:
		return null
	}
	name := *t.ToExchange
	if name == "" {
		name = "amq.default"
	}
	key := null
	if t.RoutingKey != nil {
		key = str(*t.RoutingKey)
	}
	return of(obj(m("exchange", str(name)), m("routing_key", key)))
}

// transferInputs and destinationInputs list the keys that a request may have. Other keys are rejected,
// so that a misspelt condition cannot move every message.
var (
	transferInputs = []input{
		{name: "action", kind: "string", doc: "What to do with the messages", choices: []string{"move", "copy", "redrive", "delete"}, required: true},
		{name: "destination", kind: "object", doc: "The destination; not used by a redrive or a deletion", members: destinationInputs},
		{name: "redrive_to", kind: "string", doc: "Redrive to the queue that gave the message up (the default), or to the exchange through which it had reached that queue", choices: []string{"queue", "exchange"}},
		{name: "filter", kind: "object", doc: "Which messages to transfer; default: all", members: transferFilterInputs},
		{name: "rate", kind: "integer", doc: "Maximum messages per second; default: unlimited"},
		{name: "limit", kind: "integer", doc: "Maximum number of messages; default: all"},
		{name: "last_position", kind: "integer", doc: "Spare the messages after this position, which a preview returns"},
	}
	destinationInputs = []input{
		{name: "queue", kind: "string", doc: "Put them in this queue, keeping their exchange and routing key"},
		{name: "exchange", kind: "string", doc: "Republish them to this exchange"},
		{name: "routing_key", kind: "string", doc: "The routing key to publish with; default: their own"},
	}
)

// postTransfer handles POST /api/queues/{vhost}/{queue}/transfers.
func postTransfer(c *call) error {
	a, ask, err := c.transferRequest()
	if err != nil {
		return err
	}
	t, err := a.Transfer(ask)
	if err != nil {
		return readError(err)
	}
	return c.respond(http.StatusCreated, func(e *encoder) { e.Value(transferShape.Bind(&t), nil) })
}

// transferRequest returns the transfer that the request's path and body describe, and the agent that may start it.
func (c *call) transferRequest() (a *broker.Agent, ask broker.TransferRequest, err error) {
	b, err := c.body()
	if err != nil {
		return nil, ask, err
	}
	ask, err = b.transfer()
	if err != nil {
		return nil, ask, err
	}
	ask.Queue = c.path("queue")
	a, err = c.agent()
	return a, ask, err
}

// transfer parses a transfer request.
func (b body) transfer() (ask broker.TransferRequest, err error) {
	if err := b.onlyKnows(transferInputs); err != nil {
		return ask, err
	}
	if err := b.require("action"); err != nil {
		return ask, err
	}
	action, err := b.mandatoryText("action")
	if err != nil {
		return ask, err
	}
	ask.Action = broker.TransferAction(action)
	conditions := []string{"filter", "last_position"}
	if ask.Action == broker.TransferDelete { // otherwise a null limit, as a transfer shows it, loses nothing
		conditions = append(conditions, "limit")
	}
	if err := b.refuseNull(conditions...); err != nil {
		return ask, err
	}
	if err := b.destination(&ask); err != nil {
		return ask, err
	}
	switch to, err := b.text("redrive_to", ""); {
	case err != nil:
		return ask, err
	case to != "" && to != "exchange" && to != "queue":
		return ask, badRequest("Invalid value for redrive_to: %s. Use exchange or queue.", to)
	default:
		ask.RedriveToQueue = to == "queue" || (to == "" && ask.Action == broker.TransferRedrive)
	}
	rate, err := b.integer("rate", 0)
	if err != nil {
		return ask, err
	}
	if ask.Limit, err = b.integer("limit", 0); err != nil {
		return ask, err
	}
	if rate < 0 || ask.Limit < 0 {
		return ask, badRequest("rate and limit cannot be negative")
	}
	last, err := b.integer("last_position", 0)
	if err != nil {
		return ask, err
	}
	if b.has("last_position") && last < 1 {
		return ask, badRequest("last_position is not the position of a message")
	}
	ask.LastPosition = uint64(last)
	if ask.Action == broker.TransferDelete && !b.has("filter") {
		return ask, badRequest("a deletion needs a filter; {} deletes all ready and delayed messages")
	}
	ask.MaxRate = int(min(rate, maxTransferRate))
	ask.Filter, err = b.filter()
	return ask, err
}

// maxTransferRate is a rate that is effectively unlimited.
const maxTransferRate = 1_000_000_000

// destination parses the "destination" object.
func (b body) destination(ask *broker.TransferRequest) error {
	if !b.has("destination") {
		return nil
	}
	var to body
	if json.Unmarshal(b["destination"], &to) != nil {
		return badRequest("destination is not an object")
	}
	if err := to.onlyKnows(destinationInputs); err != nil {
		return err
	}
	for key, set := range map[string]**string{"queue": &ask.ToQueue, "exchange": &ask.ToExchange, "routing_key": &ask.RoutingKey} {
		if !to.has(key) {
			continue
		}
		text, err := to.mandatoryText(key)
		if err != nil {
			return err
		}
		if key == "exchange" && text == "amq.default" {
			text = ""
		}
		*set = &text
	}
	return nil
}

// getTransfers handles GET /api/transfers.
func getTransfers(c *call) error {
	only, err := c.onlyVhost()
	if err != nil {
		return err
	}
	var rows []*broker.TransferView
	for _, t := range c.all(0).Transfers() {
		if (only == "" || t.Vhost == only) && c.seesVhost(t.Vhost) {
			rows = append(rows, &t.TransferView)
		}
	}
	return items(c, transferShape, rows)
}

// A request for a transfer that is not listed looks again after each transferPause while a node is silent, up to transferTimeout.
const (
	transferPause   = 50 * time.Millisecond
	transferTimeout = 10 * time.Second
)

// transfer returns the transfer named in the path. Only its node knows it, and the caller may have just started it, so 404
// needs a new answer from every node.
func (c *call) transfer() (*nodes.Transfer, error) {
	deadline := time.Now().Add(transferTimeout)
	for fresh := false; ; fresh = true {
		all := c.all(0)
		silent := all.Silent()
		for _, t := range all.Transfers() {
			if t.ID == c.path("id") && c.seesVhost(t.Vhost) {
				return &t, nil
			}
		}
		switch {
		case len(silent) == 0 && fresh:
			return nil, notFound()
		case len(silent) == 0:
		case time.Now().After(deadline) || c.r.Context().Err() != nil:
			return nil, errNodeDown(silent[0])
		default:
			time.Sleep(transferPause)
		}
		all.Stale()
	}
}

// getTransfer handles GET /api/transfers/{id}.
func getTransfer(c *call) error {
	t, err := c.transfer()
	if err != nil {
		return err
	}
	return single(c, transferShape, &t.TransferView)
}

// onOwnTransfer runs do on the node of the path's transfer. Only the transfer's owner and
// administrators may do so.
func (c *call) onOwnTransfer(do func(b *broker.Broker, id string) error) error {
	t, err := c.transfer()
	switch {
	case err != nil:
		return err
	case t.User != c.user.Name && !c.isAdministrator():
		return unauthorised("The transfer belongs to another user")
	}
	return c.onNamed(t.Node, func(c *call) error {
		if err := do(c.s.broker, t.ID); err != nil {
			return err
		}
		return c.noContent()
	})
}

// transferControl returns the handler of POST /api/transfers/{id}/pause, resume or stop.
func transferControl(do func(b *broker.Broker, id string) bool) handler {
	return func(c *call) error {
		return c.onOwnTransfer(func(b *broker.Broker, id string) error {
			if !do(b, id) {
				return badRequest("the transfer has ended")
			}
			return nil
		})
	}
}

// deleteTransfer handles DELETE /api/transfers/{id}.
func deleteTransfer(c *call) error {
	return c.onOwnTransfer(func(b *broker.Broker, id string) error {
		if !b.ForgetTransfer(id) {
			return notFound()
		}
		return nil
	})
}
