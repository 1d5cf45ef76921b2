package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// recordings returns the name of each release that has a file with this ending in testdata. 0.1.0 wrote format-1, 0.2.0
// format-2, 0.3.0 format-3 and format-4, and 0.4.0 format-6, which includes the layouts of format 5. Later releases have
// their version in the name. The recordings of dead letters are left out, because they have their own tests.
func recordings(t *testing.T, ending string) (names []string) {
	t.Helper()
	files, err := filepath.Glob("testdata/format-*" + ending)
	must.OK(t, err)
	for _, file := range files {
		if !strings.Contains(file, "-letters") {
			names = append(names, strings.TrimSuffix(filepath.Base(file), ending))
		}
	}
	if !slices.Contains(names, filepath.Base(lastData)) {
		t.Fatalf("%s%s is missing: record it with test/tools/record-release", lastData, ending)
	}
	return names
}

// smallSegments holds flags that make even a little data span several segments.
var smallSegments = []string{"--segment-size", "1MiB", "--node-name", "amqpd@before"}

// released returns the binary that UPGRADE_FROM names.
func released(t *testing.T) *node.Binary {
	t.Helper()
	path := os.Getenv("UPGRADE_FROM")
	if path == "" {
		t.Skip("UPGRADE_FROM names no older amqpd")
	}
	return node.At(path)
}

// releaseOf returns the file name prefix for test data that is recorded from a data directory.
func releaseOf(t *testing.T, data string) string {
	t.Helper()
	return fmt.Sprint("testdata/format-", formatOf(t, data), os.Getenv("UPGRADE_SUFFIX"))
}

// TestMakeNode records the data directories of a single node.
func TestMakeNode(t *testing.T) {
	n := released(t).Start(t, smallSegments...)
	define(t, n)
	fillNewer(t, n)
	fill(t, n)
	release := releaseOf(t, n.Data())
	must.OK(t, os.WriteFile(release+".json", n.Ask("GET", "/api/definitions", ""), 0o644))
	n.Kill()
	pack(t, n.Data(), release+"-killed.tar.gz")
	n.Restart()
	n.Stop()
	pack(t, n.Data(), release+"-stopped.tar.gz")
}

func define(t *testing.T, n *node.Node) {
	t.Helper()
	definitions, err := os.ReadFile("testdata/definitions.json")
	must.OK(t, err)
	n.Ask("POST", "/api/definitions", string(definitions))
}

func unpack(t *testing.T, name string) (data string) {
	t.Helper()
	data = t.TempDir()
	if out, err := exec.Command("tar", "-C", data, "-xzf", name).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
	return data
}

func pack(t *testing.T, data, name string) {
	t.Helper()
	file, err := filepath.Abs(name)
	must.OK(t, err)
	out, err := exec.Command("tar", "-C", data, "--owner=0", "--group=0", "--sparse", "-czf", file, ".").CombinedOutput()
	if err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
}

// The numbers of messages in the test queues.
const (
	plain    = 300 // every third was acknowledged; the next 5 were unacknowledged
	inFlight = 5
	others   = 10
)

// overdue is the delay of those messages that are already due when the test runs.
const overdue = 5 * time.Second

func fill(t *testing.T, n *node.Node) {
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	publish := func(exchange, key string, p amqp.Publishing) {
		t.Helper()
		c, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, p)
		if err != nil || !c.Wait() {
			t.Fatalf("publish: %v", err)
		}
	}
	for i := range plain {
		publish("", "plain", message(i))
	}
	for i := range plain {
		d, _, err := ch.Get("plain", false)
		must.OK(t, err)
		if i%3 == 0 {
			must.OK(t, d.Ack(false))
		} else {
			must.OK(t, d.Nack(false, true))
			_, _, err := ch.Get("plain", false) // it is back at the head; closing the channel requeues it
			must.OK(t, err)
		}
	}
	must.OK(t, ch.Close())
	ch = n.Channel()
	must.OK(t, ch.Confirm(false))
	for i := range others {
		for _, queue := range []string{"voted", "urgent"} {
			m := message(i)
			m.Priority = uint8(i % 3)
			publish("", queue, m)
		}
		m := message(i)
		m.Expiration = "0"
		publish("", "mortal", m)
		m = message(i)
		m.Headers = amqp.Table{"x-delay": int32(overdue.Milliseconds())}
		publish("late", "now", m)
		m.Headers = amqp.Table{"x-delay": int64(3600 * 24 * time.Hour / time.Millisecond)}
		publish("late", "never", m)
	}
	must.OK(t, ch.Qos(inFlight, 0, false))
	deliveries, err := ch.Consume("plain", "", false, false, false, false, nil)
	must.OK(t, err)
	for range inFlight {
		<-deliveries
	}
}

// message returns the persistent message with number i.
func message(i int) amqp.Publishing {
	return amqp.Publishing{
		DeliveryMode: amqp.Persistent, ContentType: "text/plain", MessageId: fmt.Sprint(i),
		Headers: amqp.Table{"number": int32(i), "nested": amqp.Table{"list": []any{"a", true}}},
		Body:    []byte(strings.Repeat(fmt.Sprint(i, " "), 2000)),
	}
}

// TestReleasedDirectoriesOpenIntact opens each recorded directory, under a different node name.
func TestReleasedDirectoriesOpenIntact(t *testing.T) {
	for _, name := range recordings(t, "-killed.tar.gz") {
		release := "testdata/" + name
		for _, how := range []string{"killed", "stopped"} {
			t.Run(name+"-"+how, func(t *testing.T) {
				n := amqpd.StartAt(t, unpack(t, release+"-"+how+".tar.gz"), "--node-name", "amqpd@after")
				sameDefinitions(t, n, release)
				everyQueueIsLocal(t, n, "amqpd@after")
				sameMessages(t, n)
				stillDelayed(t, n)
				sameNewer(t, n, release)
				n.SetFlags("--node-name", "amqpd@again")
				n.Stop()
				n.Restart()
				sameDefinitions(t, n, release)
				everyQueueIsLocal(t, n, "amqpd@again")
				n.Stop()
				undamaged(t, amqpd, n)
			})
		}
	}
}

// TestReleaseOpensOurDirectory goes back to the last release after a held upgrade.
func TestReleaseOpensOurDirectory(t *testing.T) {
	old := mixed.Release(t)
	n := amqpd.StartAt(t, mixed.EmptyData(t), append([]string{holdUpgrade}, smallSegments...)...)
	define(t, n)
	fill(t, n)
	n.Stop()
	undamaged(t, old, n)
	n = old.StartAt(t, n.Data(), smallSegments...)
	sameMessages(t, n)
	stillDelayed(t, n)
}

func undamaged(t *testing.T, by *node.Binary, n *node.Node) {
	t.Helper()
	if out, code := by.Run(t, "check", "--data-dir", n.Data()); code != 0 {
		t.Errorf("check: %s", out)
	}
}

func sameDefinitions(t *testing.T, n *node.Node, release string) {
	t.Helper()
	text, err := os.ReadFile(release + ".json")
	must.OK(t, err)
	var before map[string]any
	var now any
	must.OK(t, json.Unmarshal(text, &before))
	maps.DeleteFunc(before, func(key string, _ any) bool { return strings.HasSuffix(key, "_version") })
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/definitions", ""), &now))
	for _, wrong := range missing("", before, now) {
		t.Error(wrong)
	}
}

// missing lists the values of before that are absent or different in now. Additional values in now are
// allowed.
func missing(at string, before, now any) (wrong []string) {
	switch before := before.(type) {
	case map[string]any:
		if now, is := now.(map[string]any); is {
			for key, value := range before {
				wrong = append(wrong, missing(at+"."+key, value, now[key])...)
			}
			return wrong
		}
	case []any:
		if now, is := now.([]any); is && len(now) == len(before) {
			for i, value := range before {
				wrong = append(wrong, missing(fmt.Sprintf("%s[%d]", at, i), value, now[i])...)
			}
			return wrong
		}
	}
	if !reflect.DeepEqual(before, now) {
		wrong = append(wrong, fmt.Sprintf("%s: %v is %v now", at, before, now))
	}
	return wrong
}

func everyQueueIsLocal(t *testing.T, n *node.Node, name string) {
	t.Helper()
	var queues []map[string]any
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/queues", ""), &queues))
	for _, q := range queues {
		if q["node"] != name || q["type"] == "quorum" && (q["leader"] != name || !reflect.DeepEqual(q["online"], []any{name})) {
			t.Errorf("queue %v is on %v, led by %v, not on %s", q["name"], q["node"], q["leader"], name)
		}
	}
	if len(queues) < 7 {
		t.Errorf("%d queues", len(queues))
	}
}

func sameMessages(t *testing.T, n *node.Node) {
	t.Helper()
	must.Eventually(t, "the delayed messages have arrived", func() bool { return depth(t, n, "due") >= others })
	var want []int
	for i := range plain {
		if i%3 != 0 {
			want = append(want, i)
		}
	}
	expectMessages(t, n, "plain", want)
	tenth := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	expectMessages(t, n, "urgent", []int{2, 5, 8, 1, 4, 7, 0, 3, 6, 9})
	expectMessages(t, n, "voted", tenth)
	expectMessages(t, n, "due", tenth)
	for _, d := range expectMessages(t, n, "dead", tenth) {
		if deaths, _ := d.Headers["x-death"].([]any); len(deaths) != 1 || deaths[0].(amqp.Table)["queue"] != "mortal" {
			t.Errorf("x-death is %v", d.Headers["x-death"])
		}
	}
}

// stillDelayed checks that the messages that are not yet due are still there, once each.
func stillDelayed(t *testing.T, n *node.Node) {
	t.Helper()
	must.Eventually(t, "the exchange has its delayed messages", func() bool {
		var x struct {
			Delayed int `json:"messages_delayed"`
		}
		must.OK(t, json.Unmarshal(n.Ask("GET", "/api/exchanges/%2F/late", ""), &x))
		return x.Delayed == others
	})
}

func depth(t *testing.T, n *node.Node, queue string) int {
	t.Helper()
	q, err := n.Channel().QueueDeclarePassive(queue, true, false, false, false, nil)
	must.OK(t, err)
	return q.Messages
}

// expectMessages consumes all messages of a queue and checks that they are those in want, in that
// order.
func expectMessages(t *testing.T, n *node.Node, queue string, want []int) (all []amqp.Delivery) {
	t.Helper()
	ch := n.Channel()
	for i := 0; ; i++ {
		d, ok, err := ch.Get(queue, true)
		must.OK(t, err)
		if !ok {
			break
		}
		all = append(all, d)
		if i >= len(want) {
			continue
		}
		m := message(want[i])
		if d.MessageId != m.MessageId || !bytes.Equal(d.Body, m.Body) || d.ContentType != m.ContentType ||
			queue != "due" && d.Headers["number"] != m.Headers["number"] {
			t.Errorf("%s: message %d is %s of %d bytes, not %s", queue, i, d.MessageId, len(d.Body), m.MessageId)
		}
	}
	if len(all) != len(want) {
		t.Errorf("%s has %d messages, not %d", queue, len(all), len(want))
	}
	return all
}
