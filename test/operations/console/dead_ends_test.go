package console

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
)

// The tests in this file are about pages that could leave a user without a reason or a way on.

// refuses waits until a form's button is disabled.
func (p *page) refuses(form string) {
	p.t.Helper()
	p.until("the button to be off", `document.querySelector('form[aria-label="`+form+`"] .send button:disabled')`)
}

func TestDeadEnd_MirroringBesideAQuorumQueue(t *testing.T) {
	n := start(t)
	n.queue("jobs.classic")
	n.queue("graveyard")
	n.bind("amq.fanout", "graveyard", "", map[string]any{})
	n.must(http.MethodPut, "/queues/%2F/jobs.quorum", map[string]any{"durable": true, "arguments": quorum})
	n.must(http.MethodPut, "/policies/%2F/retry", map[string]any{"pattern": "^jobs", "definition": map[string]any{"dead-letter-exchange": "amq.fanout"}})
	bothKeepTheirExchange := func(policy string) {
		t.Helper()
		n.Shows("/api/queues/%2F/jobs.classic", `"policy":"`+policy+`"`, `"effective_policy_definition":\{"dead-letter-exchange":"amq.fanout","ha-mode":"all"\}`)
		n.Shows("/api/queues/%2F/jobs.quorum", `"effective_policy_definition":\{"dead-letter-exchange":"amq.fanout"\}`)
	}
	p := n.asGuest()
	look := p.viewer(t)
	p.visit("policies")
	p.fill("Name", "ha")
	p.fill("Pattern", "^jobs")
	p.press("all nodes")
	p.says("Copy the keys of “retry”")
	look("policy-copy-keys")
	p.enter("Copy the keys of “retry”")
	p.until("the key in the form", `document.querySelector('[aria-label="Value 1"]')?.value === 'amq.fanout'`)
	p.press("Save policy")
	bothKeepTheirExchange("ha")

	n.must(http.MethodDelete, "/policies/%2F/ha", nil)
	p.press("retry")
	p.says("Edit policy “retry”")
	p.press("all nodes")
	p.press("Save policy")
	p.asks("jobs.quorum will lose its dead-letter exchange")
	look("policy-second")
	p.enter("Copy the keys into “retry-mirrored”")
	bothKeepTheirExchange("retry-mirrored")
}

func TestDeadEnd_PolicyKeysWithoutValueOrEffect(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/queues/%2F/ranked", map[string]any{"durable": true, "arguments": map[string]any{"x-max-priority": 5}})
	p := n.asGuest()
	p.visit("policies")
	p.fill("Name", "fair")
	p.fill("Pattern", "^ranked$")
	p.addSetting("Max delivery rate")
	p.hasFocus("Value 1")
	p.keys(kb.Enter)
	p.says("“max-delivery-rate” needs a value")
	p.until("the preview", `document.querySelector('.preview[aria-busy=false]')?.innerText.includes('complete its settings')`)
	p.fill("Key 1", "fair-by")
	p.fill("Value 1", "tenant")
	p.says("fair-by has no effect on 1 queue")
	p.says("None of its settings changes.")
	p.viewer(t)("policy-idle-key")
}

func TestDeadEnd_PagesThatAUserCannotUse(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/nina", map[string]any{"password": "secret", "tags": "management"})
	p := n.loggedIn("nina", "secret")
	look := p.viewer(t)
	for _, page := range []string{"topology", "trace"} {
		p.visit(page)
		p.says("Your user has no virtual host")
		look(page + "-no-vhost")
	}
	p.visit("cluster")
	p.says("This page needs the tag “monitoring”")
	look("cluster-tenant")
	p.enter("See Health")
	p.is("Health")

	p = n.asGuest()
	p.expect("404")
	p.visit("trace")
	p.fill("Queue", "oders")
	p.keys(kb.Enter)
	p.says("There is nothing of that name to trace")
	p.viewer(t)("trace-unknown")
}

func TestDeadEnd_NamesThatCannotWork(t *testing.T) {
	const colon = "A name with a colon cannot log in to the console"
	n := start(t)
	n.must(http.MethodPut, at("vhosts", "shop "), map[string]any{})
	p := n.asGuest()
	look := p.viewer(t)
	p.visit("users")
	p.fill("Username", "ops:eu")
	p.fill("Password", "secret")
	p.fill("Password again", "secret")
	p.lacks(colon) // an AMQP client may have such a name
	p.fill("Tags", "management")
	p.says(colon)
	look("users-colon")
	p.enter("Add user")
	p.says("User “ops:eu” created")
	p.visit("users", "ops:eu")
	p.says(colon)
	look("user-colon")

	p.visit("vhosts")
	p.says("ends with a space")
	p.until("quotes in the scope", `document.querySelector('[aria-label=Scope]').textContent.includes('“shop ”')`)
	for name, fault := range map[string]string{"hr ": "so it would look like “hr”", "..": "A browser cannot address the name “..”"} {
		p.fill("Name", name)
		p.says(fault)
		p.refuses("Add a virtual host")
	}
	look("vhosts-names")
	p.visit("vhosts", "shop ")
	p.says("ends with a space")
	look("vhost-space")

	p.visit("queues")
	p.press("Add a queue")
	p.fill("Name", "..")
	p.press("Add queue")
	p.asks("A browser cannot address the names")
}

func TestDeadEnd_OwnPasswordAndTags(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/nina", map[string]any{"password": "old", "tags": "administrator"})
	p := n.loggedIn("nina", "old")
	look := p.viewer(t)
	p.expect("401")
	p.visit("users", "nina")
	p.fold("Update this user")
	p.fill("Login", "With a password")
	p.fill("Password", "new")
	p.fill("Password again", "new")
	p.keys(kb.Enter)
	p.says("Your password has been changed")
	look("login-reason")
	p.login("nina", "new")
	p.is("nina")
	p.fill("Tags", "management")
	p.keys(kb.Enter)
	p.until("the menu of an administrator to go", `document.querySelector('nav') && !document.querySelector('nav.nav a[href="#/users"]')`)
	p.press("Log out")
	p.says("Management console of this message broker")
	p.lacks("Log in again")
}

func TestDeadEnd_AMissedStandby(t *testing.T) {
	n := start(t)
	lastReport := time.Now().Add(-7 * time.Minute).UnixMilli()
	n.must(http.MethodPut, "/global-parameters/internal_imported_standby_ID1", map[string]any{
		"value": map[string]any{"id": "ID1", "name": "dr1", "interval": 10000, "received": lastReport},
	})
	n.Shows("/api/health/findings", fmt.Sprint(`"since":`, lastReport))
	p := n.asGuest()
	p.visit("health")
	p.says("click Forget on the console’s Cluster page")
	p.viewer(t)("health-standby")
	p.enter("See the cluster")
	p.press("Forget")
	p.press("Forget standby")
	p.says("Standby forgotten")
	p.visit("timeline")
	p.says("User “guest” forgot standby “dr1”.")
}

func TestDeadEnd_EachClearButtonHasItsOwnName(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/vhosts/shop", map[string]any{})
	n.must(http.MethodPut, "/topic-permissions/shop/guest", map[string]any{"exchange": "amq.topic", "write": "^eu", "read": "^eu"})
	n.must(http.MethodPut, "/vhost-limits/shop/max-queues", map[string]any{"value": 5})
	p := n.asGuest()
	look := p.viewer(t)
	p.visit("users", "guest")
	p.fold("Topic permissions")
	p.press("Clear the topic permissions on amq.topic of guest in shop")
	p.press("Cancel")
	p.closesDialog()
	look("user-permissions")
	p.enter("Clear the permissions of guest in shop")
	p.asks("may do in the virtual host “shop”")
	p.press("Cancel")
	p.visit("limits")
	p.says("max-queues")
	look("limits-clear")
	p.enter("Clear max-queues of shop")
	p.asks("it becomes unlimited")
}
