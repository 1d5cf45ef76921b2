package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// named opens a channel on a connection with a client-provided name.
func (n *console) named(name string) *amqp.Channel {
	n.t.Helper()
	c, err := amqp.DialConfig("amqp://guest:guest@"+n.Addr, amqp.Config{Properties: amqp.Table{"connection_name": name}})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = c.Close() })
	ch, err := c.Channel()
	if err != nil {
		n.t.Fatal(err)
	}
	return ch
}

// stick gives a queue a backlog from the connection "shop", and a consumer "mailer" that hangs with ten
// messages.
func (n *console) stick(queue string) {
	n.t.Helper()
	shop := n.named("shop")
	for i := range 300 {
		must.OK(n.t, shop.Publish("", queue, false, false, amqp.Publishing{Body: fmt.Appendf(nil, `{"letter":%d}`, i)}))
	}
	n.hang("mailer", queue, 10)
}

// hang starts a consumer that finishes one job, from which the node learns its usual time, and then no more.
func (n *console) hang(name, queue string, prefetch int) {
	n.t.Helper()
	must.OK(n.t, (<-n.consume(name, queue, prefetch)).Ack(false))
}

// consume subscribes on a new connection with a name.
func (n *console) consume(name, queue string, prefetch int) <-chan amqp.Delivery {
	n.t.Helper()
	ch := n.named(name)
	must.OK(n.t, ch.Qos(prefetch, 0, false))
	deliveries, err := ch.Consume(queue, name, false, false, false, false, nil)
	must.OK(n.t, err)
	return deliveries
}

// shop declares the queues of a small application on a cluster of three nodes.
func (n *console) shop() {
	n.t.Helper()
	n.must(http.MethodPut, at("exchanges", "/", "orders"), map[string]any{"type": "topic", "durable": true})
	n.must(http.MethodPut, at("exchanges", "/", "failed"), map[string]any{"type": "fanout", "durable": true})
	n.declare("orders.billing", "amqpd@n2", map[string]any{"x-queue-type": "quorum", "x-dead-letter-exchange": "failed"})
	n.declare("orders.shipping", "amqpd@n3", map[string]any{"x-queue-type": "quorum", "x-max-length": 100000})
	n.declare("orders.failed", "amqpd@n1", quorum)
	n.declare("mail", "amqpd@n2", map[string]any{})
	n.declare("reports", "amqpd@n3", map[string]any{"x-message-ttl": 86400000})
	for queue, key := range map[string]string{"orders.billing": "order.*.paid", "orders.shipping": "order.#", "reports": "order.*.refunded"} {
		n.must(http.MethodPost, at("bindings", "/", "e", "orders", "q", queue), map[string]any{"routing_key": key})
	}
	n.must(http.MethodPost, at("bindings", "/", "e", "failed", "q", "orders.failed"), map[string]any{})
	n.put("orders.billing", 24, `{"order":88%03d,"total":49.9}`)
	n.must(http.MethodPost, at("queues", "/", "orders.billing", "get"), map[string]any{"count": 24, "ackmode": "reject_requeue_false", "encoding": "auto"})
	n.stick("mail")
}

// resize sets the size of the tab. A narrow one behaves like a phone.
func (p *page) resize(width, height int64) {
	p.t.Helper()
	p.run(command(emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{Width: width, Height: height, DeviceScaleFactor: 1, Mobile: width < 500}))
}

// screenshot writes what the tab shows to a PNG file.
func (p *page) screenshot(file string) {
	p.t.Helper()
	image, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(file, image, 0o600)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// fits is the check of TestLayout for the current view, and for its table with the given label, if any.
func (p *page) fits(view, table string) {
	p.t.Helper()
	for _, size := range [][2]int64{{390, 1400}, {1280, 1000}} {
		p.resize(size[0], size[1])
		p.until(fmt.Sprint(view, " to fit into ", size[0]), fmt.Sprintf(`document.documentElement.scrollWidth <= %d
				&& [...document.querySelectorAll('dialog[open]')].every(e => e.scrollWidth <= e.clientWidth)`, size[0]))
		if table != "" {
			p.until(fmt.Sprint("the table of ", view, " to fit into ", size[0]),
				"(e => e && e.scrollWidth <= e.clientWidth)(document.querySelector('.table-wrap[aria-label="+table+"]'))")
		}
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			for _, theme := range []string{"Dark", "Light"} {
				p.eval("(document.querySelector('[aria-label=\""+theme+" theme\"]')?.click(), true)", new(bool))
				p.eval("(document.querySelector('.login') && (document.documentElement.dataset.theme = "+text(strings.ToLower(theme))+"), true)", new(bool)) // it has no button
				p.until("the theme", "document.documentElement.dataset.theme === "+text(strings.ToLower(theme)))
				p.screenshot(filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", view, size[0], strings.ToLower(theme))))
			}
		}
	}
}

// TestLayout checks that no page scrolls sideways, at 1280 pixels and on a phone, and that the tables of
// nodes and queues show all their columns. If SCREENSHOTS names a directory, it saves each view there in
// both themes.
func TestLayout(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].shop()
	p := nodes[0].asGuest()
	look := p.fits
	show := func(view, table, words string, segments ...string) {
		t.Helper()
		p.visit(segments...)
		p.says(words)
		look(view, table)
	}
	dialog := func(view, words string) {
		t.Helper()
		p.says(words)
		look(view, "")
		p.press("Cancel")
	}
	show("queue", "", "Held by mailer", "queues", "/", "mail")
	p.press("More actions")
	look("menu", "")
	p.press("Change arguments")
	dialog("arguments", "takes effect immediately")
	show("queues", "queues", "stuck", "queues")
	client := nodes[0].DialTenant("/")
	for range 70 { // more rows than a wide table renders at once
		_, err := client.Channel()
		must.OK(t, err)
	}
	show("channels", "channels", "72 channels", "channels")
	show("messages", "", "Rejected by a consumer", "messages", "/", "orders.failed")
	p.press("Redrive")
	dialog("redrive", "24 messages will be redriven")
	nodes[0].streamWithGroup()
	show("stream", "Groups", "billing", "queues", "/", "events")
	p.press("Reset offset of billing")
	p.says("Skip the backlog")
	look("reset", "")
	p.press("Close dialog")
	show("stream-messages", "", "Offsets 70 to 119", "stream", "/", "events")
	for name, queue := range map[string]string{"archive-orders": "archive", "waits-for-its-queue": "missing"} {
		nodes[0].must(http.MethodPut, at("parameters", "shovel", "/", name), map[string]any{"value": map[string]any{
			"src-uri": "amqp://", "src-queue": queue, "src-predeclared": queue == "missing", "dest-uri": "amqp://" + nodes[0].Addr, "dest-exchange": "amq.topic",
		}})
	}
	show("links", "", "no queue 'missing'", "links")
	p.fold("Add a shovel")
	look("add-shovel", "")
	for _, path := range []string{at("shovels", "vhost", "/", "archive-orders"), at("shovels", "vhost", "/", "waits-for-its-queue"), at("queues", "/", "archive")} {
		nodes[0].must(http.MethodDelete, path, nil)
	}
	show("topology", `"Diagram of the bindings"`, "Dead-lettered messages", "topology")
	show("node", `"Cluster links"`, "Net tick time", "nodes", "amqpd@n2")
	show("cluster", "Nodes", " MiB", "cluster")
	p.act("amqpd@n3", "Drain")
	dialog("drain", "1 queue is down until the node is back")
	nodes[2].Kill()
	show("cluster-down", "Nodes", "amqpd@n3 is down", "cluster")
	p.act("amqpd@n3", "Remove")
	p.says("can only be brought back empty")
	dialog("remove", "1 queue is deleted")
	p.eval("(document.querySelector('.node-name').textContent = 'rabbit@orders-server-0.orders-nodes.production', true)", new(bool))
	look("long-name", "Nodes")
	show("overview", "Nodes", "Unavailable queues: reports", "")
	show("health", "", "Failovers", "health")
	show("audit", `"Audit records"`, "parameter.put", "audit")
	show("replicas", "", "2 of 3 replicas in sync", "queues", "/", "orders.billing")
}

// Names as long as those in production are shown in full, and push no column out of sight.
func TestLayout_LongNames(t *testing.T) {
	const name = "prod.eu-west-1.order-service.payment-authorised.retry.v2"
	n := cluster(t, 2)[0]
	n.must(http.MethodPut, "/vhosts/logistics", map[string]any{"description": "Warehouses and carriers in Europe"})
	n.must(http.MethodPut, "/policies/%2F/order-retries", map[string]any{"pattern": `^prod\.eu-west-1\.order-service\.`, "definition": map[string]any{"max-length": 100000, "message-ttl": 3600000}})
	n.must(http.MethodPut, at("exchanges", "/", name), map[string]any{"type": "topic"})
	n.declare(name, "amqpd@n1", quorum)
	ch := n.named("checkout")
	must.OK(t, ch.QueueBind(name, "order.*.payment.authorised.#", name, false, nil))
	n.loseWorker(name)
	keepPublishing(t, ch, name, 2)
	p := n.asGuest()
	p.visit("queues")
	p.says("no consumers")
	for _, list := range [][2]string{{"queues", "queues"}, {"messages", "queues"}, {"exchanges", "exchanges"}, {"vhosts", `"virtual hosts"`}, {"policies", "policies"}} {
		p.visit(list[0])
		p.fits("long-"+list[0], list[1])
		p.until("whole names", "[...document.querySelectorAll('td .name')].every(e => e.scrollHeight <= e.clientHeight + 2 && e.scrollWidth <= e.clientWidth)")
	}
	p.visit("exchanges", "/", name)
	p.fits("long-exchange", `"Bindings from this"`)
	p.visit("connections")
	p.press("checkout")
	p.fits("long-connection", "Channels")
}

// The long names of users, queues and topics leave the other columns in sight, and tell a connection's channels apart.
func TestLayout_LongNamesOfClients(t *testing.T) {
	const user, queue = "svc-fulfilment-warehouse@prod.example.com", "com.example.fulfilment.warehouse.eu_central_1.order_line_reservation_requested.v2"
	n := start(t)
	n.must(http.MethodPut, at("users", user), map[string]any{"password": "pw", "tags": ""})
	n.must(http.MethodPut, at("permissions", "/", user), map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	n.queue(queue)
	c, err := amqp.DialConfig("amqp://"+n.Addr, amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: "pw"}}, Properties: amqp.Table{"connection_name": "fulfilment-warehouse-worker-7d9f8c6b5d-x2k4q"},
	})
	must.OK(t, err)
	t.Cleanup(func() { _ = c.Close() })
	ch, err := c.Channel()
	must.OK(t, err)
	_, err = ch.Consume(queue, "", false, false, false, false, nil)
	must.OK(t, err)
	connection := c.LocalAddr().String() + " -> " + n.Addr
	p := n.asGuest()
	show := func(view, table string, segments ...string) {
		t.Helper()
		p.visit(segments...)
		p.fits(view, table)
	}
	show("long-user-connections", "connections", "connections")
	show("long-user-channels", "channels", "channels")
	show("long-user-channel", "Consumers", "channels", connection+" (1)")
	show("long-user-connection", "Channels", "connections", connection)
	p.until("the channel's number", "(e => e.scrollWidth <= e.clientWidth)(document.querySelector('td .sub.name'))")

	n.put(queue, 1, "order %d")
	n.must(http.MethodDelete, at("queues", "/", queue), nil)
	show("long-bin", "removals", "bin")

	const topic = "factory/hall7/line12/robot42/telemetry/joint_temperature_celsius"
	n.Retain("/", map[string]string{topic: "21.5"})
	p.visit("retained")
	p.press("Show " + topic)
	p.fits("long-retained", "")
}

// On a phone, the button that removes a limit, a permission or an upstream is in sight.
func TestLayout_Settings(t *testing.T) {
	const vhost, pattern = "billing-production", `^(orders|invoices|payments)\.(created|paid|refunded)\.`
	n := start(t)
	n.must(http.MethodPut, at("vhosts", vhost), map[string]any{})
	n.must(http.MethodPut, at("vhost-limits", vhost, "max-stored-bytes"), map[string]any{"value": 1 << 30})
	n.must(http.MethodPut, at("permissions", vhost, "guest"), map[string]any{"configure": pattern, "write": pattern, "read": pattern})
	n.must(http.MethodPut, at("parameters", "federation-upstream", vhost, "eu-west"), map[string]any{"value": map[string]any{"uri": "amqp://" + n.Addr + "/" + vhost}})
	p := n.asGuest()
	p.visit("limits")
	p.fits("limits", `"Virtual host limits"`)
	p.visit("users", "guest")
	p.fits("permissions", "Permissions")
	p.visit("links")
	p.fits("upstreams", `"All upstreams"`)
}
