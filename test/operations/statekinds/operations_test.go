package statekinds

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/internal/api/statekinds"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func every(statekinds.Kind) bool   { return true }
func saved(k statekinds.Kind) bool { return k.Holder.Saved }

// fill gives a node a sample of some kinds, and the ledger's queues. The client holds a message until release.
func fill(t *testing.T, n *node.Node, wanted func(statekinds.Kind) bool) (c *client, release func()) {
	maker := connect(t, n)
	for _, k := range statekinds.Kinds {
		if wanted(k) {
			samples[k.Name].make(maker)
		}
	}
	declareRoute(maker)
	return connect(t, n), func() { must.OK(maker.t, maker.ch.Close()) }
}

// check checks the samples of some kinds.
func (c *client) check(wanted func(statekinds.Kind) bool) {
	for _, k := range statekinds.Kinds {
		if wanted(k) {
			c.t.Run(k.Name, func(t *testing.T) { samples[k.Name].check(connect(t, c.Node)) })
		}
	}
}

func TestRestore(t *testing.T) {
	t.Parallel()
	old, _ := fill(t, amqpd.Start(t, withMQTT), every)
	traffic := startLedger(old)
	owed, file := traffic.soFar(), old.backup()
	traffic.stop()
	c := connect(t, amqpd.Start(t, withMQTT))
	c.run(0, "restore", file)
	c.check(saved)
	c.account(owed)
}

func TestRollback(t *testing.T) {
	t.Parallel()
	c, release := fill(t, amqpd.Start(t, withMQTT), every)
	traffic := startLedger(c)
	owed, file := traffic.soFar(), c.backup()
	release()
	c.check(every)
	must.OK(c.t, c.ch.ExchangeDeclare("brief", "fanout", true, true, false, false, nil))
	must.OK(c.t, c.ch.QueueBind("log", "newer", "brief", false, nil))
	must.OK(c.t, c.ch.QueueBind("ready", "newer", "later", false, nil))
	must.OK(c.t, c.ch.ExchangeBind("later", "newer", "amq.direct", false, nil))
	bindings := string(c.Ask(http.MethodGet, "/api/bindings", ""))
	c.run(0, "restore", "--replace", "--yes", file)
	traffic.stop()
	startLedgerAt(c, 1_000_000).stop() // the restore has ended the publisher's connection, and it connects again
	c.equal("bindings", string(c.Ask(http.MethodGet, "/api/bindings", "")), bindings)
	c.check(saved)
	c.account(owed)
}

func TestMigrate(t *testing.T) {
	t.Parallel()
	old, release := fill(t, amqpd.Start(t, withMQTT), every)
	release()
	traffic, c := startLedger(old), connect(t, amqpd.Start(t, withMQTT))
	migrate := func(flags ...string) string {
		return c.run(69, append(flags, "--from", "amqp://guest:guest@"+old.Addr, "--from-http", "http://guest:guest@"+old.HTTP)...)
	}
	migrate("migrate")
	traffic.stop()
	old.run(0, "ctl", "delete_shovel", "ledger")
	old.run(0, "ctl", "delete_shovel", "onward")
	old.shows("queues/%2F/middle?columns=consumers", ":0}")
	old.shows("queues/%2F/entry?columns=consumers", ":0}")
	stays := func(k statekinds.Kind) bool { return k.Migration == statekinds.Stays }
	moved := func(k statekinds.Kind) bool { return !stays(k) && k.Migration != statekinds.Converted }
	for _, out := range []string{migrate("migrate", "--dry-run"), migrate("migrate", "--links")} {
		for _, k := range statekinds.Kinds {
			if !moved(k) && !strings.Contains(out, k.Name) {
				t.Errorf("%s are not named in\n%s", k.Name, out)
			}
		}
	}
	c.check(moved)
	c.account(traffic.soFar())
	migrate("migrate")
	c.shows("mqtt/retained/%2F/door", `"shut"`) // it is newer than the source's
	old.check(stays)
}

// A node that has been alone gets two peers, hands everything over and stops.
func TestHandOver(t *testing.T) {
	t.Parallel()
	handed := func(k statekinds.Kind) bool {
		return k.Holder.HandOver != statekinds.Never
	}
	for _, operation := range []string{"drain", "leave"} {
		t.Run(operation, func(t *testing.T) {
			t.Parallel()
			cluster := amqpd.StartCluster(t, 1, withMQTT)
			old, _ := fill(t, cluster.Nodes[0], handed)
			name := old.name()
			old.shows("cluster", `"retained messages"`)
			c := connect(t, grow(t, cluster))
			grow(t, cluster)
			traffic := startLedger(c)
			if operation == "drain" {
				c.Ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"drain","move_queues":true}`)
				must.Eventually(c.t, "the node leads no queue", func() bool { return c.standing(name).Leads+len(c.standing(name).Alone) == 0 })
				old.Stop()
			} else {
				c.Ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"leave"}`)
				must.Eventually(c.t, "the node has no replica", func() bool { return c.standing(name).Replicas == 0 })
				old.run(0, "ctl", "stop_app")
				old.run(0, "ctl", "reset")
			}
			traffic.advance()
			traffic.stop()
			c.check(handed)
			c.account(traffic.soFar())
		})
	}
}

func grow(t *testing.T, cluster *node.Cluster, flags ...string) *node.Node {
	n := cluster.Add(t.TempDir(), append(flags, "--cluster-expect=never")...)
	n.Launch()
	n.AwaitReady()
	return n
}

type standing struct {
	Name     string
	Leads    int      `json:"queues_led"`
	Replicas int      `json:"copies_in_sync"`
	Alone    []string `json:"holds_alone"`
}

func (c *client) standing(name string) standing {
	var cluster struct{ Nodes []standing }
	c.get("cluster", &cluster)
	for _, s := range cluster.Nodes {
		if s.Name == name {
			return s
		}
	}
	return standing{}
}

func TestRestore_PausesLinks(t *testing.T) {
	t.Parallel()
	c, far := connect(t, amqpd.Start(t)), connect(t, amqpd.Start(t))
	uri := "amqp://guest:guest@" + far.Addr + "/%2F"
	c.shovel("pull", uri, "out", "in")
	c.shovel("local", "amqp://", "in", "done")
	c.Ask(http.MethodPut, "/api/parameters/federation-upstream/%2F/far", `{"value":{"uri":"`+uri+`"}}`)
	c.Ask(http.MethodPut, "/api/policies/%2F/far", `{"pattern":"^amq.fanout$","definition":{"federation-upstream":"far"}}`)
	must.OK(c.t, c.ch.QueueBind("done", "", "amq.fanout", false, nil))
	far.shows("exchanges/%2F/amq.fanout/bindings/source", "federation")
	states := func(federation, local, pull string) {
		t.Helper()
		c.shows("links?columns=state", `[{"state":"`+federation+`"},{"state":"`+local+`"},{"state":"`+pull+`"}]`)
	}
	file := c.backup()

	c.Ask(http.MethodPost, "/api/restore/begin", "{}") // a restore that is interrupted
	far.put("out", "shovelled", nil)
	far.send("amq.fanout", "", "federated", nil)
	c.Kill()
	c.Restart()
	c = connect(t, c.Node)
	states("paused", "paused", "paused")

	out := c.run(0, "restore", "--replace", "--yes", file)
	c.equal(out, strings.Contains(out, "shovel 'pull' in vhost '/' is paused") && strings.Contains(out, "resume_links"), true)
	states("paused", "running", "paused")
	c.run(0, "ctl", "restart_shovel", "pull")
	c.take("done", "shovelled")
	c.run(0, "ctl", "resume_links")
	c.take("done", "federated")

	c.run(0, "restore", file)
	states("paused", "running", "paused")
	c.run(0, "restore", "--links", file)
	states("running", "running", "running")
}

func TestRestore_SkipsTheWillOfAConnectedClient(t *testing.T) {
	t.Parallel()
	c := connect(t, amqpd.Start(t, withMQTT))
	samples["delayed wills"].make(c)
	file := c.backup()
	c.device("buoy", false, "")
	c.run(0, "restore", file)
	c.device("buoy", true, "")
	c.take("wills")
}

// A node that alone has retained messages is removed only by force. When it returns it drops what the others lack,
// because they may have deleted that meanwhile.
func TestRemoval_NeedsForceAndIsFinal(t *testing.T) {
	t.Parallel()
	cluster := amqpd.StartCluster(t, 1)
	old := connect(t, cluster.Nodes[0])
	name := old.name()
	old.Retain("/", map[string]string{"door": "open"})
	grow(t, cluster, "--cluster-witness")
	witness := &client{Node: grow(t, cluster, "--cluster-witness"), t: t}
	witness.Ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"leave"}`)
	must.Eventually(witness.t, "the table counts as a replica", func() bool { return witness.standing(name).Replicas == 1 })
	old.Stop()
	witness.refusesToForget(name, "retained messages")
	witness.Ask(http.MethodDelete, "/api/nodes/"+name+"?queues=true", "")
	c := connect(t, grow(t, cluster))
	c.Retain("/", map[string]string{"window": "shut"})
	old.Restart()
	old.shows("mqtt/retained/%2F/window", `"shut"`)
	old.shows("mqtt/retained/%2F/door", `"error"`)
	c.shows("mqtt/retained/%2F/door", `"error"`)
}

func (c *client) refusesToForget(name, reason string) {
	must.Eventually(c.t, "the removal is refused", func() bool {
		out, code := amqpd.Run(c.t, "ctl", "forget_cluster_node", name, "--data-dir", c.Data())
		c.equal("the node is removed", code == 0, false)
		return strings.Contains(out, reason)
	})
}

func TestRemoval_KeepsTheLastReplicaOfADelayedExchange(t *testing.T) {
	t.Parallel()
	cluster := amqpd.StartCluster(t, 1)
	old := connect(t, cluster.Nodes[0])
	name := old.name()
	samples["messages of delayed exchanges"].make(old)
	grow(t, cluster, "--cluster-witness")
	witness := &client{Node: grow(t, cluster, "--cluster-witness"), t: t}
	old.Stop()
	witness.refusesToForget(name, "delayed")
}
