package statekinds

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const holdUpgrade = "AMQPD_HOLD_UPGRADE=true"

// startNodes starts a single node, or a cluster of the given size.
func startNodes(t *testing.T, binary *node.Binary, size int) []*node.Node {
	if size == 1 {
		return []*node.Node{binary.Start(t, withMQTT)}
	}
	return binary.StartCluster(t, size, withMQTT).Nodes
}

// restartAs restarts a node with a binary and variables.
func restartAs(n *node.Node, binary *node.Binary, env ...string) {
	n.Stop()
	n.SetBinary(binary)
	n.SetEnv(env...)
	n.Restart()
}

// roll restarts each node with a binary under the ledger's traffic, and adds the confirmed messages to owed.
func roll(t *testing.T, nodes []*node.Node, binary *node.Binary, owed map[string]bool) {
	for i, n := range nodes {
		c := connect(t, nodes[(i+1)%len(nodes)])
		traffic := startLedgerAt(c, 1_000_000*len(owed)) // no number of an earlier ledger
		restartAs(n, binary, holdUpgrade)
		if len(nodes) > 1 {
			traffic.advance()
		}
		traffic.stop()
		maps.Copy(owed, traffic.soFar())
	}
}

// The last release is upgraded with the hold and comes back, node by node and with the same settings. It finds every kind
// of state, whichever version has written it.
func TestHeldUpgrade_GoesBack(t *testing.T) {
	t.Parallel()
	released := mixed.Release(t)
	for _, size := range []int{1, 3} {
		for _, writer := range []string{"released", "current"} {
			t.Run(fmt.Sprintf("nodes=%d,state of %s", size, writer), func(t *testing.T) {
				t.Parallel()
				goBack(t, startNodes(t, released, size), released, writer == "released")
			})
		}
	}
}

func goBack(t *testing.T, nodes []*node.Node, released *node.Binary, fillFirst bool) {
	first, owed := nodes[0], map[string]bool{}
	first.Ask(http.MethodPut, "/api/policies/%2F/mirror",
		`{"pattern":"^(entry|middle|expiring|exit|ready|keys)$","definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`)
	if fillFirst {
		fill(t, first, saved)
	} else {
		declareRoute(connect(t, first))
	}
	roll(t, nodes, amqpd, owed)
	for _, n := range nodes {
		n.Shows("/api/upgrade", isHeld, `"previous_release":"`+mixed.Last+`"`)
	}
	if !fillFirst {
		fill(t, first, saved)
	}
	c := connect(t, first)
	c.endQueues()
	c.oweLetter()
	c.expireOwing()
	c.shows("queues?columns=name", "amq.retired.")
	if len(nodes) > 1 {
		last := nodes[len(nodes)-1]
		c.leaveAndStay(connect(t, last).name())
		c.whileLetterWaitsFor(last, func() { c.exportLacks("x-amqpd-owed-exchange") })
	}
	archive := c.backup()

	roll(t, nodes, released, owed)
	c = connect(t, first)
	c.exportLacks("internal_finalized")
	c.check(saved)
	c.declare("owed", nil)
	c.equal("the owed dead letter", string(c.hold("owed").Body), "letter")
	c.account(owed)

	restored := connect(t, released.Start(t, withMQTT))
	out, code := released.Run(t, "restore", archive, "--data-dir", restored.Data())
	c.equal(out+"exit code", code, 0)
	samples["ready messages"].check(restored)
}

// endQueues lets queues and a delayed exchange end in the ways that have a Raft command of their own.
func (c *client) endQueues() {
	conn, err := c.Dial()
	must.OK(c.t, err)
	ch, err := conn.Channel()
	must.OK(c.t, err)
	_, err = ch.QueueDeclare("ends.exclusive", false, false, true, false, nil)
	must.OK(c.t, err)
	_, err = ch.QueueDeclare("ends.unused", true, true, false, false, nil)
	must.OK(c.t, err)
	must.OK(c.t, ch.ExchangeDeclare("ends.delayed", "x-delayed-message", true, true, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	must.OK(c.t, ch.QueueBind("ends.unused", "", "ends.delayed", false, nil))
	_, err = ch.Consume("ends.unused", "", false, false, false, false, nil)
	must.OK(c.t, err)
	must.OK(c.t, conn.Close())
	c.declare("ends.expired", amqp.Table{"x-expires": 50})
	c.declare("ends.empty", nil)
	c.Ask(http.MethodDelete, "/api/queues/%2F/ends.empty?if-empty=true", "")
	c.awaitNoName("ends.")
}

// oweLetter gives the queue "owing" a dead letter that waits until the queue "owed" exists.
func (c *client) oweLetter() {
	c.declare("owing", amqp.Table{
		"x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once",
		"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "owed",
	})
	c.put("owing", "letter", nil)
	c.shows("queues/%2F/owing?columns=messages_dlx", ":1}")
}

// expireOwing lets the queue of oweLetter expire, for which it must be retired.
func (c *client) expireOwing() {
	c.Ask(http.MethodPut, "/api/policies/%2F/expire", `{"pattern":"^owing$","definition":{"expires":50}}`)
}

// awaitNoName waits until no queue or exchange has a name that contains text.
func (c *client) awaitNoName(text string) {
	must.Await(c.t, func() (bool, any) {
		names := string(c.Ask(http.MethodGet, "/api/queues?columns=name", "")) + string(c.Ask(http.MethodGet, "/api/exchanges?columns=name", ""))
		return !strings.Contains(names, text), names
	})
}

// leaveAndStay tells a node to leave, and takes that back.
func (c *client) leaveAndStay(name string) {
	c.Ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"leave"}`)
	c.Ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"revive"}`)
}

// whileLetterWaitsFor calls f while a dead letter waits for a stopped node.
func (c *client) whileLetterWaitsFor(target *node.Node, f func()) {
	connect(c.t, target).declare("far", nil)
	c.declare("near", amqp.Table{"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "far"})
	target.Stop()
	c.put("near", "letter", nil)
	c.shows("queues/%2F/near?columns=messages_dlx", ":1}")
	f()
	target.Restart()
	c.equal("the dead letter", string(c.hold("far").Body), "letter")
}

func (c *client) exportLacks(texts ...string) {
	c.t.Helper()
	definitions := string(c.Ask(http.MethodGet, "/api/definitions", ""))
	for _, text := range texts {
		c.equal(text+" in "+definitions, strings.Contains(definitions, text), false)
	}
}
