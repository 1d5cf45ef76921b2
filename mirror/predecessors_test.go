package mirror

import (
	"slices"
	"testing"
)

func TestPredecessors_AreWhatAMirrorMayHave(t *testing.T) {
	r := newRequeuing()
	newest := func() uint64 { return r.core.NextSeq() - 1 }
	requeue := func(times int) {
		for range times {
			r.requeue()
			r.performed()
		}
	}
	expect := func(when string, want ...uint64) {
		t.Helper()
		if got := r.Predecessors(newest()); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}

	acknowledged := newest()
	requeue(3)
	expect("nothing was sent", acknowledged)

	sent := newest()
	at, _ := r.Part(nil, 2, 512, 1<<20, &Part{})
	requeue(10 * sweepSlack)
	expect("a part is on its way", acknowledged, sent)
	if n := len(r.predecessors.pairs); n > 2*sweepSlack {
		t.Errorf("one message keeps %d pairs", n)
	}

	r.Synced(0, 2, 1, at, &Effects{})
	expect("that part is acknowledged", sent)

	for r.Behind(2) {
		at, _ = r.Part(nil, 2, 512, 1<<20, &Part{})
		r.Synced(0, 2, 1, at, &Effects{})
	}
	expect("the mirror is current")
	if r.predecessors.pairs != nil {
		t.Errorf("%d pairs are left", len(r.predecessors.pairs))
	}
}
