package ctl

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/api"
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

// maintain drains or revives the node. A standalone node only changes its status.
func (c *call) maintain(request object) (clustered bool, err error) {
	err = c.post(path("nodes", c.node.Node, "actions"), request)
	if err != nil {
		return true, err
	}
	_, err = c.previewDrain(0) // a standalone node has no preview
	if hasStatus(err, http.StatusBadRequest) && strings.HasSuffix(err.Error(), api.NotClustered) {
		c.banner("Node %s is not in a cluster, so its queues stay where they are", c.node.Node)
		return false, nil
	}
	return true, nil
}

// drainPreview says what would happen to the queues if the node stopped once it is drained.
type drainPreview struct {
	Counts    map[string]int
	Queues    []struct{ Vhost, Name, Effect, Reason string }
	HeldAlone []string `json:"holds_alone"`

	LosesMajority bool `json:"loses_majority"`
}

// previewDrain fetches the preview, with at most limit queues for each effect.
func (c *call) previewDrain(limit int) (p drainPreview, err error) {
	err = c.get(path("nodes", c.node.Node, "preview")+"?action=drain&limit="+strconv.Itoa(limit), &p)
	return p, err
}

// drain implements rabbitmq-upgrade drain.
func drain(c *call) error {
	c.banner("Will put node %s into maintenance mode. Other nodes will lead its queues; its clients stay until it stops.", c.node.Node)
	move := c.flag("move-queues")
	if clustered, err := c.maintain(object{"action": "drain", "move_queues": move}); !clustered || err != nil {
		return err
	}
	p, err := c.previewDrain(math.MaxInt32)
	switch {
	case err != nil && move:
		return fail(exitUnavailable, "Node %s is drained, but cannot say whether its queues move: %s", c.node.Node, err)
	case err != nil: // the node is drained, so the hook that stops it must not fail
		fmt.Fprintf(c.Err, "Warning: could not list the queues that the stop will affect: %s\n", err)
		return nil
	case move && p.Counts["moves"] > 0:
		if err := c.awaitMoves(p.Counts["moves"]); err != nil {
			return err
		}
	}
	if len(p.HeldAlone) > 0 {
		fmt.Fprintf(c.Err, "Warning: the node holds %s that no other node has; they are unavailable while it is stopped\n", strings.Join(p.HeldAlone, " or "))
	}
	return c.printStopping(&p)
}

// awaitMoves waits until no queue is moving any longer.
func (c *call) awaitMoves(queues int) error {
	timeout := c.timeout(upgradeTimeout)
	c.banner("Waiting up to %d seconds for queues to move: %d", timeout/time.Second, queues)
	return c.wait(timeout, func() (bool, error) {
		p, err := c.previewDrain(0)
		return p.Counts["moves"] == 0, err
	})
}

// stopEffects and stopReasons explain the effects that a stop has on clients.
var (
	stopEffects = map[string]string{"deleted": "deleted", "unavailable": "down", "unconfirmed": "confirms no publishes"}
	stopReasons = map[string]string{
		"": "too few other replicas are in sync", "exclusive": "exclusive", "no_replicas": "no replicas",
		"cannot_move": "no replicas, and no other node may take it", "not_in_sync": "no other replica is in sync",
	}
)

// printStopping lists the queues that the node's stop will interrupt.
func (c *call) printStopping(p *drainPreview) error {
	r, movable := rows{columns: []string{"vhost", "name", "effect", "reason"}}, false
	for _, q := range p.Queues {
		if effect, interrupts := stopEffects[q.Effect]; interrupts {
			reason := stopReasons[q.Reason]
			if q.Reason == "" && p.LosesMajority {
				reason = "the cluster loses its majority"
			}
			r.list = append(r.list, []any{q.Vhost, q.Name, effect, reason})
			movable = movable || q.Reason == "no_replicas"
		}
	}
	if len(r.list) == 0 {
		return nil
	}
	c.banner("Stopping the node will affect these queues:")
	err := c.print(r)
	if movable {
		c.banner("To move the queues without replicas to other nodes, run drain --move-queues.")
	}
	return err
}

// revive implements rabbitmq-upgrade revive.
func revive(c *call) error {
	c.banner("Will put node %s back into regular operating mode. The node will again lead queues.", c.node.Node)
	_, err := c.maintain(object{"action": "revive"})
	return err
}

// postUpgrade implements rabbitmq-upgrade post_upgrade.
func postUpgrade(c *call) error {
	c.banner("Executing post upgrade tasks...\nRebalancing queue masters...\n")
	return c.post("/api/rebalance/queues", nil)
}
