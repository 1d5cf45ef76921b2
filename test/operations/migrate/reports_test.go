package migrate

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/archive"
	"amqpd/internal/stream"
	"amqpd/test/internal/must"
)

var dryRun = []string{"--dry-run"}

// rewrite puts a proxy in front of the other broker's HTTP API. The proxy calls edit with the route, such as "queues", and
// each object of an answer.
func (p *pair) rewrite(edit func(route string, item object)) {
	api, err := url.Parse(p.source.api)
	must.OK(p.t, err)
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(api) }} // guest cannot log in with X-Forwarded-For
	forward.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode != http.StatusOK || !strings.Contains(r.Header.Get("Content-Type"), "json") {
			return nil
		}
		defer r.Body.Close()
		var answer any
		decoder := json.NewDecoder(r.Body)
		decoder.UseNumber()
		if err := decoder.Decode(&answer); err != nil {
			return err
		}
		items, _ := answer.([]any)
		for _, item := range append(items, answer) {
			if fields, is := item.(object); is {
				edit(strings.TrimPrefix(r.Request.URL.Path, "/api/"), fields)
			}
		}
		text, err := json.Marshal(answer)
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(text)), -1
		r.Header.Del("Content-Length")
		return err
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Accept-Encoding")
		forward.ServeHTTP(w, r)
	}))
	p.t.Cleanup(proxy.Close)
	p.source.api = "http://" + api.User.String() + "@" + proxy.Listener.Addr().String()
}

// without returns an edit for rewrite that removes fields from every answer.
func without(fields ...string) func(string, object) {
	return func(_ string, item object) {
		for _, field := range fields {
			delete(item, field)
		}
	}
}

// withoutStatistics is an edit for rewrite that leaves the answers of a RabbitMQ whose statistics are turned off.
func withoutStatistics(route string, item object) {
	without("amqpd_version", "listeners", "mem_alarm", "disk_free_alarm", "applications", "enabled_plugins", "consumers",
		"messages_ready", "messages_unacknowledged", "message_bytes_ready", "messages_dlx")(route, item)
	if route == "overview" {
		item["disable_stats"] = true
	}
}

// refuses checks that both the dry run and the real one stop with a text, and that the target stays as it is.
func (p *pair) refuses(text string) {
	p.t.Helper()
	p.source.fill("q", false, nil, numbered(3))
	p.expect(exitLeft, dryRun, text)
	p.expect(exitLeft, nil, text)
	var queues []object
	p.target.ask("GET", "queues/{}", nil, &queues)
	if len(queues) > 0 || p.source.length("q") != 3 {
		p.t.Fatalf("the target has %d queues, and the source %d messages", len(queues), p.source.length("q"))
	}
}

// restoreStream declares the stream s on amqpd, and appends a chunk.
func (s side) restoreStream(chunk stream.Chunk) {
	s.t.Helper()
	s.fill("s", false, streamType, nil)
	messages := 0
	for _, e := range chunk.Entries {
		messages += e.Messages
	}
	chunk.Time = 1_700_000_000_000
	block := archive.Item{Kind: archive.Chunk, Value: uint64(messages), Data: chunk.Record()}.Append(nil)
	got, err := http.Post(s.api+"/api/restore/queues/"+s.vhost+"/s?stream=true", "application/octet-stream", bytes.NewReader(block))
	must.OK(s.t, err)
	defer got.Body.Close()
	if got.StatusCode >= 300 {
		s.t.Fatalf("the restore answers %s", got.Status)
	}
}

// plainEntry is an entry of a stream with one message.
var plainEntry = stream.Entry{Messages: 1, Data: []byte("\x00\x00\x00\x06\x00\x53\x75\xa0\x01m")}

// compressedEntry returns a batch of messages that is compressed with gzip.
func compressedEntry(messages int) stream.Entry {
	plain := bytes.Repeat(plainEntry.Data, messages)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(plain) // a buffer does not fail
	_ = w.Close()
	head := binary.BigEndian.AppendUint16([]byte{0x90}, uint16(messages))
	head = binary.BigEndian.AppendUint32(head, uint32(len(plain)))
	head = binary.BigEndian.AppendUint32(head, uint32(packed.Len()))
	return stream.Entry{Messages: messages, Data: append(head, packed.Bytes()...)}
}

// copiedWithoutBatch leaves what a run over AMQP 0-9-1 leaves of a stream on RabbitMQ: two plain messages from the offset first on.
func (p *pair) copiedWithoutBatch(first uint64, entries ...stream.Entry) {
	p.source.restoreStream(stream.Chunk{Entries: entries})
	p.target.restoreStream(stream.Chunk{
		First: first, Entries: []stream.Entry{plainEntry, plainEntry},
		Sequences: map[string]uint64{"amqpd.migrate.source": 52, "amqpd.migrate.target": first + 2, "amqpd.migrate.time": 0},
	})
	p.rewrite(without("amqpd_version"))
}

var reportCases = map[string]func(p *pair){
	"a source without statistics": func(p *pair) {
		p.rewrite(withoutStatistics)
		p.refuses("management_agent.disable_metrics_collector or management.disable_stats")
	},
	"a user who may not see the listeners": func(p *pair) {
		p.source.ask("PUT", "users/viewer", object{"password": "guest", "tags": "management"}, nil)
		source := p.source
		defer source.ask("DELETE", "users/viewer", nil, nil)
		p.source.api = strings.Replace(p.source.api, "guest:", "viewer:", 1)
		p.refuses("needs the tag administrator")
	},
	"an empty list of listeners": func(p *pair) {
		p.source.fill("s", false, streamType, numbered(2))
		p.rewrite(func(_ string, item object) {
			if item["listeners"] != nil {
				item["listeners"] = []any{}
			}
		})
		p.expect(exitLeft, dryRun, "does not report its listeners")
		p.expect(exitLeft, nil, "does not report its listeners")
	},
	"a stream that is down": func(p *pair) {
		p.source.fill("s", false, streamType, numbered(2))
		p.rewrite(func(route string, item object) {
			if route == "queues" {
				without("consumers", "messages_ready", "messages_unacknowledged")(route, item)
				item["state"] = "down"
			}
		})
		p.expect(exitLeft, dryRun, "its state on the source is 'down'")
	},
	"a stream whose end is not told": func(p *pair) {
		p.source.fill("s", false, streamType, numbered(2))
		p.rewrite(without("next_offset"))
		p.expect(exitLeft, nil, "does not tell where the stream ends")
	},
	"a delayed exchange without a count": func(p *pair) {
		p.source.ask("PUT", "exchanges/{}/later", object{"type": "x-delayed-message", "arguments": object{"x-delayed-type": "direct"}}, nil)
		p.expect(0, dryRun)
		p.rewrite(without("messages_delayed"))
		p.expect(exitLeft, dryRun, "does not count the messages that it delays")
	},
	"an earlier copy without a batch in the middle": func(p *pair) {
		p.copiedWithoutBatch(0, plainEntry, compressedEntry(50), plainEntry)
		p.expect(exitLeft, dryRun, "leaves out its compressed batches")
		p.expect(exitLeft, nil, "leaves out its compressed batches")
		p.target.ask("DELETE", "queues/{}/s", nil, nil)
		p.expect(0, []string{"--overwrite"}, "Moved 52 messages")
		p.expect(0, nil, "Moved 0 messages")
	},
	"an earlier copy without a batch at the start": func(p *pair) {
		p.copiedWithoutBatch(50, compressedEntry(50), plainEntry, plainEntry)
		p.expect(exitLeft, nil, "leaves out its compressed batches")
	},
	"gaps in a stream without a listener": func(p *pair) {
		p.source.fill("s", false, streamType, numbered(1))
		p.source.skipTo(51)
		p.source.fill("s", false, streamType, numbered(1))
		p.rewrite(func(route string, item object) {
			without("amqpd_version")(route, item)
			if listeners, has := item["listeners"].([]any); has {
				item["listeners"] = slices.DeleteFunc(listeners, func(l any) bool { return l.(object)["protocol"] == "stream" })
			}
		})
		p.expect(exitLeft, nil, "enable the plugin rabbitmq_stream")
		p.expect(0, overAMQP)
	},
	"headers that the client library cannot read": func(p *pair) {
		deep := amqp.Table{}
		for range 40 {
			deep = amqp.Table{"in": deep}
		}
		for name, headers := range map[string]amqp.Table{"deep": deep, "long": {"list": slices.Repeat([]any{true}, 9000)}} {
			p.source.fill(name, name == "deep", nil, nil) // an auto-delete queue is read with basic.get
			p.source.publish("", name, amqp.Publishing{Headers: headers})
		}
		const reason = "': the source: a message has headers that this command cannot read"
		p.expect(exitLeft, nil, "'deep' in vhost '"+p.source.vhost+reason, "'long' in vhost '"+p.source.vhost+reason, "8,192", "with a shovel")
		must.Eventually(p.t, "the messages do not stay", func() bool { return p.source.length("deep")+p.source.length("long") == 2 })
	},
}

// The command takes no missing field for an empty one, and names what it cannot verify.
func TestMissingFields(t *testing.T) {
	t.Setenv("MIGRATE_FROM", "") // the cases need amqpd's restore
	n := startNodes(t)
	for name, run := range reportCases {
		t.Run(name, func(t *testing.T) { run(n.pair(t)) })
	}
}

// The way back needs no statistics of the target, and does not claim that the target lacks what it does not report.
// With enable_queue_totals such a target hides its queues, so the command stops.
func TestWayBack_WithoutStatistics(t *testing.T) {
	w := startWayBack(t, "", "").wayBack(t)
	w.here.fill("q", false, nil, numbered(3))
	w.here.ask("PUT", "parameters/federation-upstream/{}/up", object{"value": object{"uri": "amqp://"}}, nil)
	w.rewrite(withoutStatistics)
	w.expect(0, nil, "statistics turned off", "does not report its plugins", "Moved 3 messages")
	w.there.ask("GET", "parameters/federation-upstream/{}/up", nil, nil)
	w.holds(nil, numbered(3))

	w.here.fill("q", false, nil, numbered(3))
	w.rewrite(func(route string, item object) {
		if route == "overview" {
			item["enable_queue_totals"] = true
		}
	})
	w.expect(exitLeft, dryRun, "management.enable_queue_totals")
	w.expect(exitLeft, nil, "management.enable_queue_totals")
	w.holds(numbered(3), nil)
}
