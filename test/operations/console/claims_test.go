package console

import (
	"fmt"
	"net/http"
	"testing"
)

func TestClaims_FollowTheDefinitions(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, at("exchanges", "/", "direct"), map[string]any{"type": "direct"})
	n.must(http.MethodPut, at("exchanges", "/", "spilling"), map[string]any{"type": "direct"})
	n.must(http.MethodPut, at("policies", "/", "spill"), map[string]any{"pattern": "^spilling", "definition": map[string]any{"alternate-exchange": "amq.fanout"}})
	p := n.asGuest()
	p.visit("exchanges", "/", "direct")
	p.says("They are dropped")
	p.visit("exchanges", "/", "spilling")
	p.says("the alternate exchange “amq.fanout”")
	p.lacks("They are dropped")
	p.visit("vhosts")
	p.fill("Name", "/")
	p.says("This virtual host exists")
}

// An answer that is missing must not be shown as an empty one.
func TestClaims_NeedAnAnswer(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.eval(`(() => {
		const real = window.fetch;
		window.fetch = (url, options) => String(url).endsWith('api/permissions') ? Promise.resolve(new Response('{}', {status: 500})) : real(url, options);
		return true;
	})()`, new(bool))
	p.visit("users")
	p.says("administrator")
	p.lacks("No access")
	p.visit("vhosts")
	p.says("1 virtual host")
	p.lacks("No users")
}

func TestOverview_NamesTheVirtualHostOfAFinding(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, at("vhosts", "shop"), map[string]any{})
	n.must(http.MethodPut, at("queues", "shop", "orders"), map[string]any{"durable": true, "arguments": map[string]any{"x-dead-letter-exchange": "gone"}})
	n.asGuest().says("Missing dead-letter exchanges: orders in shop")
}

func TestBindings_ArePagedAndFiltered(t *testing.T) {
	n := start(t)
	n.queue("orders")
	var bindings []map[string]any
	for i := range 2000 {
		bindings = append(bindings, map[string]any{
			"vhost": "/", "source": "amq.direct", "destination": "orders", "destination_type": "queue", "routing_key": fmt.Sprintf("key.%04d", i),
		})
	}
	n.must(http.MethodPost, "/definitions", map[string]any{"bindings": bindings})
	p := n.asGuest()
	for label, page := range map[string][]string{"Bindings from this": {"exchanges", "/", "amq.direct"}, "Bindings to this": {"queues", "/", "orders"}} {
		p.visit(page...)
		if page[0] == "queues" {
			p.press("Bindings")
		}
		p.says("key.0000")
		p.until("a page of bounded length", "document.documentElement.scrollHeight < 6000")
		p.press("Next page")
		p.says("key.0051")
		p.lacks("key.0000")
		p.fill("Filter: "+label, "KEY.199")
		p.says("10 of 2,00")
		p.says("key.1999")
		p.fits(page[0]+"-bindings", "")
	}
}
