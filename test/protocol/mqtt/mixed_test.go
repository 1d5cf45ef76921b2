package mqtt

import (
	"net/http"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Delayed wills, retained messages, takeovers and subscribers with each QoS work between two versions.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, amqpd, 3, listen, func(t *testing.T, nodes []*node.Node) {
		var at []string
		for _, n := range nodes {
			at = append(at, addressOf(t, n, "mqtt"))
		}
		watcher := dial(t, at[1], hello{id: "wills"}).subscribe("will", 1)
		lose := func(address, payload string, delay uint32) {
			c := dial(t, address, hello{id: "buoy", resume: true, expiry: 600, will: &message{topic: "will", qos: 1, payload: payload, props: props{0x18, delay}}})
			c.send(packet(disconnect, 4))
			c.ends(0)
		}
		lose(at[1], "cancelled through the other version", 500)
		lose(at[0], "its session is ended through the other version", 500)
		watcher.quiet()
		dial(t, at[1], hello{id: "buoy"}).bye()
		watcher.receive("its session is ended through the other version")
		lose(at[0], "due", 1)
		watcher.receive("due")

		dial(t, at[0], hello{id: "door"}).publish(message{topic: "door", qos: 1, retain: true, payload: "open"})
		watcher.subscribe("door", 1).receive("open")
		nodes[1].Ask("DELETE", "/api/mqtt/retained/%2F/door", "")
		must.Eventually(t, "the retained message is deleted", func() bool {
			status, _ := nodes[0].Request("GET", "/api/mqtt/retained/%2F/door", "")
			return status == http.StatusNotFound
		})
		acrossNodes(t, nodes, at)
	})
}
