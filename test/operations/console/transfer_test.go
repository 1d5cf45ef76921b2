package console

import (
	"encoding/json"
	"net/http"
	"testing"

	"amqpd/test/internal/must"
)

// deadLetters rejects messages from the queue "work", so that they are dead-lettered to the queue
// "graveyard".
func (n *console) deadLetters(count int) {
	n.t.Helper()
	n.queue("graveyard")
	n.must(http.MethodPut, "/queues/%2F/work", map[string]any{"durable": true, "arguments": map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "graveyard"}})
	n.put("work", count, `{"job":%d}`)
	var dead []map[string]any
	n.api(http.MethodPost, "/queues/%2F/work/get", map[string]any{"count": count, "ackmode": "reject_requeue_false", "encoding": "auto"}, &dead)
	must.Eventually(n.t, "the dead letters", func() bool { return n.ready("graveyard") == count })
}

// transfer waits until the newest transfer's row contains the given text.
func (p *page) transfer(words string) {
	p.t.Helper()
	p.until("the transfer to be "+words, "document.querySelector('.transfers li')?.textContent.includes("+text(words)+")")
}

// Dead-lettered messages are redriven to their source queue: first slowly, with pause, resume and
// stop, and then all of them.
func TestRedrive(t *testing.T) {
	const count = 60
	n := start(t)
	n.deadLetters(count)
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	p.says("Rejected by a consumer in work")
	p.press("Redrive")
	p.press("Source queue")
	p.press("Limit count or rate")
	p.fill("Maximum rate", "1") // leaves a minute for the steps before the stop
	p.press("Start redrive")
	p.transfer("running")
	const share = "Number(document.querySelector('.transfers [role=progressbar]').getAttribute('aria-valuenow'))"
	p.until("the bar to move", share+" > 0")
	p.press("Pause")
	p.transfer("paused")
	must.Eventually(t, "some dead letters to be back, and others not", func() bool { left := n.ready("graveyard"); return left > 0 && left < count })
	p.press("Resume")
	p.transfer("running")
	p.press("Stop")
	p.transfer("stopped")

	p.press("Redrive")
	p.press("Source queue")
	p.press("Start redrive")
	p.transfer("done")
	p.until("the bar to be full", share+" === 100")
	must.Eventually(t, "all to be back", func() bool { return n.ready("graveyard") == 0 && n.ready("work") == count })
	p.visit("messages", "/", "work")
	p.says("Returned by a redrive")
}

// A redrive says how many messages it takes, returns them to their source queue by default, and leaves
// no stale list behind.
func TestRedriveAll(t *testing.T) {
	n := start(t)
	n.deadLetters(3)
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	var page struct {
		Messages []struct{ Position json.Number }
	}
	n.api(http.MethodGet, at("queues", "/", "graveyard", "browse"), nil, &page)
	p.says("Position " + page.Messages[0].Position.String())
	p.press("Redrive")
	p.says("3 messages will be redriven")
	p.says("3 to “work”")
	p.press("Start redrive")
	p.transfer("to their source queues")
	p.says("The queue is empty")
	p.visit("topology")
	p.until("the line of the dead letters", "document.querySelector('.topology .dead')?.textContent === 'work dead-letters to graveyard'")
}

// A move transfers exactly the messages that the search found.
func TestMoveWhatIsFound(t *testing.T) {
	n := start(t)
	n.queue("from")
	n.queue("to")
	n.put("from", 12, `{"job":%d}`)
	p := n.asGuest()
	p.visit("messages", "/", "from")
	p.says("12 of 12 messages shown")
	p.fill("Body contains", `"job":7}`)
	p.says("1 message found")
	p.press("Move or copy")
	p.press("Move")
	p.says("1 message will be moved")
	p.fill("Destination queue", "to")
	p.press("Start move")
	p.transfer("done")
	must.Eventually(t, "one message to be moved", func() bool { return n.ready("from") == 11 && n.ready("to") == 1 })
	p.visit("messages", "/", "to")
	p.until("the message", `document.querySelector('.payload pre')?.textContent.includes('"job": 7')`)
}

// The dialog shows what could drop the messages at their destination, and asks before it starts the transfer.
func TestMoveAsksBeforeALoss(t *testing.T) {
	n := start(t)
	n.queue("from")
	n.must(http.MethodPut, "/queues/%2F/brief", map[string]any{"durable": true, "arguments": map[string]any{"x-message-ttl": 60_000}})
	n.put("from", 5, `{"job":%d}`)
	p := n.asGuest()
	p.visit("messages", "/", "from")
	p.press("Move or copy")
	p.fill("Destination queue", "brief")
	p.says("will drop the messages that are not consumed within 1m")
	p.enter("Limit count or rate")
	p.hasFocus("Maximum count")
	p.press("Start move")
	p.says("Transfer the messages anyway?")
	if left := n.ready("from"); left != 5 {
		t.Errorf("before the answer, the source has %d messages", left)
	}
	p.press("Transfer anyway")
	p.transfer("done")
}

func TestRedrive_ToADeletedQueueHasFailed(t *testing.T) {
	n := start(t)
	n.deadLetters(3)
	n.must(http.MethodDelete, "/queues/%2F/work", nil)
	n.must(http.MethodPost, "/queues/%2F/graveyard/transfers", map[string]any{"action": "redrive"})
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	p.transfer("3 failed")
	p.until("a red badge", "document.querySelector('.transfers .badge.bad')?.textContent === 'failed' && !document.querySelector('.transfers .ok')")
	p.fits("redrive-failed", "")
}
