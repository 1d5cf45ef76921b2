package console

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// keepPublishing sends a burst to a queue ten times a second until the test ends.
func keepPublishing(t *testing.T, ch *amqp.Channel, queue string, burst int) {
	repeat(t, 100*time.Millisecond, func() {
		for range burst {
			_ = ch.Publish("", queue, false, false, amqp.Publishing{})
		}
	})
}

// repeat calls f at an interval until the test ends.
func repeat(t *testing.T, interval time.Duration, f func()) {
	var caller sync.WaitGroup
	t.Cleanup(caller.Wait)
	caller.Go(func() {
		for tick := time.Tick(interval); t.Context().Err() == nil; {
			f()
			select {
			case <-tick:
			case <-t.Context().Done():
			}
		}
	})
}

// work acknowledges each delivery after a job of the given length.
func work(deliveries <-chan amqp.Delivery, job time.Duration) {
	for d := range deliveries {
		time.Sleep(job)
		_ = d.Ack(false) // fails when the test ends
	}
}

// firstRow waits until the first row of a table matches a regular expression.
func (p *page) firstRow(table, pattern string) {
	p.until(pattern+" first in "+table, `/`+pattern+`/s.test(document.querySelector('table[aria-label="`+table+`" i] tbody tr')?.innerText)`)
}

// clickOn waits for the element that a CSS selector names, and clicks it.
func (p *page) clickOn(selector string) {
	p.until(selector, `(a => (a?.click(), !!a))(document.querySelector('`+selector+`'))`)
}

// Who floods this queue? The console, the queue and the culprit are on different nodes.
func TestIncident_Flood(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[1].queue("uploads")
	nodes[1].must(http.MethodPut, "/vhosts/other", map[string]any{}) // adds a column to the lists
	const culprit = "upload-b-with-a-name-of-forty-six-characters-x"
	keepPublishing(t, nodes[0].named("upload-a"), "uploads", 1)
	keepPublishing(t, nodes[2].named(culprit), "uploads", 30)
	keepPublishing(t, nodes[1].named("upload-c"), "uploads", 1)
	p := nodes[0].asGuest()
	p.clickOn(`a[href="#/health"]`)
	p.press("uploads")
	p.press("Clients")
	p.firstRow("Publishers", `upload-b.*\d\d\/s`)
	p.fits("flood-queue", "Publishers")
	p.clickOn(".culprits a")
	p.says("Force close")
	p.says(culprit)

	nodes[1].queue(culprit)
	nodes[1].put(culprit, 1, "%d")
	for _, list := range []string{"connections", "channels", "queues"} {
		p.visit(list)
		p.fill("Filter", "upload-b")
		p.says("1 of ")
		p.firstRow(list, "upload-b")
		p.fits("flood-"+list, list)
	}
	nodes[0].must(http.MethodPut, at("parameters", "shovel", "/", culprit), map[string]any{"value": map[string]any{
		"src-uri": "amqp://", "src-queue": culprit, "dest-uri": "amqp://" + nodes[0].Addr, "dest-queue": culprit + "2",
	}})
	p.visit("links")
	p.firstRow("All links", "running")
	p.fits("flood-links", `"All links"`)
}

// Which consumer is slow? One hangs beside two that keep the queue empty.
func TestIncident_SlowConsumer(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[1].must(http.MethodPut, "/queues/%2F/mail", map[string]any{"durable": true, "arguments": map[string]any{"x-queue-type": "quorum"}})
	go work(nodes[0].consume("mailer-a", "mail", 5), 0)
	go work(nodes[1].consume("mailer-c", "mail", 5), 0)
	nodes[2].consume("mailer-b", "mail", 5)
	keepPublishing(t, nodes[1].named("shop"), "mail", 5)
	p := nodes[0].asGuest()
	p.clickOn(`a[href="#/health"]`)
	p.says("1 of 3 consumers hung")
	p.press("mail")
	p.press("Clients")
	p.firstRow("Consumers", `mailer-b.*\s0\/s\s+5\s+\d+ s`)
	p.fits("slow-queue", "Consumers")
	p.clickOn(".culprits a")
	p.says("Force close")
	p.says("mailer-b")
}

// The device also retains its state, which is no mistake although nobody subscribes.
func TestIncident_FloodFromADevice(t *testing.T) {
	listener := fmt.Sprint("127.0.0.1:", node.FreePorts(t, node.Loopback(1)))
	n := start(t, "--mqtt-listen", listener)
	n.queue("readings")
	n.must(http.MethodPost, "/bindings/%2F/e/amq.topic/q/readings", map[string]any{"routing_key": "temp"})
	device, err := net.Dial("tcp", listener)
	must.OK(t, err)
	defer device.Close()
	send := func(kind byte, rest string) { _, _ = device.Write(append([]byte{kind, byte(len(rest))}, rest...)) }
	const connect, publish, retain = 0x10, 0x30, 0x01
	send(connect, "\x00\x04MQTT\x04\xc2\x00\x00"+"\x00\x08sensor-7"+"\x00\x05guest"+"\x00\x05guest")
	send(publish|retain, "\x00\x05state"+"on")
	repeat(t, 20*time.Millisecond, func() { send(publish, "\x00\x04temp"+"21") })
	p := n.asGuest()
	p.visit("health")
	p.press("readings")
	p.says("Now published by sensor-7")
	p.visit("channels")
	p.says("sensor-7")
	n.Shows("/api/unroutable", `^\[\]`)
}

func TestIncident_FloodFromShortConnections(t *testing.T) {
	nodes := cluster(t, 2)
	nodes[0].queue("search")
	keepPublishing(t, nodes[0].named("web-frontend"), "search", 1)
	repeat(t, 500*time.Millisecond, func() {
		c, err := amqp.DialConfig("amqp://guest:guest@"+nodes[1].Addr, amqp.Config{Properties: amqp.Table{"connection_name": "reindex"}})
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		ch, err := c.Channel()
		for i := 0; i < 200 && err == nil; i++ {
			err = ch.Publish("", "search", false, false, amqp.Publishing{})
		}
	})
	p := nodes[0].asGuest()
	p.visit("health")
	p.press("search")
	p.until("only the script to be blamed", `/^Now published by reindex [^,]*$/.test(document.querySelector('.culprits')?.innerText)`)
	p.press("Clients")
	p.firstRow("Publishers", `reindex.*guest at 127.*closed connections`)
	p.fits("script-queue", "Publishers")
}

func TestIncident_HeldFromBasicGet(t *testing.T) {
	n := start(t)
	n.queue("exports")
	n.put("exports", 9, "%d")
	ch := n.named("poller")
	for range 6 {
		_, _, err := ch.Get("exports", false)
		must.OK(t, err)
	}
	must.OK(t, ch.Ack(1, false))
	p := n.asGuest()
	p.visit("health")
	p.press("exports")
	p.says("The client “poller” (user “guest”) has acknowledged nothing")
	p.says("It holds 5 messages from basic.get, and 3 wait")
	p.says("Held by poller (5)")
	p.fits("getter-queue", "")
}

// A busy cluster whose workers take long has no finding at any moment, from their first job on.
func TestIncident_SlowWorkersAreHealthy(t *testing.T) {
	job, watched := 12*time.Second, 15*time.Second
	if os.Getenv("AMQPD_LONG") != "" {
		job, watched = 30*time.Second, 330*time.Second // longer than any fixed threshold for a delivery
	}
	nodes := cluster(t, 3)
	for queue, prefetch := range map[string]int{"videos": 1, "reports": 100} {
		nodes[0].declare(queue, "amqpd@n2", quorum)
		for _, n := range nodes {
			go work(n.consume(queue, queue, prefetch), job)
		}
		ch := nodes[2].named("uploader")
		for range 3*prefetch + 20 {
			must.OK(t, ch.Publish("", queue, false, false, amqp.Publishing{}))
		}
		repeat(t, job/3, func() { _ = ch.Publish("", queue, false, false, amqp.Publishing{}) })
	}
	nodes[2].queue("clicks")
	go work(nodes[0].consume("counter", "clicks", 0), 0)
	keepPublishing(t, nodes[1].named("web"), "clicks", 20)
	p := nodes[0].asGuest()
	p.visit("health")
	p.says("No problems found")
	for end := time.Now().Add(watched); time.Now().Before(end); time.Sleep(time.Second) {
		var findings []string
		p.eval("[...document.querySelectorAll('.findings, .note')].map(e => e.innerText)", &findings)
		if len(findings) > 0 {
			t.Fatalf("%v before the end: %q", time.Until(end), findings)
		}
	}
	p.fits("healthy", "")
}
