package cli_test

import "testing"

func TestQueue_CountAndDiscard(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q")
	n.fill("q", "a", "b", "a", "c")
	contains(t, n.ok("queue", "count", "q").out, "4 of 4 messages", "REASON", "(none)", "ROUTING KEY")
	contains(t, n.ok("queue", "count", "q", "--by", "header:body", "--selector", "body <> 'c'").out, "3 of 4 messages", "2 a", "1 b")
	n.fails("cannot be counted by", "queue", "count", "q", "--by", "colour")

	n.fails("give a condition", "queue", "discard", "q", "--yes")
	n.fails("cannot be empty", "queue", "discard", "q", "--reason", "", "--yes")
	n.fails("invalid selector", "queue", "discard", "q", "--selector", "body =", "--yes")
	n.fails("virtual host /", "queue", "discard", "q", "--header", "body=a")
	contains(t, n.ok("queue", "discard", "q", "--header", "body=a", "--dry-run").out, `2 messages of the queue "q" will be deleted`)
	contains(t, n.ok("queue", "discard", "q", "--reason", "expired").out, "Deleted 0 messages")
	n.holds("q", "a", "b", "a", "c")
	contains(t, n.ok("queue", "discard", "q", "--selector", "body IN ('a', 'c')", "--yes").out, "Deleted 3 messages", "(cluster ")
	n.holds("q", "b")
}
