package federation

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func released(t *testing.T) *node.Binary {
	return mixed.Release(t, "0.2.0")
}

// A cluster of 0.2.0 has stored a shovel and upstreams, which begin to run when its last node is upgraded.
func TestUpgrade_LinksWaitForAllNodes(t *testing.T) {
	var nodes []site
	for _, n := range released(t).StartCluster(t, 3).Nodes {
		nodes = append(nodes, site{Node: n, t: t})
	}
	up, first := start(t, "up"), nodes[0]
	far := up.subscribe("in", "shovelled", nil)
	publish(t, far, "", "in", "shovelled")
	first.subscribe("q", "k", nil)
	first.Ask("PUT", "/api/vhosts/private", "")
	first.Ask("PUT", "/api/parameters/shovel/%2F/s", `{"value":{"src-uri":"`+up.uri()+`","src-queue":"in","dest-uri":"amqp://","dest-queue":"q"}}`)
	first.upstream("u", up.uri(), "")
	first.upstream("unchecked", "amqp:///private", "")
	first.federate("^[xq]$")
	for i, s := range nodes {
		if open := get[[]any](up, "/api/connections"); len(open) > 1 || up.has("queues", "federation: x -> amqpd@n1") || inspect(t, far, "in").Messages != 1 {
			t.Fatalf("a link runs with %d nodes upgraded: %v", i, open)
		}
		s.Stop()
		s.SetBinary(binary)
		s.Restart()
		if i < len(nodes)-1 {
			must.Await(t, func() (bool, any) {
				text := string(s.Ask("GET", "/api/links", ""))
				return strings.Count(text, "once all nodes of the cluster are upgraded") == 5, text
			})
		}
	}
	must.Await(t, func() (bool, any) {
		text := string(first.Ask("GET", "/api/links", ""))
		return strings.Count(text, `"running"`) == 3 && strings.Count(text, "sets it again") == 2, text
	})
	local := first.Channel()
	next(t, local, "q")
	publish(t, far, "x", "k", "federated")
	if d := next(t, local, "q"); string(d.Body) != "federated" {
		t.Errorf("got %q", d.Body)
	}
	first.upstream("unchecked", "amqp:///private", "")
	first.running(4)
}

// The last release has no x-federation-upstream, like a RabbitMQ without the plugin. The link then counts hops itself.
func TestUpgrade_UpstreamWithoutTheExchangeType(t *testing.T) {
	up, down := site{Node: released(t).Start(t), t: t}, start(t, "down")
	wire := outage(t, up, down)
	far, hop := up.Channel(), amqp.Table{"x-received-from": []any{amqp.Table{"cluster-name": "elsewhere"}}}
	must.OK(t, far.Publish("x", "k", false, false, amqp.Publishing{Headers: hop}))
	must.Await(t, func() (bool, any) { q := inspect(t, far, backlog); return q.Messages == 2, q })
	wire.Redirect(up.Addr)
	flows(t, up, down)
}
