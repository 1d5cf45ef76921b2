package backlog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/flood"
	"amqpd/test/node"
)

func waitingCount(t *testing.T) int {
	return int(node.Setting(t, "WAITING_COUNT", 5000)) / flood.PerWrite * flood.PerWrite
}

// crash kills and restarts a node, and logs how long it takes until it answers about queue.
func crash(t *testing.T, n *node.Node, queue string) *flood.Client {
	n.Kill()
	began := time.Now()
	n.Restart()
	c := flood.Dial(t, n.Addr)
	c.Ready(queue)
	t.Logf("ready %v after kill -9, with a peak of %d MB", time.Since(began).Round(time.Millisecond), n.Peak()>>20)
	return c
}

// Delayed messages survive kill -9, and none is early. They become due in random order, at WAITING_RATE a second.
func TestWaiting_Delayed(t *testing.T) {
	count, rate := waitingCount(t), int64(node.Setting(t, "WAITING_RATE", 50_000))
	n := amqpd.Start(t)
	c := flood.Dial(t, n.Addr)
	c.DeclareWith("q", amqp.Table{{Key: "x-delayed-delivery", Value: amqp.Bool(true)}})
	first := time.Now().UnixMilli() + 1000 + int64(count)/250 // leaves time to fill and restart
	order := rand.New(rand.NewPCG(1, 2)).Perm(count)
	due := func(i int) int64 { return first + int64(order[i])*1000/rate }
	c.Fill(flood.NewHeaderLoad("q", "x-opt-delivery-time", 16, due), 0, count)
	c = crash(t, n, "q")
	if left := time.Until(time.UnixMilli(first)); left < 0 {
		t.Logf("the first messages were due %v before the consumer came", -left)
	}
	late := make([]int32, count)
	c.Take("q", count, func(i int) { late[i] = int32(time.Now().UnixMilli()-due(i)) + 1 })
	slices.Sort(late)
	if late[0] <= 0 {
		t.Errorf("a message is missing or early: %d ms", late[0]-1)
	}
	t.Logf("%d messages are late by %d ms (median), %d ms (p99), at most %d ms", count, late[count/2]-1, late[count*99/100]-1, late[count-1]-1)
}

var deduplicating = amqp.Table{{Key: "x-message-deduplication", Value: amqp.Bool(true)}, {Key: "x-cache-ttl", Value: amqp.Long(3_600_000)}}

// pass sends a load through a queue, and returns the time that this took.
func pass(t *testing.T, n *node.Node, l *flood.Load, count int) time.Duration {
	publisher, consumer := flood.Dial(t, n.Addr), flood.Dial(t, n.Addr)
	began := time.Now()
	var taking sync.WaitGroup
	taking.Go(func() { consumer.Take(l.Queue, count, func(int) {}) })
	publisher.Fill(l, 0, count)
	taking.Wait()
	took := time.Since(began)
	consumer.Ready(l.Queue) // its acknowledgements have arrived
	publisher.Conn.Close()
	consumer.Conn.Close()
	return took
}

// The keys of consumed messages survive kill -9.
func TestWaiting_RememberedKeys(t *testing.T) {
	count, n := waitingCount(t), amqpd.Start(t)
	flood.Dial(t, n.Addr).DeclareWith("q", deduplicating)
	l := flood.NewHeaderLoad("q", "x-deduplication-header", 16, func(i int) int64 { return int64(i) })
	pass(t, n, l, count)
	flood.Dial(t, n.Addr).Fill(l, 0, flood.PerWrite) // its confirms follow the sync of those acknowledgements
	c := crash(t, n, "q")
	if c.Fill(l, 0, count+flood.PerWrite); c.Ready("q") != flood.PerWrite {
		t.Errorf("%d messages are ready, and %d were new", c.Ready("q"), flood.PerWrite)
	}
}

// TestWaiting_Rates compares queues that deduplicate, or have 100,000 groups, with a plain queue that gets the same
// messages. The two take turns, and each pair gives one ratio.
func TestWaiting_Rates(t *testing.T) {
	count, pairs := waitingCount(t), int(node.Setting(t, "RATES_PAIRS", 1))
	n := amqpd.Start(t)
	c := flood.Dial(t, n.Addr)
	for _, feature := range []struct {
		header    string
		arguments amqp.Table
		values    int
	}{
		{"x-deduplication-header", deduplicating, count},
		{"group", amqp.Table{{Key: "x-group-by", Value: amqp.LongStr("group")}}, 100_000},
	} {
		var ratios, rates []float64
		for pair := range pairs {
			var took [2]float64
			for k := range 2 {
				side := (k + pair) % 2
				queue := fmt.Sprint("q", side)
				c.DeclareWith(queue, []amqp.Table{nil, feature.arguments}[side])
				took[side] = pass(t, n, flood.NewHeaderLoad(queue, feature.header, 16, func(i int) int64 { return int64(i % feature.values) }), count).Seconds()
				if left := c.Ready(queue); left != 0 {
					t.Errorf("%d messages are left", left)
				}
				c.Send(1, amqp.QueueDelete{Queue: queue})
				c.Await(amqp.MethodQueueDeleteOk)
			}
			ratios, rates = append(ratios, took[0]/took[1]), append(rates, float64(count)/took[1])
		}
		slices.Sort(ratios)
		slices.Sort(rates)
		t.Logf("%s: %.0f/s, %.2f times a plain queue's rate (%.2f to %.2f)", feature.arguments[0].Key, rates[pairs/2], ratios[pairs/2], ratios[0], ratios[pairs-1])
	}
}
