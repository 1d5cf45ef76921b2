package migrate

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// readStream returns the next n deliveries of a consumer with the given arguments, and acknowledges them.
func (s side) readStream(name string, n int, arguments amqp.Table) (list []amqp.Delivery) {
	s.t.Helper()
	ch, done := s.connect()
	defer done()
	must.OK(s.t, ch.Qos(n, 0, false))
	deliveries, err := ch.Consume(name, "reader", false, false, false, false, arguments)
	must.OK(s.t, err)
	for range n {
		select {
		case d := <-deliveries:
			d.Acknowledger = nil
			list = append(list, d)
		case <-time.After(must.Timeout):
			s.t.Fatalf("%s delivers %d of %d messages", name, len(list), n)
		}
	}
	must.OK(s.t, ch.Ack(uint64(n), true))
	return list
}

// TestStreams copies a stream over both protocols, in several runs. A RabbitMQ in MIGRATE_FROM needs
// the plugin rabbitmq_stream.
func TestStreams(t *testing.T) {
	first := amqp.Table{"x-stream-offset": "first"}
	n := startNodes(t)
	for protocol, flags := range map[string][]string{"stream": nil, "amqp": {"--from-stream", "none"}} {
		t.Run(protocol, func(t *testing.T) {
			p := n.pair(t)
			p.source.fill("s", false, streamType, numbered(700))
			p.source.ask("POST", "bindings/{}/e/amq.fanout/q/s", object{}, nil)
			ch, done := p.source.connect()
			defer done()
			must.OK(t, ch.Confirm(false))
			confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", "key", false, false, amqp.Publishing{
				Headers:   amqp.Table{"x-stream-filter-value": "red", "n": int32(7), "x-list": []any{"a", true}},
				MessageId: "id", ContentType: "text/plain", Timestamp: time.Unix(1_700_000_000, 0), DeliveryMode: 2, Body: []byte("rich"),
				Type: "kind", AppId: "app", Expiration: "60000", Priority: 3,
			})
			must.OK(t, err)
			if !confirm.Wait() {
				t.Fatal("a message was nacked")
			}
			ours := os.Getenv("MIGRATE_FROM") == "" // RabbitMQ has no groups over AMQP 0-9-1
			group := amqp.Table{"x-stream-group": "g", "x-stream-offset": "first"}
			storeOffset := func(messages int, want int64) {
				if ours {
					p.source.readStream("s", messages, group)
					must.Eventually(t, "the offset is stored", func() bool {
						var tracking struct{ Offsets map[string]int64 }
						p.source.ask("GET", "stream/{}/s/tracking", nil, &tracking)
						return tracking.Offsets["g"] == want
					})
				}
			}
			storeOffset(10, 9)
			p.expect(0, flags, "Moved 701 messages")
			p.source.fill("s", false, streamType, numbered(5))
			storeOffset(10, 19)
			p.expect(0, flags, "Moved 5 messages")

			want, got := p.source.readStream("s", 706, first), p.target.readStream("s", 706, first)
			for i := range want {
				// RabbitMQ and amqpd fill in different defaults for what a message does not have.
				got[i].Priority, got[i].DeliveryMode = want[i].Priority, cmp.Or(got[i].DeliveryMode, want[i].DeliveryMode)
				if !reflect.DeepEqual(got[i], want[i]) {
					t.Fatalf("got  %+v\nwant %+v", got[i], want[i])
				}
			}
			if d := p.target.readStream("s", 1, amqp.Table{"x-stream-offset": "first", "x-stream-filter": "red"}); string(d[0].Body) != "rich" {
				t.Errorf("the filter selects %q", d[0].Body)
			}
			if ours && string(p.target.readStream("s", 1, group)[0].Body) != "20" {
				t.Error("the group does not continue behind its stored offset")
			}

			p.target.fill("s", false, streamType, numbered(1))
			p.source.fill("s", false, streamType, numbered(1))
			p.expect(exitLeft, flags, "has received other messages")
		})
	}
}

// A proxy publishes to a stream when the command takes its last look at the queues. From then on it refuses to tell where the
// stream ends, as RabbitMQ's HTTP API always does, and amqpd's while the stream is down.
func TestStreams_MessageAfterTheCopy(t *testing.T) {
	t.Run("RabbitMQ", func(t *testing.T) { messageAfterTheCopy(t, true, "has received messages on the source meanwhile") })
	t.Run("amqpd", func(t *testing.T) { messageAfterTheCopy(t, false, "does not tell where the stream ends") })
}

func messageAfterTheCopy(t *testing.T, likeRabbitMQ bool, reason string) {
	p := startNodes(t).pair(t)
	source := p.source
	source.fill("s", false, streamType, numbered(4))
	api, err := url.Parse(source.api)
	must.OK(t, err)
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(api) }} // guest cannot log in with X-Forwarded-For
	var down atomic.Bool
	publish := sync.OnceFunc(func() {
		source.fill("s", false, streamType, numbered(1))
		down.Store(true)
	})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/tracking") && (likeRabbitMQ || down.Load()) {
			http.Error(w, `{"error":"Object Not Found","reason":"Not Found"}`, http.StatusNotFound)
			return
		}
		if r.URL.Query().Has("enable_queue_totals") {
			publish()
		}
		if likeRabbitMQ {
			r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, ",amqpd_version", "")
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	p.source.api = "http://" + api.User.String() + "@" + proxy.Listener.Addr().String()
	p.expect(exitLeft, nil, reason)
	down.Store(false)
	p.expect(0, nil, "Moved 1 messages")
}

// The progress of a copy does not apply to a later stream of the same name, whether that is shorter or longer.
func TestStreams_DeclaredAgain(t *testing.T) {
	p := startNodes(t).pair(t)
	p.source.fill("s", false, streamType, numbered(4))
	p.expect(0, nil)
	p.source.fill("s", false, streamType, numbered(1))
	p.expect(0, []string{"--from-stream", "none"}, "Moved 1 messages") // without the time, which must not look like a new stream
	p.source.fill("s", false, streamType, numbered(1))
	p.expect(0, nil, "Moved 1 messages")
	p.source.ask("DELETE", "queues/{}/s", nil, nil)
	for range 2 {
		p.source.fill("s", false, streamType, numbered(4))
		must.Eventually(t, "the source does not count its messages", func() bool {
			var q struct{ Messages int }
			p.source.ask("GET", "queues/{}/s", nil, &q)
			return q.Messages > 0
		})
		p.expect(exitLeft, nil, "was declared again")
	}
	p.target.ask("DELETE", "queues/{}/s", nil, nil)
	p.expect(0, []string{"--overwrite"}, "Moved 8 messages")
}
