package mgmt

import (
	"encoding/json"
	"time"

	"amqpd/cluster/meta"
	"amqpd/mgmt/nodes"
)

// clusterName handles GET /api/cluster-name.
func clusterName(c *call) error {
	return c.item(obj(m("name", str(c.s.broker.ClusterName()))))
}

// putClusterName handles PUT /api/cluster-name, always with 204.
func putClusterName(c *call) error {
	b, err := c.bodyWith("name")
	if err != nil {
		return err
	}
	if !b.has("name") {
		return badValue("not_string", "null")
	}
	name, err := b.text("name", "")
	if err != nil {
		return err
	}
	text, err := json.Marshal(name)
	if err != nil {
		return err
	}
	return c.done(c.apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.ClusterName, Value: text}}))
}

// standingShape is a node's role and health in the cluster. Its resource usage is in GET /api/nodes.
var standingShape = shape[*nodes.Standing]{
	{"name", func(n *nodes.Standing) value { return str(n.Name) }},
	{"running", func(n *nodes.Standing) value { return boolean(n.Present) }},
	{"since", func(n *nodes.Standing) value { return unixMillis(n.Since) }},
	{"self", func(n *nodes.Standing) value { return boolean(n.Self) }},
	{"leader", func(n *nodes.Standing) value { return boolean(n.Leader) }},
	{"voter", func(n *nodes.Standing) value { return boolean(n.Voter) }},
	{"needed", func(n *nodes.Standing) value { return boolean(n.Needed) }},
	{"witness", func(n *nodes.Standing) value { return boolean(n.Witness) }},
	{"draining", func(n *nodes.Standing) value { return boolean(n.Draining) }},
	{"leaving", func(n *nodes.Standing) value { return boolean(n.Leaving) }},
	{"heard", func(n *nodes.Standing) value { return boolean(n.Self || n.Heard) }},
	{"round_trip", func(n *nodes.Standing) value { return integer(n.RoundTrip.Microseconds()) }},
	{"address", func(n *nodes.Standing) value { return strOrMissing(n.Address) }},
	{"version", func(n *nodes.Standing) value { return strOrMissing(n.Version) }},
	{"queues_led", func(n *nodes.Standing) value { return integer(n.Leads) }},
	{"copies_in_sync", func(n *nodes.Standing) value { return integer(n.InSync) }},
	{"copies_behind", func(n *nodes.Standing) value { return integer(n.Behind) }},
	{"queues_alone", func(n *nodes.Standing) value { return integer(n.Alone) }},
}

// unixMillis returns t in Unix milliseconds, or missing for the zero time.
func unixMillis(t time.Time) value {
	if t.IsZero() {
		return missing
	}
	return integer(t.UnixMilli())
}

// getCluster handles GET /api/cluster without contacting other nodes.
func getCluster(c *call) error {
	all := nodes.Standings(c.s.broker)
	leader, shown := null, make([]value, 0, len(all.Nodes))
	for i := range all.Nodes {
		n := &all.Nodes[i]
		if n.Leader {
			leader = str(n.Name)
		}
		shown = append(shown, standingShape.in(n))
	}
	status := &all.Status
	return c.item(obj(
		m("name", str(c.s.broker.ClusterName())), m("node", str(c.s.broker.NodeName())),
		m("clustered", boolean(c.s.broker.Cluster() != nil)), m("leader", leader),
		m("term", integer(status.Term)), m("last_index", integer(status.Last)), m("committed_index", integer(status.Committed)),
		m("applied_index", integer(status.Applied)), m("snapshot_index", integer(status.Snapshot)), m("log_size", integer(status.LogSize)),
		m("queues", integer(all.Queues)), m("queues_down", integer(all.Down)), m("nodes", list(shown...)),
	))
}
