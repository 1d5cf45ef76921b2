package cloud

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/node"
)

// TestQuota lets a tenant flood a small disk until it is blocked, and then again whenever its consumer makes room,
// until more has passed than the disk holds. Another tenant publishes 100 messages a second throughout.
func TestQuota(t *testing.T) {
	const diskSize, size = 1_000_000_000, 100_000
	quota := node.Setting(t, "CLOUD_QUOTA_MB", 0) * 1_000_000
	if quota == 0 {
		t.Skip("a measurement; CLOUD_QUOTA_MB is the flooding tenant's quota")
	}
	v := newVolume(t, diskSize)
	n := amqpd.StartAt(t, filepath.Join(v.dir, "data"))
	n.Ask(http.MethodPut, "/api/vhost-limits/%2F/max-stored-bytes", fmt.Sprintf(`{"value":%d}`, quota))
	n.Ask(http.MethodPut, "/api/vhosts/quiet", "")
	n.Ask(http.MethodPut, "/api/queues/quiet/paced", `{"durable":true}`)
	flooder, consumer, paced := confirming(t, n, "classic", "flood"), dial(t, n), dialVhost(t, n, "quiet")
	paced.call(amqp.ConfirmSelect{}, amqp.MethodConfirmSelectOk)

	var times []time.Duration
	var stored []byte
	u := v.measure(func() {
		times = paced.probe("paced", func() {
			var flooding sync.WaitGroup
			defer flooding.Wait()
			flooding.Go(func() { flooder.publish((diskSize+int(quota))/size, size, 1000, "flood") })
			n.AwaitLog("has reached max-stored-bytes")
			stored = n.Ask(http.MethodGet, "/api/vhosts/%2F?columns=stored_bytes", "")
			consumer.consume("flood", diskSize/size+100, 50)
		})
	})
	if strings.Contains(n.Log(), "alarm on") {
		t.Errorf("an alarm was raised:\n%s", n.Log())
	}
	fmt.Printf("blocked at %s; %d MB of files at the end\n", stored, n.DiskUsage()/1_000_000)
	fmt.Printf("the paced tenant: %.1f confirms a second for %.0f s, median %.1f ms, longest %.1f ms\n",
		float64(len(times))/u.wall.Seconds(), u.wall.Seconds(), ms(times[len(times)/2]), ms(slices.Max(times)))
}
