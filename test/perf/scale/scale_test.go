package scale

import (
	"fmt"
	"os"
	"testing"
	"time"

	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	defaultQueues = 2_000
	manyQueues    = 50_000 // latency limits apply from this size

	maxListTime     = 200 * time.Millisecond // to list 10,000 queues
	maxSamplerShare = 0.02                   // share of a core
)

// size holds the dimensions of a run.
type size struct {
	queues      int // total queues
	listed      int // queues when lists are measured
	busy        int // queues when connections are measured
	connections int
	active      int // queues that receive messages
	window      time.Duration
	repeats     int // requests per path
}

func sizes(t *testing.T) size {
	t.Helper()
	queues := int(node.Setting(t, "SCALE_QUEUES", defaultQueues))
	if queues < 1000 {
		t.Fatalf("SCALE_QUEUES is %d: it must be at least 1000", queues)
	}
	s := size{queues: queues, listed: queues / 5, busy: queues * 2 / 5, connections: queues / 25, active: queues / 50, window: 2 * time.Second, repeats: 2}
	if s.long() {
		s.window, s.repeats = 20*time.Second, 5
	}
	return s
}

func (s size) long() bool { return s.queues >= manyQueues }

// TestScale measures one node at increasing sizes.
func TestScale(t *testing.T) {
	s := sizes(t)
	n := amqpd.Start(t, "--memory-limit", "4GB")
	c := &client{t: t, n: n}
	empty := n.Footprint()

	c.declare(0, s.listed)
	t.Logf("%d queues, nothing else:", s.listed)
	c.table(listPaths, s, maxListTime)

	c.declare(s.listed, s.busy)
	stop := startClients(t, n, s)
	t.Logf("%d queues, %d connections, under load:", s.busy, s.connections)
	c.table(allPaths, s, 0)
	c.pollingCost(s)
	stop()

	c.declare(s.busy, s.queues)
	full := n.Footprint()
	t.Logf("%d queues: %d bytes of memory each", s.queues, (full.RSS-empty.RSS)/int64(s.queues))
	c.samplerCost(s, "idle")
	stop = startActivity(t, n, s.active)
	c.samplerCost(s, fmt.Sprintf("%d of them in use", s.active))
	stop()
}

// declare declares the queues numbered [from, to).
func (c *client) declare(from, to int) {
	c.t.Helper()
	names := make([]string, 0, to-from)
	for i := from; i < to; i++ {
		names = append(names, queueName(i))
	}
	begin := time.Now()
	c.n.DeclareQueues(names)
	c.t.Logf("import of %d queues: %v", to-from, time.Since(begin).Round(time.Millisecond))
}

func queueName(i int) string { return fmt.Sprintf("queue-%06d", i) }
