package migrate

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

var streamType = amqp.Table{"x-queue-type": "stream"}

// wholeStream returns the bodies in a stream. It adds a message, by which it knows the end.
func (s side) wholeStream(name string) (bodies []string) {
	s.t.Helper()
	const end = "the end"
	s.publish("", name, amqp.Publishing{Body: []byte(end)})
	ch, done := s.connect()
	defer done()
	must.OK(s.t, ch.Qos(1000, 0, false))
	deliveries, err := ch.Consume(name, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	must.OK(s.t, err)
	for {
		select {
		case d := <-deliveries:
			must.OK(s.t, d.Ack(false))
			if string(d.Body) == end {
				return bodies
			}
			bodies = append(bodies, string(d.Body))
		case <-time.After(must.Timeout):
			s.t.Fatalf("%s stops after %d messages", name, len(bodies))
		}
	}
}

// copied compares the target's stream s with the concatenation of parts.
func (w wayBack) copied(parts ...[]string) {
	w.t.Helper()
	got, want := w.there.wholeStream("s"), slices.Concat(parts...)
	if !slices.Equal(got, want) {
		w.t.Fatalf("the stream's %d messages are not the %d that it should have", len(got), len(want))
	}
}

// importStream migrates a stream s from the RabbitMQ to amqpd.
func (w wayBack) importStream(bodies []string) {
	w.t.Helper()
	w.there.fill("s", false, streamType, bodies)
	forward := *w.pair
	forward.flag = "--from"
	forward.expect(0, nil)
}

var backStreamCases = map[string]func(t *testing.T, w wayBack){
	"a message keeps its properties and routing key": func(t *testing.T, w wayBack) {
		w.here.fill("s", false, streamType, numbered(1))
		w.here.ask("POST", "bindings/{}/e/amq.fanout/q/s", object{}, nil)
		w.here.publish("amq.fanout", "key", amqp.Publishing{
			Headers:   amqp.Table{"n": int64(7), "void": nil, "list": []any{nil}, "x-table": amqp.Table{"a": "b"}},
			MessageId: "id", UserId: "guest", Timestamp: time.Unix(1_700_000_000, 0), Body: []byte("rich"),
		})
		w.expect(0, nil, "Moved 2 messages")
		d := w.there.readStream("s", 2, amqp.Table{"x-stream-offset": "first"})[1]
		got := []any{d.RoutingKey, d.MessageId, d.UserId, d.Timestamp.Unix(), d.Headers["n"], d.Headers["x-amqpd-offset"], d.Headers["x-amqpd-exchange"]}
		if !slices.Equal(got, []any{"key", "id", "guest", int64(1_700_000_000), int64(7), int64(1), "amq.fanout"}) {
			t.Errorf("got %+v", d)
		}
		w.awaitCleanUp()
	},
	"values that RabbitMQ cannot store do not stop the copy": func(t *testing.T, w wayBack) {
		price := amqp.Decimal{Scale: 2, Value: -150}
		w.here.fill("s", false, streamType, nil)
		w.here.publish("", "s", amqp.Publishing{Headers: amqp.Table{
			"price": price, "x-prices": []any{price}, "int8": int8(-1), "uint8": uint8(1), "int16": int16(-1), "uint16": uint16(1),
			"uint32": uint32(1), "float": float32(1.5), "time": time.Unix(1_700_000_000, 0), "invalid": "\xff",
		}})
		w.here.publish("", "s", amqp.Publishing{Type: "amqp-1.0", Body: []byte("raw")})
		w.expect(0, nil)
		d := w.there.readStream("s", 2, amqp.Table{"x-stream-offset": "first"})
		if d[0].Headers["price"] != "-1.50" || d[1].Headers["x-amqpd-type"] != "amqp-1.0" || string(d[1].Body) != "raw" {
			t.Errorf("got %+v", d)
		}
	},
	"a killed copy resumes, and a later one takes what is new": func(t *testing.T, w wayBack) {
		w.here.fill("s", false, streamType, numbered(1200))
		w.inject(fault{Method: txCommit, Skip: 2, Do: "kill"})
		w.expect(0, nil)
		w.here.fill("s", false, streamType, numbered(5))
		w.expect(0, nil, "Moved 5 messages")
		w.copied(numbered(1200), numbered(5))
		if w.here.length("s") != 1205 {
			t.Error("the source has not kept the stream")
		}
	},
	"the original gets only what it lacks": func(_ *testing.T, w wayBack) {
		w.importStream(numbered(700))
		w.here.fill("s", false, streamType, numbered(5))
		w.expect(0, nil, "Moved 5 messages")
		w.copied(numbered(700), numbered(5))
	},
	"a stream that replaces the original gets everything": func(_ *testing.T, w wayBack) {
		w.importStream(numbered(2))
		w.there.ask("DELETE", "queues/{}/s", nil, nil)
		w.there.fill("s", false, streamType, []string{"a", "b"})
		w.expect(exitLeft, nil, "has other messages")
		w.there.ask("DELETE", "queues/{}/s", nil, nil)
		w.expect(0, []string{"--overwrite"})
		w.copied(numbered(2))
	},
	"a new stream of the same name and content is not skipped": func(_ *testing.T, w wayBack) {
		w.here.fill("s", false, streamType, numbered(3))
		w.expect(0, nil)
		w.here.ask("DELETE", "queues/{}/s", nil, nil)
		w.here.fill("s", false, streamType, numbered(5))
		w.expect(0, nil)
		w.copied(numbered(3), numbered(5))
	},
	"other messages on the target need a flag, and do not hide the progress": func(_ *testing.T, w wayBack) {
		w.here.fill("s", false, streamType, numbered(3))
		w.expect(0, nil)
		w.there.fill("s", false, streamType, numbered(1200))
		w.expect(0, nil, "Moved 0 messages")
		w.here.fill("s", false, streamType, numbered(2))
		w.expect(exitLeft, nil, "--append copies behind them")
		w.expect(0, []string{"--append"})
		w.copied(numbered(3), numbered(1200), numbered(2))
	},
	"a message that is too large is not passed over": func(_ *testing.T, w wayBack) {
		w.here.fill("s", false, streamType, []string{strings.Repeat("large", 300_000), "last"})
		w.expect(exitLeft, nil, "larger than")
		w.copied()
	},
	"a target that would not keep the messages gets none": func(_ *testing.T, w wayBack) {
		for _, name := range []string{"s", "small", "q"} {
			w.here.fill(name, false, streamType, numbered(3))
		}
		w.there.fill("s", false, amqp.Table{"x-queue-type": "stream", "x-max-age": "1h"}, nil)
		w.there.fill("small", false, amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 1 << 20}, nil)
		w.there.fill("q", false, nil, nil)
		for _, flags := range [][]string{{"--dry-run"}, nil} {
			w.expect(exitLeft, flags, "max-age is lower", "max-length-bytes is lower", "not a stream on the target")
		}
		w.copied()
	},
}

func TestWayBack_Streams(t *testing.T) {
	n := startWayBack(t, os.Getenv("MIGRATE_TO"), os.Getenv("MIGRATE_TO_HTTP"))
	for name, run := range backStreamCases {
		t.Run(name, func(t *testing.T) { run(t, n.wayBack(t)) })
	}
}
