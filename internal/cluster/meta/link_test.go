package meta

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func anyLink(t *rapid.T) Link {
	return Link{
		LinkKey{"/", "shovel", anyName.Draw(t, "name")},
		rapid.Uint64Range(0, 2).Draw(t, "epoch"), anyNode.Draw(t, "node"), anyProcess.Draw(t, "process"),
	}
}

// TestLinks_NeverTakenFromARunningOwner mixes changes of nodes with assignments and releases, which are
// built from old views and applied late or twice.
func TestLinks_NeverTakenFromARunningOwner(t *testing.T) {
	assigned := 0
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		views, sent := []*View{s.View()}, []Command{RegisterNode{ID: "n1", Name: "n1", Process: 1}}
		epochs := map[uint64]bool{}
		for range 100 {
			c := oneOf(sent).Draw(t, "again")
			l, old := anyLink(t), views[max(0, len(views)-1-rapid.IntRange(0, 5).Draw(t, "lag"))]
			l.Epoch = 0
			if had, owned := old.Link(l.LinkKey); owned && rapid.Bool().Draw(t, "release") {
				c = ReleaseLinks{[]Link{*had}}
			} else if n, known := old.Node(l.Node); known {
				if l.Process = n.Process; owned {
					l.Epoch = had.Epoch
				}
				c = AssignLinks{[]Link{l}}
			}
			if rapid.Bool().Draw(t, "node changes") {
				c = anyCommand(t, []int{28, 28, 29, 31, 45})
			}
			before := s.View()
			_, _ = s.Apply(c)
			now := s.View()
			views, sent = append(views, now), append(sent, c)
			for was := range before.Links() {
				release, _ := c.(ReleaseLinks)
				if !now.Owns(*was) && before.OwnerRuns(was) && !slices.Contains(release.Links, *was) {
					t.Fatalf("%+v took %+v from its running owner", c, *was)
				}
			}
			for is := range now.Links() {
				if before.Owns(*is) {
					continue
				}
				if n, _ := now.Node(is.Node); epochs[is.Epoch] || !now.OwnerRuns(is) || n.Witness || n.Draining {
					t.Fatalf("%+v made %+v on %+v; earlier epochs: %v", c, *is, n, epochs)
				}
				epochs[is.Epoch] = true
				assigned++
			}
		}
	})
	if assigned == 0 {
		t.Error("no link was ever assigned")
	}
}

func TestFinishLink_OnlyInItsEpochAndForItsValue(t *testing.T) {
	s, key := New(), LinkKey{"/", "shovel", "s"}
	p, changed := Parameter{"/", "shovel", "s", []byte("1")}, Parameter{"/", "shovel", "s", []byte("2")}
	apply := func(want error, commands ...Command) {
		t.Helper()
		if _, err := s.Apply(Batch{commands}); !errors.Is(err, want) {
			t.Fatalf("%+v: got %v, want %v", commands, err, want)
		}
	}
	apply(nil, append(First("c", "id", "", HashSHA256), PutParameter{p}, RegisterNode{ID: "a", Name: "a", Process: 1})...)
	if keys := dump(t, s, (*View).DumpAll); slices.ContainsFunc(keys, func(k string) bool { return strings.HasPrefix(k, "link") }) {
		t.Fatalf("a cluster without links has records that earlier releases cannot read: %q", keys)
	}
	assign, first, second := AssignLinks{[]Link{{key, 0, "a", 1}}}, Link{key, 1, "a", 1}, Link{key, 2, "a", 1}
	apply(nil, assign, ReleaseLinks{[]Link{first}}, assign)
	apply(ErrChanged, FinishLink{first, p})
	apply(ErrChanged, FinishLink{second, changed})
	apply(nil, FinishLink{second, p})
	apply(ErrNotFound, FinishLink{second, p})
}
