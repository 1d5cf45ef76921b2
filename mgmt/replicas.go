package mgmt

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/api"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// This file manages quorum queue replicas through the endpoints of later RabbitMQ releases
// (management-api §18).

// quorumQueue returns the path's queue, which must be a quorum queue.
func (c *call) quorumQueue() (*meta.Queue, error) {
	q, err := c.queue()
	switch {
	case err != nil:
		return nil, err
	case q.Kind != policy.Quorum.String():
		return nil, badRequest("queue '%s' in vhost '%s' "+api.NotQuorum, q.Name, q.Vhost)
	}
	return q, nil
}

// replicaRequest returns the path's quorum queue or stream, and the node named in the body.
func (c *call) replicaRequest() (q *meta.Queue, node string, err error) {
	find := c.quorumQueue
	if strings.HasPrefix(c.route.path, "/api/stream/") {
		find = c.stream
	}
	if q, err = find(); err != nil {
		return nil, "", err
	}
	b, err := c.bodyWith("node")
	if err != nil {
		return nil, "", err
	}
	node, err = b.mandatoryText("node")
	return q, node, err
}

// place sets the exact list of nodes that should hold a queue's replicas.
func (c *call) place(q *meta.Queue, nodes []string) error {
	return c.apply(meta.PlaceQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Target: nodes})
}

// targetNodes returns the nodes that should hold a replica of the queue.
func (c *call) targetNodes(q *meta.Queue) []string { return c.s.nodes.Copies(q).Names(nodes.Wanted) }

// unavailable returns the 503 error for a replica change that is not possible.
func unavailable(reason string) error {
	return &apiError{http.StatusServiceUnavailable, "service_unavailable", str(reason)}
}

// postReplica handles POST /api/queues/quorum/{vhost}/{queue}/replicas/add.
func postReplica(c *call) error {
	q, node, err := c.replicaRequest()
	if err != nil {
		return err
	}
	has := c.targetNodes(q)
	if slices.Contains(has, node) {
		return c.noContent()
	}
	if n, exists := c.s.nodes.Named(node); !exists || !n.Running {
		return unavailable("node_not_running")
	}
	return c.done(c.place(q, append(has, node)))
}

// deleteReplica handles DELETE /api/queues/quorum/{vhost}/{queue}/replicas/delete. It succeeds if the
// node has no replica.
func deleteReplica(c *call) error {
	q, node, err := c.replicaRequest()
	if err != nil {
		return err
	}
	if err := c.removeReplica(q, node); err != nil {
		return err
	}
	c.w.WriteHeader(http.StatusAccepted)
	return nil
}

// removeReplica removes a queue's replica from a node, unless it is the last one.
func (c *call) removeReplica(q *meta.Queue, node string) error {
	has := c.targetNodes(q)
	rest := slices.DeleteFunc(slices.Clone(has), func(n string) bool { return n == node })
	switch {
	case len(rest) == len(has):
		return nil
	case len(rest) == 0:
		return unavailable("last_node")
	}
	return c.place(q, rest)
}

// strategies lists the ways to select the queues that get another replica.
var strategies = map[string]bool{"all": true, "even": true}

// postGrow handles POST /api/queues/quorum/replicas/on/{node}/grow.
func postGrow(c *call) error {
	n, err := c.node()
	if err != nil {
		return err
	}
	b, err := c.bodyWith("vhost_pattern", "queue_pattern", "strategy")
	if err != nil {
		return err
	}
	var patterns []*policy.Pattern
	for _, key := range []string{"vhost_pattern", "queue_pattern"} {
		text, err := b.mandatoryText(key)
		if err != nil {
			return err
		}
		p, err := policy.CompilePattern(text)
		if err != nil {
			return badRequest("%s is not a valid regular expression", key)
		}
		patterns = append(patterns, p)
	}
	strategy, err := b.mandatoryText("strategy")
	if err != nil || !strategies[strategy] {
		return badRequest("unknown strategy")
	}
	queues, err := filtered(slices.Collect(c.view().QueuesByID()), func(q *meta.Queue) bool {
		return q.Kind == policy.Quorum.String() && patterns[0].MatchString(q.Vhost) && patterns[1].MatchString(q.Name)
	})
	if err != nil {
		return err
	}
	for _, q := range queues {
		has := c.targetNodes(q)
		if slices.Contains(has, n.Name) || strategy == "even" && len(has)%2 != 0 {
			continue
		}
		if err := c.place(q, append(has, n.Name)); err != nil {
			return err
		}
	}
	return c.noContent()
}

// deleteShrink handles DELETE /api/queues/quorum/replicas/on/{node}/shrink. A queue silently keeps its
// last replica; RabbitMQ reports that only in its log.
func deleteShrink(c *call) error {
	n, err := c.node()
	if err != nil {
		return err
	}
	for q := range c.view().QueuesByID() {
		if q.Kind != policy.Quorum.String() {
			continue
		}
		if err := c.removeReplica(q, n.Name); err != nil && !isAPIError(err) {
			return err
		}
	}
	c.w.WriteHeader(http.StatusAccepted)
	return nil
}

// isAPIError reports whether err is an apiError.
func isAPIError(err error) bool {
	var r *apiError
	return errors.As(err, &r)
}

// replicaShape is a replica as GET .../status shows it. A queue has no Raft log of its own, so all log
// positions are 0.
var replicaShape = jsonshape.Of[*nodes.Copy]{
	{"Node Name", func(r *nodes.Copy) value { return str(r.Node) }},
	{"Raft State", func(r *nodes.Copy) value { return str(raftState(r)) }},
	{"Membership", func(r *nodes.Copy) value {
		if r.InSync {
			return str("voter")
		}
		return str("promotable")
	}},
	{"Last Log Index", func(*nodes.Copy) value { return integer(0) }},
	{"Last Written", func(*nodes.Copy) value { return integer(0) }},
	{"Last Applied", func(*nodes.Copy) value { return integer(0) }},
	{"Commit Index", func(*nodes.Copy) value { return integer(0) }},
	{"Snapshot Index", func(*nodes.Copy) value { return integer(0) }},
	{"Term", func(*nodes.Copy) value { return integer(1) }},
	{"Machine Version", func(*nodes.Copy) value { return integer(0) }},
}

// raftState returns RabbitMQ's name for a replica's role.
func raftState(r *nodes.Copy) string {
	switch {
	case !r.Alive:
		return "noproc"
	case r.Leads:
		return "leader"
	}
	return "follower"
}

// getReplicas handles GET /api/queues/quorum/{vhost}/{queue}/status.
func getReplicas(c *call) error {
	q, err := c.quorumQueue()
	if err != nil {
		return err
	}
	copies := c.s.nodes.Copies(q)
	rows := make([]*nodes.Copy, len(copies))
	for i := range copies {
		rows[i] = &copies[i]
	}
	return items(c, replicaShape, rows)
}
