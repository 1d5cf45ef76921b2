package messages

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/messagecount"
	"amqpd/test/internal/must"
)

// BenchmarkCount counts a million dead letters by their cause, their routing key and a header that differs in each message.
// Meanwhile a publisher sends persistent messages to the same queue, and waits for each confirm. The benchmark reports that
// publisher's longest wait, and for comparison its longest wait in an equally long time without a count.
func BenchmarkCount(b *testing.B) {
	const messages = 1_000_000
	n := amqpd.Start(b)
	n.Ask(http.MethodPut, "/api/queues/%2F/dead", `{"durable":true}`)
	ch := n.Channel()
	reasons := []string{"rejected", "expired", "maxlen"}
	for i := range messages {
		death := amqp.Table{"reason": reasons[i%3], "queue": "orders", "count": int64(1), "exchange": "", "routing-keys": []any{"orders"}}
		headers := amqp.Table{"id": strconv.Itoa(i), "x-death": []any{death}}
		must.OK(b, ch.Publish("", "dead", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: headers, Body: make([]byte, 100)}))
	}
	must.OK(b, ch.Confirm(false))
	// longestWait publishes until done is closed.
	longestWait := func(done <-chan struct{}) (longest time.Duration) {
		for {
			began := time.Now()
			confirm, err := ch.PublishWithDeferredConfirm("", "dead", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
			if err != nil || !confirm.Wait() {
				b.Fatalf("a message was not confirmed: %v", err)
			}
			longest = max(longest, time.Since(began))
			select {
			case <-done:
				return longest
			case <-time.After(time.Millisecond):
			}
		}
	}
	once := make(chan struct{})
	close(once)
	longestWait(once) // waits until the backlog is on disk
	n.ResetPeak()
	before := n.RSS()
	var counting time.Duration
	for b.Loop() {
		var out []byte
		var err error
		done := make(chan struct{})
		count := amqpd.Command("queue", "count", "dead", "--by", "death", "--by", "routing-key", "--by", "header:id", "--json", "--data-dir", n.Data())
		go func() {
			defer close(done)
			out, err = count.Output()
		}()
		counting = max(counting, longestWait(done))
		must.OK(b, err)
		var report messagecount.Report
		must.OK(b, json.Unmarshal(out, &report))
		if report.Matched < messages || report.Groups[0].Values[0].Messages != messages/3+1 {
			b.Fatalf("the counts are wrong: %s", out)
		}
	}
	b.ReportMetric(float64(n.Peak()-before)/(1<<20), "MiB-more-RSS")
	b.ReportMetric(counting.Seconds()*1000, "ms-longest-confirm")
	done := make(chan struct{})
	time.AfterFunc(b.Elapsed(), func() { close(done) })
	b.ReportMetric(longestWait(done).Seconds()*1000, "ms-longest-confirm-without")
}
