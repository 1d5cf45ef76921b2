package mgmt

import (
	"cmp"
	"encoding/json"

	"amqpd/exchange"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

var routingInputs = []input{
	{name: "routing_key", kind: "string", doc: "The routing key of the message; default empty"},
	{name: "headers", kind: "string", doc: "The headers of the message, as a JSON object"},
}

// getRouting handles GET /api/preview/exchanges/{vhost}/{exchange}/routing. The response only names exchanges, queues and
// binding keys, so the route is open to exactly those who may list the bindings of the virtual host.
func getRouting(c *call) error {
	if err := c.checkQueryNames(routingInputs); err != nil {
		return err
	}
	name, key := c.exchange("exchange"), c.query("routing_key")
	if len(key) > policy.MaxName {
		return badRequest("routing_key is longer than %d bytes", policy.MaxName)
	}
	headers, err := body{"headers": json.RawMessage(cmp.Or(c.query("headers"), "{}"))}.table("headers")
	if err != nil {
		return err
	}
	x, exists := c.view().Exchange(c.path("vhost"), name)
	if !exists {
		return notFound()
	}
	if err := c.takeTurn(); err != nil {
		return err
	}
	steps, err := c.s.broker.ExplainRouting(x.Vhost, name, key, headers)
	if err != nil {
		return messageError(err)
	}
	shown := make([]value, len(steps))
	for i := range steps {
		shown[i] = routingStep(&steps[i])
	}
	return c.item(obj(m("exchange", str(name)), m("internal", boolean(x.Internal)), m("routing_key", str(key)), m("steps", list(shown...))))
}

// routingStep returns the JSON form of what one exchange would do with a message.
func routingStep(s *exchange.Step) value {
	matches := make([]value, len(s.Matches))
	for i, match := range s.Matches {
		kind := "queue"
		if match.Kind == exchange.ToExchange {
			kind = "exchange"
		}
		matches[i] = of(obj(m("destination", str(match.Name)), m("destination_type", str(kind)), m("pattern", jsonshape.StringOrMissing(match.Pattern))))
	}
	return of(obj(m("exchange", str(s.Exchange)), m("type", str(string(s.Type))), m("delay", integer(s.Delay)), m("random", boolean(s.Random)),
		m("matches", list(matches...)), m("alternate", jsonshape.StringOrMissing(s.Alternate))))
}
