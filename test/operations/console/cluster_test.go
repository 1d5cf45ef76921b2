package console

import (
	"fmt"
	"net/http"
	"testing"

	"amqpd/test/internal/must"
)

// cluster starts a cluster of the given size.
func cluster(t *testing.T, size int, flags ...string) (nodes []*console) {
	t.Helper()
	if chromium == nil {
		t.Skip("the browser tests run from test/compat/clients/console.sh")
	}
	for _, n := range amqpd.StartCluster(t, size, flags...).Nodes {
		nodes = append(nodes, &console{n, t})
	}
	return nodes
}

// The page shows, without a reload, which node is down and which queues depend on it.
func TestClusterPage(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].must(http.MethodPut, at("queues", "/", "elsewhere"), map[string]any{"durable": true, "node": "amqpd@n2"})
	p := nodes[0].asGuest()
	p.visit("cluster")
	p.says("3 of 3")
	const row = "[...document.querySelectorAll('main tbody tr')].find(r => r.textContent.includes('amqpd@n2'))?.innerText"
	p.until("what the loss of the node costs", row+"?.includes('1 queue stops')")
	p.until("its memory", row+"?.includes(' MiB')")
	nodes[1].Kill()
	p.says("amqpd@n2 is down")
	p.says("1 queue waits for it")
	p.visit("")
	p.says("These totals lack the messages of 1 unavailable queue")
	p.visit("cluster")
	p.until("the node to be down", row+"?.includes('down')")
	p.until("the others to be needed", "document.querySelector('main').innerText.match(/the majority is lost/g)?.length === 2")
	nodes[1].Launch()
	nodes[1].AwaitReady()
	p.until("all to be well again", "!document.querySelector('main').innerText.includes('is down')")
	p.until("the node to run", row+"?.includes('running')")
	p.visit("nodes", "amqpd@n2")
	p.says("Data directory")
	p.says("Links to other nodes")
}

// The Cluster page, Health and the policy preview show zones.
func TestZones(t *testing.T) {
	nodes := cluster(t, 2, "--node-tags", `{"zone":"a"}`)
	nodes[1].Stop()
	nodes[1].SetFlags("--node-tags", `{"zone":"b"}`)
	nodes[1].Restart()
	p := nodes[0].asGuest()
	p.visit("cluster")
	p.until("a table for the zone", `document.querySelector('table[aria-label="Zone b"]')?.innerText.includes('amqpd@n2')`)
	p.says("If lost: the cluster has no majority.")
	p.visit("health")
	p.says("If a zone is lost")
	p.says("Add a node in a third zone.")
	p.press("Policies")
	p.press("all nodes")
	p.says("Replicas go to 2 zones: a, b.")
}

// With ha-sync-mode manual, an operator can make a replica fetch the older messages.
func TestSynchronise(t *testing.T) {
	nodes := cluster(t, 2)
	nodes[0].must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true})
	publish := map[string]any{"properties": map[string]any{}, "routing_key": "orders", "payload": "order", "payload_encoding": "string"}
	nodes[0].must(http.MethodPost, "/exchanges/%2F/amq.default/publish", publish)
	nodes[0].must(http.MethodPut, "/policies/%2F/ha", map[string]any{"pattern": "", "definition": map[string]any{"ha-mode": "all", "ha-sync-mode": "manual"}})
	p := nodes[0].asGuest()
	p.visit("queues", "/", "orders")
	p.press("Replicas")
	p.says("1 message behind")
	p.press("Synchronise")
	p.says("2 of 2 replicas in sync")
}

// A standalone node is shown as a cluster of one.
func TestClusterPage_NodeAlone(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.visit("cluster")
	p.says("This node is not in a cluster")
	p.says("everything stops")
}

// Using only the console, the test mirrors all queues to all nodes, declares and fills one, and moves
// its leader. After the leader is killed, the queue fails over with all its messages.
func TestMirroredQueue(t *testing.T) {
	nodes := cluster(t, 3)
	p := nodes[0].asGuest()
	p.press("Policies")
	p.press("all nodes")
	p.fill("Name", "everywhere")
	p.fill("Pattern", ".*")
	p.press("Save policy")
	p.says("Policy “everywhere” saved")
	p.press("Queues")
	p.press("Add a queue")
	p.fill("Name", "orders")
	p.press("Add queue")
	p.is("orders")
	inSync := func(n int) {
		t.Helper()
		p.until(fmt.Sprintf("%d replicas in sync", n), fmt.Sprintf("document.querySelector('table[aria-label=Replicas]')?.innerText.match(/in sync/g)?.length === %d", n))
	}
	p.press("Replicas")
	inSync(2)
	p.press("Publish")
	for i := range 3 {
		p.fill("Payload", fmt.Sprintf("order %d", i))
		p.press("Publish message")
		must.Eventually(t, "the message", func() bool { return nodes[0].ready("orders") == i+1 })
	}
	p.press("Replicas")
	p.press("Make leader: amqpd@n2")
	const leader = "[...document.querySelectorAll('main tr')].find(r => r.textContent.includes('leader') && !r.querySelector('button'))?.textContent"
	p.until("it to lead", leader+"?.includes('amqpd@n2')")
	inSync(2)
	nodes[1].Kill()
	p.until("another one to lead", "!"+leader+"?.includes('amqpd@n2')")
	p.says("Replicas down: amqpd@n2")
	p.press("Publish and get")
	p.fill("Payload", "order 3")
	p.press("Publish message")
	must.Eventually(t, "the fourth message", func() bool { return nodes[0].ready("orders") == 4 })
	p.press("Browse messages")
	p.says("order 0")
	nodes[1].Launch()
	nodes[1].AwaitReady()
	p.visit("queues", "/", "orders")
	p.press("Replicas")
	inSync(2)
}

// An unavailable queue names the node that it is waiting for. An administrator who accepts the loss of
// that node's messages can force-promote another replica.
func TestForcePromote(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].must(http.MethodPut, "/policies/%2F/pair", map[string]any{
		"pattern": "", "definition": map[string]any{"ha-mode": "nodes", "ha-params": []string{"amqpd@n2", "amqpd@n3"}},
	})
	nodes[0].must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true})
	publish := map[string]any{"properties": map[string]any{}, "routing_key": "orders", "payload": "order", "payload_encoding": "string"}
	nodes[0].must(http.MethodPost, "/exchanges/%2F/amq.default/publish", publish)
	p := nodes[0].asGuest()
	p.visit("queues", "/", "orders")
	p.press("Replicas")
	p.until("both replicas to be in sync", "document.querySelector('table[aria-label=Replicas]')?.innerText.match(/in sync/g)?.length === 1")
	nodes[1].Kill()
	p.says("Replicas down: amqpd@n2")
	nodes[0].must(http.MethodPost, "/exchanges/%2F/amq.default/publish", publish)
	nodes[2].Kill()
	nodes[1].Launch()
	nodes[1].AwaitReady()
	p.says("No client can use it until amqpd@n3 is back")
	p.says("not in sync")
	p.press("Force promote: amqpd@n2")
	p.until("the dialog to speak of the queue's length", "/Last known length|length is not known/.test(document.querySelector('dialog')?.innerText)")
	p.fill("Type “orders” to confirm", "orders")
	p.press("Force promote")
	p.until("it to be in use again", "!document.querySelector('main').innerText.includes('No client can use it')")
	must.Eventually(t, "the first message alone", func() bool { return nodes[0].ready("orders") == 1 })
}
