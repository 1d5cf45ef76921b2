package turns

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/figure"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

const (
	kilobyte = 1000
	rounds   = 3 // of which the median counts. The queues take turns, because the speed of a virtual machine drifts
)

// pass returns the messages a second that go through a queue while one client publishes and another consumes.
func pass(t *testing.T, n *node.Node, queue string, arguments amqp.Table, count int) float64 {
	flood.Dial(t, n.Addr).DeclareWith(queue, arguments)
	began := time.Now()
	var taking sync.WaitGroup
	taking.Go(func() { take(t, n, queue, count) })
	fill(t, n, queue, arguments, count, kilobyte, scattered(scaled(10_000)))
	taking.Wait()
	return float64(count) / time.Since(began).Seconds()
}

func measureSpeed(t *testing.T) {
	n := amqpd.Start(t)
	var plainRates, fairRates, theirRates []float64
	for range rounds {
		plainRates = append(plainRates, pass(t, n, "plain", plain, scaled(500_000)))
		fairRates = append(fairRates, pass(t, n, "fair", fair, scaled(500_000)))
	}
	n.Kill()
	figure.Note(t, "plain", figure.Median(plainRates), "/s")
	figure.Note(t, "fair", figure.Median(fairRates), "/s")
	atLeast(t, "fair, against plain", figure.Median(fairRates)/figure.Median(plainRates), 0.5, "times")
	withRabbitMQ(t, func(n *node.Node) {
		for range rounds {
			theirRates = append(theirRates, pass(t, n, "plain", plain, scaled(100_000)))
		}
		figure.Note(t, "RabbitMQ", figure.Median(theirRates), "/s")
		atLeast(t, "fair, against RabbitMQ", figure.Median(fairRates)/figure.Median(theirRates), 5, "times")
	})
}

// drainCold returns the messages a second at which a backlog drains after a restart, with an empty page cache.
func drainCold(t *testing.T, n *node.Node, queue string, arguments amqp.Table, count int, key func(int) int64) float64 {
	fill(t, n, queue, arguments, count, kilobyte, key)
	n.Stop()
	n.Restart()
	system.Evict(t, n.Data())
	began := time.Now()
	take(t, n, queue, count)
	return float64(count) / time.Since(began).Seconds()
}

// If each key has sent its messages in one batch, successive turns are far apart on the disk.
func measureColdBacklog(t *testing.T) {
	count, keys := scaled(500_000), scaled(10_000)
	inBatches := func(n int) int64 { return int64(n * keys / count) }
	n := amqpd.Start(t)
	plainRate := drainCold(t, n, "plain", plain, count, scattered(keys))
	figure.Note(t, "plain", plainRate, "/s")
	for _, c := range []struct {
		name string
		key  func(int) int64
	}{{"fair, scattered keys", scattered(keys)}, {"fair, a batch from each key", inBatches}} {
		rate := drainCold(t, n, "fair", fair, count, c.key)
		figure.Note(t, c.name, rate, "/s")
		atLeast(t, c.name+", against plain", rate/plainRate, 0.5, "times")
	}
}

// The queue is filled before it is drained. With a consumer that keeps up, it would have only a few of the keys at a time.
func measureKeys(t *testing.T) {
	count, few, many := scaled(500_000), scaled(10_000), scaled(100_000)
	n := amqpd.Start(t)
	costs := map[int][]float64{}
	for range rounds {
		for _, keys := range []int{few, many} {
			before := n.CPU()
			fill(t, n, "fair", fair, count, kilobyte, scattered(keys))
			take(t, n, "fair", count)
			costs[keys] = append(costs[keys], float64((n.CPU()-before).Microseconds())/float64(count))
		}
	}
	for _, keys := range []int{few, many} {
		figure.Note(t, fmt.Sprintf("CPU time of a message with %d keys", keys), figure.Median(costs[keys]), "µs")
	}
	atMost(t, "ten times the keys cost", figure.Median(costs[many])/figure.Median(costs[few]), 2, "times")
}

func measureTakeover(t *testing.T) {
	figure.Note(t, "plain: longest pause in deliveries", takeover(t, plain).Seconds(), "s")
	atMost(t, "fair: longest pause in deliveries", takeover(t, fair).Seconds(), 1, "s")
}

// takeover kills the leader of a long queue, and returns the longest wait of a consumer on another node.
func takeover(t *testing.T, arguments amqp.Table) (longest time.Duration) {
	const before, after = 100, 500 // deliveries
	nodes := amqpd.StartCluster(t, 3).Nodes
	fill(t, nodes[0], "q", arguments, scaled(1_000_000), 16, scattered(scaled(10_000)))
	awaitReplicas(nodes[0], "q")
	_, deliveries := subscribe(t, nodes[1], "q")
	last := time.Now()
	for i := range before + after {
		select {
		case d := <-deliveries:
			must.OK(t, d.Ack(false))
		case <-time.After(node.Patience):
			t.Fatal("the deliveries do not go on")
		}
		if i > before {
			longest = max(longest, time.Since(last))
		}
		last = time.Now()
		if i == before {
			nodes[0].Kill()
		}
	}
	for _, n := range nodes {
		n.Kill()
	}
	return longest
}
