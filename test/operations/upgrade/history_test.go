package upgrade

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// The charts of the last release continue after a held upgrade, and ours continue when that upgrade goes back.
func TestChartsSurviveAHeldUpgradeAndItsRollback(t *testing.T) {
	t.Parallel()
	old := mixed.Release(t)
	const samples = "/api/queues/%2F/orders?lengths_age=600&lengths_incr=5&columns=messages_details"
	publish := func(n *node.Node) {
		n.Ask(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{"delivery_mode":2},"routing_key":"orders","payload":"","payload_encoding":"string"}`)
	}
	n := old.StartAt(t, mixed.EmptyData(t))
	n.Ask(http.MethodPut, "/api/queues/%2F/orders", `{"durable":true}`)
	publish(n)
	n.Shows(samples, `"sample":1,.*"sample":1,.*"sample":0,`) // the newest sample alone could still be replaced
	n.Stop()

	n = amqpd.StartAt(t, n.Data(), holdUpgrade)
	publish(n)
	const rise = `"sample":2,.*"sample":1,.*"sample":0,` // a node without the history would have no 0
	n.Shows(samples, rise)
	n.Stop()
	_, err := os.Stat(filepath.Join(n.Data(), "history", "week.db"))
	must.OK(t, err)

	undamaged(t, old, n)
	n = old.StartAt(t, n.Data())
	n.Shows(samples, rise)
	n.Stop()
	amqpd.StartAt(t, n.Data(), holdUpgrade).Shows(samples, rise)
}
