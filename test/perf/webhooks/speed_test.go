package webhooks

import (
	"net/http"
	"os"
	"testing"
	"time"

	"amqpd/test/internal/figure"
	"amqpd/test/node"
)

func measureSlowEndpoint(t *testing.T) {
	const delay, count = 20 * time.Millisecond, 25_000
	const possible = concurrency * float64(time.Second/delay)
	e := startEndpoint(t, delay)
	n := startNode(t, e)
	fill(t, n, count)
	began := time.Now()
	startShovel(t, n, e)
	e.await(t, count)
	rate := count / time.Since(began).Seconds()
	figure.Note(t, "64 requests at once, of 20 ms each", rate, "/s")
	if !figure.AtLeast(t, "of the possible 3,200 a second", 100*rate/possible, 80, "%") {
		t.Fail()
	}
}

const (
	backlog = 30_000 // the messages of one round
	rounds  = 3      // of which the median counts. Both sides take turns, because the speed of a virtual machine drifts
)

// costs has the results of one side's rounds: CPU times in microseconds for a message, and messages a second.
type costs struct{ broker, worker, total, rates []float64 }

// drain adds a round. It fills the queue, and measures from the call of start until the endpoint has every message. Publishing
// does not count. start returns a function that stops the deliveries, and returns the CPU time that was used outside the broker.
func (c *costs) drain(t *testing.T, n *node.Node, e *endpoint, start func() (stop func() time.Duration)) {
	fill(t, n, backlog)
	last := int(e.accepted.Load()) + backlog
	began, before := time.Now(), n.CPU()
	stop := start()
	e.await(t, last)
	c.rates = append(c.rates, backlog/time.Since(began).Seconds())
	time.Sleep(200 * time.Millisecond) // the broker's work on the last acknowledgements counts too
	broker := n.CPU() - before
	worker := stop()
	each := func(d time.Duration) float64 { return float64(d.Microseconds()) / backlog }
	c.broker = append(c.broker, each(broker))
	c.worker = append(c.worker, each(worker))
	c.total = append(c.total, each(broker+worker))
}

func measureCPU(t *testing.T) {
	e := startEndpoint(t, 0)
	n := startNode(t, e)
	var rabbit *node.Node
	if server := os.Getenv("RABBITMQ_SERVER"); server != "" {
		rabbit = node.StartRabbitMQAt(t, server, t.TempDir())
	}
	var ours, theirs costs
	for range rounds {
		ours.drain(t, n, e, func() func() time.Duration {
			startShovel(t, n, e)
			return func() time.Duration {
				n.Ask(http.MethodDelete, shovelPath, "")
				return 0
			}
		})
		if rabbit != nil {
			theirs.drain(t, rabbit, e, func() func() time.Duration { return startWorker(t, rabbit, e) })
		}
	}
	figure.Note(t, "amqpd", figure.Median(ours.rates), "/s")
	figure.Note(t, "amqpd: CPU time of a message", figure.Median(ours.total), "µs")
	if rabbit == nil {
		t.Log("RABBITMQ_SERVER is empty, so RabbitMQ is left out")
		return
	}
	figure.Note(t, "RabbitMQ and a worker", figure.Median(theirs.rates), "/s")
	figure.Note(t, "RabbitMQ: CPU time of a message", figure.Median(theirs.broker), "µs")
	figure.Note(t, "the worker: CPU time of a message", figure.Median(theirs.worker), "µs")
	atMost(t, "amqpd's CPU time, against RabbitMQ and the worker together", figure.Median(ours.total)/figure.Median(theirs.total), 0.5, "times")
}
