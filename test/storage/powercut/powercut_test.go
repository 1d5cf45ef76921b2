package powercut

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/testseed"
	"amqpd/store"
	nodes "amqpd/test/node"
)

// harness holds the ledger and the test parameters for one disk.
type harness struct {
	t       testing.TB
	random  *rand.Rand
	ledger  *ledger
	sync    store.SyncMode
	wait    time.Duration          // how long an audit waits for missing messages
	images  int                    // images per run
	forgets func(base string) bool // selects files whose syncs are skipped; may be nil

	skipReload bool // a start after a failed sync trusts the page cache

	checks     sync.WaitGroup
	checkSlots chan struct{}
	audited    atomic.Int64
}

func newHarness(t testing.TB, seed uint64) *harness {
	return &harness{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), ledger: newLedger(), wait: timeout, images: 6,
		checkSlots: make(chan struct{}, 2),
	}
}

// runsPerDisk is the number of times that the broker is run under load on each disk.
const runsPerDisk = 2

// TestPowerCut runs the test described in the package comment.
func TestPowerCut(t *testing.T) {
	first := testseed.Value()
	rounds := nodes.Setting(t, "POWERCUT_ROUNDS", 1)
	for seed := first; seed < first+rounds; seed++ {
		t.Run(fmt.Sprint("TEST_SEED=", seed), func(t *testing.T) {
			w := newHarness(t, seed)
			w.runAll(runsPerDisk)
			t.Logf("%d images audited, %d messages published", w.audited.Load(), len(w.ledger.byID))
		})
	}
}

// runAll runs the broker repeatedly, each time on the final image of the previous run.
func (w *harness) runAll(runs int) {
	drive := disk.NewMemoryFS()
	n := w.start(drive)
	if err := n.declare(); err != nil {
		w.t.Fatal(err)
	}
	n.stop()
	now := w.ledger.now()
	next := &image{disk: drive, at: span{now, now}, how: "at first"}
	for run := 1; run <= runs && !w.t.Failed(); run++ {
		next = w.runOnce(run, next)
		w.checks.Wait()
	}
	w.check(next)
}

func (w *harness) start(drive disk.FS) *node {
	n, err := start(w.t, drive, w.sync)
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}

// runOnce recovers from an image, runs the load, and returns the final image.
func (w *harness) runOnce(number int, from *image) *image {
	c := &cutter{
		ledger: w.ledger, disk: from.disk, random: rand.New(rand.NewPCG(w.random.Uint64(), 1)),
		onImage: w.checkAsync, every: 8, left: w.images / 4, frozen: &from.at,
	}
	var drive disk.FS = from.disk
	if w.forgets != nil {
		drive = &forgetfulFS{from.disk, w.forgets}
	}
	n := w.start(&disk.FaultyFS{FS: drive, Before: c.before})
	c.arm(0)
	w.checks.Wait()
	a := w.audit(n, from)
	a.take = w.random.IntN(2) == 0
	a.run()
	a.carryOver()
	l := &load{node: n, ledger: w.ledger, run: number, spent: make(chan struct{}), stopped: make(chan struct{})}
	l.budget.Store(200 + w.random.Int64N(600))
	enough := c.arm(w.images)
	l.begin(w.random.Uint64())
	select {
	case <-enough:
	case <-l.spent:
	}
	last := c.last(w.random.IntN(len(choices)))
	l.end()
	if err := n.Verify(); err != nil {
		w.t.Errorf("after the load: %v", err)
	}
	n.stop()
	return last
}

func (w *harness) audit(n *node, i *image) *audit {
	w.audited.Add(1)
	return &audit{t: w.t, node: n, ledger: w.ledger, at: i.at, how: i.how, wait: w.wait}
}

// checkAsync checks an image in the background. It blocks while too many checks are running.
func (w *harness) checkAsync(i *image) {
	if w.t.Failed() {
		return
	}
	w.checkSlots <- struct{}{}
	w.checks.Go(func() {
		defer func() { <-w.checkSlots }()
		w.check(i)
	})
}

// check opens an image and audits it. After a failed sync, it first starts a broker and only then cuts
// the power: any data that a node has recovered must be on the disk.
func (w *harness) check(i *image) {
	if i.failed {
		var drive disk.FS = i.disk
		if w.skipReload {
			drive = noReloadFS{i.disk}
		}
		n, err := start(w.t, drive, store.SyncAlways)
		if err != nil {
			w.t.Errorf("%s: %v", i.how, err)
			return
		}
		cut := i.disk.Crash(func(int) int { return 0 })
		n.stop()
		i.disk = cut
	}
	n, err := start(w.t, i.disk, store.SyncAlways)
	if err != nil {
		w.t.Errorf("%s: %v", i.how, err)
		return
	}
	w.audit(n, i).run()
	n.stop()
}
