package turns

import (
	"fmt"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/test/internal/figure"
	"amqpd/test/internal/flood"
	"amqpd/test/node"
)

const (
	rateConsumers = 64
	warmUp        = time.Second
)

// arrivals counts the deliveries in each millisecond of a run. The times are those of the clients. So a client or a node that stalls
// makes the next second look busier than the queue has made it.
type arrivals []atomic.Int32

func (a arrivals) between(from, to time.Duration) (n int) {
	for ms := from.Milliseconds(); ms < to.Milliseconds(); ms++ {
		n += int(a[ms].Load())
	}
	return n
}

func (a arrivals) busiestSecond() (most int) {
	n := 0
	for ms := range a {
		n += int(a[ms].Load())
		if ms >= 1000 {
			n -= int(a[ms-1000].Load())
		}
		most = max(most, n)
	}
	return most
}

func measureRates(t *testing.T) {
	span := max(10*time.Second*time.Duration(percent)/100, 2*time.Second)
	nodes := amqpd.StartCluster(t, 3).Nodes
	for _, rate := range []int{100, 1000, 10_000, 100_000} {
		a := deliverAt(t, nodes, fmt.Sprint("q", rate), rate, span, func() {})
		got := float64(a.between(warmUp, warmUp+span)) / span.Seconds()
		figure.Note(t, fmt.Sprintf("%d/s: delivered over %v", rate, span), got, "/s")
		atMost(t, fmt.Sprintf("%d/s: error", rate), 100*math.Abs(got/float64(rate)-1), 1, "%")
		atMost(t, fmt.Sprintf("%d/s: busiest second", rate), float64(a.busiestSecond()), withBurst(rate), "messages")
	}

	const rate = 1000
	a := deliverAt(t, nodes, "failover", rate, span, nodes[0].Kill)
	atMost(t, "1000/s through a failover: busiest second", float64(a.busiestSecond()), withBurst(rate), "messages")
	atLeast(t, "1000/s through a failover: last second", float64(a.between(warmUp+span-time.Second, warmUp+span)), 0.99*rate, "messages")
}

// withBurst returns the most deliveries that a second may have. A burst is one message, or those of 10 ms.
func withBurst(rate int) float64 { return float64(rate + max(1, rate/100)) }

// deliverAt lets consumers on all nodes take a backlog at a rate, for warmUp and span. The first node leads the queue. disturb is called
// after a third of span.
func deliverAt(t *testing.T, nodes []*node.Node, queue string, rate int, span time.Duration, disturb func()) arrivals {
	setRate := func(rate string) {
		nodes[0].Ask(http.MethodPut, "/api/policies/%2F/"+queue, fmt.Sprintf(`{"pattern":"^%s$","definition":{"max-delivery-rate":%q}}`, queue, rate))
	}
	length := warmUp + span
	setRate("1/h") // until all consumers are there
	fill(t, nodes[0], queue, plain, wholeWrites(rate*int(length.Seconds()+2)), 16, oneKey)
	awaitReplicas(nodes[0], queue)
	var clients []*flood.Client
	for i := range rateConsumers {
		c := flood.Dial(t, nodes[i%len(nodes)].Addr)
		c.Subscribe(queue)
		clients = append(clients, c)
	}

	a, began := make(arrivals, length.Milliseconds()), time.Now()
	count := func() {
		ms := int(time.Since(began).Milliseconds())
		if ms < len(a) {
			a[ms].Add(1)
		}
	}
	var consuming sync.WaitGroup
	for _, c := range clients {
		consuming.Go(func() { c.Follow(count) })
	}
	setRate(fmt.Sprint(rate, "/s"))
	time.Sleep(time.Until(began.Add(warmUp + span/3)))
	disturb()
	time.Sleep(time.Until(began.Add(length)))
	for _, c := range clients {
		c.Conn.Close()
	}
	consuming.Wait()
	return a
}
