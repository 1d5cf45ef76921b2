package scale

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/test/node"
)

// client sends a node the requests that a console and Prometheus send.
type client struct {
	t *testing.T
	n *node.Node
}

const page = "page=1&page_size=100"

// listPaths are the paths whose cost grows with the number of queues.
var listPaths = []string{
	"/api/overview",
	"/api/queues?" + page,
	"/api/queues?" + page + "&sort=messages&sort_reverse=true",
	"/api/queues?" + page + "&sort=message_stats.publish_details.rate&sort_reverse=true",
	"/api/queues?" + page + "&name=queue-0001",
	"/api/queues?" + page + "&use_regex=true&name=%5Equeue-.*7%24",
	"/api/queues?columns=name,messages",
	"/api/queues",
	"/metrics",
}

// allPaths adds the paths whose cost grows with the number of connections.
var allPaths = slices.Concat(listPaths, []string{
	"/api/connections?" + page,
	"/api/connections?" + page + "&sort=recv_oct_details.rate&sort_reverse=true",
	"/api/channels?" + page,
	"/api/consumers",
	"/api/vhosts",
	"/api/nodes",
	"/metrics/per-object",
})

// polled lists the paths that an open console and Prometheus request every pollEvery.
var polled = []string{
	"/api/overview?msg_rates_age=60&msg_rates_incr=5&lengths_age=60&lengths_incr=5",
	"/api/queues?" + page + "&sort=name",
	"/metrics",
}

const pollEvery = 5 * time.Second

// url returns the full URL of a path.
func (c *client) url(path string) string {
	if strings.HasPrefix(path, "/metrics") {
		return "http://" + c.n.Metrics + path
	}
	return "http://" + c.n.HTTP + path
}

// ask fetches a URL and returns the length of the response. An error status fails the test.
func (c *client) ask(url string) int64 {
	c.t.Helper()
	r, err := http.NewRequest(http.MethodGet, url, http.NoBody)
	if err != nil {
		c.t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Accept-Encoding", "identity")
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer got.Body.Close()
	n, err := io.Copy(io.Discard, got.Body)
	if err != nil || got.StatusCode >= 300 {
		c.t.Fatalf("%s: %s, %v", url, got.Status, err)
	}
	return n
}

// table requests each path several times, and logs the latency and the node's total CPU time per
// request. On a shared machine latency is noisy, so limit applies to the smaller of the best latency
// and the CPU time. A limit of 0 disables the check.
func (c *client) table(paths []string, s size, limit time.Duration) {
	c.t.Helper()
	for _, path := range paths {
		var took []time.Duration
		length, before := int64(0), c.n.CPU()
		for range s.repeats {
			begin := time.Now()
			length = c.ask(c.url(path))
			took = append(took, time.Since(begin))
		}
		cpu := (c.n.CPU() - before) / time.Duration(s.repeats)
		slices.Sort(took)
		c.t.Logf("  %-86s %8d bytes, median %6.1f ms, worst %6.1f ms, CPU %4d ms", path, length,
			ms(took[len(took)/2]), ms(took[len(took)-1]), cpu.Milliseconds())
		if s.long() && limit > 0 && min(took[0], cpu) > limit {
			c.t.Errorf("%s takes %v at best, %v of them CPU time", path, took[0], cpu)
		}
	}
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// pollingCost compares the message rate with and without polling. The runs alternate, so that other
// load on the machine affects both.
func (c *client) pollingCost(s size) {
	c.t.Helper()
	var with, without, costWith, costWithout []float64
	for range 3 {
		rate, cost := c.rate(s.window)
		without, costWithout = append(without, rate), append(costWithout, cost)
		stop := c.poll()
		rate, cost = c.rate(s.window)
		stop()
		with, costWith = append(with, rate), append(costWith, cost)
	}
	change := func(from, to []float64) float64 { return 100 * (median(to) - median(from)) / median(from) }
	c.t.Logf("  without polling %.0f messages/s, %.2f µs of CPU time each; polling every %v %.0f/s (%+.1f %%), %.2f µs (%+.1f %%)",
		median(without), median(costWithout), pollEvery, median(with), change(without, with), median(costWith), change(costWithout, costWith))
	c.t.Logf("  the runs: %.0f and %.0f messages/s, %.2f and %.2f µs", without, with, costWithout, costWith)
}

func median(of []float64) float64 { return slices.Sorted(slices.Values(of))[len(of)/2] }

// poll requests the paths in polled periodically, until stop is called.
func (c *client) poll() (stop func()) {
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		clock := time.NewTicker(pollEvery)
		defer clock.Stop()
		for {
			for _, path := range polled {
				c.ask(c.url(path))
			}
			select {
			case <-done:
				return
			case <-clock.C:
			}
		}
	}()
	return func() { close(done); <-ended }
}

// consumed counts the deliveries to the clients of startClients.
var consumed atomic.Int64

// rate measures for span. It returns the messages consumed per second, and the node's total CPU time
// per message in microseconds.
func (c *client) rate(span time.Duration) (rate, cost float64) {
	before, used, begin := consumed.Load(), c.n.CPU(), time.Now()
	time.Sleep(span)
	got := float64(consumed.Load() - before)
	return got / time.Since(begin).Seconds(), float64((c.n.CPU() - used).Microseconds()) / max(got, 1)
}
