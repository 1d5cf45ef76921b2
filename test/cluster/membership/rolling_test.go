package membership

import (
	"sync"
	"testing"
	"time"

	"amqpd/test/internal/faults"
	"amqpd/test/node"
)

// outage measures the longest time during which a queue confirmed no message.
type outage struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

func (o *outage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now := time.Now(); !o.last.IsZero() {
		o.longest = max(o.longest, now.Sub(o.last))
	}
	o.last = time.Now()
}

// probe publishes one message at a time until a publish fails, and records the time of each confirm.
func (o *outage) probe(c *client, queue string) {
	if c.ch.Confirm(false) != nil {
		return
	}
	for number := 0; c.running(); number++ {
		confirm, err := c.ch.PublishWithDeferredConfirm("", queue, false, false, c.message(queue, c.name, number))
		if err != nil || !confirm.Wait() {
			return
		}
		o.end()
		time.Sleep(time.Millisecond)
	}
}

// Restarts each node in turn under load. No confirmed message may be lost. The test logs how long each
// queue was unavailable.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	s := newScenario(t, amqpd, faults.OnLoopback[*node.Node](t, 3), 0)
	s.load = startLoad(s.Nodes, s.ledger, 0)
	outages := make([]outage, len(kept))
	for i := range kept {
		for range 2 { // so that one is likely to be on a running node
			s.load.start(func(c *client) { outages[i].probe(c, kept[i]) })
		}
	}
	for _, n := range s.Nodes {
		s.run(time.Second)
		n.Stop()
		n.Restart()
	}
	s.run(time.Second)
	s.load.stop()
	s.audit()
	for i := range kept {
		t.Logf("%s was unavailable for %v", kept[i], outages[i].longest)
	}
	t.Log(s.ledger)
}
