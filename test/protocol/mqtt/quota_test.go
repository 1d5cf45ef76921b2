package mqtt

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestTenantQuota(t *testing.T) {
	t.Parallel()
	for qos := range 3 {
		n, address := start(t)
		watcher, c := dial(t, address, hello{id: "watcher"}).subscribe("#", 0), dial(t, address, hello{id: "c"})
		var packets [][]byte
		for i := range 12 {
			packets = append(packets, c.packetOf(message{topic: fmt.Sprint(i), id: uint16(i + 1), qos: qos, retain: true, payload: fmt.Sprintf("%100d", i)}))
		}
		n.HoldsBurst(func() { c.send(packets...) })
		for i := range packets {
			watcher.receive(fmt.Sprintf("%100d", i))
		}
	}
}

func TestTenantQuota_BoundsWillsAndPassesDeletions(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	large := strings.Repeat("x", 20_000)
	dial(t, address, hello{id: "a"}).publish(message{topic: "t", qos: 1, retain: true, payload: large})
	n.Ask(http.MethodPut, "/api/vhost-limits/%2F/max-stored-bytes", `{"value":10000}`)
	same(t, "a large will", refusal(t, address, hello{id: "b", will: &message{topic: "will", payload: large}}), 0x97)
	c := dial(t, address, hello{id: "c", will: &message{topic: "will", payload: "gone"}}).subscribe("next", 1)
	c.publish(message{topic: "t", qos: 1, retain: true})
	dial(t, address, hello{id: "d"}).publish(message{topic: "next", qos: 1, payload: "has room"})
	c.receive("has room")
}
