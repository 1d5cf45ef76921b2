package membership

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Nodes that all start at the same moment form one cluster. FORM_NODES sets their number, and
// FORM_EXPECT their cluster-expect.
func TestForming_AtOnce(t *testing.T) {
	t.Parallel()
	count := int(node.Setting(t, "FORM_NODES", 7))
	c := amqpd.NewCluster(t, node.Loopback(count))
	began := time.Now()
	for range count {
		c.Add(t.TempDir(), "--cluster-expect", strconv.Itoa(int(node.Setting(t, "FORM_EXPECT", uint64(count))))).Launch()
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
	t.Logf("%d nodes were ready after %v", count, time.Since(began).Round(time.Millisecond))
	logUsage(t, "until then", c.Nodes)
	for _, n := range c.Nodes {
		must.Await(t, func() (bool, any) {
			if members := len(statusOf(t, n).Nodes); members != count {
				return false, fmt.Sprintf("%s knows %d members", n.Addr, members)
			}
			return true, nil
		})
	}
}
