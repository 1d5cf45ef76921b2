package mirror

import (
	"slices"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// newTestCopy returns a replica of queue 1 on a simulated disk.
func newTestCopy() (*Copy, *Copies, *simDisk) {
	disk := newSimDisk()
	disk.appends, disk.moved = func(uint64, []store.Entry) {}, func() {}
	numbers := uint64(100)
	in := &Copies{
		Log: disk, Number: func() uint64 { numbers++; return numbers },
		New: func(_, number uint64) *queue.Queue {
			return queue.New(number, true, policy.NewSettings(policy.Classic))
		},
	}
	return &Copy{Queue: 1, Number: 1, Core: in.New(1, 1)}, in, disk
}

// If the connection ends during a rebuild, the old replica stays in use. Its logged horizon must be
// the one that was acknowledged to the leader.
func TestHorizonOfTheFirstCopy(t *testing.T) {
	c, in, disk := newTestCopy()
	at := &meta.Placement{Queue: 1, Epoch: 1, Version: 1}
	take := func(p Part) {
		t.Helper()
		p.Queue, p.Epoch, p.Join, p.Horizon = 1, 1, c.join, 500
		if taken, err := c.Take(&p, nil, in); !taken || err != nil {
			t.Fatalf("taken: %t, %v", taken, err)
		}
	}
	c.Follow(at, in)
	take(Part{Anew: true})
	c.Follow(at, in)
	take(Part{Level: true})
	if got := disk.live.queue(c.Number).delivered; got != 500 {
		t.Errorf("deliveries up to %d are in the log, want 500", got)
	}
}

// Two messages are sent to a mirror later than the one between them.
func TestUnsentOnBothSides(t *testing.T) {
	c, in, disk := newTestCopy()
	l, at := testLead(3)
	var fx Effects
	if !l.Join(0, 2, 1, c.Follow(at, in), &fx) {
		t.Fatal("the mirror cannot join")
	}
	send := func(leaveOut ...int) {
		t.Helper()
		p, pos := Part{}, disk.PutDurable(nil, []byte{1}, nil)
		place, some := l.Part(nil, 2, 100, 1<<20, &p)
		if !some {
			return
		}
		for i, left := range leaveOut {
			place = Place{}
			l.Unsent(0, 2, &p, p.Entries[left-i].Seq)
			p.Entries = slices.Delete(p.Entries, left-i, left-i+1)
		}
		if _, err := c.Take(&p, []store.Pos{pos}, in); err != nil {
			t.Fatal(err)
		}
		l.Synced(0, 2, p.Join, place, &fx)
	}
	send(0, 2)
	l.Tick(unreadableRetry, &fx)
	for l.Behind(2) {
		send()
	}
	if n := c.Core.Ready(); n != 3 {
		t.Errorf("it has %d messages", n)
	}
}

// A large settlement leaves memory in steps, but is complete before the replica is listed or promoted.
func TestLargeSettlementIsSweptInSteps(t *testing.T) {
	const n = 3*sweepEntries + 10
	at := &meta.Placement{Queue: 1, Epoch: 1, Version: 1}
	for name, finish := range map[string]func(*Copy, *Copies){
		"lead":   (*Copy).Lead,
		"follow": func(c *Copy, in *Copies) { c.Follow(at, in) },
	} {
		c, in, disk := newTestCopy()
		log, asked := &settleLog{Log: disk}, 0
		in.Log, in.Sweep = log, func(uint64) { asked++ }
		c.Follow(at, in)
		for seq := range uint64(n) {
			c.Core.Restore([]store.Entry{{Seq: seq + 1, Pos: 1}}, 0)
		}
		p := Part{Queue: 1, Epoch: 1, Join: c.join, Level: true}
		p.Gone.Add(store.Range{From: 3, To: n + 100})
		_, err := c.Take(&p, nil, in)
		if err != nil || asked != 1 || log.settled != n-2 || log.released != sweepEntries {
			t.Fatalf("%s: asked for %d sweeps, %+v, %v", name, asked, log, err)
		}
		if !c.Sweep(in) || log.released != 2*sweepEntries {
			t.Fatalf("%s: %+v after one sweep", name, log)
		}
		p.Gone = Numbers{}
		p.Gone.Add(store.Range{From: 2, To: 2})
		_, err = c.Take(&p, nil, in)
		if err != nil || asked != 1 || log.settled != n-1 || log.released != 2*sweepEntries {
			t.Fatalf("%s: the next part has asked for %d sweeps, %+v, %v", name, asked, log, err)
		}
		finish(c, in)
		if c.Core.Ready() != 1 || log.released != n-1 || c.Sweep(in) {
			t.Errorf("%s: %d are ready, %+v", name, c.Core.Ready(), log)
		}
	}
}

// settleLog counts settled numbers and released references.
type settleLog struct {
	Log
	settled, released int
}

func (l *settleLog) ReleaseAll(ps []store.Pos) { l.released += len(ps) }

func (l *settleLog) Settle(_ uint64, rs []store.Range) {
	for _, r := range rs {
		l.settled += int(r.To - r.From + 1)
	}
}
