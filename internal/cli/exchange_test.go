package cli_test

import (
	"strings"
	"testing"
)

func TestExchange_BindsAndUnbindsExactly(t *testing.T) {
	n := startNode(t).as("management")
	run := func(line string) string {
		t.Helper()
		return n.ok(strings.Fields(line)...).out
	}
	run("queue declare q")
	run("exchange declare x --type headers")
	run("exchange bind x q --arg region=eu --arg n=1")
	run("exchange bind x q --arg region=us")
	run("exchange bind amq.topic x # --to-exchange")
	contains(t, run("exchange list"), "x headers 2")
	n.fails(`the bindings have`, "exchange", "unbind", "x", "q")
	n.fails("q will get no more messages", "exchange", "delete", "x")
	n.fails(`there is no exchange "amq.topc" in the virtual host /; did you mean "amq.topic"?`, "exchange", "bind", "amq.topc", "q")
	n.fails(`did you mean "topic"?`, "exchange", "declare", "y", "--type", "topc")
	contains(t, n.ok("exchange", "bind", "amq.topic", "q").errOut, "only the messages whose routing key is empty")
	run("exchange unbind x q --arg n=1 --arg region=eu")
	contains(t, run("exchange show x"), "Bindings 1", "q queue region=us", "amq.topic #")
	run("exchange delete x --yes")
	n.fails("there is no exchange", "exchange", "show", "x")
}

func TestExchangeShow_CountsDelayedMessages(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q")
	n.ok("exchange", "declare", "later", "--type", "x-delayed-message", "--arg", "x-delayed-type=fanout")
	n.ok("exchange", "bind", "later", "q")
	n.ok("publish", "--exchange", "later", "key", "body", "--header", "x-delay=3600000")
	contains(t, n.ok("exchange", "show", "later").out, "Delayed 1 message")
}

func TestUnbind_AsksBeforeTheLastBindingOfADurableQueue(t *testing.T) {
	n := startNode(t)
	n.ok("exchange", "declare", "x")
	n.ok("queue", "declare", "orders")
	n.ok("queue", "declare", "scratch", "--transient")
	n.ok("exchange", "bind", "x", "orders", "new")
	n.ok("exchange", "bind", "amq.direct", "orders", "old")
	n.ok("exchange", "bind", "x", "scratch", "new")
	n.ok("exchange", "bind", "amq.direct", "x", "new", "--to-exchange")
	n.ok("exchange", "unbind", "x", "scratch", "new")
	n.ok("exchange", "unbind", "amq.direct", "x", "new", "--to-exchange")
	n.ok("exchange", "unbind", "amq.direct", "orders", "old")

	contains(t, n.fails("add --yes", "exchange", "unbind", "x", "orders", "new").errOut, `the last binding of the durable queue "orders"`)
	n.fails("orders will get no more messages", "exchange", "delete", "x")
	contains(t, n.ok("exchange", "show", "x").out, "Bindings 1")

	note := n.ok("exchange", "unbind", "x", "orders", "new", "--yes").errOut
	undo := undoCommand.FindStringSubmatch(note)
	if undo == nil {
		t.Fatalf("the command does not say how to undo it:\n%s", note)
	}
	contains(t, n.ok("exchange", "show", "x").out, "Bindings 0")
	n.ok("undo", undo[1], "--yes")
	n.removes("1 binding, 1 exchange that a change has deleted or overwritten", "exchange", "delete", "x", "--yes")
}
