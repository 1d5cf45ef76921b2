package meta

import (
	"fmt"
	"maps"
	"testing"

	"amqpd/internal/policy"

	"pgregory.net/rapid"
)

// copiesOf counts each node's target replicas and led queues.
func copiesOf(s *State) (copies, leads map[string]int) {
	copies, leads = map[string]int{}, map[string]int{}
	v := s.View()
	for n := range v.Nodes() {
		m := v.members()[n.Number-1]
		copies[n.Name], leads[n.Name] = m.replicas, m.leads
	}
	return copies, leads
}

// spread returns the difference between the largest and the smallest count.
func spread(counts map[string]int) int {
	least, most := -1, 0
	for n := range maps.Values(counts) {
		if most = max(most, n); least < 0 || n < least {
			least = n
		}
	}
	return most - least
}

func TestSpreadQueues(t *testing.T) {
	s := clustered(t, "ab")
	for i := range 30 {
		declare(t, s, fmt.Sprintf("q%02d", i), "")
	}
	declare(t, s, "e", "exclusive")
	apply(t, s, mirror("^m", policy.Definition{"ha-mode": "nodes", "ha-params": []any{"a"}}))
	declare(t, s, "m", "")
	apply(t, s, register("c", 1))
	apply(t, s, RegisterNode{ID: "w", Name: "w", Process: 1, Witness: true})
	moved := func() (n int) {
		for p := range s.View().Placements() {
			if p.Target != p.InSync {
				n++
			}
		}
		return n
	}
	apply(t, s, SpreadQueues{})
	copies, _ := copiesOf(s)
	if copies["a"]+copies["b"]+copies["c"] != 32 || copies["w"] != 0 || copies["b"] < 10 || copies["c"] < 10 || moved() != 21 {
		t.Errorf("after %d moves the nodes have %v", moved(), copies)
	}
	if where(s, "m") != "1 a a a 1" || where(s, "e") != "1 a a a 1" {
		t.Errorf("pinned queues moved: %s, %s", where(s, "m"), where(s, "e"))
	}
	before := s.View()
	if apply(t, s, SpreadQueues{}); before.cluster != s.View().cluster {
		t.Error("it moves more the second time")
	}
}

// For any queues and nodes, spreading moves no replica twice and keeps each queue's replica count, and
// the planned leader moves improve the balance.
func TestSpread_Random(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		const names = "abcdef"
		size := rapid.IntRange(1, len(names)).Draw(r, "nodes")
		s := clustered(t, names[:size])
		for copies := range 4 {
			p := mirror(fmt.Sprintf("^%d", copies), policy.Definition{"ha-mode": "exactly", "ha-params": int64(copies)})
			p.Policy.Name = fmt.Sprint(copies)
			apply(t, s, p)
		}
		for i := range rapid.IntRange(0, 40).Draw(r, "queues") {
			at := names[rapid.IntRange(0, size-1).Draw(r, "at")]
			declare(t, s, fmt.Sprintf("%d.%d", rapid.IntRange(0, 3).Draw(r, "copies"), i), "at="+string(at))
		}
		if drained := rapid.IntRange(0, size).Draw(r, "drained"); drained < size {
			apply(t, s, DrainNode{ID: names[drained:drained+1] + "-id", Draining: true})
		}
		_, leads := copiesOf(s)
		moves := s.View().LeadMoves()
		list := make([]LeadMove, 0, len(moves))
		for queue, to := range moves {
			p, _ := s.View().Placement(queue)
			list = append(list, LeadMove{queue, p.Epoch, p.Version, to})
		}
		apply(t, s, MoveLead{list})
		drained := ""
		for n := range s.View().Nodes() {
			if n.Draining {
				drained = n.Name
			}
		}
		_, now := copiesOf(s)
		if was := leads[drained]; now[drained] > was {
			r.Errorf("the drained node leads %d after %d", now[drained], was)
		}
		delete(leads, drained)
		delete(now, drained)
		if len(moves) > 0 && drained == "" && spread(now) > spread(leads) {
			r.Errorf("leads %v became %v", leads, now)
		}
		if again := s.View().LeadMoves(); len(again) > 0 {
			r.Errorf("%d leads are to move once more", len(again))
		}

		before := s.View()
		apply(t, s, SpreadQueues{})
		for p := range s.View().Placements() {
			old, _ := before.Placement(p.Queue)
			if p.Target.Len() != old.Target.Len() || (p.Target&^old.Target).Len() > 1 && size < 4 {
				r.Errorf("queue %d had target %b and now has %b", p.Queue, old.Target, p.Target)
			}
		}
		if err := s.View().verify(); err != nil {
			r.Error(err)
		}
	})
}

// A plan for some queues balances those, and changes neither the view nor other queues.
func TestReplicaMovesAmong(t *testing.T) {
	s := clustered(t, "abc")
	var some []*Queue
	for i := range 12 {
		name := fmt.Sprintf("q%02d", i)
		declare(t, s, name, "")
		if q, _ := s.View().Queue("/", name); i < 6 {
			some = append(some, q)
		}
	}
	view := s.View()
	moves := view.ReplicaMovesAmong(some)
	if copies, _ := copiesOf(s); len(moves) != 4 || copies["a"] != 12 || view.cluster.members[0].replicas != 12 {
		t.Fatalf("the plan is %v, and the nodes have %v", moves, copies)
	}
	apply(t, s, Batch{Commands: moves})
	if copies, _ := copiesOf(s); copies["a"] != 8 || copies["b"] != 2 || copies["c"] != 2 {
		t.Errorf("the nodes have %v", copies)
	}
	if again := s.View().ReplicaMovesAmong(some); len(again) > 0 {
		t.Errorf("the second plan is %v", again)
	}
}
