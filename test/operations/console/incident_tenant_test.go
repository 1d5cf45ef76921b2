package console

import (
	"net/http"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// tenant adds a virtual host whose client publishes ten bursts a second until the test ends.
func (n *console) tenant(vhost string, burst int) {
	n.must(http.MethodPut, at("vhosts", vhost), map[string]any{})
	n.must(http.MethodPut, at("queues", vhost, "jobs"), map[string]any{"durable": true})
	ch, err := n.DialTenant(vhost).Channel()
	must.OK(n.t, err)
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			for range burst {
				if ch.Publish("", "jobs", false, false, amqp.Publishing{Body: []byte("job")}) != nil {
					return
				}
			}
		}
	}()
}

func TestIncident_OneTenantStarvesTheOthers(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[1].tenant("crawler", 500)
	nodes[2].tenant("shop", 2)
	p := nodes[0].asGuest()
	p.visit("")
	p.says("“crawler” publishes most of the messages")
	p.press("See the usage")
	p.press("Set quotas of crawler")
	p.fill("Messages a second", "100")
	p.fits("tenant-dialog", "")
	p.press("Save quotas")
	p.says("“crawler” is slowed to 100 messages a second")

	p.press("Set quotas of crawler")
	p.fill("Stored size in MiB", "0.01")
	p.press("Save quotas")
	p.says("“crawler” has reached its quota")
	p.fits("tenant-usage", "tenants")
	p.visit("health")
	p.says("is in the queue “jobs” of “crawler”")
	p.fits("tenant-health", "")
}

func TestIncident_OneTenantSendsLargeMessages(t *testing.T) {
	n := start(t)
	n.tenant("shop", 2)
	n.tenant("video", 1)
	ch, err := n.DialTenant("video").Channel()
	must.OK(t, err)
	must.OK(t, ch.Publish("", "jobs", false, false, amqp.Publishing{Body: make([]byte, 8<<20)}))
	p := n.asGuest()
	p.press("Usage")
	p.firstRow("tenants", "video.*8.0 MiB")
	p.press("Set quotas of video")
	p.fill("Stored size in MiB", "5")
	p.press("Save quotas")
	p.says("is in the queue “jobs” of “video”")
	p.lacks("“shop” has reached")
}

// A tenant's developer sees the keys that they may read, and that there are clients, but not whose.
func TestIncident_SeenByADeveloper(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.must(http.MethodPut, "/users/dev", map[string]any{"password": "pw", "tags": "management"})
	n.must(http.MethodPut, "/permissions/%2F/dev", map[string]any{"configure": ".*", "write": ".*", "read": "orders|amq.topic"})
	ch := n.named("checkout")
	must.OK(t, ch.Publish("amq.direct", "secret", false, false, amqp.Publishing{}))
	must.OK(t, ch.Publish("amq.topic", "odrer.paid", false, false, amqp.Publishing{}))
	keepPublishing(t, ch, "orders", 1)
	p := n.loggedIn("dev", "pw")
	p.visit("health")
	p.says("odrer.paid")
	p.lacks("secret")
	p.lacks("checkout")
	p.press("orders")
	p.says("you see such clients only in the list of consumers")
	p.lacks("0 publishers")
	p.fits("developer-queue", "")
}
