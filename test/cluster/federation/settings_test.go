package federation

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/must"
)

// An upstream without a virtual host means its own. With bind-nowait, a refused binding keeps no other away.
func TestUpstream_OwnVhostAndBindNoWait(t *testing.T) {
	t.Parallel()
	n := binary.Start(t, "--parameter-limits", `{"federation-upstream":1}`)
	n.Ask("PUT", "/api/vhosts/shop", "")
	n.Ask("PUT", "/api/exchanges/shop/far", `{"type":"topic","durable":true}`)
	n.Ask("PUT", "/api/topic-permissions/shop/guest", `{"exchange":"far","write":".*","read":"^[1-9]"}`)
	const keys = 300
	for i := range keys {
		n.Ask("POST", "/api/bindings/shop/e/amq.topic/e/amq.fanout", fmt.Sprintf(`{"routing_key":"%d"}`, i))
	}
	upstream := `{"value":{"uri":"amqp://` + n.Addr + `","exchange":"far","bind-nowait":true}}`
	for range 2 {
		n.Ask("PUT", "/api/parameters/federation-upstream/shop/u", upstream)
	}
	if status, text := n.Request("PUT", "/api/parameters/federation-upstream/%2F/second", upstream); status != http.StatusBadRequest {
		t.Errorf("an upstream above the limit: %d %s", status, text)
	}
	n.Ask("PUT", "/api/policies/shop/f", `{"pattern":"^amq.topic$","definition":{"federation-upstream":"u"}}`)
	must.Await(t, func() (bool, any) {
		made := strings.Count(string(n.Ask("GET", "/api/exchanges/shop/far/bindings/source", "")), `"routing_key"`)
		return made == keys-1, made
	})
}
