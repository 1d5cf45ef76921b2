package retry

import "testing"

func TestPause(t *testing.T) {
	for i, c := range [][2]int64{
		{Pause(Max, true, false), Brief}, {Pause(Brief, false, false), First}, {Pause(First, false, false), 2 * First},
		{Pause(Max, false, false), Max}, {Pause(Brief, false, true), 2 * Brief}, {Pause(Max, false, true), First},
	} {
		if c[0] != c[1] {
			t.Errorf("case %d: %d ms, want %d", i, c[0], c[1])
		}
	}
}

func TestSweep_RepeatsALongListOnlyAfterAChange(t *testing.T) {
	const n = 2 * Short
	var s Sweep[int]
	sweeps := func(routes, want int) {
		t.Helper()
		tried := 0
		for s.Begin(routes, n); s.Active(); s.Advance(1, n) {
			tried++
		}
		if tried != want || s.Next != 0 {
			t.Errorf("tried %d letters, want %d; the next is %d", tried, want, s.Next)
		}
	}
	sweeps(1, n)
	sweeps(1, 0)
	sweeps(2, n)
	s.Untried()
	sweeps(2, n)
	if s.Precedes(2, 1) || !s.Precedes(3, 1) || s.Precedes(3, n) {
		t.Error("a new letter must wait only for a short list whose routes have changed")
	}
}

func TestLists_TheLastLearnsWhatOthersReached(t *testing.T) {
	l, first, second := OnLists(2), []uint64{1, 2}, []uint64{1}
	if !l.Several() || l.Leave(&first) || l.Several() || !l.Leave(&second) || len(second) != 2 {
		t.Errorf("%+v, reached %v", l, second)
	}
}

func TestMissingRoute(t *testing.T) {
	var r MissingRoute
	if r.HoldsBack(7, 1, 1, false) || r.HoldsBack(7, 1, 1, true) || r.HoldsBack(8, 2, 2, true) || !r.HoldsBack(7, 1, 2, true) {
		t.Error("only a letter of the same queue must wait, and only after a change")
	}
}
