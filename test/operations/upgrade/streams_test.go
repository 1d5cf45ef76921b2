package upgrade

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const (
	// streamsData is the directory of a killed node with a stream that has expired segments, others that
	// are left, and a tail.
	streamsData = "testdata/format-3-streams.tar.gz"
	streamEnd   = 20 // messages published
	streamFirst = 5  // the first that retention has left
	streamAcked = 11 // the group's stored offset
)

func streamMessage(i int) amqp.Publishing {
	m := message(i)
	m.Body = m.Body[:2000]
	m.Headers["x-stream-filter-value"] = []string{"even", "odd"}[i%2]
	m.Headers["x-stream-producer"], m.Headers["x-stream-sequence"] = "producer", int64(i)
	return m
}

func publishToStream(t *testing.T, n *node.Node, from, to int) {
	t.Helper()
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	for i := from; i < to; i++ {
		c, err := ch.PublishWithDeferredConfirm("", "history", false, false, streamMessage(i))
		if err != nil || !c.Wait() {
			t.Fatalf("publish: %v", err)
		}
	}
}

// expectStream is readStream for the stream "history".
func expectStream(t *testing.T, n *node.Node, arguments amqp.Table, from, to, step int) {
	t.Helper()
	readStream(t, n, "history", streamMessage, arguments, from, to, step)
}

// readStream reads, compares and acknowledges the messages from one offset to another, in steps.
func readStream(t *testing.T, n *node.Node, name string, want func(int) amqp.Publishing, arguments amqp.Table, from, to, step int) {
	t.Helper()
	ch := n.Channel()
	defer ch.Close()
	must.OK(t, ch.Qos(streamEnd, 0, false))
	deliveries, err := ch.Consume(name, "", false, false, false, false, arguments)
	must.OK(t, err)
	for i := from; i < to; i += step {
		select {
		case d := <-deliveries:
			if m := want(i); d.Headers["x-stream-offset"] != int64(i) || d.MessageId != m.MessageId || !bytes.Equal(d.Body, m.Body) {
				t.Fatalf("%v: got message %s at offset %v, want %d", arguments, d.MessageId, d.Headers["x-stream-offset"], i)
			}
			must.OK(t, d.Ack(false))
		case <-time.After(must.Timeout):
			t.Fatalf("%v: message %d does not come", arguments, i)
		}
	}
}

// TestMakeStreams records streamsData.
func TestMakeStreams(t *testing.T) {
	n := released(t).Start(t, smallSegments...)
	_, err := n.Channel().QueueDeclare("history", true, false, false, false, amqp.Table{
		"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 11_000, "x-max-length-bytes": 42_000,
	})
	must.OK(t, err)
	publishToStream(t, n, 0, streamEnd-1)
	must.Eventually(t, "retention has removed a segment", func() bool {
		files, _ := filepath.Glob(filepath.Join(n.Data(), "streams/*/*.seg"))
		return len(files) == 3 && !strings.HasSuffix(files[0], "01.seg")
	})
	expectStream(t, n, amqp.Table{"x-stream-group": "group", "x-stream-offset": "first"}, streamFirst, streamAcked+1, 1)
	must.Eventually(t, "the offset is stored", func() bool {
		return bytes.Contains(n.Ask("GET", "/api/stream/%2F/history/tracking", ""), []byte(`"group":11`))
	})
	publishToStream(t, n, streamEnd-1, streamEnd)
	n.Kill()
	pack(t, n.Data(), streamsData)
}

func TestStreamsOpenIntact(t *testing.T) {
	n := amqpd.StartAt(t, unpack(t, streamsData), "--node-name", "amqpd@after")
	expectStream(t, n, amqp.Table{"x-stream-offset": "first"}, streamFirst, streamEnd, 1)
	expectStream(t, n, amqp.Table{"x-stream-offset": "first", "x-stream-filter": "odd"}, streamFirst, streamEnd, 2)
	publishToStream(t, n, streamEnd-2, streamEnd+1) // two are repeats
	expectStream(t, n, amqp.Table{"x-stream-group": "group"}, streamAcked+1, streamEnd+1, 1)
	n.Stop()
	undamaged(t, amqpd, n)
}
