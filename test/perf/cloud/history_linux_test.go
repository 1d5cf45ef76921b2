package cloud

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/test/internal/figure"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// TestHistories measures what the bin's histories cost, each time beside the same load with bin-keeps=nothing.
func TestHistories(t *testing.T) {
	span := time.Duration(node.Setting(t, "HISTORY_SECONDS", 0)) * time.Second
	if span == 0 {
		t.Skip("a measurement: make long NAME=bin-histories")
	}
	t.Run("tenth", func(t *testing.T) {
		kept, plain := dropATenth(t, "dropped", 6*span), dropATenth(t, "nothing", 6*span)
		if !figure.AtMost(t, "bytes to the device, beside bin-keeps=nothing", float64(kept)/float64(plain), 1.1, "times") {
			t.Fail()
		}
	})
	for _, queue := range []string{"ring", "unroutable"} {
		t.Run(queue, func(t *testing.T) {
			for _, keeps := range []string{"dropped", "nothing", "dropped", "nothing"} {
				t.Run(keeps, func(t *testing.T) { floodBesideNeighbour(t, keeps, queue, span) })
			}
		})
	}
	t.Run("replay", replayHistory)
	t.Run("search", searchAndReplay)
	t.Run("cold", searchColdBacklog)
	t.Run("all", rateWithAll)
}

var dropsAtOnce = amqp.Table{{Key: "x-max-length", Value: amqp.Long(0)}}

// startKeeping starts a node on a new volume, with a value of bin-keeps for everything. The queues ring and rare drop all messages.
func startKeeping(t *testing.T, keeps string, size int64) (*node.Node, *volume) {
	v := newVolume(t, size)
	n := amqpd.StartAt(t, filepath.Join(v.dir, "data"))
	n.Ask(http.MethodPut, "/api/policies/%2F/keeps", `{"pattern":"","definition":{"bin-keeps":"`+keeps+`"}}`)
	c := flood.Dial(t, n.Addr)
	c.DeclareWith("ring", dropsAtOnce)
	c.DeclareWith("rare", dropsAtOnce)
	c.Declare("work")
	return n, v
}

// paced calls step perSecond times a second, or as often as it can, and returns the number of calls.
func paced(span time.Duration, perSecond int, step func(i int)) (steps int) {
	for began := time.Now(); time.Since(began) < span; steps++ {
		step(steps)
		time.Sleep(time.Until(began.Add(time.Duration(steps+1) * time.Second / time.Duration(perSecond))))
	}
	return steps
}

// confirmTimes publishes persistent messages to a queue, one at a time, and returns the sorted times until their confirms.
func confirmTimes(t *testing.T, n *node.Node, queue string, span time.Duration, perSecond int) (times []time.Duration) {
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	paced(span, perSecond, func(int) {
		began := time.Now()
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp091.Publishing{DeliveryMode: amqp091.Persistent})
		must.OK(t, err)
		confirm.Wait()
		times = append(times, time.Since(began))
	})
	slices.Sort(times)
	return times
}

// historyOf returns the history of a queue or exchange, which is empty if the bin has none.
func historyOf(t *testing.T, n *node.Node, name string) api.Removal {
	var list []api.Removal
	must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/bin?queue="+name, ""), &list))
	return append(list, api.Removal{})[0]
}

// dropATenth publishes 20,000 messages of 1,000 bytes a second, of which a tenth is dropped, and returns the bytes that the device
// has written for each.
func dropATenth(t *testing.T, keeps string, span time.Duration) (written int64) {
	t.Run(keeps, func(t *testing.T) {
		n, v := startKeeping(t, keeps, 8<<30)
		consumer, publisher := flood.Dial(t, n.Addr), flood.Dial(t, n.Addr)
		consumer.Subscribe("work")
		go consumer.Follow(func() {})
		work, ring := flood.NewLoad("work", 1000, 2), flood.NewLoad("ring", 1000, 2)
		var steps, rare int
		var halfway int64
		used := v.measure(func() {
			var others sync.WaitGroup
			others.Go(func() { rare = len(confirmTimes(t, n, "rare", span, 1)) })
			others.Go(func() {
				time.Sleep(span / 2)
				halfway = n.RSS()
			})
			steps = paced(span, 20, func(int) {
				publisher.Fill(work, 0, 9*flood.PerWrite)
				publisher.Fill(ring, 0, flood.PerWrite)
			})
			others.Wait()
		})
		written = used.written / int64(steps*10*flood.PerWrite)
		history := historyOf(t, n, "ring")
		t.Logf("%d messages, %d bytes each to the device; memory %d MB halfway, %d MB at the end; %d dropped ones kept, %d not; %d MB on the disk",
			steps*10*flood.PerWrite, written, halfway>>20, n.RSS()>>20, history.Messages, history.NotKept, n.DiskUsage()>>20)
		if keeps == "dropped" {
			must.Equal(t, historyOf(t, n, "rare").Messages, int64(rare))
		}
	})
	return written
}

// floodBesideNeighbour drops up to 125 MB a second on a volume of 1 GB, beside a client that waits for each confirm.
func floodBesideNeighbour(t *testing.T, keeps, queue string, span time.Duration) {
	n, v := startKeeping(t, keeps, 1<<30)
	publisher, load := flood.Dial(t, n.Addr), flood.NewLoad(queue, 10_000, 2)
	var times []time.Duration
	var steps int
	v.measure(func() {
		var neighbour sync.WaitGroup
		neighbour.Go(func() { times = confirmTimes(t, n, "work", span, 100) })
		steps = paced(span, 25, func(int) { publisher.Fill(load, 0, 5*flood.PerWrite) })
		neighbour.Wait()
	})
	history := historyOf(t, n, map[string]string{"ring": "ring", "unroutable": "amq.default"}[queue])
	t.Logf("%.0f MB/s; the neighbour's median is %v, and its p99 %v; %d messages kept, %d not", float64(5*steps)/span.Seconds(),
		times[len(times)/2], times[len(times)*99/100], history.Messages, history.NotKept)
	if publisher.Blocked.Load() || strings.Contains(n.Log(), "alarm") {
		t.Errorf("the flood has raised an alarm:\n%s", n.Log())
	}
}

func replayHistory(t *testing.T) {
	const messages = 1_000_000
	n, v := startKeeping(t, "dropped", 8<<30)
	flood.Dial(t, n.Addr).Fill(flood.NewLoad("ring", 100, 2), 0, messages)
	undo := fmt.Sprintf("/api/bin/%s/undo", historyOf(t, n, "ring").ID)
	used := v.measure(func() { n.Ask(http.MethodPost, undo, `{"to":"work"}`) })
	must.Equal(t, flood.Dial(t, n.Addr).Ready("work"), messages)
	if !figure.AtLeast(t, "an undo returns", messages/used.wall.Seconds(), 100_000, "messages a second") {
		t.Fail()
	}
}
