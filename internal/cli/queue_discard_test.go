package cli_test

import (
	"bytes"
	"io"
	"slices"
	"testing"
)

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

// onWarning is an output that calls a function when a command prints a warning, which is just before it would ask.
type onWarning func()

func (f onWarning) Write(text []byte) (int, error) {
	if bytes.HasPrefix(text, []byte("Warning: ")) {
		f()
	}
	return len(text), nil
}

func TestQueue_DiscardSparesMatchesThatArriveAfterTheCount(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q")
	n.fill("q", "old 1", "old 2")
	replace := onWarning(func() {
		n.ok("queue", "purge", "q", "--yes")
		n.fill("q", "new 1", "new 2")
	})
	args := slices.Concat(n.flags, []string{"queue", "discard", "q", "--contains", " ", "--yes"})
	if err := execute(t.Context(), nil, io.Discard, replace, args...); err != nil {
		t.Fatal(err)
	}
	n.holds("q", "new 1", "new 2")
}
