package cloud

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/figure"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// searchAll searches for an ID that no message has, and returns the seconds that this takes.
func searchAll(t *testing.T, n *node.Node, messages int) float64 {
	began, examined := time.Now(), 0
	for cursor := ""; ; {
		var page struct {
			Next     string
			Examined int
		}
		must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/find/%2F?message_id=none&cursor="+url.QueryEscape(cursor), ""), &page))
		examined += page.Examined
		if cursor = page.Next; cursor == "" {
			must.Equal(t, examined, messages)
			return time.Since(began).Seconds()
		}
	}
}

// searchAndReplay searches cached messages of 1,000 bytes in a queue and in its history, and replays them. The disk has no limits.
func searchAndReplay(t *testing.T) {
	var first [3]float64
	for _, messages := range []int{100_000, 1_000_000} {
		t.Run(fmt.Sprint(messages), func(t *testing.T) {
			n := amqpd.Start(t)
			n.Ask(http.MethodPut, "/api/policies/%2F/keeps", `{"pattern":"","definition":{"bin-keeps":"all"}}`)
			c := flood.Dial(t, n.Addr)
			c.Declare("work")
			c.Fill(flood.NewLoad("work", 1000, 2), 0, messages)
			searchAll(t, n, messages) // this reads the files into the cache
			seconds := [3]float64{searchAll(t, n, messages)}
			consumer := flood.Dial(t, n.Addr)
			consumer.Take("work", messages, func(int) {})
			must.Await(t, func() (bool, any) {
				return historyOf(t, n, "work").Messages == int64(messages), historyOf(t, n, "work").Messages
			})
			must.OK(t, consumer.Conn.Close())
			seconds[1] = searchAll(t, n, messages)
			began := time.Now()
			n.Ask(http.MethodPost, fmt.Sprintf("/api/bin/%s/undo", historyOf(t, n, "work").ID), `{"filter":{"fate":"acked"}}`)
			seconds[2] = time.Since(began).Seconds()
			t.Logf("a search takes %.2f s in the queue and %.2f s in the bin; a replay returns %.0f messages a second", seconds[0], seconds[1], float64(messages)/seconds[2])
			if first[0] == 0 {
				first = seconds
				return
			}
			isMet := figure.AtMost(t, "a search", max(seconds[0], seconds[1]), 3, "s")
			isMet = figure.AtLeast(t, "a replay returns", float64(messages)/seconds[2], 100_000, "messages a second") && isMet
			for i := range seconds {
				isMet = figure.AtMost(t, "ten times the messages take", seconds[i]/first[i], 12, "times as long") && isMet
			}
			if !isMet {
				t.Fail()
			}
		})
	}
}

// searchColdBacklog searches a million messages that are only on the limited volume, beside a client that waits for each confirm.
func searchColdBacklog(t *testing.T) {
	const messages = 1_000_000
	n, v := startKeeping(t, "dropped", 4<<30)
	c := flood.Dial(t, n.Addr)
	c.Declare("backlog")
	c.Fill(flood.NewLoad("backlog", 1000, 2), 0, messages)
	v.evict()
	p99 := func(times []time.Duration) time.Duration { return times[len(times)*99/100] }
	var alone, beside []time.Duration
	var seconds float64
	before := n.RSS()
	v.measure(func() {
		alone = confirmTimes(t, n, "work", 5*time.Second, 100)
		done := make(chan struct{})
		go func() {
			defer close(done)
			beside = confirmTimes(t, n, "work", 5*time.Second, 100)
		}()
		began := time.Now()
		for cursor := ""; ; {
			var page struct{ Next string }
			must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/find/%2F?queue=backlog&message_id=none&cursor="+url.QueryEscape(cursor), ""), &page))
			if cursor = page.Next; cursor == "" {
				break
			}
		}
		seconds = time.Since(began).Seconds()
		<-done
	})
	t.Logf("the search takes %.1f s; memory %d MB before, %d MB after; the neighbour's p99 is %v alone, %v beside it", seconds, before>>20, n.RSS()>>20, p99(alone), p99(beside))
	if !figure.AtMost(t, "the neighbour's p99", float64(p99(beside))/float64(p99(alone)), 2, "times") {
		t.Fail()
	}
}

// rateWithAll compares how fast a consumer drains a backlog with bin-keeps=all and by default, in pairs on one node.
func rateWithAll(t *testing.T) {
	const pairs = 7
	n := amqpd.Start(t)
	n.Ask(http.MethodPut, "/api/policies/%2F/keeps", `{"pattern":"^all","definition":{"bin-keeps":"all"}}`)
	for prefetch, messages := range map[uint16]int{1: 10_000, 1000: 200_000} {
		var ratios []float64
		for pair := range pairs {
			name := fmt.Sprint(prefetch, "-", pair)
			ratios = append(ratios, drainSeconds(t, n, "plain"+name, prefetch, messages)/drainSeconds(t, n, "all"+name, prefetch, messages))
		}
		slices.Sort(ratios)
		t.Logf("prefetch %d: the ratios are %.2f", prefetch, ratios)
		if !figure.AtLeast(t, "the rate with all", ratios[pairs/2], 0.9, "of the default's") {
			t.Fail()
		}
	}
}

// drainSeconds returns the time in which messages are published to a new queue, and then consumed and acknowledged one by one.
func drainSeconds(t *testing.T, n *node.Node, queue string, prefetch uint16, messages int) float64 {
	c := flood.Dial(t, n.Addr)
	defer c.Conn.Close()
	c.Declare(queue)
	began := time.Now()
	flood.Dial(t, n.Addr).Fill(flood.NewLoad(queue, 1000, 2), 0, messages)
	c.Send(1, amqp.BasicQos{PrefetchCount: prefetch})
	c.Await(amqp.MethodBasicQosOk)
	c.Send(1, amqp.BasicConsume{Queue: queue})
	var acks []byte
	for tag := 1; tag <= messages; tag++ {
		c.Body()
		acks = amqp.BasicAck{DeliveryTag: uint64(tag)}.Append(acks, 1)
		if tag%max(int(prefetch)/10, 1) == 0 {
			c.Write(acks)
			acks = acks[:0]
		}
	}
	return time.Since(began).Seconds()
}
