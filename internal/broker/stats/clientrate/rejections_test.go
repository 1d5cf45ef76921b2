package clientrate

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestRejections_FollowClientsThatRejectNearlyEverything(t *testing.T) {
	for name, c := range map[string]struct {
		rejects func(message int) bool
		want    int // rejections in the run at the end
	}{
		"all":                {func(int) bool { return true }, 1000},
		"nineteen of twenty": {func(i int) bool { return i%20 != 19 }, 950},
		"four of five":       {func(i int) bool { return i%5 != 4 }, 0},
		"since a deployment": {func(i int) bool { return i >= 900 }, 100},
		"until a fix":        {func(i int) bool { return i < 990 }, 0},
	} {
		var r Rejections
		by := &Client{Identity: Identity{User: "billing"}, Connection: "a"}
		for i := range 1000 {
			if c.rejects(i) {
				r.Reject(int64(i), by, 1, false)
			} else {
				r.Ack(int64(i), by, 1)
			}
		}
		got := 0
		for _, run := range r.Runs(1000) {
			got += run.Rejected
		}
		if got != c.want || len(r.Runs(2*rejectionGap)) > 0 {
			t.Errorf("%s: %d rejections, want %d, and none after a long pause", name, got, c.want)
		}
	}
}

func TestRejections_TellWorkersWithOneIdentityApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Rejections
		broken, healthy := &Client{Connection: "a", Opened: time.Now()}, &Client{Connection: "b", Opened: time.Now()}
		for range 50 {
			time.Sleep(time.Second)
			r.Reject(time.Now().UnixMilli(), broken, 1, false)
			r.Ack(time.Now().UnixMilli(), healthy, 1)
		}
		if runs := r.Runs(time.Now().UnixMilli()); len(runs) != 1 || runs[0].Rejected != 50 || runs[0].Acked != 0 {
			t.Errorf("the healthy worker hides the broken one: %+v", runs)
		}
		time.Sleep(time.Second)
		r.Ack(time.Now().UnixMilli(), &Client{Connection: "c", Opened: time.Now()}, 10)
		if r.HasRuns() {
			t.Error("the worker that has replaced the broken one does not end its run")
		}
	})
}

func TestRejections_OfAFleetAreBounded(t *testing.T) {
	var r Rejections
	for i := range 3000 {
		r.Reject(int64(i), &Client{Identity: Identity{Host: strconv.Itoa(i % 100)}}, 1, false)
	}
	if runs := r.Runs(3000); len(runs) != maxRejecters || runs[1].Rejected != 30 {
		t.Errorf("got %+v", runs)
	}
}

func TestGetters_NameAHolderOnlyIfThereIsOne(t *testing.T) {
	var g Getters
	ann, bob := Identity{User: "ann"}, Identity{User: "bob"}
	for i, step := range []struct {
		by    Identity
		first bool
		want  Identity
	}{{ann, true, ann}, {ann, false, ann}, {bob, false, Identity{}}, {bob, false, Identity{}}, {bob, true, bob}} {
		g.Hold(step.by, step.first)
		if g.Holder != step.want {
			t.Errorf("step %d: got %+v", i, g.Holder)
		}
	}
}
