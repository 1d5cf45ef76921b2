package messages

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func TestMixedVersions(t *testing.T) {
	t.Parallel()
	n := mixed.Release(t).Start(t)
	declare(n, "q")
	succeed(t, "publish", "q", "x", "--url", "http://guest:guest@"+n.HTTP)
	must.Equal(t, succeed(t, "consume", "q", "--count", "1", "--url", "amqp://guest:guest@"+n.Addr), "x\n")
}

// Release 0.9.0 would push messages out of a full destination, whether it leads that queue or the source of the transfer.
func TestTransfer_PushesNothingOutDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	mixed.BothWays(t, amqpd, 2, nil, func(t *testing.T, nodes []*node.Node) {
		old, current := nodes[0], nodes[1]
		if strings.HasSuffix(t.Name(), "current_first") {
			old, current = current, old
		}
		url := "http://guest:guest@" + current.HTTP
		for name, n := range map[string]*node.Node{"old": old, "current": current} {
			declare(n, name)
			declare(n, name+".roomy")
			status, _ := n.Request(http.MethodPut, "/api/queues/%2F/"+name+".full", `{"durable":true,"arguments":{"x-max-length":1}}`)
			must.Equal(t, status, http.StatusCreated)
			succeed(t, "publish", name, "moved", "--url", "http://guest:guest@"+n.HTTP)
			succeed(t, "publish", name+".full", "stays", "--url", "http://guest:guest@"+n.HTTP)
		}
		for from, to := range map[string]string{"old": "current", "current": "old"} {
			c := newCommand(t, "queue", "move", from, to+".full", "--yes", "--url", url)
			must.OK(t, c.Start())
			c.expectFailure("upgrade")
			current.Shows("/api/queues/%2F/"+to+".full/browse", `"payload":"stays"`)
			succeed(t, "queue", "move", from, to+".roomy", "--url", url)
			current.Shows("/api/queues/%2F/"+to+".roomy/browse", `"payload":"moved"`)
		}

		old.Ask(http.MethodPut, "/api/queues/%2F/later", `{"durable":true,"arguments":{"x-delayed-delivery":true}}`)
		old.Ask(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
			`{"routing_key":"later","payload":"x","payload_encoding":"string","properties":{"headers":{"x-delay":3600000}}}`)
		old.Shows("/api/queues/%2F/later", `"messages_delayed":1\b`)
		c := newCommand(t, "queue", "move", "later", "current", "--url", url)
		must.OK(t, c.Start())
		c.expectFailure("delayed messages behind")
		current.Ask(http.MethodPost, "/api/queues/%2F/later/transfers", `{"action":"move","destination":{"queue":"current"},"filter":{"state":"ready"}}`)
	})
}
