package meta

import (
	"testing"

	"amqpd/internal/policy"
)

// An operator's sync override survives leader changes and ends when it should.
func TestSyncQueue(t *testing.T) {
	all, other := policy.Definition{"ha-mode": "all"}, policy.Definition{"ha-mode": "all", "max-length": int64(9)}
	run := func(c Command) func(testing.TB, *State) { return func(t testing.TB, s *State) { apply(t, s, c) } }
	cancel, sync := run(SyncQueue{Vhost: "/", Name: "m", Cancel: true}), run(SyncQueue{Vhost: "/", Name: "m"})
	for _, row := range []struct {
		name string
		do   []func(testing.TB, *State)
		want string // the CatchUp and StayBehind sets
	}{
		{"cancelled", []func(testing.TB, *State){cancel}, "- bc"},
		{"twice", []func(testing.TB, *State){cancel, cancel}, "- bc"},
		{"synchronised then", []func(testing.TB, *State){cancel, sync}, "bc -"},
		{"in sync", []func(testing.TB, *State){cancel, func(t testing.TB, s *State) { agree(t, s, "m", "ab", 1) }}, "- c"},
		{"another leader", []func(testing.TB, *State){cancel, func(t testing.TB, s *State) { agree(t, s, "m", "ab", 1) }, run(fence("a", 1))}, "- c"},
		{"restarted", []func(testing.TB, *State){cancel, run(register("a", 2)), run(register("b", 2)), run(register("c", 2))}, "- bc"},
		{"a node more", []func(testing.TB, *State){cancel, run(register("d", 1))}, "- bc"},
		{"not wanted", []func(testing.TB, *State){cancel, run(mirror("^m", policy.Definition{"ha-mode": "nodes", "ha-params": []any{"a", "b"}}))}, "- -"},
		{"another policy", []func(testing.TB, *State){cancel, run(mirror("^m", other))}, "- -"},
		{"the same policy", []func(testing.TB, *State){cancel, run(mirror("^m", all))}, "- bc"},
		{"policy of others", []func(testing.TB, *State){cancel, run(PutPolicy{Policy: Policy{Vhost: "/", Name: "x", Pattern: "^x", ApplyTo: "all", Definition: all}})}, "- bc"},
		{"operator policy", []func(testing.TB, *State){cancel, run(PutPolicy{Operator: true, Policy: Policy{
			Vhost: "/", Name: "x", Pattern: "", ApplyTo: "all", Definition: policy.Definition{"max-length": int64(9)},
		}})}, "- -"},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := clustered(t, "abc")
			declare(t, s, "m", "")
			apply(t, s, mirror("^m", all))
			for _, do := range row.do {
				do(t, s)
			}
			q, _ := s.View().Queue("/", "m")
			p, _ := s.View().Placement(q.ID)
			if got := names(s.View(), p.CatchUp) + " " + names(s.View(), p.StayBehind); got != row.want {
				t.Errorf("got %s, want %s", got, row.want)
			}
			if err := s.View().verifyPlacements(); err != nil {
				t.Error(err)
			}
			reload(t, s, (*View).DumpAll)
		})
	}
	if _, err := clustered(t, "a").Apply(SyncQueue{Vhost: "/", Name: "m", Cancel: true}); err == nil {
		t.Error("SyncQueue succeeded for a missing queue")
	}
}
