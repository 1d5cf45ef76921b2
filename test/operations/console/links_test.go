package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"amqpd/test/internal/must"
)

func TestLinks_AddWatchAndDelete(t *testing.T) {
	n := start(t)
	n.queue("in")
	n.put("in", 3, "hello")
	p := n.asGuest()
	p.visit("links")
	p.says("No links")
	p.fold("Add a shovel")
	p.fill("Shovel name", "<b>move</b>")
	p.fill("Source type", "Address (AMQP 1.0)")
	p.fill("Source address", "/queues/in")
	p.fill("Destination queue", "out")
	p.press("Add shovel")
	p.says("address /queues/in")
	p.says("queue out")
	must.Eventually(t, "the messages move", func() bool { return n.ready("out") == 3 })
	p.says("0/s")
	p.press("Restart <b>move</b>")
	p.says("Shovel restarted")
	p.press("Delete <b>move</b>")
	p.press("Delete shovel")
	p.says("No links")

	p.fold("Add an upstream")
	p.fill("Upstream name", "east")
	p.fill("Upstream URI", "amqp://guest:hush@"+n.Addr)
	p.fill("Maximum hops", "2")
	p.press("Add upstream")
	p.says("amqp://" + n.Addr)
	var upstream struct{ Value map[string]any }
	if n.api(http.MethodGet, at("parameters", "federation-upstream", "/", "east"), nil, &upstream); upstream.Value["max-hops"] != 2.0 {
		t.Errorf("the upstream is %v", upstream)
	}
	n.must(http.MethodPut, at("policies", "/", "p"), map[string]any{"pattern": "^out$", "definition": map[string]any{"federation-upstream": "east"}})
	p.says("out from east: The federation link moves no messages")
	p.press("Restart out from east")
	p.says("Link restarted")
	p.until("no password is shown", `!document.body.innerHTML.includes('hush')`)
	p.press("Delete upstream east")
	p.press("Delete upstream")
	p.says("No upstreams")
}

func TestAccessibility_Links(t *testing.T) {
	axe := readAxe(t)
	n := start(t)
	n.must(http.MethodPut, at("parameters", "shovel", "/", "stuck"), map[string]any{"value": map[string]any{
		"src-uri": "amqp://", "src-queue": "missing", "src-predeclared": true, "dest-uri": "amqp://",
	}})
	n.must(http.MethodPut, at("parameters", "federation-upstream", "/", "east"), map[string]any{"value": map[string]any{"uri": "amqp://"}})
	p := n.asGuest()
	check := p.loadAxe(axe)
	p.visit("links")
	p.says("stuck: The shovel moves no messages")
	p.says("no queue 'missing'")
	p.fold("Add a shovel")
	p.fill("Source type", "Exchange")
	p.fold("Add an upstream")
	p.says("Maximum hops")
	check("links and their forms")
}

func TestLinks_HTTPShovelKeepsItsSecrets(t *testing.T) {
	const secret = "whsec_aHVzaGh1c2hodXNoaHVzaGh1c2hodXNoaHVzaA=="
	var requests atomic.Int32
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 || r.Header.Get("Authorization") != "Bearer hush" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer endpoint.Close()
	url := endpoint.URL + "/orders?key=hush"
	n := start(t, "--shovel-http-allow", endpoint.Listener.Addr().String())
	n.queue("in")
	n.put("in", 1, "hello")
	p := n.asGuest()
	p.visit("links")
	p.fold("Add a shovel")
	p.fill("Shovel name", "hook")
	p.fill("Source queue", "in")
	p.fill("Destination type", "HTTP endpoint")
	p.fill("Endpoint URL", url)
	p.fill("Signing secret", secret)
	p.fill("Request headers", "Authorization: Bearer hush")
	p.press("Add shovel")
	p.says("Shovel added")
	p.says("Last answer: 200")
	p.says("1 retry")
	p.fits("links-webhook", "")
	p.press("Pause hook")
	p.says("hook: The shovel is paused")
	p.says("1 retry")

	p.press("Edit hook")
	p.says("Empty keeps the present secret")
	p.until("no secret is shown", `!/hush|whsec_a/.test(document.body.innerHTML + [...document.querySelectorAll('input, textarea')].map((e) => e.value))`)
	p.fits("links-webhook-paused", "")
	p.fill("Dead-letter on", "422")
	p.press("Save shovel")
	p.says("has no dead-letter exchange")
	p.press("Change shovel")
	p.says("Shovel updated")
	var shovel struct{ Value map[string]any }
	n.api(http.MethodGet, at("parameters", "shovel", "/", "hook"), nil, &shovel)
	must.Equal(t, fmt.Sprint(shovel.Value["dest-uri"], shovel.Value["dest-dead-letter-on"], shovel.Value["dest-signing-secret"]), url+"[422]"+secret)

	n.put("in", 1, "again")
	p.press("Resume hook")
	p.says("Last answer: 200")
	must.Equal(t, requests.Load(), 3)

	const newSecret = "whsec_bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
	p.press("Edit hook")
	p.says("Empty keeps the present secret")
	p.fill("Endpoint URL", "http://127.0.0.1:1/")
	p.press("Save shovel")
	p.says("Replace or remove the present headers and secret")
	p.fits("links-webhook-moved", "")
	p.fill("Endpoint URL", url)
	p.fill("Dead-letter on", "")
	p.fill("Signing secret", newSecret)
	p.press("Also sign with the present secret, until the server has the new one")
	p.press("Save shovel")
	p.closesDialog()
	n.api(http.MethodGet, at("parameters", "shovel", "/", "hook"), nil, &shovel)
	must.Equal(t, fmt.Sprint(shovel.Value["dest-signing-secret"]), fmt.Sprint([]string{newSecret, secret}))
}

func TestLinks_FormsHideAndKeepStoredPasswords(t *testing.T) {
	const uri = "amqp://guest:hush@127.0.0.1:1/far?password=hush&heartbeat=5"
	n := start(t)
	shovel, upstream := at("parameters", "shovel", "/", "far"), at("parameters", "federation-upstream", "/", "east")
	n.must(http.MethodPut, shovel, map[string]any{"value": map[string]any{
		"src-uri": []string{uri, "amqp://"}, "src-queue": "in", "dest-uri": uri, "dest-queue": "out",
	}})
	n.must(http.MethodPut, upstream, map[string]any{"value": map[string]any{"uri": uri}})
	p := n.asGuest()
	p.visit("links")
	const values = `[...document.querySelectorAll('input')].map((e) => e.value)`
	hidesPasswordsOf := func(uris int) {
		t.Helper()
		p.until("the fields to have their URIs", fmt.Sprintf(`%s.filter((value) => value.includes('127.0.0.1:1')).length === %d`, values, uris))
		p.until("no password is shown", `!(document.body.innerHTML + `+values+`).includes('hush')`)
	}
	p.press("Edit far")
	hidesPasswordsOf(2)
	p.fill("Destination queue", "other")
	p.press("Save shovel")
	p.says("Shovel updated")
	var stored struct{ Value map[string]any }
	n.api(http.MethodGet, shovel, nil, &stored)
	if stored.Value["dest-queue"] != "other" || stored.Value["dest-uri"] != uri || fmt.Sprint(stored.Value["src-uri"]) != "["+uri+" amqp://]" {
		t.Errorf("the shovel is %v", stored.Value)
	}

	p.press("Edit upstream east")
	hidesPasswordsOf(1)
	p.fits("links-upstream", "")
	p.fill("Upstream URI", "amqp://guest:•••@127.0.0.1:2/far")
	p.press("Save upstream")
	p.says("type its password again")
	n.api(http.MethodGet, upstream, nil, &stored)
	if stored.Value["uri"] != uri {
		t.Errorf("the upstream is %v", stored.Value)
	}
}

func TestLinks_ARefusalReadsAsOneSentence(t *testing.T) {
	p := start(t).asGuest()
	p.expect("400")
	p.visit("links")
	p.fold("Add an upstream")
	p.fill("Upstream name", "eu-west")
	p.fill("Upstream URI", "eu-west")
	p.press("Add upstream")
	p.says("“Validation failed: uri is not a valid URI: it does not begin with amqp:// or amqps://”")
}

func TestLinks_TheButtonsFitBesideAVirtualHostAndAnError(t *testing.T) {
	const vhost = "billing-production"
	n := start(t)
	n.must(http.MethodPut, at("vhosts", vhost), map[string]any{})
	n.must(http.MethodPut, at("parameters", "shovel", vhost, "archive"), map[string]any{"value": map[string]any{
		"src-uri": "amqp:///" + vhost, "src-queue": "missing", "src-predeclared": true, "dest-uri": "amqp:///" + vhost, "dest-queue": "archive",
	}})
	p := n.asGuest()
	p.visit("links")
	p.says("no queue 'missing'")
	p.fits("links-vhost", `"All links"`)
}
