package console

import (
	"fmt"
	"net/http"
	"testing"
)

// asks waits until the topmost dialog has the given text.
func (p *page) asks(words string) {
	p.t.Helper()
	p.until("a dialog with “"+words+"”", "[...document.querySelectorAll('dialog[open]')].at(-1)?.innerText.includes("+text(words)+")")
}

// The form does not promise mirroring that an older policy of the same priority prevents, and neither does the toast.
func TestPolicyForm_LosesATie(t *testing.T) {
	n := start(t)
	n.queue("orders.eu")
	n.must(http.MethodPut, "/policies/%2F/ttl", map[string]any{"pattern": `^orders\.`, "definition": map[string]any{"message-ttl": 60000}})
	p := n.asGuest()
	p.visit("policies")
	p.fill("Name", "ha-all")
	p.fill("Pattern", "^orders")
	p.press("exactly N nodes")
	p.says("that the policy governs gets 3 replicas")
	p.says("Loses a tie with “ttl”")
	p.lacks("will change")
	p.fits("policy-tie", "")
	p.press("Save policy")
	p.says("It does not apply to 1 queue that it matches.")
	p.says("“ttl” wins")
	p.press("ha-all")
	p.says("Edit policy “ha-all”")
	p.press("Use priority 1")
	p.says("message-ttl 60000 → not set")
	p.press("Save policy")
	n.Shows("/api/queues/%2F/orders.eu", `"policy":"ha-all"`)
}

// Mirroring a queue that has a dead-letter policy must not cost it the dead-lettering.
func TestPolicyForm_AddsMirroringToTheWinner(t *testing.T) {
	n := start(t)
	n.queue("orders.eu")
	n.must(http.MethodPut, "/policies/%2F/retry", map[string]any{"pattern": `^orders\.`, "definition": map[string]any{"dead-letter-exchange": "amq.fanout"}})
	p := n.asGuest()
	p.visit("policies")
	p.fill("Name", "ha-all")
	p.fill("Pattern", "^orders")
	p.press("all nodes")
	p.says("Add mirroring to “retry”")
	p.fits("policy-add-mirroring", "")
	p.press("Add mirroring to “retry”")
	n.Shows("/api/queues/%2F/orders.eu", `"effective_policy_definition":\{"dead-letter-exchange":"amq.fanout","ha-mode":"all"\}`)
	p.until("the offer to go", "!document.querySelector('.preview').innerText.includes('Add mirroring')")
	p.says("“retry” already has these settings")
	p.lacks("Use priority")
	p.lacks("Loses a tie")
	p.fits("policy-same-settings", "")
}

// A mirroring policy that would replace a dead-letter policy has the same way out, and then steps below that policy.
func TestPolicyForm_AddsMirroringToTheLoser(t *testing.T) {
	n := start(t)
	n.queue("orders.eu")
	n.queue("orders")
	n.queue("graveyard")
	n.must(http.MethodPut, "/policies/%2F/dead", map[string]any{
		"pattern": `^orders\.`, "definition": map[string]any{"dead-letter-exchange": "", "dead-letter-routing-key": "graveyard"},
	})
	p := n.asGuest()
	p.visit("policies")
	p.fill("Name", "ha-all")
	p.fill("Pattern", "^orders")
	p.press("all nodes")
	p.says("Add mirroring to “dead”")
	p.press("Save policy")
	p.asks("“ha-all” then needs the priority -1")
	p.fits("policy-displaces", "")
	p.clickOn("dialog .fix button")
	n.Shows("/api/queues/%2F/orders", `"policy":"ha-all"`)
	n.Shows("/api/queues/%2F/orders.eu", `"effective_policy_definition":\{"dead-letter-exchange":"","dead-letter-routing-key":"graveyard","ha-mode":"all"\}`)
}

// Nothing that removes replicas happens without a question, and a key that queues would ignore is explained with its fix.
func TestPolicyForm_AsksBeforeReplicasGo(t *testing.T) {
	n := cluster(t, 3)[0]
	n.must(http.MethodPut, "/policies/%2F/mirror", map[string]any{"pattern": "^q", "definition": map[string]any{"ha-mode": "all"}})
	for i := range 10 {
		n.queue(fmt.Sprint("q", i))
	}
	const warning = "q0, q1, q2, q3, q4 and 5 more will lose 2 of their 3 replicas"
	p := n.asGuest()
	p.follow(address("policies") + "?vhost=%2F&edit=mirror")
	p.says("10 queues")
	p.addSetting("Delivery limit")
	p.fill("Value 1", "5")
	p.press("Save policy")
	p.asks(warning)
	p.asks("Classic queues need delayed-retry-min with delivery-limit")
	p.fits("policy-ignored", "")
	p.press("Next objects")
	p.asks("q9")
	p.press("Cancel")
	p.closesDialog()
	n.Shows("/api/policies/%2F/mirror", `"definition":\{"ha-mode":"all"\}`)
	p.press("Save policy")
	p.asks(warning)
	p.press("Add delayed-retry-min")
	p.says("It applies to 10 queues.")
	n.Shows("/api/policies/%2F/mirror", `"definition":\{"delayed-retry-min":1000,"delivery-limit":5,"ha-mode":"all"\}`)

	p.press("Delete mirror")
	p.asks(warning)
	p.fits("policy-delete", "")
	p.press("Delete policy")
	n.gone("/policies/%2F/mirror")
}

func TestQueues_Filters(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/vhosts/other", map[string]any{})
	n.must(http.MethodPut, "/permissions/other/guest", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	n.must(http.MethodPut, "/queues/other/capped", map[string]any{"durable": true})
	n.queue("capped")
	n.must(http.MethodPut, "/queues/%2F/votes", map[string]any{"durable": true, "arguments": quorum})
	n.must(http.MethodPut, "/queues/%2F/votes/pause", nil)
	for _, vhost := range []string{"/", "other"} {
		n.must(http.MethodPut, at("policies", vhost, "cap"), map[string]any{"pattern": "^cap", "definition": map[string]any{"max-length": 5}})
	}
	p := n.asGuest()
	lists := func(want string) {
		t.Helper()
		p.until("the queues "+want, "[...document.querySelectorAll('main tbody a.name')].map(a => a.textContent).join(' ') === "+text(want))
	}
	p.visit("queues")
	p.fill("Filter by type", "Quorum")
	lists("votes")
	p.says("1 of 3 queues")
	p.fill("Filter by policy", "cap")
	p.says("No queues pass these filters")
	p.press("Clear the filter")
	lists("capped votes capped")
	p.fill("Filter by state", "Paused")
	lists("votes")

	p.visit("policies")
	p.until("the counts", "document.querySelectorAll('main a.counted').length === 2")
	p.clickOn("main a.counted")
	lists("capped") // a policy belongs to one virtual host
	p.press("Remove the filter: Virtual host /")
	lists("capped capped")
	p.fits("queues-filtered", "queues")

	p.resize(390, 844)
	p.follow(address("queues"))
	p.until("each state to be in sight", "[...document.querySelectorAll('main tbody .state')].filter(e => e.offsetParent).length === 3")
}

func TestPolicyForm_KeepsTheOrderOfItsRows(t *testing.T) {
	n := cluster(t, 3)[0]
	n.must(http.MethodPut, "/policies/%2F/mirror", map[string]any{"pattern": "^q", "definition": map[string]any{"ha-mode": "all"}})
	n.queue("q")
	p := n.asGuest()
	p.visit("policies")
	p.fill("Name", "ttl")
	p.fill("Pattern", "^q")
	p.addSetting("Message TTL")
	p.fill("Value 1", "60000")
	p.addSetting("Queue expiry")
	p.fill("Value 2", "90000")
	p.press("Keep mirroring")
	p.says("that the policy governs gets a replica on every node")
	p.until("the TTL to stay first", `document.querySelector('[aria-label="Value 1"]').value === '60000'`)
}
