package cli_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"amqpd/internal/cli"
)

// amqpChannel opens a channel to the node, as its default user.
func (n *testNode) amqpChannel() *amqp.Channel {
	n.t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + n.Addr("amqp"))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		n.t.Fatal(err)
	}
	return ch
}

// queueWith declares a durable queue, and publishes the lines to it.
func (n *testNode) queueWith(name string, arguments object, lines string) {
	n.t.Helper()
	n.api(http.MethodPut, "/api/queues/%2F/"+name, object{"durable": true, "arguments": arguments}, nil)
	if r := n.run(lines, "publish", name); r.code != 0 {
		n.t.Fatal(r.errOut)
	}
}

// takeAll removes the ready messages of a queue.
func (n *testNode) takeAll(queue string) (messages []amqp.Delivery) {
	n.t.Helper()
	ch := n.amqpChannel()
	for {
		d, found, err := ch.Get(queue, true)
		if err != nil {
			n.t.Fatal(err)
		}
		if !found {
			return messages
		}
		messages = append(messages, d)
	}
}

// expectBodies empties a queue, which must have these bodies.
func (n *testNode) expectBodies(queue string, want ...string) {
	n.t.Helper()
	var got []string
	for _, d := range n.takeAll(queue) {
		got = append(got, string(d.Body))
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("the queue %q has %.40q, want %.40q", queue, got, want)
	}
}

// numberLines returns the numbers from first to last, each on a line.
func numberLines(first, last int) string {
	var lines strings.Builder
	for i := first; i <= last; i++ {
		lines.WriteString(strconv.Itoa(i) + "\n")
	}
	return lines.String()
}

// liveText is an output that a test can read while a command writes to it.
type liveText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *liveText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *liveText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// await waits until the output has a text.
func (l *liveText) await(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !strings.Contains(l.String(), text); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%q is missing in:\n%s", text, l)
		}
	}
}

// background is a command that runs beside the test.
type background struct {
	errOut    liveText
	interrupt func() // acts like a signal
	done      chan error
}

// inBackground starts a command.
func (n *testNode) inBackground(in io.Reader, out io.Writer, args ...string) *background {
	ctx, cancel := context.WithCancel(n.t.Context())
	b := &background{interrupt: cancel, done: make(chan error, 1)}
	go func() { b.done <- execute(ctx, in, out, &b.errOut, slices.Concat(n.flags, args)...) }()
	return b
}

func execute(ctx context.Context, in io.Reader, out, errOut io.Writer, args ...string) error {
	root := &cobra.Command{Use: "amqpd", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(cli.Commands()...)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	root.SetArgs(args)
	return root.ExecuteContext(ctx)
}

// expectSuccess waits for the command's end.
func (b *background) expectSuccess(t *testing.T) {
	t.Helper()
	if err := <-b.done; err != nil {
		t.Fatal(err)
	}
}

// expectFailure waits for the command's end, with an error that has all the parts.
func (b *background) expectFailure(t *testing.T, parts ...string) {
	t.Helper()
	err := <-b.done
	if err == nil {
		t.Fatalf("the command has succeeded, want a failure with %q", parts)
	}
	contains(t, err.Error(), parts...)
}
