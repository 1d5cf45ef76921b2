package cli_test

import (
	"bufio"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func osPipe(t *testing.T) (reader, writer *os.File) {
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

// socketPair returns what Node.js gives a child process in place of a pipe.
func socketPair(t *testing.T) (reader, writer *os.File) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	reader, writer = os.NewFile(uintptr(ends[0]), "reader"), os.NewFile(uintptr(ends[1]), "writer")
	t.Cleanup(func() {
		_ = reader.Close()
		_ = writer.Close()
	})
	return reader, writer
}

// The reader has a large buffer, as head has, and ends after some lines. It may have failed at its last line, so that one stays too.
func TestConsume_AcknowledgesOnlyWhatItsReaderHas(t *testing.T) {
	n := startNode(t)
	for _, open := range []func(*testing.T) (reader, writer *os.File){osPipe, socketPair} {
		for _, flags := range [][]string{nil, {"--idle", "1m"}, {"--count", "50"}, {"--prefetch", "1"}} {
			for _, lines := range []int{0, 1, 3, 40} {
				n.queueWith("q", nil, numberLines(1, 50))
				reader, writer := open(t)
				b := n.inBackground(nil, writer, append([]string{"consume", "q"}, flags...)...)
				scanner := bufio.NewScanner(reader)
				for range lines {
					scanner.Scan()
				}
				awaitInput(t, reader)
				_ = reader.Close()
				b.expectFailure(t, "the reader of the output has ended", "stay in the queue")
				n.expectBodies("q", strings.Fields(numberLines(max(lines, 1), 50))...)
			}
		}
	}
}

// A queue with a rate has ready messages and sends none, as a message group does, but it needs no acknowledgement to go on.
func TestConsume_HoldsTheLastMessageWhileAQueueKeepsToItsRate(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, numberLines(1, 50))
	n.run("", "policy", "set", "slow", "^q$", "max-delivery-rate=20/s")
	reader, writer := osPipe(t)
	b := n.inBackground(nil, writer, "consume", "q")
	scanner := bufio.NewScanner(reader)
	for range 10 {
		scanner.Scan()
	}
	awaitInput(t, reader)
	_ = reader.Close()
	b.expectFailure(t, "the reader of the output has ended")
	n.api(http.MethodDelete, "/api/policies/%2F/slow", nil, nil) // the rate also applies to the check
	n.expectBodies("q", strings.Fields(numberLines(10, 50))...)
}

// awaitInput waits until the command has written something that the reader has not read.
func awaitInput(t *testing.T, reader *os.File) {
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(reader.Fd()), Events: unix.POLLIN}}, 60_000)
		if ready == 1 {
			return
		}
		if err != syscall.EINTR {
			t.Fatal("the command writes nothing:", err)
		}
	}
}

// The broker sends the next message of a group only after the acknowledgement of the last.
func TestConsume_PassesAGroupThroughAPipe(t *testing.T) {
	n := startNode(t)
	n.api(http.MethodPut, "/api/queues/%2F/q", object{"durable": true, "arguments": object{"x-group-by": "account"}}, nil)
	for _, end := range []string{"--count=200", "--idle=300ms"} {
		n.run(numberLines(1, 200), "publish", "q", "--header", "account=a")
		reader, writer := osPipe(t)
		b := n.inBackground(nil, writer, "consume", "q", end)
		want := numberLines(1, 200)
		got := make([]byte, len(want))
		_ = reader.SetReadDeadline(time.Now().Add(time.Minute))
		_, err := io.ReadFull(reader, got)
		if err != nil || string(got) != want {
			t.Fatalf("%s: %v: %.200q", end, err, got)
		}
		b.expectSuccess(t)
		n.expectBodies("q")
	}
}

func TestConsume_PassesAllMessagesThroughAPipeInOrder(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, numberLines(1, 5001))
	reader, writer := osPipe(t)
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
			_, writer := osPipe(t)
			n.inBackground(nil, writer, "consume", "q", "--timeout", "2s").expectFailure(t, "was not reading", "(0 messages written")
			n.expectBodies("q", body)
		})
	}
}
