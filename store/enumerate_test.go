package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// Crash enumeration
//
// A trace of operations runs on an in-memory disk. Before every disk modification, and so between any
// two writes and around every sync, the test cuts the power in each of the ways that crashTrace.each
// generates. It opens each resulting image and compares it with the ledger: durable data must be
// present, nothing may appear that was not written, and groups must be atomic. At each sync it also
// tests a restart after that sync has failed.

// traceSteps is the number of operations in a trace.
const traceSteps = 200

// imageLimits says how many crash images are checked at each point of a trace.
type imageLimits struct {
	each   int // maximum number of prefixes, single lost sectors and single surviving sectors
	random int // number of random sector subsets
	again  int // every this many images, the recovery is crashed too
}

// crashTrace holds the state and results of one trace.
type crashTrace struct {
	t     testing.TB // receives the failures
	o     Options
	ways  imageLimits
	limit int            // number of failures after which checking stops
	leave func(*Options) // disables a precaution during recovery; may be nil
	churn bool           // see ledger.churn

	mu     sync.Mutex // held at each point of the trace
	drive  *disk.MemoryFS
	l      *ledger
	points int
	images int
	rnd    *rand.Rand
	seed   maphash.Seed

	checks     sync.WaitGroup // image checks running concurrently with the trace
	checkSlots chan struct{}  // semaphore that limits concurrent checks

	seen struct {
		sync.Mutex
		keys  map[imageKey]struct{}
		again int // number of images of crashed recoveries
	}
}

// maxConcurrentChecks is the number of images checked concurrently.
const maxConcurrentChecks = 8

// imageKey identifies an image and its durable LSN, to skip duplicates.
type imageKey struct {
	content uint64
	durable LSN
}

func newCrashTrace(t testing.TB, seed uint64, ways imageLimits) *crashTrace {
	c := &crashTrace{
		t: t, ways: ways, drive: disk.NewMemoryFS(), rnd: rand.New(rand.NewPCG(seed, 5)),
		seed: maphash.MakeSeed(), checkSlots: make(chan struct{}, maxConcurrentChecks),
	}
	c.seen.keys = map[imageKey]struct{}{}
	c.o = c.options(&disk.FaultyFS{FS: c.drive, Before: c.before})
	return c
}

// options returns the trace's store options. Segments are small, so that they are constantly rolled,
// indexed, carried and reclaimed.
func (c *crashTrace) options(fsys disk.FS) Options {
	o := crashOptions(c.t, fsys, SyncAlways)
	o.SegmentSize = minSegmentSize
	if c.leave != nil {
		c.leave(&o)
	}
	return o
}

// run executes the trace and returns the store's final statistics.
func (c *crashTrace) run(seed uint64) Stats {
	s := open(c.t, c.o)
	hurry(s)
	recoveredState(c.t, s, 0, nil)
	l := newLedger(c.t, s, seed)
	l.large, l.churn = minSegmentSize, c.churn
	c.mu.Lock()
	c.l = l
	c.mu.Unlock()
	for i := range traceSteps {
		l.step()
		switch {
		case i%20 == 19:
			runCompactor(s, 2)
		case i%20 == 13:
			s.compactor.work() // compact in the middle of the trace
		case i%10 == 9:
			s.Wait(s.End())
		case i%3 == 2:
			s.Kick()
		}
	}
	runCompactor(s, 2)
	verify(c.t, s)
	c.mu.Lock()
	c.l = nil
	c.mu.Unlock()
	c.checks.Wait()
	return s.Stats()
}

// before is called before each disk operation.
func (c *crashTrace) before(op disk.Op) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.l == nil || !op.Kind.Changes() || c.limit > 0 && c.t.Failed() {
		return nil
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	c.points++
	durable := c.l.s.Durable()
	done := c.l.done()
	look := func(check func(p crashPoint)) {
		c.images++
		p := crashPoint{crashTrace: c, done: done, durable: durable, number: c.images}
		c.checkSlots <- struct{}{}
		c.checks.Go(func() {
			check(p)
			<-c.checkSlots
		})
	}
	c.each(c.drive, c.ways, c.rnd, durable, func(image *disk.MemoryFS, way string) {
		look(func(p crashPoint) { p.check(image, fmt.Sprintf("%s, before %+v", way, op)) })
	})
	if op.Kind == disk.OpSync {
		image := c.drive.Kill()
		failSync(c.t, image, op.Name)
		look(func(p crashPoint) { p.checkFailed(image, fmt.Sprintf("after a failed %+v", op)) })
	}
	return nil
}

// failSync makes a sync of the named file fail.
func failSync(t testing.TB, image *disk.MemoryFS, name string) {
	failing := &disk.FaultyFS{FS: image, Before: func(op disk.Op) error {
		if op.Kind == disk.OpSync {
			return syscall.EIO
		}
		return nil
	}}
	f, err := failing.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); !errors.Is(err, syscall.EIO) {
		t.Error(err)
	}
	f.Close()
}

// checkFailed opens a disk after a failed sync, while the page cache still holds data that the disk
// lacks, and then cuts the power. Everything that the first recovery found must survive.
func (c *crashPoint) checkFailed(image *disk.MemoryFS, how string) {
	s, err := Open(c.options(image))
	if err != nil {
		c.t.Errorf("%s: open: %v", how, err)
		return
	}
	state := recoveredState(c.t, s, c.done.last, nil)
	c.done.mustBePrefix(c.t, state, c.durable)
	running := image.Crash(chooser(0, nil))
	closeStore(c.t, s)
	for when, left := range map[string]*disk.MemoryFS{"start": running, "stop": image.Crash(chooser(0, nil))} {
		s, err := Open(c.options(left))
		if err != nil {
			c.t.Errorf("%s, and a power cut after the %s: open: %v", how, when, err)
			continue
		}
		if again := recoveredState(c.t, s, c.done.last, nil); again.String() != state.String() {
			c.t.Errorf("%s, and a power cut after the %s:\n%s\nbefore:\n%s", how, when, again, state)
		}
		if n := s.Stats().Damaged; n > 0 {
			c.t.Errorf("%s, and a power cut after the %s: %v", how, when, s.Damage())
		}
		closeStore(c.t, s)
	}
}

// crashPoint describes what a crash image must contain.
type crashPoint struct {
	*crashTrace
	done    history
	durable LSN
	number  int // the image's number
}

// check opens an image and verifies its contents. For some images it also crashes the recovery.
func (c *crashPoint) check(image *disk.MemoryFS, how string) {
	var fsys disk.FS = image
	if c.ways.again > 0 && c.number%c.ways.again == 0 {
		rnd := rand.New(rand.NewPCG(uint64(c.number), 6))
		fsys = &disk.FaultyFS{FS: image, Before: func(op disk.Op) error {
			if op.Kind.Changes() {
				few := imageLimits{random: 1}
				c.each(image, few, rnd, c.durable, func(second *disk.MemoryFS, way string) {
					c.seen.Lock()
					c.seen.again++
					c.seen.Unlock()
					c.open(second, second, fmt.Sprintf("%s; again with %s, before %+v", how, way, op))
				})
			}
			return nil
		}}
	}
	c.open(fsys, image, how)
}

// open opens an image through fsys and checks it. Some images are checked again after a clean stop.
func (c *crashPoint) open(fsys disk.FS, image *disk.MemoryFS, how string) {
	c.t.Helper()
	defer func() {
		if failure := recover(); failure != nil {
			c.t.Errorf("%s: panic: %v", how, failure)
		}
	}()
	s, err := Open(c.options(fsys))
	if err != nil {
		c.t.Errorf("%s: open: %v", how, err)
		return
	}
	state := recoveredState(c.t, s, c.done.last, nil)
	c.done.mustBePrefix(c.t, state, c.durable)
	if s.Began() < c.durable { // a cluster would mistake the directory for a restored backup
		c.t.Errorf("%s: the log ends at %d, and was durable up to %d", how, s.Began(), c.durable)
	}
	if n := s.Stats().Damaged; n > 0 {
		c.t.Errorf("%s: %v", how, s.Damage())
	}
	verify(c.t, s)
	closeStore(c.t, s)
	if c.number%8 != 0 || fsys != disk.FS(image) {
		return
	}
	s, err = Open(c.options(image))
	if err != nil {
		c.t.Errorf("%s: open again: %v", how, err)
		return
	}
	if again := recoveredState(c.t, s, c.done.last, nil); again.String() != state.String() || s.Unclean() {
		c.t.Errorf("%s: after a clean stop:\n%s\nbefore:\n%s", how, again, state)
	}
	closeStore(c.t, s)
}

// isNew records an image and reports whether it has not been checked before.
func (c *crashTrace) isNew(image *disk.MemoryFS, durable LSN) bool {
	key := imageKey{hash(image, c.seed), durable}
	c.seen.Lock()
	defer c.seen.Unlock()
	_, known := c.seen.keys[key]
	c.seen.keys[key] = struct{}{}
	return !known
}

// each calls f with the distinct images that a power cut could leave of m.
func (c *crashTrace) each(m *disk.MemoryFS, ways imageLimits, rnd *rand.Rand, durable LSN, f func(image *disk.MemoryFS, way string)) {
	var ns []int // number of alternatives for each choice
	try := func(way string, choose func(i, n int) int) {
		i := -1
		image := m.Crash(func(n int) int {
			i++
			return choose(i, n)
		})
		if c.isNew(image, durable) {
			f(image, way)
		}
	}
	try("all", func(_, n int) int { ns = append(ns, n); return n - 1 })
	try("nothing", func(int, int) int { return 0 })
	for at, n := range ns { // every prefix of the directory changes
		for v := 1; n > 2 && v < n-1; v++ {
			try(fmt.Sprintf("%d of %d names and all data", v, n-1), func(i, n int) int {
				if i == at {
					return v
				}
				return n - 1
			})
			try(fmt.Sprintf("%d of %d names and no data", v, n-1), func(i, n int) int {
				if i == at {
					return v
				}
				return 0
			})
		}
	}
	for at := range spread(len(ns), ways.each) {
		try(fmt.Sprintf("the first %d of %d", at, len(ns)), func(i, n int) int { return when(i < at, n-1) })
		try(fmt.Sprintf("all but number %d of %d", at, len(ns)), func(i, n int) int { return when(i != at, n-1) })
		try(fmt.Sprintf("only number %d of %d", at, len(ns)), func(i, n int) int { return when(i == at, n-1) })
	}
	for range ways.random {
		try("some", func(_, n int) int { return rnd.IntN(n) })
	}
}

func when(yes bool, n int) int {
	if yes {
		return n
	}
	return 0
}

// spread yields up to most numbers below n, or all of them if n is at most that.
func spread(n, most int) func(func(int) bool) {
	return func(yield func(int) bool) {
		for i := range min(n, most) {
			if !yield(i * n / min(n, most)) {
				return
			}
		}
	}
}

// hash returns a hash of the disk's contents.
func hash(m *disk.MemoryFS, seed maphash.Seed) uint64 {
	var h maphash.Hash
	h.SetSeed(seed)
	for _, name := range m.Names() {
		data := m.Content(name)
		h.WriteString(name)
		h.Write(binary.AppendUvarint(nil, uint64(len(data))))
		h.Write(data)
	}
	return h.Sum64()
}

// TestCrashesEnumerated is described at the top of this file. "make enumerate" checks more seeds and
// more images per point.
func TestCrashesEnumerated(t *testing.T) {
	seeds, ways := race.Pick(uint64(4), 1), imageLimits{each: race.Pick(6, 1), random: race.Pick(3, 1), again: 20}
	if long() {
		seeds, ways = 12, imageLimits{each: 24, random: 12, again: 5}
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			c := newCrashTrace(t, seed, ways)
			c.limit = 1
			st := c.run(seed)
			t.Logf("%d points, %d images, %d of recoveries; %d checkpoints, %d bytes carried, %d reclaimed of %d",
				c.points, c.images, c.seen.again, st.Checkpoints, st.Carried, st.Reclaimed, st.Appended)
			if st.Checkpoints < 5 || st.Carried == 0 || st.Reclaimed < 5*minSegmentSize || c.seen.again == 0 {
				t.Errorf("the trace exercises too little: %+v", st)
			}
		})
	}
}

// TestCrashesEnumeratedWhileQueuesComeAndGo has traces in which tombstones are made and pruned all the time.
func TestCrashesEnumeratedWhileQueuesComeAndGo(t *testing.T) {
	skipUnderRace(t)
	seeds, ways := uint64(1), imageLimits{each: 1, random: 1, again: 40}
	if long() {
		seeds, ways = 6, imageLimits{each: 6, random: 3, again: 20}
	}
	for seed := range seeds {
		c := newCrashTrace(t, seed, ways)
		c.limit, c.churn = 1, true
		c.run(seed)
		t.Logf("%d points, %d images, %d of recoveries", c.points, c.images, c.seen.again)
	}
}
