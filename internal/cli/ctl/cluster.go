package ctl

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/api/controlsocket"
)

// awaitOnlineNodes implements rabbitmqctl await_online_nodes.
func awaitOnlineNodes(c *call) error {
	wanted, err := strconv.Atoi(c.args[0])
	if err != nil || wanted < 1 {
		return c.badArgument(": Argument must be a positive integer")
	}
	timeout := c.timeout(startTimeout)
	c.banner("Will wait for at least %d nodes to join the cluster of %s. Timeout: %d seconds.", wanted, c.node.Node, timeout/time.Second)
	err = c.wait(timeout, func() (bool, error) {
		nodes, err := c.nodes()
		up := 0
		for _, n := range nodes {
			if n.Running {
				up++
			}
		}
		return up >= wanted, err
	})
	if err != nil {
		return c.timedOut(timeout)
	}
	return nil
}

// setClusterName implements rabbitmqctl set_cluster_name.
func setClusterName(c *call) error {
	c.banner("Setting cluster name to %s ...", c.args[0])
	return c.put("/api/cluster-name", object{"name": c.args[0]})
}

// changeNodeType implements rabbitmqctl change_cluster_node_type.
func changeNodeType(c *call) error {
	c.banner("Turning %s into a %s node", c.node.Node, c.args[0])
	if c.args[0] == "disc" || c.args[0] == "disk" {
		return nil
	}
	return fail(exitUnavailable, "every node of amqpd keeps its data on disk")
}

// joinCluster implements rabbitmqctl join_cluster.
func joinCluster(c *call) error {
	c.banner("Clustering node %s with %s", c.node.Node, c.args[0])
	return c.orderAbout(controlsocket.JoinCluster, c.args[0])
}

// featureFlag is a feature flag of RabbitMQ.
type featureFlag struct{ Name, State string }

// listFeatureFlags implements rabbitmqctl list_feature_flags.
func listFeatureFlags(c *call) error {
	return featureFlags.print(c)
}

// enableFeatureFlag implements rabbitmqctl enable_feature_flag.
func enableFeatureFlag(c *call) error {
	if c.args[0] == "all" {
		c.banner("Enabling all feature flags ...")
		return nil
	}
	c.banner(`Enabling feature flag "%s" ...`, c.args[0])
	var flags []featureFlag
	if err := c.get("/api/feature-flags", &flags); err != nil {
		return err
	}
	for _, f := range flags {
		if f.Name == c.args[0] {
			return nil
		}
	}
	return fail(exitUsage, "This feature flag is not supported by node %s", c.node.Node)
}

// forgetNode implements rabbitmqctl forget_cluster_node. As in RabbitMQ, queues that were only on that
// node are deleted. A queue with a replica elsewhere is not: force_lead can recover what the replica
// has. A node that alone holds other state, such as retained messages, is not removed either.
func forgetNode(c *call) error {
	name := c.args[0]
	c.banner("Removing node %s from the cluster", name)
	nodes, err := c.nodes()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(nodes, func(n nodeStatus) bool { return n.Name == name })
	switch {
	case i < 0:
		return fail(exitUnavailable, "{:not_a_cluster_node, 'The node selected is not in the cluster.'}")
	case nodes[i].Running:
		return fail(exitUnavailable, "RabbitMQ on node %s must be stopped with 'rabbitmqctl -n %s stop_app' before it can be removed", name, name)
	}
	var queues []struct {
		Node   string
		Copies []object // empty for an unreplicated queue
	}
	if err := c.get("/api/queues?columns=node,copies", &queues); err != nil {
		return err
	}
	var cluster struct {
		Nodes []struct {
			Name      string
			HeldAlone []string `json:"holds_alone"`
		}
	}
	if err := c.get("/api/cluster", &cluster); err != nil {
		return err
	}
	var removal drainPreview // unlike the list, it has the queues of delayed exchanges
	if err := c.get(path("nodes", name, "preview")+"?action=remove&limit="+strconv.Itoa(math.MaxInt32), &removal); err != nil && !hasStatus(err, http.StatusNotFound) {
		return err
	}
	keep := false
	for _, q := range removal.Queues {
		keep = keep || q.Effect == "deleted" && strings.HasPrefix(q.Name, "amq.delayed.")
	}
	for _, q := range queues {
		keep = keep || q.Node == name && len(q.Copies) > 0
	}
	for _, n := range cluster.Nodes {
		keep = keep || (n.Name == name && len(n.HeldAlone) > 0)
	}
	return c.delete(path("nodes", name) + fmt.Sprintf("?queues=%t", !keep))
}

// forgetUnreached refuses forget_cluster_node --offline on a stopped node.
func forgetUnreached(c *call, err error) error {
	if !c.flag("offline") {
		return err
	}
	return fail(exitUnavailable, "--offline is not supported: only a running node removes a member. "+
		"Start this one first, after force_boot if most votes are lost for good.\n\n%v", err)
}
