package replicarepair

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
	"amqpd/store"
)

func TestPromotion_Best(t *testing.T) {
	for name, c := range map[string]struct {
		first, second Contents
		firstIsBehind bool
	}{
		"an earlier end":                    {first: Contents{End: 5, Messages: 4}, second: Contents{End: 6, Messages: 1}, firstIsBehind: true},
		"a gap before the same end":         {first: Contents{End: 6, Messages: 1}, second: Contents{End: 6, Messages: 5}, firstIsBehind: true},
		"a longer tail of a deposed leader": {first: Contents{End: 9, Epoch: 1}, second: Contents{End: 6, Epoch: 2}, firstIsBehind: true},
		"no replica, and an empty one":      {second: Contents{End: 1}},
	} {
		p := Promotion{queue: &meta.Queue{Durable: true}, placement: &meta.Placement{Target: meta.Nodes(2)}, Candidates: []Candidate{
			{Node: &meta.Node{Number: 1}, Contents: c.first, Answered: true},
			{Node: &meta.Node{Number: 2}, Contents: c.second, Answered: true},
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

func TestContents_CoversAStream(t *testing.T) {
	// Each record has one message, whose offset is its position.
	replica := func(first, last uint64, epochs ...stream.Epoch) *Contents {
		return &Contents{End: last + 2, Epoch: epochs[len(epochs)-1].Epoch, Log: &LogContents{FirstOffset: first, LastPosition: last, Epochs: epochs}}
	}
	one, two := stream.Epoch{Epoch: 1, First: 1}, stream.Epoch{Epoch: 2, First: 11}
	held := replica(5, 20, one, two)
	for name, c := range map[string]struct {
		other   *Contents
		covered bool
	}{
		"an identical replica":         {replica(5, 20, one, two), true},
		"a prefix in the same epoch":   {replica(5, 15, one, two), true},
		"a prefix in an earlier epoch": {replica(5, 10, one), true},
		"the tail of a deposed leader": {replica(5, 11, one), false},
		"older messages":               {replica(4, 15, one, two), false},
		"newer messages":               {replica(5, 21, one, two), false},
	} {
		if got := held.covers(c.other); got != c.covered {
			t.Errorf("%s: got %t", name, got)
		}
	}
	held.Log.Incomplete = true
	if held.covers(replica(5, 10, one)) {
		t.Error("a replica that has lost records covers another")
	}
}

// A queue that is not durable cannot be set aside, so the operator must be able to choose the replica with the older messages.
func TestPromotion_OfAQueueThatIsNotDurable(t *testing.T) {
	p := Promotion{queue: &meta.Queue{}, placement: &meta.Placement{}}
	for i, r := range []store.Range{{From: 21, To: 21}, {From: 1, To: 20}, {From: 1, To: 10}} {
		held := Contents{End: r.To + 1, Messages: r.To + 1 - r.From, Ranges: []store.Range{r}}
		p.Candidates = append(p.Candidates, Candidate{Node: &meta.Node{Number: uint8(i + 1)}, Contents: held, Answered: true})
	}
	newest, older, partOfOlder := &p.Candidates[0], &p.Candidates[1], &p.Candidates[2]
	if p.Best() != newest || p.SetAside(newest) != nil {
		t.Errorf("the best is %+v, and sets aside %v", p.Best(), p.SetAside(newest))
	}
	if p.IsBehind(older) || !p.Differs(older) {
		t.Error("the only replica with the messages 11 to 20 is refused")
	}
	if p.Superior(partOfOlder) != older {
		t.Error("a replica is accepted although another has all its messages and more")
	}
}
