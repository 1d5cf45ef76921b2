package backlog

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

const (
	maxStreamMemory = 200 * node.MB
	maxStreamStart  = 2 * time.Second
	manyStreams     = 10_000 // the limit on the start applies from this number
)

func declareStreams(t *testing.T, n *node.Node, names ...string) {
	var queues []map[string]any
	for _, name := range names {
		queues = append(queues, map[string]any{
			"name": name, "vhost": "/", "durable": true, "auto_delete": false, "arguments": map[string]any{"x-queue-type": "stream"},
		})
	}
	body, err := json.Marshal(map[string]any{"queues": queues})
	if err != nil {
		t.Fatal(err)
	}
	n.Ask(http.MethodPost, "/api/definitions", string(body))
}

// startAfterKill kills and starts the node, and returns the time until it is ready.
func startAfterKill(t *testing.T, n *node.Node) time.Duration {
	n.Kill()
	began := time.Now()
	n.Restart()
	took := time.Since(began)
	t.Logf("start after kill -9: %.2f s, %.2f s CPU, memory %d MB", took.Seconds(), n.CPU().Seconds(), n.RSS()/node.MB)
	return took
}

// TestManyStreams publishes one message a second to each of STREAMS_COUNT streams for STREAMS_SECONDS,
// and kills the node.
func TestManyStreams(t *testing.T) {
	system.NeedsProc(t)
	const writes = 100 // per second
	streams, seconds := int(node.Setting(t, "STREAMS_COUNT", 200)), int(node.Setting(t, "STREAMS_SECONDS", 1))
	names := make([]string, streams)
	for i := range names {
		names[i] = fmt.Sprint("stream-", i)
	}
	n := amqpd.Start(t)
	declareStreams(t, n, names...)
	c := flood.Dial(t, n.Addr)
	c.Send(1, amqp.ConfirmSelect{})
	c.Await(amqp.MethodConfirmSelectOk)
	header, body := amqp.AppendHeaderPayload(nil, 100, &amqp.PropertyList{}), make([]byte, 100)
	var latencies []time.Duration
	began, cpu := time.Now(), n.CPU()
	for i := range seconds * writes {
		var frames []byte
		for _, name := range names[i%writes*streams/writes : (i%writes+1)*streams/writes] {
			frames = amqp.AppendHeaderFrame(amqp.BasicPublish{RoutingKey: name}.Append(frames, 1), 1, header)
			frames = amqp.AppendBodyFrames(frames, 1, body, 131072)
			c.Published++
		}
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / writes)))
		sent := time.Now()
		c.Write(frames)
		for ack := (amqp.BasicAck{}); int(ack.DeliveryTag) < c.Published && len(frames) > 0; {
			if err := ack.Parse(c.Await(amqp.MethodBasicAck)); err != nil {
				t.Fatal(err)
			}
		}
		latencies = append(latencies, time.Since(sent))
	}
	slices.Sort(latencies)
	t.Logf("%d streams for %.0f s: %.0f%% of a core, memory at most %d MB, %d open files; confirms after %v (median), %v (99%%), %v (slowest)",
		streams, time.Since(began).Seconds(), 100*(n.CPU()-cpu).Seconds()/time.Since(began).Seconds(), n.Peak()/node.MB, n.Files(),
		latencies[len(latencies)/2], latencies[len(latencies)*99/100], latencies[len(latencies)-1])

	if took := startAfterKill(t, n); streams >= manyStreams && took > maxStreamStart {
		t.Errorf("the start took %v, at most %v is allowed", took, maxStreamStart)
	}
	c = flood.Dial(t, n.Addr)
	for _, name := range names {
		if got := c.Ready(name); got != seconds {
			t.Fatalf("%s has %d messages, want %d", name, got, seconds)
		}
	}
}

// readStream subscribes at an offset or a time.
func readStream(c *flood.Client, name string, at amqp.Value) {
	c.Send(1, amqp.BasicQos{PrefetchCount: flood.Prefetch})
	c.Await(amqp.MethodBasicQosOk)
	c.Send(1, amqp.BasicConsume{Queue: name, Arguments: amqp.Table{{Key: "x-stream-offset", Value: at}}})
	c.Await(amqp.MethodBasicConsumeOk)
}

// follow reads the messages of a stream from a number on, as long as more returns true.
func follow(t *testing.T, c *flood.Client, from int, more func(read int) bool) {
	for read := 0; more(read); {
		if got := int(binary.BigEndian.Uint64(c.Body())); got != from+read {
			t.Errorf("got message %d, want %d", got, from+read)
			return
		}
		if read++; read%flood.PerAck == 0 {
			c.Send(1, amqp.BasicAck{DeliveryTag: uint64(read), Multiple: true})
		}
	}
}

// TestLongStream fills a stream with STREAM_MB megabytes, and measures memory, the start, a seek by
// time, and what a replay costs a consumer at the end of the stream.
func TestLongStream(t *testing.T) {
	system.NeedsProc(t)
	const size, name = 10_000, "long"
	total := max(int(node.Setting(t, "STREAM_MB", 40))*node.MB/size/flood.PerWrite, 2) * flood.PerWrite
	n := amqpd.Start(t)
	declareStreams(t, n, name)
	l := flood.NewLoad(name, size, 2)
	measure := func(phase string, do func()) {
		p := begin(t, n, phase)
		do()
		if p.end(total); n.Peak() > maxStreamMemory {
			t.Errorf("%s: the node held %d MB, at most %d are allowed", phase, n.Peak()/node.MB, maxStreamMemory/node.MB)
		}
	}
	filling := time.Now()
	measure("fill", func() { flood.Dial(t, n.Addr).Fill(l, 0, total) })
	filled := time.Since(filling)
	startAfterKill(t, n)

	var seeks []time.Duration
	for i := range 21 {
		c, at := flood.Dial(t, n.Addr), filling.Add(filled*time.Duration(i)/22)
		began := time.Now()
		readStream(c, name, amqp.Timestamp(uint64(at.Unix())))
		c.Body()
		seeks = append(seeks, time.Since(began))
		c.Conn.Close()
	}
	slices.Sort(seeks)
	t.Logf("from basic.consume at a time to the first message: %v (median), %v (slowest)", seeks[len(seeks)/2], seeks[len(seeks)-1])

	measure("replay", func() {
		c := flood.Dial(t, n.Addr)
		defer c.Conn.Close()
		readStream(c, name, amqp.LongStr("first"))
		follow(t, c, 0, func(read int) bool { return read < total })
	})
	var stopped atomic.Bool
	rounds := max(total/200, 100)
	total = followTail(t, n, "alone", flood.NewLoad(name, 100, 2), total, rounds)
	replayed := make(chan struct{})
	go func(total int) {
		defer close(replayed)
		for !stopped.Load() {
			c := flood.Dial(t, n.Addr)
			readStream(c, name, amqp.LongStr("first"))
			follow(t, c, 0, func(read int) bool { return read < total && !stopped.Load() })
			c.Conn.Close()
		}
	}(total)
	followTail(t, n, "beside a replay", flood.NewLoad(name, 100, 2), total, rounds)
	stopped.Store(true)
	<-replayed
}

// followTail publishes a write of messages every 2 ms, and logs the rate and the latency of a consumer
// at the end of the stream. It returns the new number of messages.
func followTail(t *testing.T, n *node.Node, how string, l *flood.Load, from, rounds int) int {
	publisher, consumer := flood.Dial(t, n.Addr), flood.Dial(t, n.Addr)
	defer consumer.Conn.Close()
	readStream(consumer, l.Queue, amqp.Long(int64(from)))
	began := time.Now()
	due := func(round int) time.Time { return began.Add(time.Duration(round) * 2 * time.Millisecond) }
	go func() {
		for round := range rounds {
			for i, at := range l.Numbers {
				binary.BigEndian.PutUint64(l.Frames[at:], uint64(from+round*flood.PerWrite+i))
			}
			time.Sleep(time.Until(due(round)))
			publisher.Write(l.Frames)
		}
	}()
	var latencies []time.Duration
	follow(t, consumer, from, func(read int) bool {
		if read > 0 && read%flood.PerWrite == 0 {
			latencies = append(latencies, time.Since(due(read/flood.PerWrite-1)))
		}
		return read < rounds*flood.PerWrite
	})
	slices.Sort(latencies)
	t.Logf("a consumer at the end, %s: %.0f messages/s, after %v (median), %v (99%%)", how,
		float64(rounds*flood.PerWrite)/time.Since(began).Seconds(), latencies[len(latencies)/2], latencies[len(latencies)*99/100])
	return from + rounds*flood.PerWrite
}
