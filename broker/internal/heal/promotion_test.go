package heal

import (
	"testing"

	"amqpd/cluster/meta"
	"amqpd/store"
)

func TestPromotion_Best(t *testing.T) {
	for name, c := range map[string]struct {
		first, second  Contents
		earlierRelease bool // the first node reports only its end
		firstIsBehind  bool
	}{
		"an earlier end":                    {first: Contents{End: 5, Messages: 4}, second: Contents{End: 6, Messages: 1}, firstIsBehind: true},
		"a gap before the same end":         {first: Contents{End: 6, Messages: 1}, second: Contents{End: 6, Messages: 5}, firstIsBehind: true},
		"a longer tail of a deposed leader": {first: Contents{End: 9, Epoch: 1}, second: Contents{End: 6, Epoch: 2}, firstIsBehind: true},
		"no replica, and an empty one":      {second: Contents{End: 1}},
		"an unknown count is not zero":      {first: Contents{End: 6}, second: Contents{End: 6, Epoch: 2, Messages: 5}, earlierRelease: true},
		"an earlier release that is behind": {first: Contents{End: 5}, second: Contents{End: 6}, earlierRelease: true, firstIsBehind: true},
	} {
		p := Promotion{placement: &meta.Placement{Target: meta.Nodes(2)}, Candidates: []Candidate{
			{Node: &meta.Node{Number: 1}, Contents: c.first, Answered: true, Counted: !c.earlierRelease},
			{Node: &meta.Node{Number: 2}, Contents: c.second, Answered: true, Counted: true},
		}}
		if p.Best() != &p.Candidates[1] || p.IsBehind(&p.Candidates[0]) != c.firstIsBehind {
			t.Errorf("%s: the best is %+v, and the first is behind: %t", name, p.Best(), p.IsBehind(&p.Candidates[0]))
		}
	}
}

func TestContents_Covers(t *testing.T) {
	held := Contents{Ranges: []store.Range{{From: 3, To: 5}, {From: 8, To: 9}}}
	for other, want := range map[store.Range]bool{
		{From: 3, To: 5}: true, {From: 9, To: 9}: true, {From: 2, To: 4}: false, {From: 5, To: 8}: false, {From: 9, To: 10}: false,
	} {
		if got := held.covers(&Contents{Ranges: []store.Range{other}}); got != want {
			t.Errorf("%v: got %t", other, got)
		}
	}
	if held.covers(&Contents{Messages: 1}) {
		t.Error("a replica with unknown entries counts as covered")
	}
}
