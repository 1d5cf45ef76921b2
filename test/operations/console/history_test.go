package console

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// rows waits until the page's table has n rows.
func (p *page) rows(n int) {
	p.t.Helper()
	p.until(fmt.Sprint(n, " rows"), fmt.Sprint("document.querySelectorAll('main tbody tr').length === ", n))
}

func TestAuditTrail(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/mona", map[string]any{"password": "pw", "tags": "monitoring"})
	for i := range 52 {
		n.queue(fmt.Sprint("orders.", i))
	}
	n.must(http.MethodDelete, "/queues/%2F/orders.7", nil)
	p := n.open()
	p.expect(unauthorized)
	p.login("<b>eve</b>", "guess")
	p.says("Wrong username or password")
	p.login("guest", "guest")
	p.is("Overview")
	p.press("Audit trail")
	p.says("Recorded on " + n.name())
	p.rows(50)

	p.fill("Action", "queue")
	p.press("Find records")
	p.until("only queues", "!document.querySelector('main table').innerText.includes('login')")
	p.press("Older")
	p.rows(3)
	p.says("orders.0")
	p.press("Newest")
	p.rows(50)

	p.fill("Text in any field", "ORDERS.7")
	p.press("Find records")
	p.rows(2)
	p.reload() // the search is in the URL
	p.rows(2)
	p.says("queue.delete")

	p.press("Reset filters")
	p.rows(50)
	p.fill("Outcome", "refused")
	p.press("Find records")
	p.rows(1)
	p.says("<b>eve</b>")
	p.follow(address("audit") + "?to=2020-01-01T00:00")
	p.says("No record matches")
}

func TestAuditTrail_MergesNodesAndFoldsRepeats(t *testing.T) {
	nodes := cluster(t, 2)
	var guessing sync.WaitGroup // the node delays each refusal
	for i, n := range nodes {
		n.queue(fmt.Sprint("asked-of-", i+1))
		for range 60 {
			guessing.Go(func() {
				if _, err := amqp.Dial("amqp://eve:guess@" + n.Addr); err == nil {
					t.Error("eve is logged in")
				}
			})
		}
	}
	guessing.Wait()
	p := nodes[0].asGuest()
	p.visit("audit")
	p.says("Recorded on 2 nodes")
	p.says("120 times since")
	p.says("asked-of-1")
	p.says("asked-of-2")
	p.fits("audit", `"Audit records"`)
	p.fill("Node", "amqpd@n2")
	p.says("Recorded on amqpd@n2")
	p.says("60 times since")
}

func TestCharts_SurviveARestart(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.put("orders", 5, "order %d")
	n.Stop()
	const tick = 5 * time.Second // stopping takes the next sample, so wait to miss the one after
	time.Sleep(time.Until(time.Now().Truncate(tick).Add(2 * tick)))
	n.Restart()
	p := n.asGuest()
	p.press("10 min")
	p.until("the rates of before", "document.querySelector('[aria-label^=\"Message rates: Publish\"]')")
	p.says("Gaps: no data around a restart")
}
