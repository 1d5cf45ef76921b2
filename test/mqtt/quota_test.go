package mqtt

import (
	"fmt"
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
