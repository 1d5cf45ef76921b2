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
