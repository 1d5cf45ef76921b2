package console

import (
	"fmt"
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
	p.says("About 7 of 8 messages will be deleted")
	p.fits("disk-dialog", "")
	p.press("Delete what is older")
	// The dialog polls the stream, and would get a 404 once that is deleted.
	p.closesDialog()
	n.Shows("/api/queues/%2F/click.log?columns=messages", `"messages":1}`) // the newest fits the limit
	n.must(http.MethodDelete, at("queues", "/", "click.log"), nil)
	p.until("8 KiB not to be blamed", "!document.body.innerText.includes('The largest share')")
	p.says("The limit exceeds the whole volume")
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

// A backup is put on one node's volume. The limit is set between the volume's free space and its size, so the other
// files of the machine that runs the test count too.
func TestIncident_ABackupFillsTheDisk(t *testing.T) {
	nodes := cluster(t, 2)
	n := nodes[1]
	n.queue("thumbnails")
	n.put("thumbnails", 5, "%100000d")
	must.OK(t, os.WriteFile(filepath.Join(n.Data(), "backup.tar"), make([]byte, 20<<20), 0o600))
	var state struct {
		Free int64 `json:"disk_free"`
	}
	var use struct {
		Nodes []struct {
			Outside int64 `json:"outside_bytes"`
		}
	}
	n.api(http.MethodGet, at("nodes", n.name()), nil, &state)
	n.api(http.MethodGet, "/disk-use", nil, &use)
	n.must(http.MethodPut, "/settings/disk-free-limit", map[string]any{"value": fmt.Sprint(state.Free + use.Nodes[0].Outside/2)})
	p := nodes[0].asGuest()
	p.says("Disk alarm on amqpd@n2")
	p.says("Look for backups")
	p.lacks("purge")
	p.press("See the usage")
	p.says("20.0 MiB")
	p.fits("backup-usage", "files")
}
