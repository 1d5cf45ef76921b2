package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"amqpd/test/internal/must"
)

// threeCauses fills the queue "graveyard" with 4 messages that were rejected in "work", 3 that were rejected in "mail", and 2 that
// expired in "mail". The messages from "mail" have the header tenant.
func (n *console) threeCauses() {
	n.t.Helper()
	n.deadLetters(4)
	n.must(http.MethodPut, "/queues/%2F/mail", map[string]any{"durable": true, "arguments": map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "graveyard"}})
	for i := range 5 {
		properties := map[string]any{"headers": map[string]any{"tenant": fmt.Sprint("t", i%2), "route": map[string]any{"hop": 1}}}
		if i < 2 {
			properties["expiration"] = "0"
		}
		n.must(http.MethodPost, "/exchanges/%2F/amq.default/publish", map[string]any{"routing_key": "mail", "payload": fmt.Sprint("mail ", i), "payload_encoding": "string", "properties": properties})
	}
	must.Eventually(n.t, "two messages to expire", func() bool { return n.ready("graveyard") == 6 })
	n.must(http.MethodPost, "/queues/%2F/mail/get", map[string]any{"count": 3, "ackmode": "reject_requeue_false", "encoding": "auto"})
	must.Eventually(n.t, "the dead letters", func() bool { return n.ready("graveyard") == 9 })
}

// A click on a count selects one cause, the address keeps the choice, and a redrive takes exactly that cause.
func TestCounts_RedriveOneCause(t *testing.T) {
	n := start(t)
	n.threeCauses()
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	p.fill("Count by header", "tenant")
	p.says("without this header")
	p.fits("counts", "")
	isCause := func(f focused) bool { return f.Name == "3 Rejected by a consumer in mail" }
	p.tabTo("a cause", isCause, chromedp.ModifierShift)
	p.keys(kb.Enter)
	p.says("All 3 matching")
	if f := p.focus(); !isCause(f) {
		t.Errorf("the focus has moved to %q", f.Name)
	}
	p.reload()
	p.says("All 3 matching")
	p.fits("one-cause", "")
	p.press("Redrive")
	p.says("3 to “mail”")
	p.press("Start redrive")
	p.says("No message matches")
	p.press("Clear")
	p.says("All 6 in the queue")
	must.Eventually(t, "one cause to be back", func() bool { return n.ready("mail") == 3 && n.ready("work") == 0 })
}

func TestCounts_DownloadCorrectAndDelete(t *testing.T) {
	n := start(t)
	n.threeCauses()
	p := n.asGuest()
	dir := t.TempDir()
	p.downloadsTo(dir)
	p.visit("messages", "/", "graveyard")
	p.press("More conditions")
	p.fill("Selector", "tenant = 't0'")
	p.says("All 3 matching")
	p.press("Download")
	var saved []byte
	must.Eventually(t, "the download", func() bool {
		saved, _ = os.ReadFile(filepath.Join(dir, "graveyard.jsonl"))
		return strings.Count(string(saved), "\n") == 3
	})
	n.queue("saved")
	publish := amqpd.Command("publish", "saved", "--json", "--data-dir", n.Data())
	publish.Stdin = strings.NewReader(string(saved))
	if out, err := publish.CombinedOutput(); err != nil {
		t.Fatalf("publishing the download: %v\n%s", err, out)
	}
	must.Eventually(t, "the saved messages", func() bool { return n.ready("saved") == 3 })

	p.press("Edit a copy")
	p.holdsValue(`{"table":{"hop":1}}`)
	p.fits("copy", "")
	p.fill("Payload", "corrected")
	p.press("Publish message")
	p.says("Message published")
	p.press("Close dialog")

	p.press("Delete all matches")
	p.press("Delete 3 messages")
	p.transfer("3 messages deleted")
	p.press("Clear")
	p.says("6 of 6 messages shown")
	p.clickOn(".m-tick input")
	p.says("1 checked")
	p.press("Redrive")
	p.says("1 to “work”")
	p.press("Start redrive")
	p.says("All 5 in the queue")
	p.visit("messages", "/", "mail")
	p.says("corrected")
	p.says(`{"hop":1}`)
}

// The focus selects a row, so Tab must reach the buttons of a message without passing the rows below it.
func TestMessages_TabKeepsTheSelectedMessage(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.put("orders", 5, "order %d")
	p := n.asGuest()
	p.visit("messages", "/", "orders")
	p.says("order 4")
	p.tabTo("the first row", func(f focused) bool { return strings.HasPrefix(f.Name, "order 0") })
	p.keys(kb.ArrowDown)
	const isSecond = "document.querySelector('.found-one').innerText.includes('order 1')"
	p.until("the second message", isSecond)
	p.tabTo("its button", func(f focused) bool { return f.Name == "Delete" })
	p.until("the second message to stay", isSecond)
}

func TestCounts_DeletionSparesMatchesThatArriveAfterTheCount(t *testing.T) {
	n := start(t)
	n.threeCauses()
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	p.press("More conditions")
	p.fill("Selector", "tenant IS NULL")
	p.says("All 4 matching")
	p.press("Delete all matches")
	p.says("Delete 4 messages")
	n.must(http.MethodDelete, "/queues/%2F/graveyard/contents", nil)
	n.put("graveyard", 2, "new %d")
	p.press("Delete 4 messages")
	p.transfer("0 messages deleted")
	must.Eventually(t, "the new messages to be ready", func() bool { return n.ready("graveyard") == 2 })
}

func TestCounts_HeaderWithAnEqualsSign(t *testing.T) {
	n := start(t)
	n.queue("q")
	for _, headers := range []map[string]any{{"a=b": "c"}, {"a=b": "c"}, {"a": "b=c"}} {
		n.must(http.MethodPost, "/exchanges/%2F/amq.default/publish", map[string]any{
			"routing_key": "q", "payload": "x", "payload_encoding": "string", "properties": map[string]any{"headers": headers},
		})
	}
	p := n.asGuest()
	p.visit("messages", "/", "q")
	p.fill("Count by header", "a=b")
	p.press("2 c")
	p.says("All 2 matching")
	p.says(`whose header "a=b" is “c”`)
}

// The expiry in a delay queue is the newest event, but not the cause.
func TestCounts_RowsNameTheSameCause(t *testing.T) {
	n := start(t)
	n.queue("graveyard")
	n.must(http.MethodPut, "/queues/%2F/wait", map[string]any{
		"arguments": map[string]any{"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "graveyard"},
	})
	n.must(http.MethodPut, "/queues/%2F/work", map[string]any{"arguments": map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "wait"}})
	n.put("work", 1, "job %d")
	n.must(http.MethodPost, "/queues/%2F/work/get", map[string]any{"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"})
	must.Eventually(t, "the dead letter", func() bool { return n.ready("graveyard") == 1 })
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	for _, place := range []string{".count-row", ".m-row"} {
		p.until("the cause in "+place, "document.querySelector("+text(place)+")?.textContent.includes('Rejected by a consumer in work')")
	}
}
