package backlog

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"amqpd/test/internal/flood"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

const (
	smallBody       = 100             // body size in bytes
	maxMirrorMemory = 100 * node.MB   // resident memory of a node that holds only a mirror
	maxLoss         = 0.2             // share of its rate that a publisher may lose to a sync
	turn            = 3 * time.Second // turns with and without a sync alternate, as machine speed varies
	busyTurns       = 8               // turns of each kind
	missed          = 10_000          // messages published while the mirror is down
	maxResyncBytes  = 4 * node.MB     // bytes that the leader's node may write to resync them
)

// mirrored is the management API's view of a mirrored queue.
type mirrored struct {
	State       string
	Synced      []string `json:"synchronised_slave_nodes"`
	SyncedSoFar int      `json:"sync_messages"`
}

// pair is a queue's leader node and the node that will mirror the queue. A third node only votes.
type pair struct {
	t              testing.TB
	leader, mirror *node.Node
	total          int // messages in the queue
}

// filled starts a cluster and fills the queue with total messages.
func filled(t *testing.T, total int) *pair {
	nodes := amqpd.StartCluster(t, 3).Nodes
	c := flood.Dial(t, nodes[0].Addr)
	c.Declare(queueName)
	c.Fill(flood.NewLoad(queueName, smallBody, 2), 0, total)
	return &pair{t, nodes[0], nodes[1], total}
}

// addMirror sets a policy that gives the queue a mirror.
func (p *pair) addMirror() {
	p.leader.Ask(http.MethodPut, "/api/policies/%2F/ha", `{"pattern":"^backlog$","definition":{"ha-mode":"nodes","ha-params":["amqpd@n1","amqpd@n2"]}}`)
}

func (p *pair) act(action string) {
	p.leader.Ask(http.MethodPost, "/api/queues/%2F/"+queueName+"/actions", `{"action":"`+action+`"}`)
}

// purge empties a queue that a publisher fills at full rate, which would otherwise fill the disk.
// Purging has a cost, so it must precede turns of both kinds or of neither.
func (p *pair) purge(queue string) {
	p.leader.Ask(http.MethodDelete, "/api/queues/%2F/"+queue+"/contents", "")
}

func (p *pair) status() (q mirrored) {
	if err := json.Unmarshal(p.leader.Ask(http.MethodGet, "/api/queues/%2F/"+queueName, ""), &q); err != nil {
		p.t.Fatal(err)
	}
	return q
}

// awaitSync waits until the mirror is in sync.
func (p *pair) awaitSync() {
	for began := time.Now(); len(p.status().Synced) == 0; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 10*flood.Timeout {
			p.t.Fatal("the mirror is not in sync")
		}
	}
}

// pace accumulates a publisher's throughput over all turns of one kind.
type pace struct {
	messages int64
	took     time.Duration
}

func (p *pace) rate() float64 { return float64(p.messages) / p.took.Seconds() }

// measure measures a publisher for one turn, or until over returns true.
func (p *pace) measure(c *flood.Client, over func() bool) {
	was, began := c.Confirmed.Load(), time.Now()
	for time.Since(began) < turn && !over() {
		time.Sleep(100 * time.Millisecond)
	}
	p.messages, p.took = p.messages+c.Confirmed.Load()-was, p.took+time.Since(began)
}

// TestNewCopy adds a mirror to a long queue while a publisher runs at full rate on another queue. To
// measure the cost of the sync, it cancels the sync in every other turn.
func TestNewCopy(t *testing.T) {
	total := count(t) / 2
	p := filled(t, total)
	c, stop := p.publish("beside")
	seen, lastLogged := 0, time.Now()
	var without, with pace
	p.addMirror()
	for q := p.status(); len(q.Synced) == 0; q = p.status() {
		p.purge("beside")
		with.measure(c, func() bool { q = p.status(); return len(q.Synced) > 0 })
		if q.State == "syncing" {
			seen = q.SyncedSoFar
		}
		if time.Since(lastLogged) > 10*turn {
			t.Logf("%8d of %d messages are synced", seen, total)
			lastLogged = time.Now()
		}
		p.act("cancel_sync")
		if q = p.status(); q.State == "syncing" {
			t.Fatal("the mirror is still syncing after cancel_sync")
		}
		p.purge("beside")
		without.measure(c, func() bool { return false })
		p.act("sync")
	}
	stop()
	t.Logf("%d messages were synced in %.1f s", total, with.took.Seconds())
	if p.compare(&with, &without); total > defaultMessages && seen == 0 {
		t.Error("the API showed no sync progress")
	}
}

// TestNewCopy_BusyQueue adds a mirror to a long queue while a publisher runs at full rate on the same
// queue. It removes the mirror in every other turn.
func TestNewCopy_BusyQueue(t *testing.T) {
	p := filled(t, count(t)/2)
	c, stop := p.publish(queueName)
	var without, with pace
	for turns := min(p.total/defaultMessages, busyTurns); turns >= 0; turns-- {
		p.addMirror()
		with.measure(c, func() bool { return false })
		p.leader.Ask(http.MethodDelete, "/api/policies/%2F/ha", "")
		without.measure(c, func() bool { return false })
	}
	stop()
	p.compare(&with, &without)
}

// publish runs a publisher at full rate until stop is called.
func (p *pair) publish(queue string) (c *flood.Client, stop func()) {
	c = flood.Dial(p.t, p.leader.Addr)
	c.Declare(queue)
	ctx, cancel := context.WithCancel(p.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		l, each := flood.NewLoad(queue, smallBody, 2), 1000*flood.PerWrite
		for n := 0; ctx.Err() == nil; n += each {
			c.Fill(l, n, n+each)
		}
	}()
	return c, func() { cancel(); <-done }
}

// compare logs and checks how much throughput the publisher lost to the sync.
func (p *pair) compare(with, without *pace) {
	p.t.Helper()
	loss := 1 - with.rate()/without.rate()
	p.t.Logf("the publisher did %.0f/s during the sync and %.0f/s otherwise: it lost %.0f %%", with.rate(), without.rate(), 100*loss)
	if p.total > defaultMessages && loss > maxLoss {
		p.t.Errorf("at most %.0f %% are allowed", 100*maxLoss)
	}
}

// TestMirror measures the memory that a mirror of a long queue needs, and checks that a restarted
// mirror receives only the messages that it missed.
func TestMirror(t *testing.T) {
	system.NeedsProc(t)
	p := filled(t, count(t))
	began := time.Now()
	p.addMirror()
	p.awaitSync()
	took := time.Since(began)
	var holds node.Footprint
	for end := time.Now().Add(flood.Timeout); time.Now().Before(end); time.Sleep(time.Second) { // memory is released gradually
		if holds = p.mirror.Footprint(); holds.RSS < maxMirrorMemory {
			break
		}
	}
	t.Logf("%d messages were synced in %.1f s; the mirror's node holds %v, and held %d MB at most", p.total, took.Seconds(), holds, p.mirror.Peak()/node.MB)
	if holds.RSS > maxMirrorMemory {
		t.Errorf("at most %d MB are allowed", maxMirrorMemory/node.MB)
	}

	p.mirror.Stop()
	c := flood.Dial(t, p.leader.Addr)
	c.Fill(flood.NewLoad(queueName, smallBody, 2), 0, missed)
	before := p.leader.Written()
	p.mirror.Restart()
	cpu := p.mirror.CPU()
	began = time.Now()
	p.awaitSync()
	written := p.leader.Written() - before
	t.Logf("the mirror's node was back after %.1f s of CPU time; %d more messages were synced in %d kB and %.1f s", cpu.Seconds(), missed, written>>10, time.Since(began).Seconds())
	if written > maxResyncBytes {
		t.Error("the leader sent more than the mirror had missed")
	}
}
