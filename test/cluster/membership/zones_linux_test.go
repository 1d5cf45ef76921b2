package membership

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/faults"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Each of three zones, 2 ms apart, is killed and later cut off. Every queue confirms without it, and loses nothing.
func TestZones_Loss(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("runs with `make zones`")
	}
	for _, zones := range []string{"aabbcc", "aaabbbccc"} {
		t.Run(zones, func(t *testing.T) { loseZones(t, zones) })
	}
}

func loseZones(t *testing.T, zones string) {
	c := faults.OnNetwork[*node.Node](t, len(zones))
	if c.Network == nil {
		t.Skip("needs root")
	}
	var members [3][]int
	for i, zone := range zones {
		members[zone-'a'] = append(members[zone-'a'], i)
	}
	for _, zone := range members {
		c.Network.Distance(zone, time.Millisecond)
	}
	c.Nodes = startZones(t, amqpd, c.Hosts, zones).Nodes
	c.Nodes[0].Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"^classic","definition":{"ha-mode":"exactly","ha-params":3}}`)
	w := &load{nodes: c.Nodes, ledger: ledger.New(t.Errorf, 0), stopped: make(chan struct{})}
	stop := sync.OnceFunc(w.stop)
	defer stop()
	var queues []string
	for i, n := range c.Nodes {
		for _, kind := range []string{"classic", "quorum", "stream"} {
			name := fmt.Sprint(kind, i)
			n.Ask("PUT", "/api/queues/%2F/"+name, `{"durable":true,"arguments":{"x-queue-type":"`+kind+`"}}`)
			queues = append(queues, name)
			w.start(func(c *client) { c.trickle(name) })
		}
	}
	for round := range 6 {
		lost, others := members[round%3], slices.Concat(members[(round+1)%3], members[(round+2)%3])
		awaitZonesSafe(t, c.Nodes[others[0]])
		for _, i := range lost {
			if round < 3 {
				c.Kill(i)
				continue
			}
			for _, other := range others {
				c.Cut(i, other)
				c.Cut(other, i)
			}
		}
		began := time.Now()
		for _, q := range queues {
			before := w.ledger.Missing(q) // nothing is consumed yet; one confirm may predate the fault
			must.Eventually(t, q+" confirms", func() bool { return w.ledger.Missing(q) > before+1 })
		}
		t.Logf("round %d: all queues checked after %v", round, time.Since(began))
		c.Heal()
	}
	stop()
	for _, q := range queues {
		readBack(t, c.Nodes[0], w.ledger, q)
	}
	w.ledger.ReportLost()
	t.Log(w.ledger)
}

// trickle publishes one message at a time, until one is not confirmed.
func (c *client) trickle(queue string) {
	done := c.watchdog()
	ok := c.ch.Confirm(false) == nil
	done()
	for number := 0; ok && c.running(); number++ {
		done := c.watchdog()
		confirm, err := c.ch.PublishWithDeferredConfirm("", queue, false, false, c.message(queue, c.name, number))
		ok = err == nil && confirm.Wait()
		done()
		c.ledger.Answered(ledger.Message{Queue: queue, Publisher: c.name, Number: number}, ok)
		time.Sleep(100 * time.Millisecond)
	}
}

// readBack consumes a queue or stream until no confirmed message is missing.
func readBack(t *testing.T, n *node.Node, l *ledger.Ledger, queue string) {
	ch := n.Channel()
	must.OK(t, ch.Qos(60_000, 0, false))
	var arguments amqp.Table
	if strings.HasPrefix(queue, "stream") {
		arguments = amqp.Table{"x-stream-offset": "first"}
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	must.OK(t, err)
	go func() {
		for d := range deliveries {
			l.Settled(ledger.Parse(queue, string(d.Body)))
		}
	}()
	must.Eventually(t, queue+" delivers what it confirmed", func() bool { return l.Missing(queue) == 0 })
}
