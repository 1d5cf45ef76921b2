package clientrate

import (
	"fmt"
	"testing"
)

func TestMeter(t *testing.T) {
	const start, end = 1_700_000_000_000, 1_700_000_030_000
	var m, hung Meter
	for now := int64(start); now < end; now += 10 {
		if got := m.Rate(now); now >= start+1000 && got != 100 {
			t.Fatalf("rate %v after %d ms", got, now-start)
		}
		m.Add(now, 1)
	}
	if got := m.Rate(end + 2*window); got != 0 {
		t.Errorf("rate %v when idle", got)
	}
	if !m.Slow(end, 10, 3000) || !hung.Slow(end, 5000, 100) {
		t.Error("a slow consumer is missed")
	}
	if m.Slow(end, 10, 300) || hung.Slow(end, 100, 1000) || hung.Slow(end, 60_000, 0.25) {
		t.Error("a working consumer counts as slow")
	}
	if got := StampOf(start).Time(end); got != start {
		t.Errorf("the stamp became %d", got)
	}
}

// Three workers hold 20 deliveries each and settle some of them after each job, until the first hangs.
func TestReview_JudgesByTheUsualTime(t *testing.T) {
	const start, prefetch = 1_700_000_000_000, 20
	for _, c := range []struct{ job, settled int64 }{{1000, 1}, {30_000, 1}, {30_000, prefetch}, {100_000, 1}} {
		var jobs [3]Jobs
		var meters [3]Meter
		var held [3][]int64
		var r Review
		hangs := start + 50*c.job
		for now := int64(start); now < hangs+overdueFactor*c.job+minSilence; now += 100 {
			r = Review{Now: now}
			for i := range jobs {
				if worked := now - start - int64(i)*c.job/10; worked > 0 && worked%c.job == 0 && (i > 0 || now < hangs) {
					jobs[i].Finish(now, uint32(c.settled))
					meters[i].Add(now, uint32(c.settled))
					held[i] = held[i][c.settled:]
				}
				for len(held[i]) < prefetch {
					jobs[i].Take(now)
					held[i] = append(held[i], now)
				}
				r.Compare(&jobs[i], &meters[i])
			}
			for i := range jobs {
				r.Judge(&jobs[i], &meters[i], held[i][0])
			}
			if now >= r.StuckAt || now < hangs && (r.Slow > 0 || now >= r.ForgottenAt) {
				t.Fatalf("%+v after %d ms: %+v", c, now-start, r)
			}
		}
		if r.Slow != 1 {
			t.Errorf("%+v: %d workers hang", c, r.Slow)
		}
	}
}

func TestJobs_IdleTimeDoesNotCount(t *testing.T) {
	var j Jobs
	for i, want := range []int64{firstJob, minSilence, minSilence} {
		r := Review{Now: int64(i) * 3_600_000}
		j.Take(r.Now)
		r.JudgeGetters(&j)
		if r.StuckAt != r.Now+want {
			t.Errorf("job %d may take %d ms, want %d", i, r.StuckAt-r.Now, want)
		}
		j.Finish(r.Now+5, 1)
	}
}

func TestDeparted(t *testing.T) {
	var d Departed
	now := int64(1_700_000_000_000)
	connect := func(queue uint64, host string) {
		var m Meter
		m.Add(now, 10)
		d.Note(now, queue, Group{User: "script", Host: host}, m)
	}
	for range 100 {
		connect(1, "a")
		now += 100
	}
	if g := d.Of(now, 1); len(g) != 1 || g[0].Connections != 100 || g[0].Rate != 100 || d.Of(now+departedFor, 1) != nil {
		t.Errorf("%+v", g)
	}
	for i := range uint64(10_000) {
		connect(i, "a")
		connect(1, fmt.Sprint(i))
	}
	if len(d.queues) != departedQueues || len(d.Of(now, 1)) != groupsPerQueue {
		t.Errorf("%d queues, and %d groups of one", len(d.queues), len(d.Of(now, 1)))
	}
	now += 3 * window
	connect(10_000, "a")
	if d.Of(now, 10_000) == nil {
		t.Error("old queues leave no room for a new one")
	}
}

func TestReview_AQueueThatFlowsIsNotStuck(t *testing.T) {
	const start = 1_700_000_000_000
	var hung, quick Jobs
	r := Review{Now: start + 2*firstJob}
	hung.Take(start)
	quick.Take(r.Now - 1)
	quick.Finish(r.Now, 1)
	r.Compare(&hung, new(Meter))
	r.Compare(&quick, new(Meter))
	r.Judge(&hung, new(Meter), start)
	if r.Slow != 1 || r.StuckAt <= r.Now {
		t.Errorf("%+v", r)
	}
}
