package history

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"amqpd/broker"
	"amqpd/internal/historyfile"
	"amqpd/mgmt/nodes"
	"amqpd/store"
)

// farm is a sampler with many queues on a fake clock. The queues exist only in the sampler.
type farm struct {
	*Sampler
	dir  string
	now  int64
	busy []broker.QueueSample
}

// newFarm returns a farm without queues.
func newFarm(t *testing.T) *farm {
	f := &farm{dir: t.TempDir(), now: 1_800_000_000}
	b, err := broker.Open(broker.Options{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	all, log := nodes.New(b), slog.New(slog.DiscardHandler)
	db, weekDB := historyfile.New(f.dir, historyfile.Rates, log), historyfile.New(f.dir, historyfile.Week, log)
	t.Cleanup(db.Close)
	t.Cleanup(weekDB.Close)
	t.Cleanup(func() {
		all.Stop()
		_ = b.Stop(t.Context())
	})
	f.Sampler = NewSampler(all, func() int64 { return f.now * 1000 }, log)
	f.Restore(db, weekDB, b.ID())
	return f
}

// declare adds queues that each have some messages. The first ones are busy from then on.
func (f *farm) declare(queues uint64, busy int) {
	f.busy = make([]broker.QueueSample, busy)
	for id := range queues {
		f.archive.queueChanged(f.all.Definitions(), id, f.queues.update(f.basic, id, f.now, []Reading{{Ready, 7}}))
	}
}

// run lets time pass, and samples the busy queues every so many seconds. It saves when a step of the week has ended.
func (f *farm) run(seconds, every int64) {
	view := f.all.Definitions()
	for end := f.now + seconds; f.now < end; {
		f.now += every
		f.archive.closeStep(f.now)
		for i := range f.busy {
			busyQueue(&f.busy[i])
			f.readings = queueReadings(f.readings[:0], &f.busy[i])
			f.archive.queueChanged(view, uint64(i), f.queues.update(f.basic, uint64(i), f.now, f.readings))
		}
		f.archive.sampledAt(f.now)
		if f.now%weekStep == every {
			f.archive.saveWeek()
		}
		if f.now%3600 == 0 {
			f.queues.expire(f.basic, f.now)
			for f.archive.Save() {
			}
		}
	}
}

func TestWeek_IdleQueuesAddNothing(t *testing.T) {
	f := newFarm(t)
	f.declare(100, 0)
	f.run(600, 60)
	before := f.archive.week.db.Size()
	f.run(3600, 60)
	if after := f.archive.week.db.Size(); after != before {
		t.Errorf("the file grew from %d to %d bytes", before, after)
	}
}

// A new leader counts from zero. Hours later, the queue's samples must still rise in every step around that moment.
func TestWeek_ContinuesThroughAFailover(t *testing.T) {
	f := newFarm(t)
	f.declare(1, 1)
	f.run(3600+120, 60)
	f.busy[0].Stats = broker.Counters{}
	f.run(4*3600, 60)
	w, _ := NewWindow(4*3600+1800, weekStep, f.now*1000)
	r := f.Queue(0, f.all.OwnName(), Windows{Messages: w, Now: f.now * 1000, Past: true})
	p := r.Measure(Metric(broker.Publish), 0, w).samples
	for i := 1; i < p.n; i++ {
		if p.values[i] <= p.values[i-1] || p.peaks[i] <= 0 || p.gaps.cover(p.timeOf(i)) {
			t.Errorf("sample %d is %d after %d, with the peak %d", i, p.values[i], p.values[i-1], p.peaks[i])
		}
	}
}

// Most of the days are sampled once a minute, which takes a twelfth of the time. A step has the same summaries either way.
func TestWeek_Figures(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("run with make long NAME=history")
	}
	const queues, busy = 10_000, 1000
	const releaseHeap = 7983 << 10 // what the same queues took with the history of release 0.8.0, which had one hour
	f := newFarm(t)
	before := heap()
	f.declare(queues, busy)
	f.run(9*86400, 60) // the ninth day reuses the pages of the first
	f.run(2*3600, Interval)
	used := heap() - before
	t.Logf("heap: %d KiB, and %d KiB in 0.8.0", used>>10, releaseHeap>>10)
	if used > releaseHeap {
		t.Error("eight days take more memory than one hour did")
	}

	var disk int64
	for _, name := range []string{historyfile.Rates, historyfile.Week} {
		info, err := os.Stat(filepath.Join(f.dir, store.HistoryDir, name))
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: %d MiB", name, info.Size()>>20)
		disk += info.Size()
	}
	if disk > 256<<20 {
		t.Error("the files have more than 256 MiB")
	}

	var slowest time.Duration
	for id := range uint64(2 * weekShards) {
		began := time.Now()
		w, _ := NewWindow(weekAge-1800, 1800, f.now*1000)
		r := f.Queue(id, f.all.OwnName(), Windows{Lengths: w, Messages: w, Now: f.now * 1000, Past: true})
		r.MessageStats(&f.busy[id].Stats, GroupPublish, GroupDeliver)
		p := r.MeasureAll([]Reading{{Messages, 0}, {Ready, 0}, {Unacked, 0}}, w)[0].samples
		slowest = max(slowest, time.Since(began))
		if slices.Min(p.peaks) <= 0 || p.gaps.cover(w.first()) {
			t.Errorf("queue %d lacks some of its eight days", id)
		}
	}
	t.Logf("the slowest chart of eight days took %v", slowest)
	if slowest > 500*time.Millisecond {
		t.Error("that is more than 0.5 s")
	}
}
