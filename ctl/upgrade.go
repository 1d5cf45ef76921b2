package ctl

import (
	"net/http"
	"strings"
	"time"
)

// upgradeTimeout is how long rabbitmq-upgrade waits for replicas.
const upgradeTimeout = 2 * time.Minute

// awaitQuorum implements rabbitmq-upgrade await_online_quorum_plus_one.
func awaitQuorum(c *call) error {
	return c.awaitSafeToStop("a quorum + 1 of nodes to be online for all quorum queues", "node-is-quorum-critical")
}

// awaitMirrors implements rabbitmq-upgrade await_online_synchronized_mirror.
func awaitMirrors(c *call) error {
	return c.awaitSafeToStop("a synchronised mirror be online for all classic mirrored queues", "node-is-mirror-sync-critical")
}

// awaitSafeToStop waits until stopping the node would endanger no queue.
func (c *call) awaitSafeToStop(what, check string) error {
	timeout := c.timeout(upgradeTimeout)
	c.banner("Will wait for %s for %d seconds...", what, timeout/time.Second)
	alone := false
	err := c.wait(timeout, func() (spare bool, err error) {
		alone, err = c.checkSafeToStop(check)
		if hasStatus(err, http.StatusServiceUnavailable) {
			return false, nil
		}
		return true, err
	})
	if alone {
		c.banner("Target node seems to be the only one in a single node cluster, the command does not apply")
	}
	return err
}

// maintain drains or revives the node. On a standalone node it does nothing, because the queues cannot
// move.
func (c *call) maintain(action string) error {
	err := c.post(path("nodes", c.node.Node, "actions"), object{"action": action})
	if hasStatus(err, http.StatusBadRequest) && strings.HasSuffix(err.Error(), "is not in a cluster") {
		c.banner("Node %s is not in a cluster, so its queues stay where they are", c.node.Node)
		return nil
	}
	return err
}

// drain implements rabbitmq-upgrade drain.
func drain(c *call) error {
	c.banner("Will put node %s into maintenance mode. Other nodes will lead its queues; its clients stay until it stops.", c.node.Node)
	return c.maintain("drain")
}

// revive implements rabbitmq-upgrade revive.
func revive(c *call) error {
	c.banner("Will put node %s back into regular operating mode. The node will again lead queues.", c.node.Node)
	return c.maintain("revive")
}

// postUpgrade implements rabbitmq-upgrade post_upgrade.
func postUpgrade(c *call) error {
	c.banner("Executing post upgrade tasks...\nRebalancing queue masters...\n")
	return c.post("/api/rebalance/queues", nil)
}
