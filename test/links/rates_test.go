package links

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

func measuring(t *testing.T) {
	if os.Getenv("LINK_RATES") == "" {
		t.Skip("a measurement; see make link-rates")
	}
}

// TestRates_Backlog moves a backlog of persistent messages into a classic queue on the shovel's node.
func TestRates_Backlog(t *testing.T) {
	measuring(t)
	const n = 200_000
	for _, c := range []struct {
		size  int
		local bool
	}{{16, false}, {1024, false}, {16, true}} {
		near := startSite(t)
		src, uri := near, "amqp://"
		if !c.local {
			src = startSite(t)
			uri += src.Addr
		}
		src.queue("s.in", nil)
		src.publish("", "s.in", slices.Repeat([]amqp.Publishing{{DeliveryMode: amqp.Persistent, Body: make([]byte, c.size)}}, n)...)
		began, nearBefore, srcBefore := time.Now(), near.CPU(), src.CPU()
		near.shovel("s", object{"src-uri": uri, "src-delete-after": "queue-length"})
		near.awaitGone("s")
		t.Logf("%d bytes, local %t: %.0f messages/s; per message %v on the shovel's node, %v on the source",
			c.size, c.local, n/time.Since(began).Seconds(), (near.CPU()-nearBefore)/n, (src.CPU()-srcBefore)/n)
	}
}

func TestRates_Idle(t *testing.T) {
	measuring(t)
	const n, span = 1000, 20 * time.Second
	near, far := startSite(t), startSite(t)
	for i := range n {
		near.shovel(fmt.Sprint(i), object{"src-uri": "amqp://" + far.Addr})
	}
	near.awaitRunning(fmt.Sprint(n - 1))
	before := near.CPU()
	time.Sleep(span)
	t.Logf("%d idle shovels: %.1f %% of a core, %d MB", n, 100*float64(near.CPU()-before)/float64(span), near.RSS()/node.MB)
}
