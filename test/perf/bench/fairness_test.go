package bench

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/cli/bench"
	"amqpd/test/node"
)

// TestFairness_Shares measures how evenly a node serves 64 producers of one queue, and 64 consumers.
func TestFairness_Shares(t *testing.T) {
	nodes := start(t, amqpd, 1)
	var rows []bench.Row
	for _, name := range []string{"producers", "consumers"} {
		l := scenario(name)
		rows = append(rows, l.compare(t, 1, duration(t, 100), nodes))
		l.Name, l.Persistent = name+", persistent", true
		rows = append(rows, l.compare(t, 1, duration(t, 100), nodes))
		l.Name, l.Persistent, l.Confirm, l.Prefetch = name+", no confirms or acks", false, 0, 0
		rows = append(rows, l.compare(t, 1, duration(t, 100), nodes))
	}
	logRows(t, rows...)
}

// TestFairness_BesideAFlood measures the latency of a paced client: alone, while another queue of its node is flooded,
// and while another node is. The last shows what the flood costs by sharing the machine, whatever a broker does.
// The flood comes from another process, so that it does not delay the paced client's goroutines.
func TestFairness_BesideAFlood(t *testing.T) {
	if os.Getenv("BENCH_MS") == "" {
		t.Skip("a measurement: make fairness")
	}
	own, other := amqpd.Start(t), amqpd.Start(t)
	for _, c := range []struct {
		persistent bool
		flood      string
	}{
		{false, "transient"}, {false, "transient --producers 8 --consumers 8 --queues 8"}, {false, "large"}, {true, "persistent"}, {true, "10k"},
	} {
		paced := scenario("latency")
		if paced.Persistent = c.persistent; c.persistent {
			paced.Confirm, paced.Prefetch = 1000, 1000
		}
		var latencies [3][]*bench.Latency
		for range 3 {
			for i, flooded := range []*node.Node{nil, own, other} {
				stop := flood(t, flooded, c.flood)
				result := paced.compare(t, 1, duration(t, 0)/3, []process{{address: own.Addr, pid: own.Pid()}}).Results[0]
				if stop(); c.persistent {
					result.Latency = result.ConfirmLatency // a delivery does not wait for the disk
				}
				latencies[i] = append(latencies[i], result.Latency)
			}
		}
		var cells [3]string
		for i, runs := range latencies {
			slices.SortFunc(runs, func(a, b *bench.Latency) int { return int(a.P99 - b.P99) })
			cells[i] = fmt.Sprintf("%d and %d µs (%.1f times)", runs[1].Median, runs[1].P99, float64(runs[1].P99)/float64(latencies[0][1].P99))
		}
		t.Logf("median and p99 beside %q: alone %s, same node %s, other node %s", c.flood, cells[0], cells[1], cells[2])
	}
}

// flood runs amqpd bench on n, unless that is nil, until stop is called.
func flood(t *testing.T, n *node.Node, arguments string) (stop func()) {
	if n == nil {
		return func() {}
	}
	r := begin(t, n, append(strings.Fields(arguments), "--duration", "1h")...)
	r.measuring()
	return func() {
		r.Process.Signal(os.Interrupt)
		r.ends(1)
	}
}
