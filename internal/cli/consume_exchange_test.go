package cli_test

import "testing"

func TestConsume_AsksBeforeTakingWaitingDeadLetters(t *testing.T) {
	n := startNode(t)
	for _, name := range []string{"bound", "alternate", "unrelated"} {
		n.ok("exchange", "declare", name, "--type", "fanout")
	}
	n.ok("exchange", "declare", "dlx", "--type", "fanout")
	n.ok("exchange", "declare", "middle", "--arg", "alternate-exchange=alternate")
	n.ok("exchange", "bind", "dlx", "bound", "--to-exchange")
	n.ok("exchange", "bind", "dlx", "middle", "--to-exchange")
	n.withWaitingLetters()
	for _, name := range []string{"dlx", "bound", "alternate"} {
		r := n.fails("add --yes", "consume", "--exchange", name, "--timeout", "100ms")
		contains(t, r.errOut, "dead letters of source", "3 wait now")
	}
	n.ok("consume", "--exchange", "unrelated", "--timeout", "100ms")
	n.ok("queue", "declare", "dead")
	n.ok("exchange", "bind", "bound", "dead")
	n.ok("consume", "--exchange", "dlx", "--timeout", "100ms", "--yes")
	n.ok("consume", "--exchange", "bound", "--timeout", "100ms")
}
