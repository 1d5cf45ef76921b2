package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

var quorum = amqp.Table{"x-queue-type": "quorum"}

// fill declares a queue and publishes count messages with random bodies. Their IDs are their numbers.
func fill(t *testing.T, n *node.Node, queue string, arguments amqp.Table, count, size int) {
	t.Helper()
	ch := n.Channel()
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	must.OK(t, err)
	must.OK(t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	random, body := rand.NewChaCha8([32]byte{}), make([]byte, size)
	for i := range count {
		random.Read(body)
		c, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{MessageId: strconv.Itoa(i), DeliveryMode: 2, Body: body})
		must.OK(t, err)
		confirms = append(confirms, c)
	}
	if slices.ContainsFunc(confirms, func(c *amqp.DeferredConfirmation) bool { return !c.Wait() }) {
		t.Fatal("a message was nacked")
	}
}

func ready(t *testing.T, n *node.Node, queue string) int {
	t.Helper()
	q, err := n.Channel().QueueDeclarePassive(queue, true, false, false, false, nil)
	must.OK(t, err)
	return q.Messages
}

// run runs a command against a node, and checks its exit code and that its output has all of want.
func run(t *testing.T, n *node.Node, code int, arguments []string, want ...string) {
	t.Helper()
	if n != nil {
		arguments = append(arguments, "--data-dir", n.Data())
	}
	out, got := amqpd.Run(t, arguments...)
	if got != code || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
		t.Fatalf("amqpd %s: exit code %d, want %d and %q in\n%s", strings.Join(arguments, " "), got, code, want, out)
	}
}

func args(list ...string) []string { return list }

type queueInfo struct {
	Node     string
	Messages int
	Online   []string
}

func info(n *node.Node, queue string) (q queueInfo) {
	if status, text := n.Request(http.MethodGet, "/api/queues/%2F/"+queue, ""); status == http.StatusOK {
		json.Unmarshal(text, &q)
	}
	return q
}

// leader returns the index of the node that leads a quorum queue, once all nodes have a replica.
func leader(t *testing.T, nodes []*node.Node, queue string) int {
	t.Helper()
	must.Eventually(t, "all replicas are in sync", func() bool { return len(info(nodes[0], queue).Online) == len(nodes) })
	name := info(nodes[0], queue).Node
	return slices.IndexFunc(nodes, func(n *node.Node) bool {
		return bytes.Contains(n.Ask(http.MethodGet, "/api/overview?columns=node", ""), []byte(`"`+name+`"`))
	})
}

func TestIncompleteBackupFails(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	fill(t, n, "q", nil, 20, 10_000)
	run(t, n, 0, args("backup", file), "and 20 messages")
	n.Stop()
	segments, _ := filepath.Glob(filepath.Join(n.Data(), "log", "*.log"))
	f, err := os.OpenFile(segments[0], os.O_WRONLY, 0)
	must.OK(t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte("damage"), 57_000)
	must.OK(t, err)
	n.Restart()

	run(t, n, 65, args("backup", file), "and 19 messages", "incomplete: it lacks 1 message")
	run(t, nil, 0, args("restore", "--check", file), "and 20 messages")
	run(t, n, 65, args("backup", "-"), "incomplete: it lacks 1 message")
	run(t, n, 0, args("backup", "--partial", file), "and 19 messages")
	run(t, n, 0, args("restore", "--replace", "--yes", file+".incomplete"), "and 19 messages", "Restored 19 messages")
}

func TestDamagedArchiveChangesNothing(t *testing.T) {
	t.Parallel()
	source, target, dir := amqpd.Start(t), amqpd.Start(t), t.TempDir()
	fill(t, source, "q", nil, 300, 10_000)
	file, bad := filepath.Join(dir, "good"), filepath.Join(dir, "bad")
	run(t, source, 0, args("backup", file), "100% 300 messages", "Wrote the definitions with 1 queue, and 300 messages")
	if stat, err := os.Stat(file); err != nil || stat.Mode().Perm() != 0o600 {
		t.Errorf("the archive: %v, %v", stat, err)
	}
	run(t, nil, 0, args("restore", "--check", file), "The archive is intact")
	compressed, err := os.ReadFile(file)
	must.OK(t, err)
	plain := source.Ask(http.MethodGet, "/api/backup", "")
	flip := func(b []byte, at int) []byte { b = bytes.Clone(b); b[at] ^= 4; return b }
	before := target.Ask(http.MethodGet, "/api/definitions", "")
	for _, content := range [][]byte{
		nil, []byte(`{"users":[]}`), compressed[:100], compressed[:len(compressed)/2], compressed[:len(compressed)-1],
		flip(compressed, len(compressed)/2), flip(compressed, len(compressed)-1), append(bytes.Clone(compressed), "more"...),
		plain[:len(plain)/2], flip(plain, len(plain)/2),
	} {
		must.OK(t, os.WriteFile(bad, content, 0o600))
		run(t, target, 65, args("restore", bad), "is not a complete amqpd backup", "Nothing was changed")
	}
	run(t, target, 65, args("restore", filepath.Join(dir, "none")), "no such file")
	if after := target.Ask(http.MethodGet, "/api/definitions", ""); !bytes.Equal(before, after) {
		t.Errorf("the definitions changed to %s", after)
	}
	must.OK(t, os.WriteFile(bad, plain, 0o600))
	run(t, target, 0, args("restore", bad), "Restored 300 messages")
}

func TestTargetWithMessages(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	const odd = "a/b ?#%é"
	fill(t, n, odd, nil, 3, 10)
	fill(t, n, "empty", nil, 0, 0)
	n.Ask(http.MethodPut, "/api/exchanges/%2F/later", `{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`)
	n.Ask(http.MethodPost, "/api/exchanges/%2F/later/publish",
		`{"routing_key":"","payload":"x","payload_encoding":"string","properties":{"delivery_mode":2,"headers":{"x-delay":3600000}}}`)
	run(t, n, 0, args("backup", file))
	fill(t, n, "empty", nil, 1, 0)
	want := func(messages, others, delayed int) {
		t.Helper()
		held := string(n.Ask(http.MethodGet, "/api/exchanges/%2F/later?columns=messages_delayed", ""))
		if a, b := ready(t, n, odd), ready(t, n, "empty"); a != messages || b != others || !strings.Contains(held, fmt.Sprint(":", delayed, "}")) {
			t.Errorf("the node has %d, %d and %s; want %d, %d and %d", a, b, held, messages, others, delayed)
		}
	}
	run(t, n, 65, args("restore", file), "already has 3 messages", "exchange 'later' in vhost '/' already has 1 message", "--replace")
	want(3, 1, 1)
	run(t, n, 0, args("restore", "--append", file))
	want(6, 1, 2)
	run(t, n, 0, args("restore", "--replace", "--yes", file))
	n.Kill()
	n.Restart()
	want(3, 0, 1)
}

// The archive goes through a pipe. It has another password for the user who restores it, and a message
// that is too large for the target's publishers. Its virtual host has more queues than its limit.
// An archive without a message still has something to restore.
func TestRememberedKeys(t *testing.T) {
	t.Parallel()
	deduplicating := amqp.Table{"x-message-deduplication": true, "x-deduplication-header": "message_id", "x-cache-size": 10}
	from, to, file := amqpd.Start(t), amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	fill(t, from, "q", deduplicating, 1, 1)
	_, _, err := from.Channel().Get("q", true)
	must.OK(t, err)
	run(t, from, 0, args("backup", file), "0 messages")
	run(t, to, 0, args("restore", file))
	if fill(t, to, "q", deduplicating, 3, 1); ready(t, to, "q") != 2 {
		t.Error("the key of the consumed message is not known")
	}
}

func TestPipeBetweenRemoteNodes(t *testing.T) {
	t.Parallel()
	source, target := amqpd.Start(t), amqpd.Start(t, "--max-message-size", "1MiB")
	fill(t, source, "q", nil, 2, 3<<20)
	fill(t, source, "other", nil, 1, 1)
	source.Ask(http.MethodPut, "/api/vhost-limits/%2F/max-queues", `{"value":1}`)
	source.Ask(http.MethodPut, "/api/users/admin", `{"password":"old","tags":"administrator"}`)
	target.Ask(http.MethodPut, "/api/users/admin", `{"password":"new","tags":"administrator"}`)
	target.Ask(http.MethodPut, "/api/users/viewer", `{"password":"v","tags":"monitoring"}`)
	run(t, nil, 69, args("backup", "-", "--url", "http://viewer:v@"+target.HTTP), "needs the tag administrator")
	target.AwaitLog("object=/api/backup")
	backup := amqpd.Command("backup", "-", "--url", "http://admin:old@"+source.HTTP)
	restore := amqpd.Command("restore", "-", "--url", "http://admin:new@"+target.HTTP)
	var err error
	restore.Stdin, err = backup.StdoutPipe()
	must.OK(t, err)
	must.OK(t, backup.Start())
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	must.OK(t, backup.Wait())
	if n := ready(t, target, "q") + ready(t, target, "other"); n != 3 {
		t.Errorf("the queues have %d messages, want 3", n)
	}
	run(t, target, 0, args("ctl", "list_vhost_limits"), "max-queues")
	run(t, target, 0, args("ctl", "authenticate_user", "admin", "old"))
}

func TestRestoreWaitsForAnAlarm(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	fill(t, n, "q", nil, 5, 10)
	n.Ask(http.MethodPut, "/api/settings/disk-free-limit", `{"value":"1000TiB"}`)
	must.Eventually(t, "the alarm is on", func() bool {
		return bytes.Contains(n.Ask(http.MethodGet, "/api/nodes", ""), []byte(`"disk_free_alarm":true`))
	})
	run(t, n, 0, args("backup", file))
	restore := amqpd.Command("restore", "--replace", "--yes", file, "--data-dir", n.Data())
	said, err := restore.StderrPipe()
	must.OK(t, err)
	must.OK(t, restore.Start())
	awaitText(t, said, "Waiting: publishers are blocked: low on disk")
	n.Ask(http.MethodPut, "/api/settings/disk-free-limit", `{"value":"0"}`)
	must.OK(t, restore.Wait())
	if d, _, err := n.Channel().Get("q", true); err != nil || d.MessageCount != 4 || d.Redelivered {
		t.Errorf("got %+v, %v; want the first of five messages, without the flag", d, err)
	}
}

func awaitText(t *testing.T, from io.Reader, text string) {
	t.Helper()
	var all []byte
	for buffer := make([]byte, 1024); !bytes.Contains(all, []byte(text)); {
		n, err := from.Read(buffer)
		if all = append(all, buffer[:n]...); err != nil {
			t.Fatalf("no %q in %s", text, all)
		}
	}
}

func TestNodeIsDown(t *testing.T) {
	t.Parallel()
	nodes, dir := amqpd.StartCluster(t, 3).Nodes, t.TempDir()
	file := filepath.Join(dir, "backup")
	fill(t, nodes[0], "replicated", quorum, 1000, 40_000)
	victim := leader(t, nodes, "replicated")
	asked := nodes[(victim+1)%3]
	fill(t, nodes[victim], "alone", nil, 7, 10)
	run(t, asked, 0, args("backup", file), "1,007 messages")
	complete, err := os.ReadFile(file)
	must.OK(t, err)

	// The pipe stalls the backup until its node is dead.
	backup := amqpd.Command("backup", "-", "--data-dir", asked.Data())
	var said bytes.Buffer
	backup.Stderr = &said
	out, err := backup.StdoutPipe()
	must.OK(t, err)
	must.OK(t, backup.Start())
	_, err = out.Read(make([]byte, 1))
	must.OK(t, err)
	nodes[victim].Kill()
	io.Copy(io.Discard, out)
	if err := backup.Wait(); err == nil || !strings.Contains(said.String(), "the backup failed: node ") {
		t.Errorf("a backup whose node died: %v\n%s", err, &said)
	}

	run(t, asked, 69, args("backup", file), "a node that is down", "queue 'alone' in vhost '/' on ", "--partial")
	now, _ := os.ReadFile(file)
	if left, _ := os.ReadDir(dir); !bytes.Equal(now, complete) || len(left) != 1 {
		t.Errorf("a failed backup replaced the earlier one, or left files: %v", left)
	}
	run(t, asked, 0, args("backup", "--partial", file), "Warning: the archive lacks messages", "'alone'", "1,000 messages")
	single := amqpd.Start(t)
	run(t, single, 65, args("restore", "--queue", "alone", "--replace", file), "lacks the messages of queue 'alone'")
	run(t, single, 0, args("restore", file), "Warning: the archive lacks messages", "Restored 1,000 messages")
}

// The queue's leader is killed while a backup of a single node is restored on three.
func TestFailoverDuringRestore(t *testing.T) {
	t.Parallel()
	const count = 4000
	source, nodes, file := amqpd.Start(t), amqpd.StartCluster(t, 3).Nodes, filepath.Join(t.TempDir(), "backup")
	fill(t, source, "q", quorum, count, 10_000)
	run(t, source, 0, args("backup", file))
	fill(t, nodes[0], "q", quorum, 0, 0)
	victim := leader(t, nodes, "q")
	asked := nodes[(victim+1)%3]
	restore := amqpd.Command("restore", file, "--data-dir", asked.Data())
	var said bytes.Buffer
	restore.Stderr = &said
	must.OK(t, restore.Start())
	must.Eventually(t, "messages arrive", func() bool { return info(nodes[victim], "q").Messages > 0 })
	nodes[victim].Kill()
	if err := restore.Wait(); err != nil {
		t.Fatalf("restore: %v\n%s", err, &said)
	}
	total := ready(t, asked, "q")
	deliveries, err := asked.Channel().Consume("q", "", true, false, false, false, nil)
	must.OK(t, err)
	next := 0
	for range total {
		d := <-deliveries
		switch n, _ := strconv.Atoi(d.MessageId); {
		case n == next:
			next++
		case n > next || !d.Redelivered:
			t.Fatalf("got message %d (redelivered: %t), want %d", n, d.Redelivered, next)
		}
	}
	if next != count {
		t.Errorf("got %d of %d messages", next, count)
	}
}

// Archives of format 1 must stay readable.
func TestFormat1(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	run(t, n, 0, args("restore", "testdata/format1.tar.zst"), "Restored 2 messages")
	ch := n.Channel()
	for _, want := range []amqp.Delivery{
		{Body: []byte("first"), Redelivered: true, Headers: amqp.Table{"x-delivery-count": int64(1), "n": int64(1)}},
		{Body: []byte("second"), Headers: amqp.Table{"x-delivery-count": int64(0), "n": int64(2)}},
	} {
		d, _, err := ch.Get("orders", true)
		if err != nil || !bytes.Equal(d.Body, want.Body) || d.Redelivered != want.Redelivered || !maps.Equal(d.Headers, want.Headers) {
			t.Errorf("got %q, redelivered %t, %v, %v; want %q", d.Body, d.Redelivered, d.Headers, err, want.Body)
		}
	}
}
