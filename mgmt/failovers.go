package mgmt

import (
	"strings"

	"amqpd/internal/api/audit"
	"amqpd/mgmt/jsonshape"
)

// failoversLength is the number of events that GET /api/cluster/timeline returns.
const failoversLength = 100

// getFailovers handles GET /api/cluster/timeline: the nodes that went down or came back, and what that did to queues.
// Every node writes those to its own audit trail.
func getFailovers(c *call) error {
	var events []value
	if c.s.trail != nil {
		for _, r := range c.s.trail.Search(audit.Query{Action: "failover", Limit: failoversLength}).Records {
			events = append(events, of(obj(m("timestamp", integer(r.Time.UnixMilli())), m("event", str(strings.TrimPrefix(r.Action, "failover."))),
				m("node", str(r.Object)), m("detail", jsonshape.StringOrNull(r.Detail)))))
		}
	}
	return c.item(obj(m("node", str(c.s.broker.NodeName())), m("events", list(events...))))
}
