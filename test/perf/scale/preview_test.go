package scale

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// maxPreviewTime is the limit for a preview that affects all of 50,000 queues.
const maxPreviewTime = 1500 * time.Millisecond

// TestPreview measures previews that affect every queue, and the confirms of a publisher meanwhile. The node is a cluster of
// one, so that each queue's replicas are worked out too.
func TestPreview(t *testing.T) {
	s := sizes(t)
	c := &client{t: t, n: amqpd.StartCluster(t, 1, "--memory-limit", "4GB").Nodes[0]}
	c.declare(0, s.queues)
	c.send("PUT", "/api/policies/%2F/mirror", `{"pattern":"^queue","definition":{"ha-mode":"all"}}`)
	t.Logf("without a preview, the slowest confirm takes %.1f ms", ms(c.slowestConfirm(func() { time.Sleep(s.window / 10) })))
	for _, p := range []struct{ path, body, effect string }{
		{"policies/%2F/ttl", `{"pattern":"^queue-\\d+$","definition":{"message-ttl":60000}}`, "changes"},
		{"policies/%2F/z", `{"pattern":"^queue","definition":{"max-length":0}}`, "changes"},                         // it reads every queue's length
		{"policies/%2F/a", `{"pattern":"^queue","definition":{"ha-mode":"exactly","ha-params":3}}`, "not_governed"}, // it tries a fix
		{"policies/%2F/mirror/deletion", "", "changes"},
		{"definitions/%2F", `{"policies":[{"name":"z","pattern":"","definition":{"expires":60000}}]}`, "changes"},
	} {
		var answer struct{ Queues map[string]int }
		var took []time.Duration
		before := c.n.CPU()
		confirm := c.slowestConfirm(func() {
			for range s.repeats {
				begin := time.Now()
				must.OK(t, json.Unmarshal(c.send("POST", "/api/preview/"+p.path, p.body), &answer))
				took = append(took, time.Since(begin))
			}
		})
		cpu := (c.n.CPU() - before) / time.Duration(s.repeats)
		t.Logf("  %-30s best %6.1f ms, worst %6.1f ms, CPU %4d ms; slowest confirm %.1f ms", p.path, ms(slices.Min(took)), ms(slices.Max(took)), cpu.Milliseconds(), ms(confirm))
		if answer.Queues[p.effect] != s.queues {
			t.Errorf("%s: the totals are %v", p.path, answer.Queues)
		}
		if s.long() && (min(slices.Min(took), cpu) > maxPreviewTime || confirm > slices.Min(took)) {
			t.Errorf("%s takes too long, or a publish has waited for it", p.path)
		}
	}
}

// slowestConfirm publishes to the first queue every 10 ms while during runs, and returns the longest wait for a confirm.
func (c *client) slowestConfirm(during func()) time.Duration {
	ch := channel(c.t, c.n)
	must.OK(c.t, ch.Confirm(false))
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
	stop, result := make(chan struct{}), make(chan time.Duration, 1)
	go func() {
		var slowest time.Duration
		defer func() { result <- slowest }()
		for {
			begin := time.Now()
			if err := publish(ch, queueName(0), nil); err != nil || !(<-confirms).Ack {
				c.t.Errorf("a publish was not confirmed: %v", err)
				return
			}
			slowest = max(slowest, time.Since(begin))
			select {
			case <-stop:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()
	func() {
		defer close(stop)
		during()
	}()
	return <-result
}

// send sends a request with a body, and returns the response. An error status fails the test.
func (c *client) send(method, path, body string) []byte {
	c.t.Helper()
	r, err := http.NewRequest(method, c.url(path), strings.NewReader(body))
	must.OK(c.t, err)
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	got, err := http.DefaultClient.Do(r)
	must.OK(c.t, err)
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil || got.StatusCode >= 300 {
		c.t.Fatalf("%s: %s %s, %v", path, got.Status, text, err)
	}
	return text
}
