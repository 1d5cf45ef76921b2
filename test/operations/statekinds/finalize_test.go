package statekinds

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const (
	isHeld    = `"held":true`
	isNotHeld = `"held":false`
	tooLate   = "hold-upgrade has nothing to hold"
	wayBack   = "Held: nodes can go back to " + mixed.Last
)

func (c *client) prints(text string, arguments ...string) {
	c.t.Helper()
	out := c.run(0, append([]string{"ctl"}, arguments...)...)
	c.equal(text+" in "+out, strings.Contains(out, text), true)
}

func (c *client) metrics() string {
	return string(node.Ask(c.t, c.Metrics, http.MethodGet, "/metrics", ""))
}

// namesWhatWaits checks that the log, the status commands and the metrics name each protection that the API lists.
func (c *client) namesWhatWaits() {
	var upgrade struct {
		Waiting []struct{ Feature, Protection string }
	}
	must.OK(c.t, json.Unmarshal(c.Ask(http.MethodGet, "/api/upgrade", ""), &upgrade))
	for _, w := range upgrade.Waiting {
		c.AwaitLog(w.Protection)
		c.prints(w.Feature+": "+w.Protection, "status")
		c.prints(w.Feature+": "+w.Protection, "cluster_status")
		c.equal("the metric of "+w.Feature, strings.Contains(c.metrics(), `amqpd_upgrade_feature_held{feature="`+w.Feature+`"} 1`), true)
	}
}

func (c *client) refusesToFinalize(reason string) {
	c.t.Helper()
	out, code := amqpd.Run(c.t, "ctl", "finalize_upgrade", "--data-dir", c.Data())
	c.equal(out+"is a refusal", code != 0 && strings.Contains(out, reason), true)
}

// retiresOwing checks that the queue of oweLetter can be retired, and that its dead letter arrives.
func (c *client) retiresOwing() {
	c.expireOwing()
	c.shows("queues?columns=name", "amq.retired.")
	c.declare("owed", nil)
	c.equal("the owed dead letter", string(c.hold("owed").Body), "letter")
}

func TestFinalize_SingleNode(t *testing.T) {
	t.Parallel()
	n := mixed.Release(t).Start(t)
	connect(t, n).prints("Running Nodes", "cluster_status")
	restartAs(n, amqpd, holdUpgrade)
	n.Kill()
	n.Restart()
	n.AwaitLog("the upgrade is held")
	c := connect(t, n)
	c.prints(wayBack, "status")
	c.prints(wayBack, "cluster_status")
	c.prints(`"held":true`, "cluster_status", "--formatter=json")
	c.equal("the metric of the hold", strings.Contains(c.metrics(), "\namqpd_upgrade_held 1\n"), true)
	c.namesWhatWaits()
	c.oweLetter()

	c.prints("The upgrade is final", "finalize_upgrade")
	c.prints("The upgrade is final", "finalize_upgrade")
	c.equal("the metric of the hold", strings.Contains(c.metrics(), "\namqpd_upgrade_held 0\n"), true)
	c.retiresOwing()
	c.exportLacks("internal_finalized")
	n.Kill()
	n.Restart()
	n.AwaitLog(tooLate)
	connect(t, n).prints("Not held", "status")
}

// One node with the setting holds all, and any node can finalize.
func TestFinalize_Cluster(t *testing.T) {
	t.Parallel()
	released := mixed.Release(t)
	cluster := released.StartCluster(t, 3)
	plain, holder, last := cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]
	restartAs(plain, amqpd)
	restartAs(holder, amqpd, holdUpgrade)
	c := connect(t, plain)
	c.refusesToFinalize("upgrade or remove amqpd@n3")
	restartAs(last, amqpd)
	last.Shows("/api/upgrade", isHeld, `"held_by":\["amqpd@n2"\]`)
	holder.Stop()
	c.shows("cluster", `"running":false`)
	c.refusesToFinalize("start or remove amqpd@n2")
	c.oweLetter()
	holder.Restart()

	c.prints("The upgrade is final", "finalize_upgrade")
	for _, n := range cluster.Nodes {
		n.Shows("/api/upgrade", isNotHeld)
		n.Ask(http.MethodPost, "/api/upgrade/finalize", "")
	}
	restartAs(holder, amqpd, holdUpgrade)
	holder.AwaitLog(tooLate)
	late := cluster.Add(t.TempDir(), "--cluster-expect=never")
	late.SetBinary(released)
	late.Launch()
	late.AwaitLog("upgrade that node")
	late.Kill()
	c.retiresOwing()
	c.whileLetterWaitsFor(last, func() { c.exportLacks("x-amqpd-owed-exchange") })
}

// A node with an empty directory joins the hold, so it lasts while the nodes are replaced. Without the setting it ends.
func TestHold_PassesToNewNodes(t *testing.T) {
	t.Parallel()
	cluster := mixed.Release(t).StartCluster(t, 1)
	first := cluster.Nodes[0]
	restartAs(first, amqpd, holdUpgrade)
	second := cluster.Add(t.TempDir(), "--cluster-expect=never")
	second.SetBinary(amqpd)
	second.SetEnv(holdUpgrade)
	second.Restart()
	restartAs(first, amqpd)
	first.Shows("/api/upgrade", isHeld, `"held_by":\["amqpd@n2"\]`)
	restartAs(second, amqpd)
	first.Shows("/api/upgrade", isNotHeld)
}

// The setting turns off no feature that is on, and promises nothing then.
func TestHold_ComesTooLate(t *testing.T) {
	t.Parallel()
	released := mixed.Release(t)
	for _, size := range []int{1, 2} {
		t.Run(fmt.Sprint("upgraded,nodes=", size), func(t *testing.T) {
			nodes := startNodes(t, released, size)
			for _, n := range nodes {
				restartAs(n, amqpd)
			}
			restartAs(nodes[0], amqpd, holdUpgrade)
			holdsNothing(t, nodes[0])
		})
	}
	t.Run("new node", func(t *testing.T) { holdsNothing(t, amqpd.Start(t, "--hold-upgrade=true")) })
	t.Run("new cluster", func(t *testing.T) { holdsNothing(t, amqpd.StartCluster(t, 2, "--hold-upgrade=true").Nodes[1]) })
}

func holdsNothing(t *testing.T, n *node.Node) {
	n.AwaitLog(tooLate)
	n.Shows("/api/upgrade", isNotHeld, `"hold_upgrade":true`)
	c := connect(t, n)
	c.oweLetter()
	c.retiresOwing()
}
