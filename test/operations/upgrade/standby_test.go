package upgrade

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/standby"
	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

// standbySteps is the number of complete points with different messages in a recording of a standby.
const standbySteps = 3

// publishStep adds one message to a queue and one to a stream.
func publishStep(t *testing.T, n *node.Node, step int) {
	t.Helper()
	ch := n.Channel()
	defer ch.Close()
	must.OK(t, ch.Confirm(false))
	for name, kind := range map[string]string{"orders": "classic", "log": "stream"} {
		_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind})
		must.OK(t, err)
		confirm, err := ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{DeliveryMode: 2, Body: fmt.Append(nil, "step-", step)})
		must.OK(t, err)
		must.Equal(t, confirm.Wait(), true)
	}
}

// TestMakeStandby records the directory of a standby, and the data directory of its primary.
func TestMakeStandby(t *testing.T) {
	old := released(t)
	n := old.Start(t, smallSegments...)
	s := points.Start(t, old, points.URL(n), "--interval=1h")
	for step := 1; step <= standbySteps; step++ {
		publishStep(t, n, step)
		if step == standbySteps { // so that a point also lists an entry that has left
			n.Ask(http.MethodPost, "/api/queues/%2F/orders/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`)
		}
		s.Take()
	}
	s.Kill()
	n.Stop()
	release := releaseOf(t, n.Data())
	pack(t, s.Dir, release+"-standby.tar.gz")
	pack(t, n.Data(), release+"-primary.tar.gz")
}

func TestReleasedStandbyKeepsItsPointsAndFollows(t *testing.T) {
	t.Parallel()
	for _, release := range recordings(t, "-standby.tar.gz") {
		t.Run(release, func(t *testing.T) { standbyFollows(t, "testdata/"+release) })
	}
}

func standbyFollows(t *testing.T, release string) {
	dir := unpack(t, release+"-standby.tar.gz")
	d, err := standby.Open(dir)
	must.OK(t, err)
	recorded := d.Points()
	d.Close()
	n := amqpd.StartAt(t, unpack(t, release+"-primary.tar.gz"), smallSegments...)
	publishStep(t, n, standbySteps+1)
	s := points.StartIn(t, amqpd, dir, points.URL(n), "--keep=876000h") // the recording may be years old
	must.Equal(t, s.Equals(n).Messages, 2*(standbySteps+1)-1)

	// steps says which messages a point has in the queue, and which in the stream.
	steps := func(p standby.Point) (found string) {
		contents := s.Read(p)
		for _, source := range []string{"queue 'orders' in vhost '/'", "stream 'log' in vhost '/'"} {
			for _, part := range strings.Split(strings.Join(contents[source], ""), "step-")[1:] {
				found += part[:1]
			}
			found += ";"
		}
		return found
	}
	must.Equal(t, steps(recorded[len(recorded)-1]), "23;123;")
	must.Equal(t, steps(recorded[len(recorded)-2]), "12;12;")

	// From its first round on, the standby knows its primary by more than the definitions.
	file := filepath.Join(t.TempDir(), "definitions.json")
	must.OK(t, os.WriteFile(file, n.Ask(http.MethodGet, "/api/definitions", ""), 0o600))
	s.Restart(points.URL(amqpd.Start(t, "--definitions", file)))
	must.Eventually(t, "the standby refuses", func() bool { return strings.Contains(s.Status().RoundError, "but not the disks") })
}
