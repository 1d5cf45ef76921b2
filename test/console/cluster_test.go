package console

import (
	"fmt"
	"net/http"
	"testing"
)

// cluster starts so many nodes that are one cluster.
func cluster(t *testing.T, size int) (nodes []*console) {
	t.Helper()
	if chromium == nil {
		t.Skip("the browser tests run from test/suites/console.sh")
	}
	for _, n := range amqpd.StartCluster(t, size).Nodes {
		nodes = append(nodes, &console{n, t})
	}
	return nodes
}

// The page tells by itself who is away and what waits for it.
func TestClusterPage(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].must(http.MethodPut, at("queues", "/", "elsewhere"), map[string]any{"durable": true, "node": "amqpd@n2"})
	p := nodes[0].asGuest()
	p.visit("cluster")
	p.says("odes here, of 3")
	const row = "[...document.querySelectorAll('main tbody tr')].find(r => r.textContent.includes('amqpd@n2'))?.innerText"
	p.until("what the loss of the node costs", row+"?.includes('1 queue stops')")
	p.until("its memory", row+"?.includes(' MiB')")
	nodes[1].Kill()
	p.says("amqpd@n2 is away")
	p.says("1 queue waits for it")
	p.visit("")
	p.says("Their messages are not in these figures")
	p.visit("cluster")
	p.until("the node to be down", row+"?.includes('down')")
	p.until("the others to be needed", "document.querySelector('main').innerText.match(/no majority is left/g)?.length === 2")
	nodes[1].Launch()
	nodes[1].AwaitReady()
	p.until("all to be well again", "!document.querySelector('main').innerText.includes('is away')")
	p.until("the node to run", row+"?.includes('running')")
	p.visit("nodes", "amqpd@n2")
	p.says("Data directory")
	p.says("Links to other nodes")
}

// With ha-sync-mode manual an operator has a copy fetch what was there before.
func TestSynchronise(t *testing.T) {
	nodes := cluster(t, 2)
	nodes[0].must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true})
	publish := map[string]any{"properties": map[string]any{}, "routing_key": "orders", "payload": "order", "payload_encoding": "string"}
	nodes[0].must(http.MethodPost, "/exchanges/%2F/amq.default/publish", publish)
	nodes[0].must(http.MethodPut, "/policies/%2F/ha", map[string]any{"pattern": "", "definition": map[string]any{"ha-mode": "all", "ha-sync-mode": "manual"}})
	p := nodes[0].asGuest()
	p.visit("queues", "/", "orders")
	p.says("1 message behind")
	p.press("Synchronise")
	p.says("in sync")
}

// A node that runs alone is a cluster of one.
func TestClusterPage_NodeAlone(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.visit("cluster")
	p.says("This node runs alone")
	p.says("everything stops")
}

// By the console alone: all queues are to be on all nodes, one is declared and filled, another
// node leads it, that one is killed, and the queue goes on with all messages.
func TestMirroredQueue(t *testing.T) {
	nodes := cluster(t, 3)
	p := nodes[0].asGuest()
	p.press("Policies")
	p.press("all nodes")
	p.fill("Name", "everywhere")
	p.fill("Pattern", ".*")
	p.press("Save policy")
	p.says("The policy “everywhere” is saved")
	p.press("Queues")
	p.press("Add a queue")
	p.fill("Name", "orders")
	p.press("Add queue")
	p.is("orders")
	inSync := func(n int) {
		t.Helper()
		p.until(fmt.Sprintf("%d copies in sync", n), fmt.Sprintf("document.querySelector('main').innerText.match(/in sync/g)?.length === %d", n))
	}
	inSync(2)
	p.fold("Publish message")
	for i := range 3 {
		p.fill("Payload", fmt.Sprintf("order %d", i))
		p.press("Publish message")
		eventually(t, "the message", func() bool { return nodes[0].ready("orders") == i+1 })
	}
	p.press("Have it lead: amqpd@n2")
	const leader = "[...document.querySelectorAll('main tr')].find(r => r.textContent.includes('leads'))?.textContent"
	p.until("it to lead", leader+"?.includes('amqpd@n2')")
	inSync(2)
	nodes[1].Kill()
	p.until("another one to lead", "!"+leader+"?.includes('amqpd@n2')")
	p.says("Copies away: amqpd@n2")
	p.press("Publish message")
	eventually(t, "the fourth message", func() bool { return nodes[0].ready("orders") == 4 })
	p.press("Browse messages")
	p.says("order 0")
	nodes[1].Launch()
	nodes[1].AwaitReady()
	p.visit("queues", "/", "orders")
	inSync(2)
}

// A queue that waits for a node says for which one; an administrator who gives up that node's messages
// has another copy lead.
func TestForcedLead(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].must(http.MethodPut, "/policies/%2F/pair", map[string]any{
		"pattern": "", "definition": map[string]any{"ha-mode": "nodes", "ha-params": []string{"amqpd@n2", "amqpd@n3"}},
	})
	nodes[0].must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true})
	publish := map[string]any{"properties": map[string]any{}, "routing_key": "orders", "payload": "order", "payload_encoding": "string"}
	nodes[0].must(http.MethodPost, "/exchanges/%2F/amq.default/publish", publish)
	p := nodes[0].asGuest()
	p.visit("queues", "/", "orders")
	p.until("both copies to be whole", "document.querySelector('main').innerText.match(/in sync/g)?.length === 1")
	nodes[1].Kill()
	p.says("Copies away: amqpd@n2")
	nodes[0].must(http.MethodPost, "/exchanges/%2F/amq.default/publish", publish)
	nodes[2].Kill()
	nodes[1].Launch()
	nodes[1].AwaitReady()
	p.says("No client can use it until amqpd@n3 is back")
	p.says("lacks messages")
	p.press("Force the lead: amqpd@n2")
	p.fill("Type “orders” to confirm", "orders")
	p.press("Force the lead")
	p.until("it to be in use again", "!document.querySelector('main').innerText.includes('No client can use it')")
	eventually(t, "the first message alone", func() bool { return nodes[0].ready("orders") == 1 })
}
