package cli_test

import (
	"bufio"
	"io"
	"os"
	"strings"
	"testing"
)

func newPipe(t *testing.T) (reader, writer *os.File) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = reader.Close()
		_ = writer.Close()
	})
	return reader, writer
}

func TestConsume_AcknowledgesOnlyWhatLeftThePipe(t *testing.T) {
	n := startNode(t)
	for _, flags := range [][]string{nil, {"--idle", "1ms"}, {"--count", "5"}} {
		for _, read := range []string{"1", "1\n2\n3"} { // the last message is read without its newline
			n.queueWith("q", nil, numberLines(1, 5))
			reader, writer := newPipe(t)
			b := n.inBackground(nil, writer, append([]string{"consume", "q"}, flags...)...)
			if _, err := io.ReadFull(reader, make([]byte, len(read))); err != nil {
				t.Fatal(err)
			}
			_ = reader.Close()
			b.expectFailure(t, "the reader of the output has ended", "stay in the queue")
			n.expectBodies("q", strings.Fields(numberLines(1+strings.Count(read, "\n"), 5))...)
		}
	}
}

func TestConsume_PassesAllMessagesThroughAPipeInOrder(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, numberLines(1, 5001))
	reader, writer := newPipe(t)
	b := n.inBackground(nil, writer, "consume", "q", "--count", "5000")
	want := numberLines(1, 5000)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(bufio.NewReader(reader), got); err != nil || string(got) != want {
		t.Fatalf("%v: %.200q", err, got)
	}
	b.expectSuccess(t)
	n.expectBodies("q", "5001")
}

func TestConsume_TimeoutEndsTheWaitForAReader(t *testing.T) {
	t.Parallel()
	for name, body := range map[string]string{"the message fits into the pipe": "x", "the write blocks": strings.Repeat("x", 1<<20)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			n.queueWith("q", nil, body)
			_, writer := newPipe(t)
			n.inBackground(nil, writer, "consume", "q", "--timeout", "2s").expectFailure(t, "was not reading", "(0 messages written")
			n.expectBodies("q", body)
		})
	}
}
