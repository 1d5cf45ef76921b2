package store

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// agedStore gives a store a long history on tiny segments, and remembers what the queues hold.
type agedStore struct {
	t    testing.TB
	o    Options
	s    *Store
	rnd  *rand.Rand
	held map[uint64][]Entry
	next map[uint64]uint64 // sequence numbers
}

const (
	parkedQueue = 1 + iota // nobody takes its messages
	backlogQueue
	workQueue
	firstJobQueue // from here on, queues come and go

	parkedMessages = 40
	jobsPerRound   = 4
)

func newAgedStore(t testing.TB, o Options, seed uint64) *agedStore {
	o.SegmentSize = minSegmentSize
	return &agedStore{
		t: t, o: o, s: openHurried(t, o), rnd: rand.New(rand.NewPCG(seed, 9)),
		held: map[uint64][]Entry{}, next: map[uint64]uint64{},
	}
}

func (a *agedStore) publish(queue uint64, n, size int) {
	for range n {
		e := Entry{Seq: a.next[queue], Pos: a.s.PutDurable(body(int(a.next[queue]), size), nil, nil), Size: uint32(size)}
		a.s.Enqueue(queue, []Entry{e})
		a.held[queue] = append(a.held[queue], e)
		a.next[queue]++
	}
}

// consume settles the oldest messages of a queue, until it has no more than left.
func (a *agedStore) consume(queue uint64, left int) {
	for len(a.held[queue]) > left {
		e := a.held[queue][0]
		a.s.Settle(queue, []Range{{e.Seq, e.Seq}})
		a.s.Release(e.Pos)
		a.held[queue] = a.held[queue][1:]
	}
}

func (a *agedStore) drop(queue uint64) {
	a.s.DropQueue(queue)
	for _, e := range a.held[queue] {
		a.s.Release(e.Pos)
	}
	delete(a.held, queue)
	delete(a.next, queue)
}

// pass causes checkpoints with messages that leave at once.
func (a *agedStore) pass(rounds int) {
	for range rounds {
		a.publish(workQueue, 3, 3000)
		a.consume(workQueue, 0)
		runCompactor(a.s, 2)
	}
}

// start opens the closed store, which must have exactly the messages that were held.
func (a *agedStore) start() {
	a.t.Helper()
	a.s = open(a.t, a.o)
	a.claim()
	a.s.RecoveryDone()
	hurry(a.s)
}

func (a *agedStore) claim() {
	a.t.Helper()
	for _, queue := range a.s.Found() {
		if _, exists := a.held[queue]; !exists {
			a.t.Fatalf("deleted queue %d is back", queue)
		}
	}
	for queue, want := range a.held {
		got, _ := a.s.Recovered(queue)
		if len(got) != len(want) {
			a.t.Fatalf("queue %d has %d of %d messages", queue, len(got), len(want))
		}
		for i, e := range got {
			if e != want[i] || (!e.Note() && read(a.t, a.s, e.Pos) != string(body(int(e.Seq), int(e.Size)))) {
				a.t.Fatalf("queue %d has %+v for %+v, or another body", queue, e, want[i])
			}
		}
	}
}

func (a *agedStore) restart() {
	a.t.Helper()
	closeStore(a.t, a.s)
	a.start()
}

func (a *agedStore) steady(int) {
	a.publish(workQueue, 35+a.rnd.IntN(10), 150)
	a.consume(workQueue, 40)
}

// loadShapes have the load of one round, which is about the two segments of one checkpoint.
var loadShapes = []struct {
	name string
	load func(a *agedStore, round int)
}{
	{"steady", (*agedStore).steady},
	{"trickling", func(a *agedStore, _ int) {
		a.publish(workQueue, 2, 3000)
		a.consume(workQueue, a.rnd.IntN(3))
	}},
	{"batches", func(a *agedStore, round int) {
		if round%10 == 0 {
			a.publish(backlogQueue, 100+a.rnd.IntN(100), 100)
		}
		a.consume(backlogQueue, 20*(9-round%10))
		a.pass(1)
	}},
	{"backlog", func(a *agedStore, round int) {
		if round == 0 {
			a.publish(backlogQueue, 300, 100)
		}
		a.steady(round)
	}},
}

// age runs a load beside queues that come and go. It parks the same number of messages, however many rounds there are.
func (a *agedStore) age(rounds int, load func(*agedStore, int)) {
	job := uint64(firstJobQueue)
	for round := range rounds {
		load(a, round)
		if round%(rounds/parkedMessages) == 0 {
			a.publish(parkedQueue, 1, 10)
		}
		for range jobsPerRound {
			a.publish(job, a.rnd.IntN(2), 10)
			if round >= 2 {
				a.drop(job - 2*jobsPerRound)
			}
			job++
		}
		runCompactor(a.s, 2)
	}
}

// footprint counts what must not grow with a store's history.
func (a *agedStore) footprint() map[string]int {
	k, x := a.s.compactor, a.s.index
	k.mu.Lock()
	defer k.mu.Unlock()
	names, err := a.o.FS.List(a.s.files.dir)
	if err != nil {
		a.t.Fatal(err)
	}
	root, f, err := openBlocks(a.o.FS, a.s.files.path(checkpointNames[0]))
	if err != nil {
		a.t.Fatal(err)
	}
	defer f.Close()
	n := map[string]int{"files": len(names), "runs": len(k.runs), "entries": k.entries(), "checkpoint-bytes": int(root.size)}
	for range a.s.segments.each {
		n["segments"]++
	}
	for range a.s.eachMoved {
		n["moves"]++
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	n["tombstones"], n["queues"], n["unindexed"] = len(x.dropped), len(x.queues), len(x.ends)+len(x.enqueued.segments)
	return n
}

// TestAgeing has the same limits for a short history and, in a long run, for thousands of checkpoints.
func TestAgeing(t *testing.T) {
	limits := map[string]int{
		"files": 100, "runs": runsMax, "entries": 1500, "checkpoint-bytes": 3000, "segments": 100, "moves": 600,
		"tombstones": 100, "queues": firstJobQueue + 2*jobsPerRound, "unindexed": 20,
	}
	seeds, rounds := race.Pick(len(loadShapes), 1), race.Pick(120, 40)
	if long() {
		seeds, rounds = 2*len(loadShapes), 4000
	}
	for seed := range seeds {
		shape := loadShapes[seed%len(loadShapes)]
		t.Run(fmt.Sprint(shape.name, seed), func(t *testing.T) {
			a := newAgedStore(t, crashOptions(t, disk.NewMemoryFS(), SyncAlways), uint64(seed))
			peak := map[string]int{}
			a.age(rounds, func(a *agedStore, round int) {
				for what, n := range a.footprint() {
					peak[what] = max(peak[what], n)
				}
				if a.rnd.IntN(rounds/4) == 0 {
					a.restart()
				}
				shape.load(a, round)
			})
			t.Log(peak)
			for what, n := range peak {
				if n > limits[what] {
					t.Errorf("%s: %d, want at most %d", what, n, limits[what])
				}
			}
			verify(t, a.s)
			a.restart()
		})
	}
}

// BenchmarkAge measures a start after two lengths of history that leave the same live data. Use -benchtime 1x.
func BenchmarkAge(b *testing.B) {
	for _, rounds := range []int{1000, 10000} {
		b.Run(fmt.Sprint(rounds), func(b *testing.B) {
			o := testOptions(b, b.TempDir())
			o.FS = disk.SystemFS{}
			a := newAgedStore(b, o, 1)
			a.age(rounds, loadShapes[len(loadShapes)-1].load)
			b.ReportMetric(float64(a.s.Stats().Checkpoints), "checkpoints")
			closeStore(b, a.s)
			heap := liveHeapBytes()
			cpu := processCPU(b)
			a.s = open(b, a.o)
			b.ReportMetric((processCPU(b)-cpu).Seconds()*1000, "start-cpu-ms")
			b.ReportMetric(liveHeapBytes()-heap, "heap-bytes")
			for what, n := range a.footprint() {
				b.ReportMetric(float64(n), what)
			}
			a.claim()
		})
	}
}

func liveHeapBytes() float64 {
	runtime.GC()
	runtime.GC() // the first only empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func processCPU(t testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
