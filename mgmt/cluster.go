package mgmt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/findings"
	"amqpd/mgmt/jsonshape"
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
var standingShape = jsonshape.Of[*nodes.Standing]{
	{"name", func(n *nodes.Standing) value { return str(n.Name) }},
	{"running", func(n *nodes.Standing) value { return boolean(n.Present) }},
	{"silent", func(n *nodes.Standing) value { return onlyTrue(n.State == cluster.NodeSilent) }},
	{"waiting", func(n *nodes.Standing) value {
		return onlyTrue(!n.Present && n.State != cluster.NodeSilent && n.State != cluster.NodeUnknown)
	}},
	{"since", func(n *nodes.Standing) value { return unixMillis(n.Since) }},
	{"self", func(n *nodes.Standing) value { return boolean(n.Self) }},
	{"leader", func(n *nodes.Standing) value { return boolean(n.Leader) }},
	{"voter", func(n *nodes.Standing) value { return boolean(n.Voter) }},
	{"needed", func(n *nodes.Standing) value { return boolean(n.Needed) }},
	{"witness", func(n *nodes.Standing) value { return boolean(n.Witness) }},
	{"zone", func(n *nodes.Standing) value { return jsonshape.StringOrMissing(n.Zone) }},
	{"draining", func(n *nodes.Standing) value { return boolean(n.Draining) }},
	{"leaving", func(n *nodes.Standing) value { return boolean(n.Leaving) }},
	{"heard", func(n *nodes.Standing) value { return boolean(n.Self || (n.Heard && n.State != cluster.NodeSilent)) }},
	{"round_trip", func(n *nodes.Standing) value { return integer(n.RoundTrip.Microseconds()) }},
	{"address", func(n *nodes.Standing) value { return jsonshape.StringOrMissing(n.Address) }},
	{"version", func(n *nodes.Standing) value { return jsonshape.StringOrMissing(n.Version) }},
	{"features", func(n *nodes.Standing) value { return strs(n.Features) }},
	{"queues_led", func(n *nodes.Standing) value { return integer(n.Leads) }},
	{"copies_in_sync", func(n *nodes.Standing) value { return integer(n.InSync) }},
	{"copies_behind", func(n *nodes.Standing) value { return integer(n.Behind) }},
	{"queues_alone", func(n *nodes.Standing) value { return integer(n.Alone) }},
	{"impact", func(n *nodes.Standing) value { return str(findings.NodeImpact(n)) }},
	{"holds_delayed_messages", func(n *nodes.Standing) value { return boolean(n.HoldsDelayed) }},
	{"holds_alone", func(n *nodes.Standing) value { return strs(n.HeldAlone) }},
	{"leave_waits_for", func(n *nodes.Standing) value { return strs(n.WaitsFor) }},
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
	all.Forecast(c.view())
	leader, shown := null, make([]value, 0, len(all.Nodes))
	for i := range all.Nodes {
		n := &all.Nodes[i]
		if n.Leader {
			leader = str(n.Name)
		}
		shown = append(shown, standingShape.Bind(n))
	}
	status := &all.Status
	return c.item(obj(
		m("name", str(c.s.broker.ClusterName())), m("node", str(c.s.broker.NodeName())),
		m("clustered", boolean(c.s.broker.Cluster() != nil)), m("leader", leader),
		m("term", integer(status.Term)), m("last_index", integer(status.Last)), m("committed_index", integer(status.Committed)),
		m("applied_index", integer(status.Applied)), m("snapshot_index", integer(status.Snapshot)), m("log_size", integer(status.LogSize)),
		m("queues", integer(all.Queues)), m("queues_down", integer(all.Down)), m("nodes", list(shown...)),
		m("zones", c.zoneSummaries(all.Nodes)), m("queues_unconfirmed", integer(all.Stalled)), m("waits_for", c.waitsFor()),
		m("queues_unprotected", integer(all.Unprotected)),
	))
}

// waitsFor says what a cluster without a majority is waiting for, or is missing. Only monitoring users see the nodes' names.
func (c *call) waitsFor() value {
	outage := c.s.nodes.Outage()
	switch {
	case outage == nil:
		return missing
	case c.isMonitor():
		return str(outage.String())
	}
	return str(outage.Summary + ". " + findings.PublicOutageAdvice)
}

// errNoPeerOnline is RabbitMQ's error for a node that cannot leave its cluster.
var errNoPeerOnline = errors.New("you cannot leave a cluster if no online nodes are present")

// departPause is the polling interval while the peers have not yet noticed that this node stopped.
const departPause = 250 * time.Millisecond

// Depart asks the other cluster members to remove this node. It is called after the broker has
// stopped. The members refuse if this node is the only one with all messages of some queue.
func (s *Server) Depart(ctx context.Context) error {
	for {
		status, reason, err := s.askToForget(ctx)
		switch {
		case errors.Is(err, cluster.ErrAway):
			return fmt.Errorf("%w (%w)", errNoPeerOnline, err)
		case err != nil:
			return err
		case status < 300, status == http.StatusNotFound: // already removed
			return nil
		case !strings.HasSuffix(reason, api.NodeRunning):
			reason, _, _ = strings.Cut(reason, ";") // drop the hint about query parameters
			return errors.New(reason)
		}
		select {
		case <-time.After(departPause):
		case <-ctx.Done():
			return errors.New(reason)
		}
	}
}

// askToForget sends DELETE /api/nodes/{node} for this node to one of the other members.
func (s *Server) askToForget(ctx context.Context) (status int, reason string, err error) {
	name := s.broker.NodeName()
	r, err := http.NewRequestWithContext(ctx, http.MethodDelete, "http://member/", http.NoBody)
	if err != nil {
		return 0, "", err
	}
	r.URL = r.URL.JoinPath("api", "nodes", name)
	r.Header.Set(proxiedUser, name)
	r.Header.Set(proxiedPeer, name)
	r.Header.Set(proxiedOperator, "true")
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return s.broker.Cluster().Visit(ctx, serviceHTTP)
		},
		DisableKeepAlives: true,
	}
	answer, err := transport.RoundTrip(r)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	var told struct{ Reason string }
	if answer.StatusCode >= 300 && json.NewDecoder(answer.Body).Decode(&told) != nil {
		told.Reason = answer.Status
	}
	return answer.StatusCode, told.Reason, nil
}
