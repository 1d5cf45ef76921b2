package console

import (
	"net/http"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// keepPublishing sends a burst to a queue ten times a second until the test ends.
func keepPublishing(t *testing.T, ch *amqp.Channel, queue string, burst int) {
	var sender sync.WaitGroup
	t.Cleanup(sender.Wait)
	sender.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); t.Context().Err() == nil; <-tick {
			for range burst {
				_ = ch.Publish("", queue, false, false, amqp.Publishing{})
			}
		}
	})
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

// Which consumer is slow? One hangs beside one that keeps the queue empty.
func TestIncident_SlowConsumer(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[1].must(http.MethodPut, "/queues/%2F/mail", map[string]any{"durable": true, "arguments": map[string]any{"x-queue-type": "quorum"}})
	consume := func(ch *amqp.Channel) <-chan amqp.Delivery {
		must.OK(t, ch.Qos(5, 0, false))
		deliveries, err := ch.Consume("mail", "", false, false, false, false, nil)
		must.OK(t, err)
		return deliveries
	}
	working := consume(nodes[0].named("mailer-a"))
	go func() {
		for d := range working {
			_ = d.Ack(false)
		}
	}()
	consume(nodes[2].named("mailer-b"))
	keepPublishing(t, nodes[1].named("shop"), "mail", 5)
	p := nodes[0].asGuest()
	p.clickOn(`a[href="#/health"]`)
	p.says("1 of 2 consumers hung")
	p.press("mail")
	p.firstRow("Consumers", `mailer-b.*\s0\/s\s+5\s+\d+ s`)
	p.fits("slow-queue", "Consumers")
	p.clickOn(".culprits a")
	p.says("Force close")
	p.says("mailer-b")
}
