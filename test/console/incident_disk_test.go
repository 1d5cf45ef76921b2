package console

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

func TestIncident_WhyIsTheDiskFull(t *testing.T) {
	nodes := cluster(t, 3)
	n := nodes[0]
	n.declare("click.log", "amqpd@n2", map[string]any{"x-queue-type": "stream"})
	n.must(http.MethodPut, at("exchanges", "/", "reminders"), map[string]any{"type": "x-delayed-message", "arguments": map[string]any{"x-delayed-type": "direct"}})
	ch := n.named("tracker")
	must.OK(t, ch.Tx())
	for range 8 {
		must.OK(t, ch.Publish("", "click.log", false, false, amqp.Publishing{Body: make([]byte, 1<<20)}))
		must.OK(t, ch.Publish("reminders", "", false, false, amqp.Publishing{Body: make([]byte, 1<<10), Headers: amqp.Table{"x-delay": 3_600_000}}))
	}
	must.OK(t, ch.TxCommit())
	n.must(http.MethodPut, "/settings/disk-free-limit", map[string]any{"value": "1000000GB"})
	n.AwaitLog("this stores the most")

	p := n.asGuest()
	p.visit("")
	p.says("is in the stream “click.log”")
	p.says("Delayed exchanges hold 8 more messages")
	p.fits("disk-overview", "")
	p.press("See the usage")
	p.fits("disk-usage", "largest")
	p.press("Limit size of click.log")
	p.fill("Size in MiB", "2")
	p.fits("disk-dialog", "")
	p.press("Delete what is older")
	n.Shows("/api/queues/%2F/click.log?columns=messages", `"messages":1}`) // the newest fits the limit
	n.must(http.MethodDelete, at("queues", "/", "click.log"), nil)
	p.says("is in the delayed exchange “reminders”")
	p.press("reminders")
	p.says("8 messages")
	p.visit("queues")
	p.says("Delayed exchanges hold 8 more messages")
}

func TestIncident_TheDiskCannotBeRead(t *testing.T) {
	n := cluster(t, 1, "--segment-size", "1MiB")[0]
	n.queue("orders")
	ch := n.Channel()
	must.OK(t, ch.Tx())
	must.OK(t, ch.Publish("", "orders", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 900<<10)})) // too much to compact
	must.OK(t, ch.TxCommit())
	n.Stop()
	aside := filepath.Join(n.Data(), "damaged", "20260101T000000Z")
	must.OK(t, os.MkdirAll(aside, 0o750))
	must.OK(t, os.WriteFile(filepath.Join(aside, "part"), make([]byte, 3<<20), 0o640))
	n.Restart()
	segments, err := filepath.Glob(filepath.Join(n.Data(), "log", "*.log"))
	must.OK(t, err)
	must.OK(t, os.Rename(segments[0], segments[0]+".away"))
	must.OK(t, os.Symlink(segments[0], segments[0])) // not even root can open it
	_, err = n.Channel().Consume("orders", "", true, false, false, false, nil)
	must.OK(t, err)

	p := n.asGuest()
	p.visit("health")
	p.says("has set aside")
	p.says("cannot read this queue’s next message: open")
	p.fits("unreadable-health", "")
	must.OK(t, os.Rename(segments[0]+".away", segments[0]))
	n.Shows("/api/queues/%2F/orders?columns=messages", `"messages":0}`)
}
