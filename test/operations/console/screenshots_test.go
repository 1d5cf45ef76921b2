package console

import (
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

// These tests renew the manual's pictures. They need pngquant, which makes the files smaller.
//
//	CONSOLE_TESTS=1 SCREENSHOTS=$PWD/docs/images go test ./test/operations/console -run Screenshots

// onlyForScreenshots skips the test unless pictures were asked for.
func onlyForScreenshots(t *testing.T) {
	if os.Getenv("SCREENSHOTS") == "" || chromium == nil {
		t.Skip("takes the manual's screenshots; needs CONSOLE_TESTS, and a directory in SCREENSHOTS")
	}
}

// picture saves the part of the page that begins at top, in pixels.
func (p *page) picture(name string, top, height int64) {
	p.t.Helper()
	p.resize(1200, height)
	p.settles()
	p.eval(fmt.Sprintf("(scrollTo({top: %d, behavior: 'instant'}), true)", top), new(bool))
	file := filepath.Join(os.Getenv("SCREENSHOTS"), name+".png")
	p.screenshot(file)
	if out, err := exec.Command("pngquant", "--force", "--nofs", "--output", file, "128", file).CombinedOutput(); err != nil {
		p.t.Fatalf("pngquant: %v: %s", err, out)
	}
}

// TestScreenshots_Tour shows the pages of a small shop.
func TestScreenshots_Tour(t *testing.T) {
	onlyForScreenshots(t)
	n := cluster(t, 3, "--cluster-name", "shop")[0]
	n.shop()
	p := n.asGuest()
	p.resize(1200, 800)
	p.visit("")
	n.trade(70 * time.Second) // fills the charts
	p.picture("overview", 0, 800)
	p.visit("health")
	p.says("mail")
	p.picture("health", 0, 560)
	p.visit("messages", "/", "orders.failed")
	p.says("Rejected by a consumer")
	p.press("Redrive")
	p.says("24 messages will be redriven")
	p.picture("redrive", 0, 700)
	p.press("Cancel")
	p.visit("topology")
	p.says("Dead-lettered messages")
	p.picture("topology", 0, 700)
	p.visit("cluster")
	p.act("amqpd@n3", "Drain")
	p.says("1 queue is down until the node is back")
	p.picture("drain", 0, 700)
}

// trade sends orders through the shop at a varying rate, to consumers that work at a steady one.
func (n *console) trade(length time.Duration) {
	checkout, workers := n.named("checkout"), n.named("workers")
	if err := workers.Qos(50, 0, false); err != nil {
		n.t.Fatal(err)
	}
	for _, queue := range []string{"orders.billing", "orders.shipping"} {
		deliveries, err := workers.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			n.t.Fatal(err)
		}
		go func() {
			pace := time.Tick(8 * time.Millisecond)
			for d := range deliveries {
				<-pace
				_ = d.Ack(false) // fails when the test ends
			}
		}()
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < length; <-tick.C {
		for range int(10 + 7*math.Sin(time.Since(began).Seconds()/6)) {
			if err := checkout.Publish("orders", "order.eu.paid", false, false, amqp.Publishing{Body: []byte("{}")}); err != nil {
				n.t.Fatal(err)
			}
		}
	}
}

// TestScreenshots_Tutorial follows the console's steps in docs/start/failover.md.
func TestScreenshots_Tutorial(t *testing.T) {
	onlyForScreenshots(t)
	nodes := tutorialCluster(t)
	p := nodes[1].asGuest()
	p.visit("cluster")
	p.says("3 of 3")
	p.picture("tutorial-cluster", 0, 525)

	nodes[0].must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true})
	p.resize(1200, 1000)
	p.press("Policies")
	p.fill("Name", "mirror")
	p.fill("Pattern", "^orders")
	p.fill("Apply to", "Queues")
	p.press("all nodes")
	p.says("1 object will change")
	p.picture("tutorial-policy", 390, 840)
	p.press("Save policy")
	p.says("Policy “mirror” saved")
	p.visit("queues", "/", "orders")
	p.says("3 of 3 replicas in sync")

	nodes[0].put("orders", 500, "order %d")
	nodes[0].Kill()
	p.says("Replicas down: amqpd@node1")
	nodes[1].put("orders", 500, "order %d")
	p.until("all messages", "document.querySelector('.kpi b').textContent === '1,000'")
	p.reload()
	p.says("1,000")
	p.picture("tutorial-failover", 0, 466)
}

// tutorialCluster starts three nodes with the names that packaging/local-node gives them.
func tutorialCluster(t *testing.T) (nodes []*console) {
	c := amqpd.NewCluster(t, node.Loopback(3), "--cluster-expect", "3")
	for i := range 3 {
		n := c.Add(t.TempDir(), "--node-name", fmt.Sprint("amqpd@node", i+1))
		n.Launch()
		nodes = append(nodes, &console{n, t})
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	return nodes
}
