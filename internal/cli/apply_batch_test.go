package cli_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"amqpd/internal/api/nodeclient"
)

// behindProxy returns the node as an administrator reaches it through a proxy, which calls before with each request.
func (n *testNode) behindProxy(before func(*http.Request)) *testNode {
	node := silentProxy(n.Addr("http"))
	return n.through(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		before(r)
		node.ServeHTTP(w, r)
	}))
}

// through returns the node as an administrator reaches it through a proxy with a handler.
func (n *testNode) through(handler http.Handler) *testNode {
	n.as("administrator")
	proxy := httptest.NewServer(handler)
	n.t.Cleanup(proxy.Close)
	remote := *n
	remote.flags = []string{"--url", "http://administrator:secret@" + proxy.Listener.Addr().String()}
	return &remote
}

// section returns a section of a file with n items, in each of which # stands for the item's number.
func section(name string, n int, item string) string {
	text := name + ":\n"
	for i := range n {
		text += "  - " + strings.ReplaceAll(item, "#", fmt.Sprint(i)) + "\n"
	}
	return text
}

func fileWithMany(n int, arguments string) string {
	return section("vhosts", n, "{name: v#}") +
		section("users", n, "{name: u#}") +
		section("permissions", n, "{user: u#, vhost: v#, configure: a, write: b, read: c}") +
		section("topic_permissions", n, "{user: u#, vhost: v#, exchange: amq.topic, write: b, read: c}") +
		section("global_parameters", n, "{name: g#, value: 1}") +
		section("exchanges", n, "{name: x#, vhost: /}") +
		section("queues", n, "{name: q#, vhost: /, arguments: {"+arguments+"}}") +
		section("bindings", n, "{source: x#, destination: x0, destination_type: exchange, vhost: /, arguments: {n: #}}") +
		section("policies", n, "{name: p#, vhost: /, pattern: ^q#$, definition: {max-length: 5}}")
}

func TestApply_NeedsNoRequestForEachObject(t *testing.T) {
	const many = 40
	var requests atomic.Int64
	nodes := startNodes(t, 3)
	for i, run := range []struct{ file, result string }{
		{fileWithMany(many, ""), "360 added"},
		{fileWithMany(many, "x-max-length: 9"), "40 changed"},
		{"global_parameters: []\nvhosts: [{name: /}]\n", "320 deleted"},
	} {
		n := nodes[i].behindProxy(func(*http.Request) { requests.Add(1) }) // so another node leads the queues that are deleted
		requests.Store(0)
		contains(t, n.applies(run.file, "all", "--prune", "--yes"), run.result)
		if requests.Load() >= many {
			t.Errorf("%s took %d requests", run.result, requests.Load())
		}
		n.applies(run.file, "all", "--prune", "--check")
	}
}

func TestApply_NamesTheObjectThatSpoilsABatch(t *testing.T) {
	n := startNode(t)
	var meanwhile atomic.Pointer[func()]
	remote := n.behindProxy(func(r *http.Request) {
		if r.URL.Path != "/api/topology/batch" {
			return
		}
		if change := meanwhile.Swap(nil); change != nil {
			(*change)()
		}
	})
	stops := func(file, text string, change func()) {
		t.Helper()
		meanwhile.Store(&change)
		contains(t, remote.apply(file, "a", "--prune", "--yes").errOut, text)
	}
	file := section("queues", 10, "{name: q#}")
	stops(file, `stopped after 6 of 10 changes, at the queue "q6"`, func() { n.ok("queue", "declare", "q6", "--type", "quorum") })
	n.ok("queue", "delete", "q6", "--yes")
	stops(file, `stopped after 2 of 4 changes, at the queue "q8"`, func() {
		n.api(http.MethodPut, "/api/vhost-limits/%2F/max-queues", object{"value": 8}, nil)
	})
	stops("queues: []", `stopped after 4 of 8 changes, at the queue "q3"`, func() {
		n.ok("publish", "q3", "m")
		n.ok("queue", "delete", "q5", "--yes") // which is no error
	})
	n.holds("q3", "m")
	n.ok("publish", "q0", "m") // no barrier of the refused deletion is left
}

func TestApply_ALargeRunShowsItsProgressAndIsOneEvent(t *testing.T) {
	n := startNode(t)
	contains(t, n.applies(section("exchanges", 1001, "{name: x#}"), "a"), " 0 of 1,001 changes", "100% 1,001 of 1,001 changes")
	n.eventually("exchange.", "events", "--routine", "--limit=5")
	if events := n.ok("events").out; strings.Count(events, "operation.apply") != 1 || strings.Contains(events, "x7") {
		t.Errorf("the timeline does not have one event for the run:\n%.2000s", events)
	}
}

// During a rolling upgrade, the command may meet a node that knows neither batches nor raw pages.
func TestCommands_ManageWithoutBatchesAndRawPages(t *testing.T) {
	n := startNode(t)
	old := n.behindProxy(func(r *http.Request) {
		r.Header.Del("Accept")
		r.URL.Path = strings.Replace(r.URL.Path, "/topology/batch", "/topology/unknown", 1)
	})
	contains(t, old.applies(shopFile, "shop"), "7 added")
	n.applies(shopFile, "shop", "--check")
	n.run(`{"payload":"/wo=","payload_encoding":"base64","properties":{"headers":{"a":{"int8":1}}}}{"payload":""}`, "publish", "failed", "--json")
	save := []string{"queue", "peek", "failed", "--all", "--json"}
	if fromJSON, fromRaw := old.ok(save...).out, n.ok(save...).out; fromJSON != fromRaw || strings.Count(fromRaw, "\n") != 2 {
		t.Errorf("pages in JSON give\n%sand raw pages\n%s", fromJSON, fromRaw)
	}
}

func TestBatch_AllowsNoMoreThanItsRequests(t *testing.T) {
	n := startNode(t)
	team, admin := n.team("red", "shop", "^red"), n.as("administrator")
	n.api(http.MethodPut, "/api/vhost-limits/shop/max-queues", object{"value": 2}, nil)
	n.api(http.MethodPut, "/api/queues/%2F/q", object{"durable": true}, nil)
	before := n.definitions()
	for _, c := range []struct {
		by           *testNode
		method, text string
		paths        []string
	}{
		{team, "PUT", "request 2: Access refused", []string{"queues/shop/red1", "queues/shop/blue"}},
		{team, "PUT", "request 2: User not authorised", []string{"queues/shop/red1", "queues/%2F/red2"}},
		{team, "PUT", "queue limit", []string{"queues/shop/red1", "queues/shop/red2", "queues/shop/red3"}},
		{team, "PUT", "Not administrator", []string{"vhosts/new"}},
		{team, "PUT", "the same method, route and query", []string{"queues/shop/red1", "exchanges/shop/red1"}},
		{team, "POST", "cannot be in a batch", []string{"topology/batch"}},
		{admin, "DELETE", "strict=true", []string{"queues/%2F/q"}},
		{admin, "DELETE", "your own user", []string{"users/guest", "users/administrator"}},
	} {
		client, err := nodeclient.Target{URL: c.by.flags[1]}.Find(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var requests []object
		for _, path := range c.paths {
			requests = append(requests, object{"method": c.method, "path": "/api/" + path, "body": object{"durable": true}})
		}
		contains(t, fmt.Sprint(client.Do(t.Context(), http.MethodPost, "/api/topology/batch", object{"requests": requests}, nil)), c.text)
		client.Close()
	}
	if after := n.definitions(); after != before {
		t.Errorf("a refused batch has changed the broker from\n%s\nto\n%s", before, after)
	}
}
