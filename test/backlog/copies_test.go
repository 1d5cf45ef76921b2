package backlog

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"amqpd/test/node"
)

const (
	copySize   = 100             // bytes of a body
	mirrorMost = 100 * node.MB   // resident, of a node that has nothing but a copy
	lossMost   = 0.2             // of a publisher's rate, while a copy catches up
	turn       = 3 * time.Second // with and without that: how fast a machine is changes
	busyTurns  = 8               // of each kind
	missed     = 10_000          // messages that come while a mirror is away
	missedMost = 4 * node.MB     // what the leader's node writes meanwhile
)

// mirrored is a queue with one copy, as the API shows it.
type mirrored struct {
	State       string
	Synced      []string `json:"synchronised_slave_nodes"`
	SyncedSoFar int      `json:"sync_messages"`
}

// pair is a queue on the first node of a cluster, and the node that is to mirror it. A third one
// votes.
type pair struct {
	t              testing.TB
	leader, mirror *node.Node
	total          int // messages of the queue
}

// filled starts the nodes and fills the queue.
func filled(t *testing.T, total int) *pair {
	nodes := amqpd.StartCluster(t, 3).Nodes
	c := dial(t, nodes[0].Addr)
	c.declare(queueName)
	c.fill(newLoad(queueName, copySize, 2), 0, total)
	return &pair{t, nodes[0], nodes[1], total}
}

// copy asks for a mirror of the queue.
func (p *pair) copy() {
	p.leader.Ask(http.MethodPut, "/api/policies/%2F/ha", `{"pattern":"^backlog$","definition":{"ha-mode":"nodes","ha-params":["amqpd@n1","amqpd@n2"]}}`)
}

func (p *pair) order(action string) {
	p.leader.Ask(http.MethodPost, "/api/queues/%2F/"+queueName+"/actions", `{"action":"`+action+`"}`)
}

// purge empties a queue that a publisher fills at full rate: its messages would fill the disk. To
// remove them takes time, so that it stands before turns of both kinds, or of none.
func (p *pair) purge(queue string) {
	p.leader.Ask(http.MethodDelete, "/api/queues/%2F/"+queue+"/contents", "")
}

func (p *pair) look() (q mirrored) {
	if err := json.Unmarshal(p.leader.Ask(http.MethodGet, "/api/queues/%2F/"+queueName, ""), &q); err != nil {
		p.t.Fatal(err)
	}
	return q
}

// awaitCopy waits until the mirror has everything.
func (p *pair) awaitCopy() {
	for began := time.Now(); len(p.look().Synced) == 0; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 10*patience {
			p.t.Fatal("the mirror is not in sync")
		}
	}
}

// pace is how fast a publisher was in all turns of a kind.
type pace struct {
	messages int64
	took     time.Duration
}

func (p *pace) rate() float64 { return float64(p.messages) / p.took.Seconds() }

// measure looks at a publisher for a turn, or until something is over.
func (p *pace) measure(c *client, over func() bool) {
	was, began := c.confirmed.Load(), time.Now()
	for time.Since(began) < turn && !over() {
		time.Sleep(100 * time.Millisecond)
	}
	p.messages, p.took = p.messages+c.confirmed.Load()-was, p.took+time.Since(began)
}

// TestNewCopy gives a long queue a mirror while a publisher goes on at full rate beside it. In
// every other turn catching up is cancelled, to know what it costs.
func TestNewCopy(t *testing.T) {
	total := count(t) / 2
	p := filled(t, total)
	c, stop := p.publish("beside")
	seen, told := 0, time.Now()
	var without, with pace
	p.copy()
	for q := p.look(); len(q.Synced) == 0; q = p.look() {
		p.purge("beside")
		with.measure(c, func() bool { q = p.look(); return len(q.Synced) > 0 })
		if q.State == "syncing" {
			seen = q.SyncedSoFar
		}
		if time.Since(told) > 10*turn {
			t.Logf("%8d of %d messages are there", seen, total)
			told = time.Now()
		}
		p.order("cancel_sync")
		if q = p.look(); q.State == "syncing" {
			t.Fatal("the copy catches up though that was cancelled")
		}
		p.purge("beside")
		without.measure(c, func() bool { return false })
		p.order("sync")
	}
	stop()
	t.Logf("%d messages came in %.1f s", total, with.took.Seconds())
	if p.compare(&with, &without); total > fewMessages && seen == 0 {
		t.Error("nobody could see that they came")
	}
}

// TestNewCopy_BusyQueue gives a long queue a mirror while a publisher goes on at full rate in the same
// queue. In every other turn it has none.
func TestNewCopy_BusyQueue(t *testing.T) {
	p := filled(t, count(t)/2)
	c, stop := p.publish(queueName)
	var without, with pace
	for turns := min(p.total/fewMessages, busyTurns); turns >= 0; turns-- {
		p.copy()
		with.measure(c, func() bool { return false })
		p.leader.Ask(http.MethodDelete, "/api/policies/%2F/ha", "")
		without.measure(c, func() bool { return false })
	}
	stop()
	p.compare(&with, &without)
}

// publish has a publisher go on at full rate, until stop is called.
func (p *pair) publish(queue string) (c *client, stop func()) {
	c = dial(p.t, p.leader.Addr)
	c.declare(queue)
	ctx, cancel := context.WithCancel(p.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		l, each := newLoad(queue, copySize, 2), 1000*perWrite
		for n := 0; ctx.Err() == nil; n += each {
			c.fill(l, n, n+each)
		}
	}()
	return c, func() { cancel(); <-done }
}

// compare tells what a publisher has lost because a copy was catching up.
func (p *pair) compare(with, without *pace) {
	p.t.Helper()
	loss := 1 - with.rate()/without.rate()
	p.t.Logf("the publisher did %.0f/s meanwhile and %.0f/s else: it lost %.0f %%", with.rate(), without.rate(), 100*loss)
	if p.total > fewMessages && loss > lossMost {
		p.t.Errorf("at most %.0f %% are allowed", 100*lossMost)
	}
}

// TestMirror looks at what a copy of a long queue takes, and what its node gets that was away.
func TestMirror(t *testing.T) {
	p := filled(t, count(t))
	began := time.Now()
	p.copy()
	p.awaitCopy()
	took := time.Since(began)
	var holds node.Footprint
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(time.Second) { // memory goes back bit by bit
		if holds = p.mirror.Footprint(); holds.RSS < mirrorMost {
			break
		}
	}
	t.Logf("%d messages came in %.1f s; the mirror's node holds %v, and held %d MB at most", p.total, took.Seconds(), holds, p.mirror.Peak()/node.MB)
	if holds.RSS > mirrorMost {
		t.Errorf("at most %d MB are allowed", mirrorMost/node.MB)
	}

	p.mirror.Stop()
	c := dial(t, p.leader.Addr)
	c.fill(newLoad(queueName, copySize, 2), 0, missed)
	before := p.leader.Written()
	p.mirror.Restart()
	cpu := p.mirror.CPU()
	began = time.Now()
	p.awaitCopy()
	written := p.leader.Written() - before
	t.Logf("the mirror's node was back after %.1f s of processor time; %d messages more came in %d kB and %.1f s", cpu.Seconds(), missed, written>>10, time.Since(began).Seconds())
	if written > missedMost {
		t.Error("that is more than was missed")
	}
}
