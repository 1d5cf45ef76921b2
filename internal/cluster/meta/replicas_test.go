package meta

import (
	"fmt"
	"testing"

	"amqpd/internal/policy"

	"pgregory.net/rapid"
)

// Queues that are not pinned to a node are spread evenly, and a change moves no more replicas than
// necessary.
func TestAim_BalancedAndStable(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		const names = "abcdef"
		size := rapid.IntRange(3, 5).Draw(r, "nodes")
		s := clustered(t, names[:size])
		exactly := func(n int) PutPolicy {
			return mirror("^m", policy.Definition{"ha-mode": "exactly", "ha-params": int64(n), "queue-master-locator": "min-masters"})
		}
		copies := rapid.IntRange(1, size-1).Draw(r, "copies")
		apply(t, s, exactly(copies))
		queues := rapid.IntRange(0, 30).Draw(r, "queues")
		for i := range queues {
			declare(t, s, fmt.Sprintf("m%d", i), "")
		}
		have, leads := copiesOf(s)
		if spread(leads) > 1 || spread(have) > 2 {
			r.Errorf("%d queues with %d copies: the nodes lead %v and have %v", queues, copies, leads, have)
		}
		// step applies a command and checks each placement's new target.
		step := func(what string, c Command, holds func(old, now *Placement) bool) {
			before := s.View()
			apply(t, s, c)
			for p := range s.View().Placements() {
				if old, _ := before.Placement(p.Queue); !holds(old, p) {
					r.Errorf("%s: queue %d had target %b and now has %b", what, p.Queue, old.Target, p.Target)
				}
			}
		}
		same := func(old, now *Placement) bool { return now.Target == old.Target }
		step("one more copy", exactly(copies+1), func(old, now *Placement) bool {
			return old.Target&^now.Target == 0 && now.Target.Len() == copies+1
		})
		step("one copy less", exactly(copies), func(old, now *Placement) bool {
			return now.Target&^old.Target == 0 && now.Target.Len() == copies && now.Target.Has(now.Leader)
		})
		step("a node comes", register(names[size:size+1], 1), same)
		step("a node is away", fence("a", 1), same)
		a, _ := s.View().NodeNamed("a")
		step("it stays away", ReplaceNode{"a-id"}, func(old, now *Placement) bool {
			kept := old.Target &^ Nodes(a.Number)
			return copies == 1 && now.Target == old.Target || copies > 1 && kept&^now.Target == 0 && !now.Target.Has(a.Number) && now.Target.Len() == copies
		})
		step("it is back", register("a", 2), same)
	})
}
