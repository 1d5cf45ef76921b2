package mqtt

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/must"
)

// A subscription with QoS 0 has no queue and no binding, and still fetches messages through a federated exchange,
// whichever node runs the link.
func TestFederation_SubscribersWithoutAQueue(t *testing.T) {
	t.Parallel()
	up, far := start(t, "--cluster-name", "up")
	nodes, at := startCluster(t)
	nodes[0].Ask(http.MethodPut, "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp://`+up.Addr+`"}}`)
	nodes[0].Ask(http.MethodPut, "/api/policies/%2F/p", `{"pattern":"^amq.topic$","definition":{"federation-upstream":"u"}}`)
	bound := func(key string) bool {
		return strings.Contains(string(up.Ask(http.MethodGet, "/api/exchanges/%2F/amq.topic/bindings/source", "")), `"routing_key":"`+key+`"`)
	}
	p := dial(t, far, hello{id: "p"})
	for i, name := range []string{"a", "b", "c"} {
		s := dial(t, at[i], hello{id: name}).subscribe(name+"/+", 0)
		must.Eventually(t, "the binding upstream", func() bool { return bound(name + ".*") })
		// The upstream lists a binding a moment before it routes by it. It writes the audit record after both.
		up.AwaitLog(`key=\"` + name + `.*\"`)
		p.publish(message{topic: name + "/x", qos: 1, payload: name})
		s.receive(name)
		s.bye()
		must.Eventually(t, "the binding to go", func() bool { return !bound(name + ".*") })
	}
}
