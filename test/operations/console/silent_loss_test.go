package console

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/test/internal/must"

	"github.com/chromedp/chromedp/kb"
)

// shovel sets a shovel within the virtual host /, with further keys and their values.
func (n *console) shovel(name string, pairs ...string) {
	n.t.Helper()
	value := map[string]any{"src-uri": "amqp://", "dest-uri": "amqp://"}
	for i := 0; i < len(pairs); i += 2 {
		value[pairs[i]] = pairs[i+1]
	}
	n.must(http.MethodPut, at("parameters", "shovel", "/", name), map[string]any{"value": value})
}

// enter tabs to the control with the name, and presses Enter.
func (p *page) enter(name string) {
	p.t.Helper()
	p.tabTo(name, func(f focused) bool { return f.Name == name })
	p.keys(kb.Enter)
}

// reviewImport selects a file with the given text on the page Definitions, and opens the question before its import.
func (p *page) reviewImport(content string) {
	p.t.Helper()
	file := filepath.Join(p.t.TempDir(), "file.json")
	must.OK(p.t, os.WriteFile(file, []byte(content), 0o600))
	p.upload("File", file)
	p.says("In this file")
	p.press("Upload broker definitions")
}

func TestShovel_BacklogIsKeptByAChangeAndCountedByADeletion(t *testing.T) {
	n := start(t)
	n.shovel("feed", "src-exchange", "amq.direct", "src-exchange-key", "a", "dest-exchange", "missing")
	n.Shows("/api/exchanges/%2F/amq.direct/bindings/source", `amqpd\.shovel\.`)
	publish := func(key string, count int) {
		for range count {
			n.must(http.MethodPost, "/exchanges/%2F/amq.direct/publish",
				map[string]any{"routing_key": key, "payload": "m", "payload_encoding": "string", "properties": map[string]any{}})
		}
	}
	publish("a", 25)
	p := n.asGuest()
	p.visit("links")
	p.press("Edit feed")
	p.says("are kept")
	p.fill("Source routing key", "b")
	p.press("Save shovel")
	p.says("Shovel updated")
	n.Shows("/api/exchanges/%2F/amq.direct/bindings/source", `"routing_key":"b"`)
	publish("b", 5)

	p.reload()
	p.says("Delete")
	p.enter("Delete feed")
	p.asks("The shovel “feed” has not yet moved 30 messages, which will be deleted with it.")
	p.fits("shovel-deletion", "")
	p.enter("Delete shovel")
	p.says("No links")
}

func TestShovel_ChangeAsksBeforeATemporaryQueueGoes(t *testing.T) {
	n := start(t)
	n.Ask("PUT", "/api/users/narrow", `{"password":"secret","tags":""}`) // who may declare no durable queue
	n.Ask("PUT", "/api/permissions/%2F/narrow", `{"configure":"^amq\\.gen","write":"^amq\\.gen","read":".*"}`)
	n.shovel("far", "src-uri", "amqp://narrow:secret@"+n.Addr, "src-exchange", "amq.direct", "dest-queue", "out")
	p := n.asGuest()
	p.visit("links")
	p.press("Edit far")
	p.fill("Source routing key", "b")
	p.press("Save shovel")
	p.asks("deletes its temporary queue with any messages that wait there")
	p.press("Change shovel")
	p.says("Shovel updated")
	n.Shows("/api/parameters/shovel/%2F/far", `"src-exchange-key":"b"`)
}

func TestLinks_ShowUnroutableMessagesAndWholeErrors(t *testing.T) {
	n := start(t)
	n.queue("in")
	n.put("in", 7, "%d")
	n.shovel("archive", "src-queue", "in", "dest-exchange", "amq.direct")
	n.shovel("locked-out", "src-queue", "other", "dest-uri", "amqp://guest:wrong@"+n.Addr, "dest-queue", "out")
	n.Shows("/api/links", `"forwarded":7`)
	p := n.asGuest()
	p.visit("links")
	p.firstRow("All links", `\s0\s+7 unroutable`)
	p.fits("links-unroutable", `"All links"`)
	p.until("the whole error", `(e => e?.textContent.includes('ACCESS_REFUSED') && e.scrollWidth <= e.clientWidth
		&& e.scrollHeight <= e.clientHeight + 1)(document.querySelector('.last-error'))`)

	p.expect("400")
	p.fold("Add a shovel")
	p.fill("Shovel name", "loop")
	p.fill("Source queue", "in")
	p.fill("Destination queue", "in")
	p.press("Add shovel")
	p.says("The source and the destination are the same queue")
}

func TestDefinitions_ShovelFollowsItsVirtualHost(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/vhosts/prod", nil)
	n.must(http.MethodPut, "/vhosts/staging", nil)
	p := n.asGuest()
	p.visit("links")
	p.fold("Add a shovel")
	p.fill("Virtual host", "prod")
	p.fill("Shovel name", "move")
	p.fill("Source queue", "in")
	p.fill("Destination queue", "out")
	p.press("Add shovel")
	p.says("amqp:///prod")
	var export json.RawMessage
	n.api(http.MethodGet, "/definitions/prod", nil, &export)

	p.expect("400")
	p.visit("definitions")
	p.reviewImport(string(export))
	p.says("Choose a virtual host")
	p.says("choose the virtual host to import it into")
	p.fits("import-vhost", "")
	p.eval(`(s => { s.value = 'staging'; return s.dispatchEvent(new Event('change')); })(
		document.querySelector('form[aria-label="Import definitions"] select'))`, new(bool))
	p.until("the advice to go", `!document.body.innerText.includes('Choose a virtual host')`)
	p.press("Upload broker definitions")
	p.asks("from the queue “in” in the virtual host “staging” of this cluster to the queue “out” in the virtual host “staging”")
	p.press("Upload broker definitions")
	n.Shows("/api/shovels/staging", `"src_uri":"amqp:///staging"`)
}

func TestDefinitions_NameLinksAndSkippedBindings(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.visit("definitions")
	p.reviewImport(strings.ReplaceAll(`{
		"parameters": [
			{"vhost": "/", "component": "shovel", "name": "drain",
				"value": {"src-uri": "amqp://guest:hush@ADDR", "src-queue": "orders", "dest-uri": "amqp://", "dest-queue": "copy"}},
			{"vhost": "/", "component": "federation-upstream", "name": "east", "value": {"uri": "amqp://guest:hush@ADDR/east"}}],
		"policies": [{"vhost": "/", "name": "f", "pattern": "^jobs$", "definition": {"federation-upstream": "east"}}],
		"queues": [{"vhost": "/", "name": "jobs"}],
		"bindings": [{"vhost": "/", "source": "absent", "destination": "jobs", "destination_type": "queue", "routing_key": "k"}]
	}`, "ADDR", n.Addr))
	p.asks("move messages from the queue “orders” in the virtual host “/” at " + n.Addr + " to the queue “copy” in the virtual host “/” of this cluster")
	p.asks("jobs will get messages by federation from the queue of the same name in the virtual host “east” at " + n.Addr)
	p.asks("skips the binding from “absent” to “jobs”, because the exchange “absent” does not exist")
	p.lacks("hush")
	p.fits("import-links", "")
	p.enter("Upload broker definitions")
	p.says("Definitions imported, except for 1 skipped binding")
}

func TestExchange_DeletionNamesWhatDependsOnIt(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/exchanges/%2F/spare", map[string]any{"type": "fanout"})
	n.must(http.MethodPut, "/exchanges/%2F/events", map[string]any{"type": "topic", "arguments": map[string]any{"alternate-exchange": "spare"}})
	n.queue("orders")
	n.queue("kept")
	n.must(http.MethodPut, "/policies/%2F/dlx", map[string]any{"pattern": "^orders$", "definition": map[string]any{"dead-letter-exchange": "spare"}})
	p := n.asGuest()
	p.visit("exchanges", "/", "spare")
	p.enter("Delete exchange")
	p.asks("“spare” is the dead-letter exchange of orders.")
	p.asks("“spare” is the alternate exchange of events.")
	p.press("Cancel")

	n.must(http.MethodPost, "/bindings/%2F/e/spare/q/kept", map[string]any{})
	p.says("Unbind")
	p.enter("Unbind spare")
	p.asks("The dead-letter exchange “spare” routes them to no other queue.")
	p.press("Cancel")
	p.press("Delete exchange")
	p.asks("The dead-letter exchange “spare” will not exist after this change.")
	p.asks("orders will drop messages that are rejected or expire")
	p.asks("The exchange events will drop messages that match no binding")
	p.asks("1 binding")
	p.fits("exchange-deletion", "")
	p.enter("Delete exchange")
	p.says("Exchange “spare” deleted")
}
