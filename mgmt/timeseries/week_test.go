package timeseries

import (
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
	"amqpd/store"
	"amqpd/store/historyfile"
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

// savedSteps returns what the week's file has about the sum of some objects.
func (f *farm) savedSteps(keys ...string) *past {
	p := &past{}
	f.archive.week.read(p, keys, 0)
	return p
}

// restart replaces the sampler with one that continues the same files at Unix time now.
func (f *farm) restart(now int64) {
	a := f.archive
	a.Save()
	f.now, f.Sampler = now, NewSampler(f.all, f.clock, f.log)
	f.Restore(a.db, a.week.db, a.node)
}

// setReady samples the ready messages of a virtual host, and lets one step pass.
func (f *farm) setReady(ready map[string]int64) {
	for name, value := range ready {
		f.archive.vhostChanged(name, f.vhosts.update(retainGlobal, name, f.now+Interval, []Reading{{Ready, value}}))
	}
	f.run(weekStep, 60)
}

func TestWeek_SurvivesAClockThatIsBehind(t *testing.T) {
	f := newFarm(t)
	f.declare(1, 1)
	f.run(6*3600, 60)
	steps := func() int { return len(f.savedSteps(queueKey(0)).steps[Metric(broker.Publish)]) }
	right, before := f.now, steps()
	f.restart(right - 365*86400)
	f.run(1800, 60)
	f.restart(right)
	if after := steps(); before == 0 || after < before {
		t.Fatalf("%d of %d steps are left after the clock was corrected", after, before)
	}

	f.restart(right - 4*3600) // this clock stays, so the file's last three hours go after one hour
	f.run(clockPatience+600, 60)
	f.busy = nil
	f.run(3600, 60)
	if p := f.savedSteps(queueKey(0)); p.until != f.now-weekStep || steps() < 36 || steps() > 39 {
		t.Errorf("the file has %d steps, and ends %d s before now", steps(), f.now-p.until)
	}
}

func TestWeek_AddsUpVhostsWithoutTheDeletedOnes(t *testing.T) {
	f := newFarm(t)
	f.setReady(map[string]int64{"a": 10, "b": 500})
	f.vhosts["b"].record.forget()
	delete(f.vhosts, "b")
	f.setReady(map[string]int64{"a": 30, "b": 2})
	f.setReady(map[string]int64{"a": 5})
	f.run(weekStep, 60)
	w, _ := NewWindow(4*weekStep, weekStep, f.now*1000)
	r := f.VhostSum([]string{"a", "b"}, Windows{Lengths: w, Now: f.now * 1000, Past: true})
	p := r.Measure(Ready, 7, w).samples
	if !slices.Equal(p.values, []int64{0, 10, 32, 7, 7}) || slices.Max(p.peaks) != 32 || len(r.past.steps[Ready]) != 3 {
		t.Errorf("the values are %v with the peaks %v, from %d steps", p.values, p.peaks, len(r.past.steps[Ready]))
	}
}

func TestWeek_ForgetsAVhostThatWasDeletedWhileTheNodeWasDown(t *testing.T) {
	f := newFarm(t)
	f.setReady(map[string]int64{"gone": 10})
	f.run(weekStep, 60)
	if !f.savedSteps(vhostPrefix + "gone").has(Ready) {
		t.Fatal("nothing was saved")
	}
	f.restart(f.now + 3600)
	f.archive.Save()
	if f.savedSteps(vhostPrefix + "gone").has(Ready) {
		t.Error("a new virtual host of that name would have the history")
	}
}

func TestWeek_ForgetsAtOnceAVhostThatWasReplacedBetweenTwoSamples(t *testing.T) {
	f := newFarm(t)
	publish := Metric(broker.Publish)
	sample := func(count int64) {
		f.archive.vhostChanged("v", updateByName(f.Sampler, &f.vhosts, retainGlobal, "v", f.now+Interval, []Reading{{publish, count}}))
	}
	isSaved := func() bool {
		f.archive.Save()
		return f.savedSteps(vhostPrefix + "v").has(publish)
	}
	sample(100)
	f.run(weekStep+60, 60)
	if !isSaved() {
		t.Fatal("nothing was saved")
	}
	sample(0)
	if isSaved() {
		t.Error("the new virtual host has the history of the old one")
	}
	f.restart(f.now + 3600)
	if isSaved() {
		t.Error("the history is back after a restart")
	}
}

func TestWindow_IndexInTheLongestWindow(t *testing.T) {
	const now = 1_800_000_000
	for _, step := range []int64{math.MaxInt64, math.MaxInt64 / 7} {
		w, _ := NewWindow(math.MaxInt64, step, now*1000)
		if before, after := w.indexAfter(w.last-1), w.indexAfter(now+weekStep); before != w.n-1 || after != w.n {
			t.Errorf("the indexes are %d and %d in a window of %d samples", before, after, w.n)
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
	if used > releaseHeap*11/10 { // the heap grows a little with the size of the file
		t.Error("eight days take over a tenth more memory than one hour did")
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
	if disk > 512<<20 {
		t.Error("the files have more than 512 MiB")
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
