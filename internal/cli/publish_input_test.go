package cli_test

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// publish runs amqpd publish with an input, and returns its standard error.
func (n *testNode) publish(input string, args ...string) string {
	n.t.Helper()
	r := n.run(input, append([]string{"publish"}, args...)...)
	if r.code != 0 {
		n.t.Fatal(r.errOut)
	}
	return r.errOut
}

func TestPublish_ObeysAByteOrderMark(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	long := strings.Repeat("ü", 700_000)
	for _, e := range []encoding.Encoding{unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM)} {
		lines, _ := e.NewEncoder().String("one\r\n😀\r\n" + long + "\r\n")
		objects, _ := e.NewEncoder().String(`{"payload":"` + long + `"}` + "\r\n" + `{"payload":"😀"}`)
		n.publish(lines, "q")
		n.publish(objects, "q", "--json")
		n.publish(lines, "q", "--file", "-")
		n.expectBodies("q", "one", "😀", long, long, "😀", lines)
	}
	n.publish("\xff\xfea\x00b", "q")
	n.expectBodies("q", "a\ufffd")
	n.publish("\xff\n", "q")
	n.expectBodies("q", "\xff")
}

func TestPublish_RefusesInputWithOnlyCRBetweenItsLines(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	contains(t, n.run("one\rtwo\r", "publish", "q").errOut, "only CR between its lines")
	n.publish("MSH\rPID\n", "q")
	n.expectBodies("q", "MSH\rPID")
}

func TestPublish_ReadsTheMessagesOfTheHTTPAPI(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	n.queueWith("copy", nil, "")
	n.queueWith("log", object{"x-queue-type": "stream"}, "streamed\n")
	n.ok("publish", "q", "\xff", "--type", "t", "--header", `a:=[{"table":{"int32":5}}]`)
	n.api(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", object{"routing_key": "q", "properties": object{}, "payload": "bare", "payload_encoding": "string"}, nil)
	peeked := n.ok("queue", "peek", "q", "--json").out
	n.publish(peeked+"[]"+n.ok("queue", "peek", "log", "--json").out, "copy", "--json")
	got := n.takeAll("copy")
	if len(got) != 3 || string(got[0].Body) != "\xff" || got[0].Type != "t" || !reflect.DeepEqual(got[0].Headers["a"], []any{amqp.Table{"int32": int64(5)}}) {
		t.Errorf("got %+v from %s", got, peeked)
	}
	n.publish(`{"payload_bytes":1,"message_count":0,"properties":[],"payload":"x","payload_encoding":"string"}`, "copy", "--json")
	n.expectBodies("copy", "x")
	for input, want := range map[string]string{
		`{"payload_bytes":9,"payload":"cut"}`: "may be truncated",
		`{"priority":9,"payload":"x"}`:        "unknown field",
		`[{"payload":"x"}`:                    "cannot read message 2",
		`[{"payload":"x"},`:                   "cannot read message 2",
	} {
		contains(t, n.run(input, "publish", "copy", "--json").errOut, want)
	}
}

func TestPublish_RoutesOnlyByTheCommandLine(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	n.queueWith("audit", nil, "")
	saved := `{"payload":"x","properties":{"headers":{"CC":["audit"],"BCC":["audit"]}}}`
	contains(t, n.publish(saved, "q", "--json"), "CC or BCC was removed from 1 message")
	n.expectBodies("audit")
	n.publish(saved, "q", "--json", "--header", `CC:=["audit"]`)
	n.expectBodies("audit", "x")
	n.expectBodies("q", "x", "x")
}

func TestPublish_SaysThatDuplicatesWereDropped(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{"x-message-deduplication": true}, "")
	if said := n.publish("x", "q", "--header", "x-deduplication-header=a"); strings.Contains(said, "duplicate") {
		t.Error(said)
	}
	contains(t, n.publish("x\ny", "q", "--header", "x-deduplication-header=a"), "has dropped 2 duplicates")
	contains(t, n.publish("x", "q", "--header", "x-deduplication-header=a", "--url", "amqp://guest:guest@"+n.Addr("amqp")), "may have been dropped")
}

func TestPublish_NamesTheHeaderWhoseTypeDiffers(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	n.ok("exchange", "bind", "amq.headers", "q", "--arg", "version=2")
	publish := []string{"publish", "--exchange", "amq.headers", "", "x", "--header"}
	n.fails(`the header version is the text "2", but the binding of "q" has the number 2`, append(publish, "version=2")...)
	n.fails("matches the headers", append(publish, "version:=3")...)
	n.fails("compares the types", append(publish, "version=2", "--url", "amqp://guest:guest@"+n.Addr("amqp"))...)
	n.ok("exchange", "bind", "amq.headers", "q", "--arg", "version:=3")
	n.ok(append(publish, "version:=3")...)
}
