package cli_test

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

// watching runs amqpd consume --exchange, and calls publish once the command's queue is bound.
func (n *testNode) watching(exchange string, publish func(), args ...string) result {
	n.t.Helper()
	done := make(chan result, 1)
	go func() { done <- n.run("", append([]string{"consume", "--exchange", exchange}, args...)...) }()
	for len(done) == 0 && !strings.Contains(n.ok("exchange", "show", exchange).out, "amq.gen-") {
		time.Sleep(10 * time.Millisecond)
	}
	publish()
	return <-done
}

func TestConsume_WatchesAnExchangeAndTakesNothing(t *testing.T) {
	n := startNode(t)
	for _, line := range []string{
		"exchange declare events --type topic", "exchange declare jobs", "queue declare all", "queue declare dead",
		"exchange bind events all #", "exchange bind jobs all one", "exchange bind amq.fanout dead",
		"policy set dlx .* dead-letter-exchange=amq.fanout overflow=reject-publish --apply-to queues --yes",
	} {
		n.ok(strings.Fields(line)...)
	}
	r := n.watching("events", func() {
		var queues []struct {
			Name      string
			Arguments object
		}
		n.api(http.MethodGet, "/api/queues", nil, &queues)
		for _, q := range queues {
			if strings.HasPrefix(q.Name, "amq.gen-") && (q.Arguments["x-overflow"] != "drop-head" || q.Arguments["x-dead-letter-exchange"] != "") {
				t.Errorf("the policy can make the temporary queue refuse or dead-letter: %v", q.Arguments)
			}
		}
		n.ok("publish", "--exchange", "events", "user.new", "a")
		n.ok("publish", "--exchange", "events", "order.paid", "b")
	}, "order.*", "--count", "1")
	if r.code != 0 || r.out != "b\n" {
		t.Errorf("got %+v", r)
	}
	contains(t, n.watching("jobs", func() { n.ok("publish", "--exchange", "jobs", "one", "c") }, "--count", "1").out, "c")
	n.expectBodies("all", "a", "b", "c")
}

func TestConsume_AsksBeforeAWatchTakesMessagesAway(t *testing.T) {
	n := startNode(t)
	for _, line := range []string{
		"exchange declare hashed --type x-consistent-hash", "exchange declare brief --type fanout --auto-delete",
		"exchange declare guarded --type topic", "policy set ae ^guarded alternate-exchange=amq.fanout --apply-to exchanges --yes",
		"queue declare q", "exchange bind guarded q order.*",
	} {
		n.ok(strings.Fields(line)...)
	}
	n.fails("only one queue", "consume", "--exchange", "hashed", "--yes")
	n.fails("auto-delete", "consume", "--exchange", "brief")
	n.fails("will not reach the alternate exchange", "consume", "--exchange", "guarded")
	n.ok("consume", "--exchange", "guarded", "order.*", "--timeout", "10ms")
	n.fails(`did you mean "guarded"?`, "consume", "--exchange", "garded")
	n.fails("give a KEY", "consume", "--exchange", "amq.direct")
	n.fails("QUEUE is missing", "consume")
}

func TestQueuePeek_SavesWhatConsumeWouldPrint(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q")
	typed := `{"properties":{"headers":{"a":{"int8":-1},"b":{"uint32":4000000000},"c":{"float32":1.5},"d":{"timestamp":1700000000},"e":{"bytes":"AP8="},` +
		`"f":{"table":{"g":[1,{"decimal":[314,2]},null,true]}},"kind":"x"},"delivery_mode":1,"correlation_id":"amqpd-base64:/w==","timestamp":5},"payload":"/w==","payload_encoding":"base64"}` + "\n"
	n.run(strings.Repeat(typed+`{"payload":"plain"}`+"\n", 600), "publish", "q", "--json")
	saved := n.ok("queue", "peek", "q", "--all", "--json")
	contains(t, saved.errOut, "Saved 1,200 messages")
	if matches := n.ok("queue", "peek", "q", "--all", "--json", "--header", "kind=x").out; strings.Count(matches, "\n") != 600 {
		t.Errorf("%d messages match", strings.Count(matches, "\n"))
	}
	contains(t, n.ok("queue", "peek", "q", "--contains", "nothing").errOut, "No message")
	if consumed := n.ok("consume", "q", "--json", "--count", "1200").out; saved.out != consumed {
		t.Errorf("peek has saved\n%.600s\nand consume\n%.600s", saved.out, consumed)
	}
}

func TestQueuePeek_BeginsAtAnOffset(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "s", "--type", "stream")
	n.ok("queue", "declare", "q")
	n.run("zero\none\ntwo\n", "publish", "s")
	for offset, want := range map[string]int{"first": 3, "1": 2, "1h": 3, "2999-01-01T00:00:00Z": 0, "9": 0} {
		if got := strings.Count(n.ok("queue", "peek", "s", "--all", "--json", "--offset", offset).out, "\n"); got != want {
			t.Errorf("--offset %s gives %d messages, want %d", offset, got, want)
		}
	}
	n.fails("--offset must be", "queue", "peek", "s", "--offset", "soon")
	n.fails("--offset is for streams", "queue", "peek", "q", "--offset", "1")
}

// A client may publish with a routing key that is not UTF-8, which JSON cannot carry as text.
func TestPeek_SavesABinaryRoutingKey(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q")
	n.api(http.MethodPost, "/api/bindings/%2F/e/amq.fanout/q/q", object{}, nil)
	const key = `"routing_key":"amqpd-base64:/w=="`
	n.run(`{`+key+`,"payload":"m"}`, "publish", "--exchange", "amq.fanout", "--json")
	contains(t, n.ok("queue", "peek", "q", "--all", "--json").out, key)
}
