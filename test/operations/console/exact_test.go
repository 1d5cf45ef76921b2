package console

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp/kb"
	library "github.com/rabbitmq/amqp091-go"

	"amqpd/amqp"
	"amqpd/internal/cli/amqpdial"
	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
)

// wireMessage is a message as the broker holds it. Its two parts pass through no JSON form of headers.
type wireMessage struct {
	Header []byte `json:"content_header"`
	Body   []byte `json:"payload"`
}

func onTheWire(properties *amqp.PropertyList, body string) wireMessage {
	return wireMessage{amqp.AppendHeaderPayload(nil, uint64(len(body)), properties), []byte(body)}
}

// send publishes a message with exactly these properties, and waits for its confirm.
func (n *console) send(queue string, properties *amqp.PropertyList, body string) {
	n.t.Helper()
	c, err := amqpdial.Dial("amqp://guest:guest@"+n.Addr, library.Config{Dial: net.Dial}, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	confirm, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqpdial.Exact(properties, []byte(body)))
	if err != nil || !confirm.Wait() {
		n.t.Fatalf("%+v is not confirmed: %v", properties, err)
	}
}

// holds waits until a queue has as many messages as wanted, and compares their bytes.
func (n *console) holds(queue string, want ...wireMessage) {
	n.t.Helper()
	var page struct{ Messages []wireMessage }
	must.Eventually(n.t, fmt.Sprint(len(want), " messages in ", queue), func() bool {
		n.api(http.MethodGet, at("queues", "/", queue, "browse")+"?content_header=true&encoding=base64&limit=500&truncate=1000000", nil, &page)
		return len(page.Messages) == len(want)
	})
	for i, got := range page.Messages {
		if !reflect.DeepEqual(got, want[i]) {
			n.t.Errorf("message %d in %s:\n got %.600q\nwant %.600q", i, queue, got, want[i])
		}
	}
}

// republish waits for a download with a number of lines, and gives it to amqpd publish --json.
func (n *console) republish(file string, lines int, queue string) {
	n.t.Helper()
	var saved []byte
	must.Eventually(n.t, "the download", func() bool {
		saved, _ = os.ReadFile(file)
		return bytes.Count(saved, []byte("\n")) == lines
	})
	n.publishJSON(saved, queue)
}

func (n *console) publishJSON(saved []byte, queue string) {
	n.t.Helper()
	n.queue(queue)
	publish := amqpd.Command("publish", queue, "--json", "--data-dir", n.Data())
	publish.Stdin = bytes.NewReader(saved)
	if out, err := publish.CombinedOutput(); err != nil {
		n.t.Fatalf("amqpd publish --json: %v\n%s", err, out)
	}
}

// holdsValue waits until a field has a value.
func (p *page) holdsValue(value string) {
	p.t.Helper()
	p.until("a field with "+value, "[...document.querySelectorAll('input, textarea')].some(e => e.value === "+text(value)+")")
}

// randomMessages makes messages out of what JSON, JavaScript and form fields tend to change.
type randomMessages struct{ *rand.Rand }

func (r randomMessages) text() string {
	pieces := []string{
		"a", " ", "\r", "\n", "\r\n", "\t", "\x00", `"`, `\`, ",", ":", "{", "]", "<", "7", "1", "é", "😀", "\u2028", "\ufeff", "\ufffd",
		"$&", "__proto__", "amqpd-base64:", "null", "\xff",
	}
	var b strings.Builder
	for range r.IntN(5) {
		b.WriteString(pieces[r.IntN(len(pieces))])
	}
	return b.String()
}

func (r randomMessages) table(depth int) (table amqp.Table) {
	for range r.IntN(12 >> depth) {
		table = append(table, amqp.Field{Key: r.text(), Value: r.value(depth + 1)})
	}
	return table
}

func (r randomMessages) value(depth int) amqp.Value {
	n := r.Uint64() >> (r.IntN(2) * 60)
	values := []amqp.Value{
		amqp.Void(), amqp.Bool(n%2 == 0), amqp.Byte(int8(n)), amqp.UnsignedByte(uint8(n)), amqp.Short(int16(n)), amqp.UnsignedShort(uint16(n)),
		amqp.Int32(int32(n)), amqp.Uint32(uint32(n)), amqp.Long(int64(n)), amqp.Float(r.Float32()), amqp.Double(float64(n)),
		amqp.Double(math.Copysign(0, -1)), amqp.Decimal(uint8(n), uint32(n)), amqp.Timestamp(n), amqp.Binary([]byte(r.text())),
		amqp.LongStr(r.text()), amqp.LongStr(r.text()), amqp.ArrayOf(),
	}
	if depth < 3 {
		values = append(values, amqp.TableOf(r.table(depth)), amqp.ArrayOf(r.value(depth+1), r.value(depth+1)))
	}
	return values[r.IntN(len(values))]
}

func (r randomMessages) properties() *amqp.PropertyList {
	p := &amqp.PropertyList{Headers: r.table(0), DeliveryMode: byte(r.IntN(3)), Priority: byte(r.IntN(2) * 200), Timestamp: r.Uint64N(2) * r.Uint64()}
	for _, property := range []*string{&p.ContentType, &p.ContentEncoding, &p.CorrelationID, &p.ReplyTo, &p.MessageID, &p.Type, &p.AppID, &p.ClusterID} {
		if r.IntN(2) == 0 {
			*property = r.text()
		}
	}
	p.Present = uint16(r.Uint32()) &^ (amqp.FlagDeliveryMode | amqp.FlagExpiration | amqp.FlagUserID)
	return p
}

func TestExact_RandomMessagesSurviveACopyAndADownload(t *testing.T) {
	n := start(t)
	r := randomMessages{testseed.New()}
	n.queue("random")
	n.queue("copies")
	var sent []wireMessage
	for range 100 {
		properties, body := r.properties(), r.text()+r.text()+r.text()
		n.send("random", properties, body)
		sent = append(sent, onTheWire(properties, body))
	}
	n.holds("random", sent...)

	p := n.asGuest()
	dir := t.TempDir()
	p.downloadsTo(dir)
	p.visit("messages", "/", "random")
	p.says("All 100 in the queue")
	p.press("Download")
	n.republish(filepath.Join(dir, "random.jsonl"), len(sent), "downloaded")
	n.holds("downloaded", sent...)

	peeked, err := amqpd.Command("queue", "peek", "random", "--all", "--json", "--data-dir", n.Data()).Output()
	if err != nil {
		t.Fatal(err)
	}
	n.publishJSON(peeked, "peeked")
	n.holds("peeked", sent...)

	consumed, err := amqpd.Command("consume", "peeked", "--count", "100", "--json", "--data-dir", n.Data()).Output()
	if err != nil {
		t.Fatal(err)
	}
	n.publishJSON(consumed, "consumed")
	n.holds("consumed", sent...)

	const copies = 20
	for i := range copies {
		row := fmt.Sprintf(".found-list li:nth-child(%d) .m-row", i+1)
		p.clickOn(row)
		p.until("the row to open", "document.querySelector("+text(row+"[aria-expanded=true]")+")")
		p.clickOn(".found-one .row .btn.small:not(.danger, .quiet)") // Edit a copy; finding it by name is slow in a long list
		p.says("Publish a corrected copy")                           // until then, only the search has a field of the next name
		p.fill("Routing key", "copies")
		p.press("Publish message")
		p.says("Message published")
		p.keys(kb.Escape)
		p.closesDialog()
	}
	n.holds("copies", sent[:copies]...)
}

func TestExact_AnEditChangesNothingElse(t *testing.T) {
	n := start(t)
	n.queue("hl7")
	properties := &amqp.PropertyList{DeliveryMode: 2, Present: amqp.FlagPriority, UserID: "guest", Headers: amqp.Table{
		{Key: " digest ", Value: amqp.Binary([]byte("\xde\xad\xbe\xef\x00\xff"))}, {Key: "nothing", Value: amqp.Void()},
		{Key: "ratio", Value: amqp.Double(2)}, {Key: "id", Value: amqp.Long(1)},
	}}
	n.send("hl7", properties, "MSH|typo\r\nPID|1\rOBX|2\r\n")
	original := onTheWire(properties, "MSH|typo\r\nPID|1\rOBX|2\r\n")
	n.must(http.MethodPut, "/users/other", map[string]any{"password": "pw", "tags": "management"})
	n.must(http.MethodPut, "/permissions/%2F/other", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	p := n.loggedIn("other", "pw")
	p.visit("messages", "/", "hl7")
	p.press("Edit a copy")
	p.says("The user_id is “guest”")
	p.fits("exact-copy", "")
	p.fill("Value 4", "1234567890123456789")
	p.tabTo("the way on", func(f focused) bool { return f.Name == "Use my name" })
	p.keys(kb.Enter)
	p.hasFocus("Payload")
	p.eval("(e => (e.focus(), e.setSelectionRange(4, 8), true))(document.querySelector('dialog textarea'))", new(bool))
	p.run(command(input.InsertText, input.InsertTextParams{Text: "one\ntwo"}))
	p.tabTo("the button", func(f focused) bool { return f.Name == "Publish message" })
	p.keys(kb.Enter)
	p.says("Message published")
	properties.UserID, properties.Headers = "other", properties.Headers.With("id", amqp.Long(1234567890123456789))
	n.holds("hl7", original, onTheWire(properties, "MSH|one\r\ntwo\r\nPID|1\rOBX|2\r\n"))
}

func TestExact_ADroppedDuplicateIsNotCalledPublished(t *testing.T) {
	nodes := cluster(t, 2)
	n := nodes[0]
	nodes[1].must(http.MethodPut, "/queues/%2F/once", map[string]any{"durable": true, "node": nodes[1].name(), "arguments": map[string]any{
		"x-message-deduplication": true, "x-deduplication-header": "message_id",
	}})
	n.must(http.MethodPut, "/queues/%2F/graveyard", map[string]any{"durable": true})
	death := amqp.Table{
		{Key: "queue", Value: amqp.LongStr("once")}, {Key: "reason", Value: amqp.LongStr("rejected")},
		{Key: "exchange", Value: amqp.LongStr("")}, {Key: "routing-keys", Value: amqp.ArrayOf(amqp.LongStr("once"))},
	}
	n.send("once", &amqp.PropertyList{MessageID: "m1"}, "first")
	n.send("graveyard", &amqp.PropertyList{MessageID: "m1", Headers: amqp.Table{{Key: "x-death", Value: amqp.ArrayOf(amqp.TableOf(death))}}}, "dead")
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	p.press("Edit a copy")
	p.press("Publish message")
	p.says("Message dropped as a duplicate")
	p.lacks("Message published")
	p.fits("duplicate", "")
	p.fill("Value 1", "m2")
	p.press("Publish message")
	p.says("Message published")
	n.holds("once", onTheWire(&amqp.PropertyList{MessageID: "m1"}, "first"), onTheWire(&amqp.PropertyList{MessageID: "m2"}, "dead"))

	// Without the name of a queue, the node that the page talks to has only the confirm to go by.
	p.visit("exchanges", "/", "amq.default")
	p.fold("Publish message")
	p.fill("Routing key", "once")
	p.press("Publish message")
	p.says("unless it is a duplicate")
	p.resize(390, 1400)
	p.eval("(scrollTo(0, document.body.scrollHeight), true)", new(bool))
	p.fits("maybe-duplicate", "")

	p.expect("status of 404")
	p.expect("status of 503") // until the node counts as down
	nodes[1].Kill()
	p.visit("messages", "/", "once")
	p.says("The queue is unavailable, so its messages cannot be counted")
	p.lacks("0 messages")
	p.fits("messages-down", "")
}

func TestExact_DraftsAndRemovedMessagesOutliveTheirTab(t *testing.T) {
	n := start(t)
	n.queue("only")
	long := strings.Repeat("x", 60_000) // more than the page shows
	n.send("only", &amqp.PropertyList{DeliveryMode: 2}, long)
	p := n.asGuest()
	dir := t.TempDir()
	p.downloadsTo(dir)
	p.visit("queues", "/", "only")
	p.press("Publish and get")
	p.press("+ Custom")
	p.fill("Key 1", "id")
	p.fill("Type 1", "Number")
	p.fill("Value 1", "1234567890123456789")
	p.fill("Payload", "a draft")
	p.fill("Ack mode", "ack_requeue_false")
	p.press("Get messages")
	p.says("1 message removed from the queue")
	p.press("Get messages")
	p.says("No message was ready")

	p.press("Bindings")
	p.says("Add binding to this queue")
	p.press("Publish and get")
	p.says("1 message removed from the queue")
	p.fits("removed", "")
	p.press("Discard removed messages")
	p.says("this page’s copy of 1 message")
	p.fits("removed-discard", "")
	p.press("Cancel")
	p.press("Download removed messages")
	n.republish(filepath.Join(dir, "only.jsonl"), 1, "rescued")
	n.holds("rescued", onTheWire(&amqp.PropertyList{DeliveryMode: 2}, long))
	p.press("Publish message")
	n.holds("only", onTheWire(&amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{{Key: "id", Value: amqp.Long(1234567890123456789)}}}, "a draft"))
}
