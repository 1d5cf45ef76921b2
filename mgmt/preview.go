package mgmt

import (
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// defaultPreviewed is how many queues a preview lists for each effect, unless the query has a limit.
const defaultPreviewed = 100

var (
	previewLimit  = input{name: "limit", kind: "integer", doc: "Queues listed for each effect; default 100"}
	previewInputs = []input{
		{name: "action", kind: "string", doc: "The operation", choices: []string{"drain", "revive", "leave", "remove"}, required: true},
		{name: "move_queues", kind: "boolean", doc: "With drain: queues without replicas move to other nodes"},
		previewLimit,
	}
)

// getNodePreview handles GET /api/nodes/{node}/preview. For drain and leave it includes the stop of the
// node, which they prepare.
func getNodePreview(c *call) error {
	n, err := c.namedNode()
	if err != nil {
		return err
	}
	action := c.query("action")
	o := nodes.Operation{Command: meta.ForgetNode{ID: n.ID, Queues: true}}
	switch drain, known := nodeActions[action]; {
	case known:
		drain.ID = n.ID
		commands := []meta.Command{drain}
		if action == "drain" && c.query("move_queues") == "true" {
			commands = append(commands, c.view().MovesOff(n.ID)...)
		}
		o = nodes.Operation{Command: meta.Batch{Commands: commands}, Spreads: drain.Draining}
		if drain.Draining {
			o.Stops = n
		}
	case action != "remove":
		return badRequest("action must be drain, revive, leave or remove")
	case n.Alive && c.s.nodes.Outage().Absent(n.ID): // only a majority can declare the node down
		return cluster.ErrNoLeader
	case n.Alive:
		return badRequest("node '%s' "+api.NodeRunning, n.Name)
	}
	all := nodes.Standings(c.s.broker).Nodes
	needed := slices.ContainsFunc(all, func(s nodes.Standing) bool { return s.ID == n.ID && s.Needed })
	spare := slices.ContainsFunc(all, func(s nodes.Standing) bool { return s.Present && !s.Voter }) // it gets the vote
	o.LosesMajority = o.Stops != nil && needed && !spare
	p := nodes.Predict(c.view(), o)
	return c.preview(&p, m("loses_majority", boolean(o.LosesMajority)),
		m("holds_delayed_messages", boolean(c.view().HoldsDelayed(n.ID))), m("holds_alone", strs(broker.HeldAlone(c.view(), n.ID))))
}

// getRebalancePreview handles GET /api/rebalance/queues/preview.
func getRebalancePreview(c *call) error {
	p := nodes.Predict(c.view(), nodes.Operation{Command: meta.SpreadQueues{}, Spreads: true})
	return c.preview(&p)
}

// preview responds with a preview and further members. Every queue is counted, but only those in the
// caller's virtual hosts are listed.
func (c *call) preview(p *nodes.Preview, more ...member) error {
	limit, err := c.queryNumber("limit", defaultPreviewed)
	if err != nil {
		return err
	}
	var counts, listed [len(nodes.Effects)]uint64
	var queues, loads []value
	for _, x := range p.Changes {
		if counts[x.Effect]++; listed[x.Effect] < limit && c.seesVhost(x.Vhost) {
			listed[x.Effect]++
			queues = append(queues, of(obj(m("vhost", str(x.Vhost)), m("name", str(x.Name)),
				m("effect", str(nodes.Effects[x.Effect])), m("reason", jsonshape.StringOrMissing(x.Reason)))))
		}
	}
	var counted object
	for effect, name := range nodes.Effects {
		counted = append(counted, m(name, integer(counts[effect])))
	}
	for _, l := range p.Loads {
		loads = append(loads, of(obj(m("name", str(l.Node)), m("leaders", integer(l.Leaders)), m("leaders_after", integer(l.LeadersAfter)),
			m("replicas", integer(l.Replicas)), m("replicas_after", integer(l.ReplicasAfter)))))
	}
	return c.item(append(obj(m("counts", of(counted)), m("queues", list(queues...)), m("nodes", list(loads...))), more...))
}
