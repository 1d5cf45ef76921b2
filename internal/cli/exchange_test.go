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
