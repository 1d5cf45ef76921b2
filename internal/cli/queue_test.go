package cli_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/nodeclient"
)

// fill publishes messages to a queue through the HTTP API.
func (n *testNode) fill(queue string, bodies ...string) {
	n.t.Helper()
	for _, body := range bodies {
		message := object{"routing_key": queue, "payload": body, "payload_encoding": "string", "properties": object{"headers": object{"body": body}}}
		n.api(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", message, nil)
	}
}

// holds checks the bodies that are in a queue.
func (n *testNode) holds(queue string, want ...string) {
	n.t.Helper()
	var page struct{ Messages []struct{ Payload string } }
	n.api(http.MethodGet, nodeclient.Path("queues", "/", queue, "browse"), nil, &page)
	var got []string
	for _, m := range page.Messages {
		got = append(got, m.Payload)
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		n.t.Errorf("%q holds %q, want %q", queue, got, want)
	}
}

// guestChannel opens a channel that lasts until the end of the test.
func (n *testNode) guestChannel() *amqp.Channel {
	n.t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + n.Addr("amqp"))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		n.t.Fatal(err)
	}
	return ch
}

// takeOne gets a message of a queue without acknowledging it.
func (n *testNode) takeOne(queue string) amqp.Delivery {
	n.t.Helper()
	delivery, found, err := n.guestChannel().Get(queue, false)
	if err != nil || !found {
		n.t.Fatalf("no message in %q: %v", queue, err)
	}
	return delivery
}

func TestQueue_OddNamesWorkForARestrictedUser(t *testing.T) {
	local := startNode(t)
	user := local.as("policymaker")
	user.ok("queue", "declare", "other")
	for _, name := range []string{"a/b", "a b", "100%2F", ".", "..", "注文", "-x", "a?b#c", "a\x1b[2J\u009b"} {
		var printed string
		run := func(args ...string) string {
			t.Helper()
			r := user.ok(args...)
			printed += r.out + r.errOut
			return r.out
		}
		run("queue", "declare", "--", name)
		run("exchange", "declare", "--", name)
		run("exchange", "bind", "--", name, name, name)
		run("policy", "set", "--", name, ".", "max-length=9")
		local.fill(name, name)
		contains(t, run("queue", "show", "--", name), "1 ready", "max-length 9 policy", "BOUND TO")
		contains(t, run("exchange", "show", "--", name), "Bindings 1")
		run("queue", "list")
		run("policy", "list")
		run("status")
		run("queue", "peek", "--full", "--", name)
		run("queue", "move", "--", name, "other")
		local.holds("other", name)
		run("queue", "purge", "other", "--yes")
		run("exchange", "unbind", "--yes", "--", name, name, name)
		run("exchange", "delete", "--", name)
		run("policy", "delete", "--", name)
		run("queue", "delete", "--", name)
		user.fails("there is no queue", "queue", "show", "--", name)
		if strings.ContainsAny(printed, "\x1b\u009b") {
			t.Errorf("control characters in %q", printed)
		}
	}
	user.fails("cannot be empty", "queue", "delete", "")
}

func TestQueue_LossNeedsConsent(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.ok("queue", "declare", "brief", "--arg", "x-message-ttl=5000")
	n.fill("orders", "a", "b")
	for warning, line := range map[string]string{
		`"orders" has 2 messages, which will be deleted`: "queue purge orders",
		"2 messages, which will be deleted":              "queue delete orders",
		"not consumed within 5s":                         "queue move orders brief",
		"Warning: orders":                                "policy set cap ^orders max-length=1",
	} {
		args := strings.Fields(line)
		contains(t, n.fails("--yes", args...).errOut, warning)
		if r := n.run("y\n", args...); r.code == 0 {
			t.Errorf("%s takes its answer from a pipe", line)
		}
		contains(t, n.ok(append(args, "--dry-run", "--yes")...).out, warning)
		if out := n.ok(append(args, "--dry-run", "--json")...).out; !json.Valid([]byte(out)) {
			t.Errorf("%s --dry-run --json prints %q", line, out)
		}
		n.holds("orders", "a", "b")
	}
	n.fails(`there is no queue "oders" in the virtual host /; did you mean "orders"?`, "queue", "delete", "oders", "--yes")
	n.ok("queue", "purge", "orders", "--yes")
	n.holds("orders")
}

func TestQueueDeclare_ChecksArguments(t *testing.T) {
	n := startNode(t)
	line := strings.Fields("queue declare q --type quorum --arg x-max-length=5 --arg x-dead-letter-exchange=123")
	contains(t, n.ok(append(line, "--json")...).out, `"x-max-length": 5`, `"x-dead-letter-exchange": "123"`, `"type": "quorum"`, `"durable": true`)
	contains(t, n.ok(line...).out, "exists already")
	n.fails("exists with other settings", "queue", "declare", "q", "--type", "classic")
	n.fails("did you mean x-max-length?", "queue", "declare", "r", "--arg", "max-length=5")
	n.fails("choose among drop-head, reject-publish", "queue", "declare", "r", "--arg", "x-overflow=reject")
	contains(t, n.ok("queue", "declare", "lossy", "--arg", "x-dead-letter-exchange=q").errOut, `There is no exchange "q"`)
	n.fails("KEY=VALUE", "queue", "declare", "r", "--arg", "x-max-length")
	n.fails(`did you mean "quorum"?`, "queue", "declare", "r", "--type", "qorum")
	n.fails("did you mean declare?", "queue", "create", "r")
}

func TestQueueShow_NamesTheSourceOfEachSetting(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q", "--arg", "x-max-length=1000", "--arg", "x-dead-letter-exchange=own")
	n.ok("policy", "set", "p", "^q", "max-length=2000", "dead-letter-exchange=shared", "message-ttl=90000")
	n.ok("policy", "set", "cap", "^q", "max-length=500", "--operator")
	contains(t, n.as("management").ok("queue", "show", "q").out,
		"max-length 500 operator policy cap; overrides 1000 from argument and 2000 from policy p",
		"dead-letter-exchange own argument; overrides shared from policy p", "message-ttl 90,000 ms (1m 30s) policy p")
}

func TestQueueShow_HasWaitsAndKeys(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q", "--arg", "x-fair-by=body", "--arg", "x-max-delivery-rate=100/s")
	n.fill("q", "acme", "acme", "acme", "other")
	if out := n.ok("queue", "show", "q").out; strings.Contains(out, "Time to") {
		t.Errorf("a queue that has delivered nothing shows waiting times:\n%s", out)
	}
	n.ok("consume", "q", "--count", "1")
	contains(t, n.ok("queue", "show", "q").out,
		"Time to delivery median", "Time to ack median", "Fair keys 2, by body", "max-delivery-rate 100/s argument", `"acme" 2 0`, `"other" 1 0`)
}

func TestQueueShow_NamesItsClients(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q", "--arg", "x-single-active-consumer=true")
	for _, name := range []string{"render-1", "render-2"} {
		conn, err := amqp.DialConfig("amqp://guest:guest@"+n.Addr("amqp"), amqp.Config{Properties: amqp.Table{"connection_name": name}})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err == nil {
			_, err = ch.Consume("q", "tag", false, false, false, false, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	contains(t, n.ok("queue", "show", "q").out, "tag render-1 guest", "0/s no limit 0 single active", "tag render-2 guest", "0/s no limit 0 waiting")
}

func TestQueueList_NamesTheVirtualHostsWithQueues(t *testing.T) {
	n := startNode(t)
	contains(t, n.ok("queue", "list").errOut, "Create one with")
	n.api("PUT", "/api/vhosts/shop", object{}, nil)
	n.ok("queue", "declare", "q", "--vhost", "shop")
	contains(t, n.ok("queue", "list").errOut, "These virtual hosts have queues: shop.")
	contains(t, n.as("management").ok("queue", "list").errOut, "Create one with")
}

func TestQueuePeek_TakesNothing(t *testing.T) {
	n := startNode(t)
	long := "x" + strings.Repeat("é", 500)
	for _, kind := range []string{"classic", "stream"} {
		n.ok("queue", "declare", kind, "--type", kind)
		n.fill(kind, "one\r\n", long, "three")
		contains(t, n.ok("queue", "peek", kind).out, `one\u000d\n`, "xéé", "é…", "three")
		contains(t, n.ok("queue", "peek", kind, "--json").out, `"payload": "`+long+`"`)
		contains(t, n.ok("queue", "peek", kind, "--count", "2").errOut, "more than 2 messages")
	}
	n.holds("classic", "one\r\n", long, "three")
}

func TestQueueMove_FailsIfMessagesStay(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "from")
	n.ok("queue", "declare", "to")
	n.ok("queue", "declare", "full", "--arg", "x-max-length=1", "--arg", "x-overflow=reject-publish")
	n.fill("from", "a", "b", "c", "d", "e", "f")
	n.fails("cannot be empty", "queue", "move", "from", "to", "--contains", "")
	n.fails("at least 1", "queue", "move", "from", "to", "--count", "0")
	n.fails("could not be moved", "queue", "redrive", "from")
	n.ok("queue", "move", "from", "to", "--header", "body=c")
	n.ok("queue", "move", "from", "to", "--count", "1")
	n.fails("the destination is full", "queue", "move", "from", "full")
	n.takeOne("from")
	n.fails(`1 message stayed in "from"`, "queue", "move", "from", "to")
	n.holds("to", "c", "a", "e", "f")
	n.holds("full", "b")
	n.holds("from", "d")
}

// A move neither asks about a length limit nor pushes a message out.
func TestQueueMove_EndsAtAFullDestination(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "from")
	n.ok("queue", "declare", "to", "--arg", "x-max-length=2")
	n.fill("from", "a", "b", "c")
	n.fill("to", "old")
	contains(t, n.ok("queue", "move", "from", "to", "--dry-run").out, "holds at most 2 messages")
	n.fails("the destination is full", "queue", "move", "from", "to")
	n.holds("to", "old", "a")
	n.holds("from", "b", "c")
}

func TestQueue_CommandsSeeDelayedMessages(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "from", "--arg", "x-delayed-delivery=true")
	n.ok("queue", "declare", "to")
	for _, body := range []string{"a", "b"} {
		properties := object{"headers": object{"x-delay": 3_600_000}}
		message := object{"routing_key": "from", "payload": body, "payload_encoding": "string", "properties": properties}
		n.api(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", message, nil)
	}
	n.eventually("WAITING", "queue", "list")
	contains(t, n.ok("queue", "count", "from").out, "2 of 2 messages")
	n.ok("queue", "discard", "from", "--contains", "a", "--yes")
	n.ok("queue", "move", "from", "to")
	n.holds("from")
	n.holds("to", "b")
	contains(t, n.ok("queue", "peek", "to").out, "delayed")
}

func TestQueueMove_FollowsTheTransferOfAKilledCommand(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "from")
	n.ok("queue", "declare", "to", "--arg", "x-max-length=1", "--arg", "x-overflow=reject-publish")
	n.fill("from", "a", "b", "c")
	var transfer struct{ ID, State string }
	n.api(http.MethodPost, "/api/queues/%2F/from/transfers", object{"action": "move", "destination": object{"queue": "to"}, "limit": 2, "filter": object{"header": []string{"body"}}}, &transfer)
	n.await(func() (bool, any) {
		n.api(http.MethodGet, "/api/transfers/"+transfer.ID, nil, &transfer)
		return transfer.State == "paused", transfer
	})
	n.ok("queue", "purge", "to", "--yes")
	contains(t, n.ok("queue", "move", "from", "to", "--count", "2", "--header", "body").errOut, "under way already")
	n.holds("to", "b")
	n.holds("from", "c")
}

func TestQueueRedrive_ReturnsDeadLetters(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "dead")
	n.ok("queue", "declare", "work", "--arg", "x-dead-letter-exchange=", "--arg", "x-dead-letter-routing-key=dead")
	n.fill("work", "a")
	if err := n.takeOne("work").Reject(false); err != nil {
		t.Fatal(err)
	}
	n.eventually("ready", "queue", "peek", "dead")
	n.ok("queue", "redrive", "dead")
	n.holds("work", "a")
	n.holds("dead")
}

// The message expires in a work queue whose consumer has left, and then in the first dead-letter queue.
func TestQueueRedrive_AfterTwoExpiries(t *testing.T) {
	n := startNode(t)
	n.queueWith("parked", nil, "")
	for name, next := range map[string]string{"work": "dead", "dead": "parked"} {
		n.queueWith(name, object{"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": next}, "")
	}
	n.fill("work", "a")
	n.eventually("ready", "queue", "peek", "parked")
	n.fails("origin is not known", "queue", "redrive", "parked")
	n.holds("parked", "a")
	if _, err := n.guestChannel().Consume("work", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	contains(t, n.ok("queue", "redrive", "parked", "--source", "work", "--dry-run").out, `1 message would move from "parked" to "work".`)
}

// The message passes a delay queue, reaches two subscribers, and one of those rejects it.
func TestQueueRedrive_PassesOverADelayQueue(t *testing.T) {
	n := startNode(t)
	n.api(http.MethodPut, "/api/exchanges/%2F/due", object{"type": "fanout"}, nil)
	n.queueWith("dead", nil, "")
	n.queueWith("charge", nil, "")
	n.queueWith("mail", object{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}, "")
	n.queueWith("delay", object{"x-message-ttl": 1, "x-dead-letter-exchange": "due"}, "")
	for _, name := range []string{"mail", "charge"} {
		n.api(http.MethodPost, "/api/bindings/%2F/e/due/q/"+name, object{}, nil)
	}
	n.fill("delay", "a", "b")
	n.await(func() (bool, any) {
		n.api(http.MethodPost, "/api/queues/%2F/mail/get", object{"count": 2, "ackmode": "reject_requeue_false", "encoding": "auto"}, nil)
		out := n.ok("queue", "redrive", "dead", "--to-queue", "--dry-run").out
		return strings.Contains(out, `2 messages would move from "dead" to "mail".`), out
	})
	contains(t, n.ok("queue", "redrive", "dead", "--to-exchange", "--header", "body=a", "--dry-run").out, `1 message would move from "dead": 1 to "charge" 1 to "mail"`)
	contains(t, n.ok("queue", "redrive", "dead", "--header", "body=z", "--dry-run").out, "0 messages would move")
	n.fails("either", "queue", "redrive", "dead", "--to-queue", "--to-exchange")
	n.ok("queue", "redrive", "dead")
	n.holds("mail", "a", "b")
	n.holds("charge", "a", "b")
}

// No client may publish to an internal exchange, so the message goes straight to the queue that rejected it.
func TestQueueRedrive_PassesOverAnInternalExchange(t *testing.T) {
	n := startNode(t)
	n.api(http.MethodPut, "/api/exchanges/%2F/due", object{"type": "fanout", "internal": true}, nil)
	n.queueWith("dead", nil, "")
	n.queueWith("charge", nil, "")
	n.queueWith("mail", object{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}, "")
	n.queueWith("delay", object{"x-message-ttl": 1, "x-dead-letter-exchange": "due"}, "")
	for _, name := range []string{"mail", "charge"} {
		n.api(http.MethodPost, "/api/bindings/%2F/e/due/q/"+name, object{}, nil)
	}
	n.fill("delay", "a", "b")
	n.await(func() (bool, any) {
		n.api(http.MethodPost, "/api/queues/%2F/mail/get", object{"count": 2, "ackmode": "reject_requeue_false", "encoding": "auto"}, nil)
		out := n.ok("queue", "redrive", "dead", "--to-exchange", "--dry-run").out
		return strings.Contains(out, `2 messages would move from "dead" to "mail".`), out
	})
	n.ok("queue", "redrive", "dead", "--to-exchange")
	n.holds("dead")
	n.holds("delay")
	n.holds("mail", "a", "b")
	n.holds("charge", "a", "b")
}

func TestQueueMove_AsksAboutAnExpiringDestination(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "from")
	n.ok("queue", "declare", "parked", "--arg", "x-expires=600000")
	n.fill("from", "a")
	n.fails("once it is unused for 10m", "queue", "move", "from", "parked")
	n.holds("from", "a")
	n.ok("queue", "move", "from", "parked", "--yes")
	n.holds("parked", "a")
}

func TestCompletion_OffersNames(t *testing.T) {
	n := startNode(t)
	for _, name := range []string{"orders", "other", "o$(x)", "o\tx"} {
		n.ok("queue", "declare", name)
	}
	n.ok("policy", "set", "day", "x", "max-length=1")
	n.ok("policy", "set", "cap", "x", "max-length=1", "--operator")
	for line, want := range map[string]string{
		"queue move orders o": "orders\nother\n", "exchange bind amq.t": "amq.topic\n", "exchange bind --to-exchange x amq.t": "amq.topic\n",
		"policy delete ": "day\n", "policy delete --operator ": "cap\n", "queue declare o": "", "queue list --vhost ": "/\n",
	} {
		words := strings.Split(line, " ")
		shell := *n
		shell.flags = nil
		args := append(append([]string{"__complete", words[0], words[1]}, n.flags...), words[2:]...)
		if got, _, _ := strings.Cut(shell.ok(args...).out, ":"); got != want {
			t.Errorf("%q is completed with %q, want %q", line, got, want)
		}
	}
}

// Such a dead letter is neither ready nor unacknowledged, so the queue would look empty.
func TestQueue_ShowsDeadLettersThatWait(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{
		"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
		"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "missing",
	}, "x\n")
	n.eventually("1 waiting to be dead-lettered", "queue", "show", "q")
	contains(t, n.ok("queue", "list").errOut, "Dead letters wait to leave q (1)")
	if out := n.ok("queue", "show", "q").out; strings.Contains(out, "the oldest arrived") {
		t.Errorf("the age of a waiting dead letter is not known, but shown:\n%s", out)
	}
}
