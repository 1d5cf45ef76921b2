package upgrade

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/store"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// This file covers the two layouts of format 5, which no client can see: sorted segments, and the direct records of
// a busy stream.

const (
	priorities = 16              // of the queue "sorted", whose messages use them in turn
	backlog    = 16 * priorities // messages in "sorted", which fill more than a segment
	burst      = 200             // messages that make the stream "busy" busy
	bursts     = 3
)

// publishBurst publishes the messages from one number to another without waiting, and then awaits their confirms.
func publishBurst(t *testing.T, n *node.Node, queue string, from, to int) {
	t.Helper()
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	for i := from; i < to; i++ {
		m := message(i)
		m.Priority = uint8(i % priorities)
		c, err := ch.PublishWithDeferredConfirm("", queue, false, false, m)
		must.OK(t, err)
		confirms = append(confirms, c)
	}
	for i, c := range confirms {
		if !c.Wait() {
			t.Fatalf("%s refused message %d", queue, from+i)
		}
	}
}

// fillLayouts leaves a sorted segment and a busy stream. TestSamplesHaveTheirLayouts tells whether it has succeeded.
func fillLayouts(t *testing.T, n *node.Node) {
	n.Ask("PUT", "/api/policies/%2F/sorted", `{"pattern":"^sorted$","definition":{"ha-mode":"all"}}`)
	_, err := n.Channel().QueueDeclare("sorted", true, false, false, false, amqp.Table{"x-max-priority": priorities - 1})
	must.OK(t, err)
	n.DeclareQueuesOfType("stream", []string{"busy"})
	publishBurst(t, n, "sorted", 0, backlog)
	must.Eventually(t, "a segment is sorted", func() bool { return hasSortedSegment(t, n.Data()) })
	for i := range bursts {
		publishBurst(t, n, "busy", i*burst, (i+1)*burst)
		time.Sleep(time.Second) // direct writes begin in the background, and nothing shows when
	}
}

// sameLayouts checks the messages of fillLayouts, and that the stream can be continued.
func sameLayouts(t *testing.T, n *node.Node, isRestored bool) {
	t.Helper()
	var want []int
	for priority := priorities - 1; priority >= 0; priority-- {
		for i := priority; i < backlog; i += priorities {
			want = append(want, i)
		}
	}
	expectMessages(t, n, "sorted", want)
	const end = bursts * burst
	publishBurst(t, n, "busy", end, end+1)
	if !isRestored {
		readStream(t, n, "busy", message, amqp.Table{"x-stream-offset": "first"}, 0, end+1, 1)
		return
	}
	readStream(t, n, "busy", message, amqp.Table{"x-stream-offset": "first"}, 0, end, 1)
	var tracking struct {
		Next int `json:"next_offset"`
	}
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/stream/%2F/busy/tracking", ""), &tracking))
	last := tracking.Next - 1
	must.Equal(t, last >= end+1<<40, true) // a restored stream uses no offset that its original may have used
	readStream(t, n, "busy", func(int) amqp.Publishing { return message(end) }, amqp.Table{"x-stream-offset": int64(end)}, last, last+1, 1)
}

// A release chooses these layouts by load and timing, so a recording could lack them and pass all other tests.
func TestSamplesHaveTheirLayouts(t *testing.T) {
	for _, sample := range []string{"killed", "stopped", "cluster-1", "cluster-2", "cluster-3"} {
		t.Run(sample, func(t *testing.T) {
			data := unpack(t, "testdata/format-6-"+sample+".tar.gz")
			if release := releaseOf(t, data); release != "testdata/format-6" {
				t.Errorf("the directory belongs to %s", release)
			}
			if !hasSortedSegment(t, data) {
				t.Error("no segment is sorted")
			}
			live := liveMessages(t, data)
			if !slices.ContainsFunc(live, hasOriginalBytes) {
				t.Error("no message has its original bytes of AMQP 1.0")
			}
			// A clean stop empties the tails of streams.
			if sample != "stopped" && !hasDirectRecord(t, data, live) {
				t.Error("no stream has a direct record in its tail")
			}
		})
	}
}

// contents reads the files that match a pattern, except those that a running node removes meanwhile.
func contents(t *testing.T, data, pattern string) (files [][]byte) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(data, pattern))
	must.OK(t, err)
	for _, name := range names {
		file, err := os.ReadFile(name)
		if !os.IsNotExist(err) {
			must.OK(t, err)
			files = append(files, file)
		}
	}
	return files
}

func hasSortedSegment(t *testing.T, data string) bool {
	return slices.ContainsFunc(contents(t, data, "log/*.log"), func(file []byte) bool {
		return bytes.HasPrefix(file, []byte("amqdprm1"))
	})
}

// liveMessages returns what the store has for the entries of all queues and of the tails of streams.
func liveMessages(t *testing.T, data string) (live [][]byte) {
	t.Helper()
	s, err := store.Open(store.Options{Dir: data, SegmentSize: 1 << 20, Log: slog.New(slog.DiscardHandler)})
	must.OK(t, err)
	defer s.Close()
	reader := s.NewReader()
	defer reader.Done()
	for _, queue := range s.Found() {
		entries, _ := s.Recovered(queue)
		for _, e := range entries {
			if e.Pos == 0 { // a note has no message
				continue
			}
			stored, err := reader.Read(e.Pos)
			must.OK(t, err)
			live = append(live, slices.Clone(stored))
		}
	}
	return live
}

// hasDirectRecord reports whether the store has only the front of a record that is in a stream's file.
func hasDirectRecord(t *testing.T, data string, live [][]byte) bool {
	const sizeAt, maxFront = 4, 512 // where a record states its size, and a bound for its front, in bytes
	segments := slices.Concat(contents(t, data, "streams/*/*.seg")...)
	return slices.ContainsFunc(live, func(front []byte) bool {
		return len(front) < maxFront && bytes.Contains(segments, front) && int(binary.BigEndian.Uint32(front[sizeAt:])) > len(front)
	})
}
