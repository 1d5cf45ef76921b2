package backlog

import (
	"fmt"
	"os"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	defaultMessages = 100_000
	bodySize        = 1 << 10
	queueName       = "backlog"

	maxMemory   = 300 * node.MB   // peak resident memory
	maxDisk     = 200 * node.MB   // data directory size with one message left
	maxStartCPU = 5 * time.Second // CPU time; wall time depends too much on the machine
)

// count returns the number of messages to test with.
func count(t *testing.T) int {
	t.Helper()
	n := int(node.Setting(t, "BACKLOG_COUNT", defaultMessages))
	if n < flood.PerWrite {
		t.Fatalf("BACKLOG_COUNT is %d: it must be at least %d", n, flood.PerWrite)
	}
	return n / flood.PerWrite * flood.PerWrite
}

// phase is a part of a test whose peak memory is measured separately.
type phase struct {
	t     *testing.T
	n     *node.Node
	name  string
	begin time.Time
	cpu   time.Duration
}

func begin(t *testing.T, n *node.Node, name string) phase {
	n.ResetPeak()
	return phase{t, n, name, time.Now(), n.CPU()}
}

// end logs the phase's throughput for count messages, and checks its peak memory.
func (p phase) end(count int) {
	p.t.Helper()
	took := time.Since(p.begin)
	peak := p.n.Peak()
	p.t.Logf("%-6s %8d messages in %7.3f s, %9.0f/s, %6.2f s CPU, memory at most %3d MB, now %3d MB, disk %6d MB", p.name, count,
		took.Seconds(), float64(count)/took.Seconds(), (p.n.CPU() - p.cpu).Seconds(), peak/node.MB, p.n.RSS()/node.MB, p.n.DiskUsage()/node.MB)
	if peak > maxMemory {
		p.t.Errorf("%s: the node held %d MB, at most %d are allowed", p.name, peak/node.MB, maxMemory/node.MB)
	}
}

// TestBacklog fills a durable queue and drains it, while another client leaves the first message
// unacknowledged throughout.
func TestBacklog(t *testing.T) {
	system.NeedsProc(t)
	total := count(t)
	n := amqpd.Start(t)
	publisher, holder := flood.Dial(t, n.Addr), flood.Dial(t, n.Addr)
	publisher.Declare(queueName)
	l := flood.NewLoad(queueName, bodySize, 2)

	publisher.Fill(l, 0, flood.PerWrite)
	holder.Send(1, amqp.BasicGet{Queue: queueName})
	holder.Await(amqp.MethodBasicGetOk)
	consumer := flood.Dial(t, n.Addr)
	p := begin(t, n, "fill")
	publisher.Fill(l, flood.PerWrite, total)
	p.end(total)

	p = begin(t, n, "idle")
	time.Sleep(min(10*time.Second, time.Duration(total)*10*time.Microsecond))
	p.end(0)

	p = begin(t, n, "drain")
	consumer.Drain(queueName, bodySize, 1, total)
	p.end(total)

	p = begin(t, n, "empty")
	awaitSpace(t, n)
	p.end(0)
	holder.Send(1, amqp.BasicReject{DeliveryTag: 1, Requeue: true})
	if body := consumer.Body(); body[7] != 0 || len(body) != bodySize {
		t.Error("the message that was kept is not the first one")
	}
}

// TestTransient queues transient messages against a low memory limit, and drains them. The node must
// stay within the limit without blocking the publisher.
func TestTransient(t *testing.T) {
	system.NeedsProc(t)
	const limit = 256 << 20
	total := max(count(t)/5, 2*defaultMessages)
	n := amqpd.Start(t, "--memory-limit", "256MiB")
	c := flood.Dial(t, n.Addr)
	c.Declare(queueName)
	for _, p := range []struct {
		name     string
		messages int
		do       func()
	}{
		{"fill", total, func() { c.Fill(flood.NewLoad(queueName, bodySize, 1), 0, total) }},
		{"idle", 0, func() { time.Sleep(2 * time.Second) }}, // the memory alarm is checked once a second
		{"drain", total, func() { flood.Dial(t, n.Addr).Drain(queueName, bodySize, 0, total) }},
	} {
		phase := begin(t, n, p.name)
		p.do()
		phase.end(p.messages)
		if peak := n.Peak(); peak > limit {
			t.Errorf("%s: the node held %d MB of %d", p.name, peak/node.MB, limit/node.MB)
		}
	}
	if c.Blocked.Load() {
		t.Error("the publisher was blocked")
	}
	awaitSpace(t, n)
}

// awaitSpace waits until the disk space of the consumed messages has been freed.
func awaitSpace(t *testing.T, n *node.Node) {
	t.Helper()
	for end := time.Now().Add(flood.Timeout); n.DiskUsage() > maxDisk; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Errorf("the data directory takes %d MB although the queue is almost empty, at most %d are allowed", n.DiskUsage()/node.MB, maxDisk/node.MB)
			return
		}
	}
}

// TestStart measures restarts of a node with a long queue.
func TestStart(t *testing.T) {
	total := count(t)
	n := amqpd.Start(t)
	c := flood.Dial(t, n.Addr)
	c.Declare(queueName)
	c.Fill(flood.NewLoad(queueName, bodySize, 2), 0, total)
	restart(t, n, fmt.Sprint(total, " messages"), func(c *flood.Client) {
		if got := c.Ready(queueName); got != total {
			t.Fatalf("%d messages came back of %d", got, total)
		}
	})
	flood.Dial(t, n.Addr).Drain(queueName, bodySize, 0, flood.PerWrite)
}

// TestStartManyQueues measures restarts with many durable queues: one per 100 messages of
// BACKLOG_COUNT, and at least 1,000. Every hundredth queue holds 100 messages.
func TestStartManyQueues(t *testing.T) {
	queues := max(count(t)/100, 1000)
	n := amqpd.Start(t)
	names := make([]string, queues)
	for i := range names {
		names[i] = manyName(i)
	}
	n.DeclareQueues(names)
	filled := queues / 100
	c := flood.Dial(t, n.Addr)
	for i := range filled {
		c.Fill(flood.NewLoad(manyName(i*100), bodySize, 2), 0, flood.PerWrite)
	}
	restart(t, n, fmt.Sprint(queues, " queues"), func(c *flood.Client) {
		for i := range filled {
			if got := c.Ready(manyName(i * 100)); got != flood.PerWrite {
				t.Fatalf("%s has %d messages of %d", manyName(i*100), got, flood.PerWrite)
			}
		}
		if got := c.Ready(manyName(queues - 1)); got != 0 {
			t.Fatalf("an empty queue has %d messages", got)
		}
	})
}

// restart restarts a node after a kill and after a clean stop. Each time it checks the startup CPU
// time and calls verify. The log line describes the node's contents as holds.
func restart(t *testing.T, n *node.Node, holds string, verify func(c *flood.Client)) {
	t.Helper()
	for _, stop := range []struct {
		name string
		end  func()
	}{{"kill", n.Kill}, {"stop", n.Stop}} {
		stop.end()
		start := time.Now()
		n.Restart()
		took, cpu := time.Since(start), n.CPU()
		t.Logf("%s: ready with %s after %v, %v of them CPU, memory at most %d MB", stop.name, holds, took.Round(time.Millisecond), cpu, n.Peak()/node.MB)
		if cpu > maxStartCPU {
			t.Errorf("%s: the start took %v of CPU time, at most %v are allowed", stop.name, cpu, maxStartCPU)
		}
		verify(flood.Dial(t, n.Addr))
	}
}

func manyName(i int) string { return fmt.Sprintf("many.%06d", i) }
