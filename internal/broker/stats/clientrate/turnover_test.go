package clientrate

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/queue"
)

func always(uint64) bool { return true }

func TestTurnover_CountsOnlyClientsThatHaveFailedAtAMessage(t *testing.T) {
	for name, c := range map[string]struct {
		client func(i int, start time.Time) Client
		want   int
	}{
		"one connection":      {func(_ int, start time.Time) Client { return Client{Connection: "a", Opened: start} }, 10},
		"a restarting worker": {func(i int, _ time.Time) Client { return Client{Connection: strconv.Itoa(i), Opened: time.Now()} }, 10},
		"two that take turns": {func(i int, start time.Time) Client { return Client{Connection: strconv.Itoa(i % 2), Opened: start} }, 5},
		"a deployment":        {func(i int, start time.Time) Client { return Client{Connection: strconv.Itoa(i), Opened: start} }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var turnover Turnover
			start, got := time.Now(), 0
			for i := range 10 {
				time.Sleep(time.Second)
				turnover.Return(time.Now().UnixMilli(), uint64(i), c.client(i, start), true, always)
				turnover.Renumber([]queue.Renumbered{{Old: uint64(i), New: uint64(i + 1)}})
			}
			if l := turnover.Loop(always); l != nil {
				got = l.Returns
			}
			if got != c.want {
				t.Errorf("%s: %d returns, want %d", name, got, c.want)
			}
		})
	}
}

func TestTurnover_FindsALoopAmongOtherReturns(t *testing.T) {
	const poison = 7
	var turnover Turnover
	onlyPoison := func(seq uint64) bool { return seq == poison }
	for i := range uint64(1000) {
		turnover.Return(int64(i), 100+i, Client{}, false, onlyPoison)
		if i%100 == 99 {
			turnover.Return(int64(i), poison, Client{Identity: Identity{User: "billing"}}, false, onlyPoison)
		}
	}
	want := Loop{Returns: 10, First: 99, Last: 999, Gap: 100, User: "billing", By: Identity{User: "billing"}}
	if got := turnover.Loop(onlyPoison); got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := turnover.Loop(func(uint64) bool { return false }); got != nil {
		t.Errorf("%+v has outlasted its message", got)
	}
}

func TestTurnover_FindsALoopOfMoreMessagesThanItWatches(t *testing.T) {
	var turnover Turnover
	for i := range uint64(5000) {
		turnover.Return(int64(i), i%1000, Client{}, false, always)
	}
	if got := turnover.Loop(always); got == nil || got.Returns != 5 || len(turnover.watched) > maxWatched {
		t.Errorf("got %+v from %d watched messages", got, len(turnover.watched))
	}
}

func TestTurnover_ADeploymentIsOneHoarding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var deployed, crashing Turnover
		start := time.Now()
		for range 5 {
			time.Sleep(time.Second)
			deployed.LeaveUnlimited(time.Now().UnixMilli(), 500, Client{Opened: start})
			crashing.LeaveUnlimited(time.Now().UnixMilli(), 500, Client{Opened: time.Now()})
		}
		if deployed.Hoarding.Times != 1 || crashing.Hoarding.Times != 5 {
			t.Errorf("got %+v and %+v", deployed.Hoarding, crashing.Hoarding)
		}
	})
}
