package console

import (
	"fmt"
	"net/http"
	"testing"
)

func TestActing_PauseDecideDeliverDelete(t *testing.T) {
	n := start(t)
	n.waitingQueue()
	n.put("orders", 3, "poison %d")
	p := n.asGuest()
	p.visit("queues", "/", "orders")
	p.press("More actions")
	p.press("Pause deliveries")
	p.says("Deliveries are paused")
	p.fits("paused", "")
	p.press("Browse messages")
	p.fill("State", "prepared")
	p.says("Roll back")
	p.fits("prepared", "")
	p.press("Commit")
	p.says("4 messages ready")
	p.fill("State", "delayed")
	p.says("due ")
	p.press("Deliver now")
	p.says("5 messages ready")
	p.fill("State", "ready")
	p.fill("Body contains", "poison")
	p.says("3 messages found")
	p.press("Check all shown")
	p.press("Delete checked")
	p.press("Delete messages")
	p.says("2 messages ready")
	p.press("Queue details")
	p.press("Resume")
	p.until("the pause to end", "!document.body.innerText.includes('Deliveries are paused')")
}

// A dead node is one finding however many replicas it had, and a shovel with a wrong password another.
func TestHealth_DeadNodeAndBrokenShovel(t *testing.T) {
	nodes := cluster(t, 3)
	for i := range 4 {
		nodes[2].must(http.MethodPut, fmt.Sprint("/queues/%2F/q", i), map[string]any{"durable": true, "arguments": map[string]any{"x-queue-type": "quorum"}})
	}
	p := nodes[0].asGuest()
	p.visit("health")
	p.says("No problems found")
	nodes[2].Kill()
	p.says("failed over to")
	p.until("one finding", `/1\s+critical\s+0\s+warnings/i.test(document.querySelector('.tiles').innerText) && !document.body.innerText.includes('No problems')`)
	nodes[0].must(http.MethodPut, "/parameters/shovel/%2F/to-archive", map[string]any{"value": map[string]any{
		"src-uri": "amqp://", "src-queue": "q0", "dest-uri": "amqp://guest:wrong@" + nodes[0].Addr, "dest-queue": "archive",
	}})
	p.says("Links that move no messages")
	p.says("ACCESS_REFUSED")
	p.fits("dead-node", "Failovers")
}
