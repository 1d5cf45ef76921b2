package console

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"amqpd/test/internal/must"
)

// addTenant adds the user ann, who sees the default virtual host and no nodes.
func (n *console) addTenant() {
	n.must(http.MethodPut, "/users/ann", map[string]any{"password": "pw", "tags": "management"})
	n.must(http.MethodPut, "/permissions/%2F/ann", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
}

// awaitInSync waits until a queue has so many running replicas in sync.
func (n *console) awaitInSync(queue string, replicas int) {
	n.t.Helper()
	must.Eventually(n.t, "the replicas to be in sync", func() bool {
		var q struct {
			Copies []struct {
				Running bool
				InSync  bool `json:"in_sync"`
			}
		}
		n.api(http.MethodGet, at("queues", "/", queue), nil, &q)
		inSync := 0
		for _, c := range q.Copies {
			if c.Running && c.InSync {
				inSync++
			}
		}
		return inSync == replicas
	})
}

// All nodes crash without having synced, and one disk is lost. The replacement is empty, and the other replicas are complete.
func TestForcePromote_ProposesTheBestReplica(t *testing.T) {
	nodes := cluster(t, 3, "--sync=os")
	nodes[0].addTenant()
	nodes[0].declare("orders", "amqpd@n1", map[string]any{"x-queue-type": "quorum"})
	nodes[0].awaitInSync("orders", 3)
	publish := map[string]any{"properties": map[string]any{}, "routing_key": "orders", "payload": "order", "payload_encoding": "string"}
	nodes[2].Stop()
	for range 3 {
		nodes[0].must(http.MethodPost, "/exchanges/%2F/amq.default/publish", publish)
	}
	nodes[1].Kill()
	nodes[0].Kill()
	must.OK(t, os.RemoveAll(nodes[0].Data()))
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		n.AwaitReady()
	}

	tenant := nodes[1].loggedIn("ann", "pw")
	tenant.visit("queues", "/", "orders")
	tenant.says("the replica to force-promote is amqpd@n2")
	if tenant.offers("Force promote: amqpd@n2") {
		t.Error("a user who is no administrator is offered a promotion")
	}
	p := nodes[1].asGuest()
	p.visit("queues", "/", "orders")
	p.says("behind amqpd@n2")
	p.fits("candidates", "Replicas")
	if p.offers("Force promote: amqpd@n1") || p.offers("Force promote: amqpd@n3") {
		t.Error("a replica that is behind is offered")
	}
	p.press("Force promote: amqpd@n2")
	p.says("amqpd@n2 becomes the leader, with 3 messages")
	p.says("amqpd@n1 holds 0 messages, and is behind amqpd@n2")
	p.fits("force-promote", "")
	p.fill("Type “orders” to confirm", "orders")
	p.press("Force promote")
	must.Eventually(t, "all messages", func() bool { return nodes[1].ready("orders") == 3 })
}

func TestClosedCluster_HasABannerForEveryUser(t *testing.T) {
	n := start(t)
	n.addTenant()
	n.must(http.MethodPut, "/closed", map[string]any{"reason": "moving to site B"})
	p := n.loggedIn("ann", "pw")
	p.visit("queues")
	p.says(`The cluster is closed to clients by "guest"`)
	p.says("moving to site B")
	p.says("amqpd standby reopen")
	p.fits("closed", "")
	n.must(http.MethodDelete, "/closed", nil)
	p.until("the banner to go", "!document.body.innerText.includes('closed to clients')")
}

// Two nodes fail one after the other, and the third is then restarted.
func TestWithoutAMajority(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].addTenant()
	nodes[0].declare("orders", "amqpd@n2", map[string]any{"x-queue-type": "quorum"})
	nodes[0].declare("mail", "amqpd@n1", map[string]any{"x-queue-type": "quorum"})
	nodes[0].awaitInSync("orders", 3)
	nodes[0].awaitInSync("mail", 3)
	p := nodes[0].asGuest()
	p.visit("cluster")
	nodes[2].Kill()
	p.says("amqpd@n3 is down")
	p.fits("node-down", "")
	nodes[1].Kill()
	p.says("gets no answer from amqpd@n2 and amqpd@n3")
	p.says("1 of 3")
	p.says("does not answer")
	p.lacks("No queue is unavailable")
	if p.offers("Rebalance") || p.offers("Actions: amqpd@n2") {
		t.Error("changes are offered without a majority")
	}
	p.fits("no-majority-cluster", "")
	p.visit("health")
	p.says("amqpd@n2 does not answer")
	p.fits("no-majority-health", "")
	p.visit("queues", "/", "orders")
	p.says("The queue waits for amqpd@n2")
	p.says("1 of 3 replicas in sync")
	p.fits("no-majority-queue", "")

	tenant := nodes[0].loggedIn("ann", "pw")
	tenant.visit("queues")
	tenant.says("An administrator has to bring the missing nodes back")
	tenant.lacks("force_boot")
	tenant.fits("no-majority-tenant", "")

	for _, tab := range []*page{p, tenant} {
		tab.expect("net::ERR_")
		tab.expect("status of 503")
	}
	nodes[0].Kill()
	nodes[0].Launch()
	p.until("the open page to explain the wait", "document.body.innerText.includes('This node has restarted, and waits for its cluster')")
	p.lacks("gets no answer from")
	p.fits("waiting-open-page", "")
	out, code := amqpd.Run(t, "ctl", "--data-dir", nodes[0].Data(), "health")
	if code != 64 || !strings.Contains(out, "no answer from amqpd@n2 and amqpd@n3") || !strings.Contains(out, "force_boot") {
		t.Errorf("health exits with %d: %s", code, out)
	}
	p.eval("(location.reload(), true)", new(bool))
	p.until("the page of a waiting node", "document.querySelector('h1')?.innerText === 'This node waits for its cluster'")
	if dir := os.Getenv("SCREENSHOTS"); dir != "" {
		p.screenshot(dir + "/waiting.png")
	}
	nodes[1].Restart()
	nodes[0].AwaitReady()
	p.until("the console to return", "document.querySelector('#app') !== null")
}

// The page of a queue whose only node is down claims nothing about its contents, and says what can be done.
func TestQueueWithoutItsNode(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].declare("mail", "amqpd@n3", map[string]any{})
	nodes[0].declare("orders", "amqpd@n1", map[string]any{"x-queue-type": "quorum"})
	nodes[0].awaitInSync("orders", 3)
	nodes[2].put("mail", 3, "%d")
	p := nodes[0].asGuest()
	p.visit("queues", "/", "mail")
	p.until("the messages to be counted", "document.querySelector('.kpis b')?.textContent === '3'")
	nodes[2].Kill()
	p.says("If the node is gone for good")
	p.press("Clients")
	p.says("The publishers are unknown")
	p.says("The consumers are unknown")
	p.fits("down-queue", "")
	for action, refusal := range map[string]string{"Delete queue": "cannot be deleted now", "Purge messages": "cannot be purged now"} {
		p.press("More actions")
		p.press(action)
		p.says(refusal)
		p.asks("Last known length: 3 messages")
		p.fits("down-queue-"+strings.Fields(action)[0], "")
		p.press("Close")
	}
	p.press("Mirror this queue")
	p.says("The new replicas stay empty")
	p.press("Cancel")
	p.visit("queues")
	p.says("+1 of 2")
	p.visit("nodes", "amqpd@n3")
	p.says("start an empty node with the same name")
	p.visit("cluster")
	p.says("1 queue stops, and the majority is lost")          // amqpd@n1 leads orders
	p.says("1 queue cannot confirm, and the majority is lost") // amqpd@n2
	p.press("1 Queues without a synced replica")
	p.says("1 of 2 queues")

	p.visit("queues", "/", "mail")
	nodes[1].Kill()
	p.says("gets no answer from amqpd@n2 and amqpd@n3")
	p.reload()
	p.says("This queue has no replica on another node")
}
