package quotas

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	bodySize    = 10_000
	messageSize = bodySize + 32 // as it counts in a queue
)

// client is a connection with one channel.
type client struct {
	*amqp.Channel
	t       *testing.T
	notices chan amqp.Blocking
}

func dial(t *testing.T, n *node.Node, vhost string) *client {
	t.Helper()
	c := n.DialTenant(vhost)
	ch, err := c.Channel()
	must.OK(t, err)
	return &client{ch, t, c.NotifyBlocked(make(chan amqp.Blocking, 10_000))}
}

// send publishes messages, and reports whether the last was confirmed.
func (c *client) send(exchange, key string, count, size int) bool {
	var last *amqp.DeferredConfirmation
	m := amqp.Publishing{DeliveryMode: 2, Body: make([]byte, size), Headers: amqp.Table{"x-delay": 3_600_000}}
	err := c.Confirm(false)
	for i := 0; i < count && err == nil; i++ {
		last, err = c.PublishWithDeferredConfirm(exchange, key, false, false, m)
	}
	return err == nil && last.Wait()
}

func (c *client) awaitBlocked(blocked bool) {
	c.t.Helper()
	select {
	case b, open := <-c.notices:
		if !open || b.Active != blocked || blocked && !strings.Contains(b.Reason, "max-stored-bytes") {
			c.t.Fatalf("the notice is %+v", b)
		}
	case <-time.After(must.Timeout):
		c.t.Fatalf("no notice that blocked is %t", blocked)
	}
}

func limit(n *node.Node, path string, value int) {
	n.Ask(http.MethodPut, "/api/"+path, fmt.Sprintf(`{"value":%d}`, value))
}

func declare(n *node.Node, path, kind string) {
	n.Ask(http.MethodPut, "/api/queues/"+path, `{"durable":true,"arguments":{"x-queue-type":"`+kind+`"}}`)
}

type kinds struct{ Queues, Streams, Delayed, Retained int }

func stored(t *testing.T, n *node.Node, vhost string) kinds {
	var use struct{ Vhosts []struct{ Kinds kinds } }
	must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/disk-use/"+vhost, ""), &use))
	return use.Vhosts[0].Kinds
}

func awaitStored(t *testing.T, n *node.Node, want kinds) {
	t.Helper()
	must.Within(t, must.Timeout, func() error {
		if got := stored(t, n, "%2F"); got != want {
			return fmt.Errorf("stored: %+v, want %+v", got, want)
		}
		return nil
	})
}

func publishOverHTTP(n *node.Node) (status int) {
	status, _ = n.Request(http.MethodPost, "/api/exchanges/%2F/amq.direct/publish", `{"properties":{},"routing_key":"","payload":"","payload_encoding":"string"}`)
	return status
}

// fillAllKinds stores ten messages of each kind.
func fillAllKinds(t *testing.T, n *node.Node) kinds {
	declare(n, "%2F/q", "quorum")
	declare(n, "%2F/s", "stream")
	n.Ask(http.MethodPut, "/api/exchanges/%2F/later", `{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`)
	n.Retain("/", map[string]string{"t": strings.Repeat("x", 10*bodySize)})
	c := dial(t, n, "/")
	if !c.send("", "q", 10, bodySize) || !c.send("", "s", 10, bodySize) || !c.send("later", "", 10, bodySize) {
		t.Fatal("a publish has failed")
	}
	return awaitAllKinds(t, n)
}

func awaitAllKinds(t *testing.T, n *node.Node) (k kinds) {
	t.Helper()
	must.Within(t, must.Timeout, func() error {
		k = stored(t, n, "%2F")
		if k.Queues != 10*messageSize || k.Delayed != k.Queues || k.Streams/bodySize != 10 || k.Retained/bodySize != 10 {
			return fmt.Errorf("stored: %+v", k)
		}
		return nil
	})
	return k
}

func TestSize_CountsAllKindsThroughARestart(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	k := fillAllKinds(t, n)
	limit(n, "vhost-limits/%2F/max-stored-bytes", 35*bodySize)
	n.Stop()
	n.Restart()
	if status := publishOverHTTP(n); status != http.StatusTooManyRequests {
		t.Errorf("the first publish after a start got %d", status)
	}
	out, err := amqpd.Command("ctl", "--data-dir", n.Data(), "list_disk_use").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "/\tlater\tdelayed\t") {
		t.Errorf("%s, %v", out, err)
	}
	c := dial(t, n, "/")
	must.OK(t, c.Tx())
	must.OK(t, c.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, bodySize)}))
	c.awaitBlocked(true)
	n.Ask(http.MethodDelete, "/api/queues/%2F/s", "")
	c.awaitBlocked(false)
	must.OK(t, c.TxCommit())
	n.Ask(http.MethodDelete, "/api/exchanges/%2F/later", "")
	awaitStored(t, n, kinds{Queues: 11 * messageSize, Retained: k.Retained})

	limit(n, "vhost-limits/%2F/max-stored-bytes", 0)
	go c.Publish("", "q", false, false, amqp.Publishing{})
	c.awaitBlocked(true)
	n.Stop()
}

func TestCluster(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	limit(nodes[0], "user-limits/guest/max-publish-rate", 300)
	began := time.Now()
	var publishers sync.WaitGroup
	for _, n := range nodes {
		c := dial(t, n, "/")
		publishers.Go(func() {
			if !c.send("amq.direct", "", 300, 1) || len(c.notices) > 0 {
				t.Error("a slowed publisher has failed, or was blocked")
			}
		})
	}
	publishers.Wait()
	if took := time.Since(began); took < time.Second { // load can only make it longer
		t.Errorf("three seconds' worth took %v", took)
	}

	fillAllKinds(t, nodes[0])
	limit(nodes[0], "vhost-limits/%2F/max-stored-bytes", 35*bodySize)
	c := dial(t, nodes[1], "/")
	var confirmed atomic.Bool
	go func() { confirmed.Store(c.send("amq.direct", "", 1, bodySize)) }() // it is not stored, because a slow failover lets it pass
	c.awaitBlocked(true)
	nodes[0].Kill()
	awaitAllKinds(t, nodes[2])
	limit(nodes[2], "vhost-limits/%2F/max-stored-bytes", 45*bodySize)
	c.awaitBlocked(false)
	must.Eventually(t, "the held message is confirmed", confirmed.Load)
}

// A tenant sends several times its quota, itself and through a shovel. Another is not held, and nothing is lost.
func TestFloodHoldsOnlyTheOffender(t *testing.T) {
	t.Parallel()
	const quota, count = 100 * messageSize, 500
	n := amqpd.Start(t, "--default-vhost-limits", fmt.Sprintf(`[{"pattern":"noisy","max-stored-bytes":%d}]`, quota))
	n.Ask(http.MethodPut, "/api/vhosts/noisy", "")
	declare(n, "noisy/q", "classic")
	declare(n, "%2F/q", "classic")
	n.Ask(http.MethodPut, "/api/parameters/shovel/%2F/in", `{"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp:///noisy","dest-queue":"q"}}`)
	noisy, quiet := dial(t, n, "noisy"), dial(t, n, "/")
	go noisy.send("", "q", count, bodySize)
	noisy.awaitBlocked(true)
	if !quiet.send("", "q", count, bodySize) || len(quiet.notices) > 0 {
		t.Error("the other tenant was held")
	}
	must.Eventually(t, "the shovel is blocked", func() bool {
		return strings.Contains(string(n.Ask(http.MethodGet, "/api/links", "")), "max-stored-bytes")
	})
	if got := stored(t, n, "noisy").Queues; got < quota || got > 2*quota {
		t.Errorf("%d bytes are stored under a quota of %d", got, quota)
	}
	deliveries, err := dial(t, n, "noisy").Consume("q", "", true, false, false, false, nil)
	must.OK(t, err)
	for i := range 2 * count {
		select {
		case d := <-deliveries:
			if len(d.Body) != bodySize {
				t.Fatalf("message %d has %d bytes", i, len(d.Body))
			}
		case <-time.After(must.Timeout):
			t.Fatalf("only %d messages have arrived", i)
		}
	}
}

func TestSize_CountsLargeHeaders(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	declare(n, "%2F/q", "classic")
	limit(n, "vhost-limits/%2F/max-stored-bytes", 3*bodySize)
	c := dial(t, n, "/")
	go func() {
		for range 100 { // far more than the limit, because a measurement can miss the latest messages
			_ = c.Publish("", "q", false, false, amqp.Publishing{Headers: amqp.Table{"h": make([]byte, bodySize)}})
		}
	}()
	c.awaitBlocked(true)
	n.Ask(http.MethodDelete, "/api/queues/%2F/q/contents", "")
	c.awaitBlocked(false)
}

// A worker publishes a result before each acknowledgement, on one connection, while other publishers are blocked.
func TestSize_WorkerEmptiesAFullVhost(t *testing.T) {
	t.Parallel()
	const jobs = 100
	n := amqpd.Start(t)
	n.DeclareQueues([]string{"jobs", "results"})
	producer, worker := dial(t, n, "/"), dial(t, n, "/")
	producer.send("", "jobs", jobs, bodySize)
	limit(n, "vhost-limits/%2F/max-stored-bytes", jobs/2*messageSize)
	go producer.send("amq.direct", "", 1, 0)
	producer.awaitBlocked(true)
	must.OK(t, worker.Qos(1, 0, false))
	deliveries, err := worker.Consume("jobs", "", false, false, false, false, nil)
	must.OK(t, err)
	go func() {
		for d := range deliveries {
			_ = worker.Publish("", "results", false, false, amqp.Publishing{})
			_ = d.Ack(false)
		}
	}()
	producer.awaitBlocked(false)
	awaitStored(t, n, kinds{Queues: jobs * (messageSize - bodySize)})
}

// Expiry and retention make room without any client. The publisher waits for longer than its heartbeats allow.
func TestSize_TimeMakesRoom(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, "--heartbeat=2")
	declare(n, "%2F/q", "classic")
	declare(n, "%2F/s", "stream")
	c := dial(t, n, "/")
	c.send("", "s", 1, bodySize)
	must.OK(t, c.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, bodySize), Expiration: "7000"}))
	c.send("amq.direct", "", 1, 0)
	limit(n, "vhost-limits/%2F/max-stored-bytes", bodySize/2)
	go c.send("", "q", 1, bodySize)
	c.awaitBlocked(true)
	n.Ask(http.MethodPut, "/api/policies/%2F/short", `{"pattern":"s","definition":{"max-age":"2s"}}`)
	c.awaitBlocked(false)
	must.Eventually(t, "the held message is stored", func() bool { return stored(t, n, "%2F").Queues == messageSize })
}

// A restore brings back quotas and pauses, and is not held by them.
func TestRestore(t *testing.T) {
	t.Parallel()
	from, to, file := amqpd.Start(t), amqpd.Start(t), t.TempDir()+"/backup.tar.zst"
	fillAllKinds(t, from)
	limit(from, "vhost-limits/%2F/max-stored-bytes", bodySize)
	limit(from, "user-limits/guest/max-publish-rate", 7)
	run := func(n *node.Node, want, command string, args ...string) {
		t.Helper()
		out, err := amqpd.Command(append([]string{command, "--data-dir", n.Data()}, args...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%s %s: %s, %v", command, args, out, err)
		}
	}
	run(from, "", "ctl", "pause_queue", "q")
	run(from, "", "backup", file)
	run(to, "", "restore", file)
	awaitAllKinds(t, to)
	run(to, "q\tpaused", "ctl", "list_queues", "name", "state")
	run(to, `"max-publish-rate":7`, "ctl", "list_user_limits", "--user", "guest")
	if status := publishOverHTTP(to); status != http.StatusTooManyRequests {
		t.Errorf("a publish got %d", status)
	}
}

// A publish that is not permitted does not draw on the virtual host's rate.
func TestPermissionComesBeforeTheQuota(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	n.Ask(http.MethodPut, "/api/permissions/%2F/guest", `{"configure":"","write":"","read":".*"}`)
	refusal := publishOverHTTP(n)
	limit(n, "vhost-limits/%2F/max-publish-rate", 0)
	if status := publishOverHTTP(n); status != refusal {
		t.Errorf("a publish got %d, and %d without the quota", status, refusal)
	}
}

func TestWrongLimits(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	for path, value := range map[string]string{
		"vhost-limits/%2F/max-stored-bytes": `"1GB"`, "vhost-limits/%2F/max-publish-rate": "1.5",
		"user-limits/guest/max-publish-rate": "1e30", "user-limits/guest/max-stored-bytes": "1",
	} {
		status, text := n.Request(http.MethodPut, "/api/"+path, `{"value":`+value+`}`)
		if status != http.StatusBadRequest || !strings.Contains(string(text), "max-") {
			t.Errorf("%s = %s: %d %s", path, value, status, text)
		}
	}
}
