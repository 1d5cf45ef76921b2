package cli_test

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"amqpd/internal/cli"
)

func TestEvents(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.ok("publish", "orders", "m")
	n.api(http.MethodDelete, "/api/queues/%2F/orders/contents", nil, nil)
	n.ok("policy", "set", "cap", "^none", "max-length=9")

	lines := strings.Split(strings.TrimSpace(n.ok("events", "--kind=-finding").out), "\n")
	if len(lines) != 3 {
		t.Fatalf("%q", lines)
	}
	contains(t, lines[0], "node.start", "started.")
	contains(t, lines[1], "warning queue.purge", "purged 1 message from queue “orders”.")
	contains(t, lines[2], `set policy “cap” to {"max-length":9}.`)
	contains(t, n.ok("events", "--routine").out, "declared queue “orders”")
	contains(t, n.ok("events", "--limit", "1").errOut, "newest 1 events")
	contains(t, n.ok("events", "--since", "2020-01-01", "--until", "1h").errOut, "No events match")

	var purge struct{ Kind, Object string }
	err := json.Unmarshal([]byte(n.ok("events", "--queue", "orders", "--kind=-finding", "--json").out), &purge)
	if err != nil || purge.Kind != "queue.purge" || purge.Object != "orders" {
		t.Errorf("%+v: %v", purge, err)
	}
	n.fails(`--since cannot be "night"; give an age`, "events", "--since", "night")
	n.fails("--until is earlier", "events", "--until", "2d")
	n.fails("cannot obey --until", "events", "--follow", "--until", "1h")
}

// lineChannel passes on each write, which amqpd events makes once for each line.
type lineChannel chan string

func (c lineChannel) Write(line []byte) (int, error) {
	c <- string(line)
	return len(line), nil
}

func TestEvents_FollowPrintsEachEventOnce(t *testing.T) {
	n := startNode(t)
	root, lines := &cobra.Command{Use: "amqpd"}, make(lineChannel, 100)
	root.AddCommand(cli.Commands()...)
	root.SetOut(lines)
	root.SetArgs(append([]string{"events", "--follow", "--kind", "queue.put"}, n.flags...))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- root.ExecuteContext(ctx) }()
	for _, queue := range []string{"first", "second", "third"} {
		n.ok("queue", "declare", queue)
		select {
		case line := <-lines:
			contains(t, line, queue)
		case err := <-ended:
			t.Fatalf("the command has ended: %v", err)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
