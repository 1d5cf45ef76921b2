package mgmt

import (
	"slices"
	"strings"

	"amqpd/mgmt/nodes"
)

// queueFilter is a query parameter that narrows a list of queues. RabbitMQ has none of them.
type queueFilter struct {
	input
	keeps func(c *call, q *queueRow, wanted string) bool
}

// queueFilters has the filters that lock no queue first, so that the last one looks at few queues.
var queueFilters = []queueFilter{
	{
		input{name: "type", kind: "string", doc: "Only queues of this type. Not in RabbitMQ", choices: []string{"classic", "quorum", "stream"}},
		func(_ *call, q *queueRow, wanted string) bool { return q.def.Kind == wanted },
	},
	{
		input{name: "policy", kind: "string", doc: "Only the queues that this policy governs. Not in RabbitMQ"},
		func(c *call, q *queueRow, wanted string) bool {
			name, _ := c.s.broker.QueuePolicies(q.def)
			return name == wanted
		},
	},
	{
		input{name: "operator_policy", kind: "string", doc: "Only the queues that this operator policy governs. Not in RabbitMQ"},
		func(c *call, q *queueRow, wanted string) bool {
			_, name := c.s.broker.QueuePolicies(q.def)
			return name == wanted
		},
	},
	{
		input{name: "has_policy", kind: "string", doc: "Only queues with a policy, or without. Not in RabbitMQ", choices: []string{"true", "false"}},
		func(c *call, q *queueRow, wanted string) bool {
			name, _ := c.s.broker.QueuePolicies(q.def)
			return (name != "") == (wanted == "true")
		},
	},
	{
		input{
			name: "replicas", kind: "string", choices: []string{"unprotected", "one", "several", "degraded"},
			doc: "Only queues with at most one running replica in sync, with one replica, with several, or with one that is down or behind. Not in RabbitMQ",
		},
		func(_ *call, q *queueRow, wanted string) bool { return hasReplicas(q.replicas(), wanted) },
	},
	{
		input{name: "leader", kind: "string", doc: "Only the queues that this node leads. Not in RabbitMQ"},
		func(_ *call, q *queueRow, wanted string) bool { return q.hasLeader() && q.node() == wanted },
	},
	{
		input{name: "in_sync_on", kind: "string", doc: "Only queues with a replica in sync on this node. Not in RabbitMQ"},
		func(_ *call, q *queueRow, wanted string) bool {
			return slices.ContainsFunc(q.replicas(), func(r nodes.Copy) bool { return r.InSync && r.Node == wanted })
		},
	},
	{
		input{
			name: "state", kind: "string", choices: []string{"running", "unavailable", "down", "leaderless", "minority", "paused", "syncing"},
			doc: "Only queues in this state. unavailable means without a leader, whether the state is down, leaderless or minority. Not in RabbitMQ",
		},
		func(_ *call, q *queueRow, wanted string) bool {
			if wanted == "unavailable" {
				return !q.hasLeader()
			}
			return q.stateOr("running") == wanted
		},
	},
}

// queueFilterInputs describes the filters for the OpenAPI document.
func queueFilterInputs() (all []input) {
	for i := range queueFilters {
		all = append(all, queueFilters[i].input)
	}
	return all
}

// hasReplicas implements the filter replicas. Its value unprotected selects the queues that GET /api/cluster counts in
// queues_unprotected.
func hasReplicas(all nodes.Copies, wanted string) bool {
	ready := len(all.Names(func(r *nodes.Copy) bool { return r.InSync && r.Alive }))
	switch wanted {
	case "unprotected":
		return ready <= 1
	case "one":
		return len(all) == 1
	case "several":
		return len(all) > 1
	}
	return len(all) > 1 && ready < len(all)
}

// filterQueues removes the rows that the query's filters exclude.
func (c *call) filterQueues(rows []*queueRow) ([]*queueRow, error) {
	for i := range queueFilters {
		f := &queueFilters[i]
		wanted := c.query(f.name)
		if wanted == "" {
			continue
		}
		if f.choices != nil && !slices.Contains(f.choices, wanted) {
			return nil, badRequest("%s must be one of %s", f.name, strings.Join(f.choices, ", "))
		}
		rows = slices.DeleteFunc(rows, func(q *queueRow) bool { return !f.keeps(c, q, wanted) })
	}
	return rows, nil
}
