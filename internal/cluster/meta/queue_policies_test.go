package meta

import (
	"errors"
	"fmt"
	"testing"

	"amqpd/internal/policy"
)

// finder matches names against a virtual host's policies, as a broker does.
type finder struct{ ordinary, operator *policy.Matcher }

func finderOf(v *View, vhost string) finder {
	return finder{policy.NewMatcher(v.Policies(vhost)), policy.NewMatcher(v.OperatorPolicies(vhost))}
}

func (f finder) queue(q *Queue) (ordinary, operator *Policy) {
	kind, _ := policy.ParseKind(q.Kind)
	return f.ordinary.Match(q.Name, kind.Target()), f.operator.Match(q.Name, kind.Target())
}

// withFound returns c with the policy match that its proposer would add.
func withFound(v *View, c Command) Command {
	find := func(q *Queue) Found {
		ordinary, operator := finderOf(v, q.Vhost).queue(q)
		return Found{v.PoliciesSum(q.Vhost), nameOf(ordinary), nameOf(operator)}
	}
	switch c := c.(type) {
	case PutQueue:
		c.Found = find(&c.Queue)
		return c
	case SyncQueue:
		if q, ok := v.Queue(c.Vhost, c.Name); ok {
			c.Found = find(q)
		}
		return c
	}
	return c
}

// aims returns the commands that make all placements follow their policies.
func aims(v *View, most int) (commands []AimQueues) {
	for vhost := range v.Vhosts() {
		commands = append(commands, v.Aims(vhost.Name, most, finderOf(v, vhost.Name).queue)...)
	}
	return commands
}

// No command exceeds the batch size, and together they cover all queues.
func TestAims_InPieces(t *testing.T) {
	s := clustered(t, "ab")
	for i := range 25 {
		declare(t, s, fmt.Sprint("m", i), "")
	}
	if _, err := s.Apply(mirror("^m[^3]*$", policy.Definition{"ha-mode": "all"})); err != nil {
		t.Fatal(err)
	}
	commands := aims(s.View(), 10)
	if len(commands) != 3 {
		t.Fatalf("%d commands", len(commands))
	}
	for _, c := range commands {
		apply(t, s, c)
	}
	for i := range 25 {
		name, want := fmt.Sprint("m", i), "1 a a ab 1"
		if i%10 == 3 {
			want = "1 a a a 1"
		}
		if got := where(s, name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	if left := aims(s.View(), 10); len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
}

// A stale policy match is ignored, and the queue is corrected later.
func TestFound_OutOfDate(t *testing.T) {
	s := clustered(t, "ab")
	put := withFound(s.View(), PutQueue{Queue: Queue{Vhost: "/", Name: "m", Kind: "classic", Durable: true, Home: "a-id"}})
	all := mirror("^m", policy.Definition{"ha-mode": "all"})
	apply(t, s, all)
	late := aims(s.View(), 10)
	if _, err := s.Apply(put); err != nil || len(late) > 0 {
		t.Fatal(err, late)
	}
	if got := where(s, "m"); got != "1 a a a 1" {
		t.Errorf("found in no policies: %s", got)
	}
	late = aims(s.View(), 10)
	apply(t, s, DeletePolicy{Vhost: "/", Name: "p"})
	if _, err := s.Apply(late[0]); !errors.Is(err, ErrChanged) {
		t.Errorf("found in a policy that is gone: %v", err)
	}
	apply(t, s, all) // the same policies again
	if got := where(s, "m"); got != "1 a a ab 1" {
		t.Errorf("after all: %s", got)
	}
}

// The sum depends only on the policies, not on the order in which they were set.
func TestPoliciesSum(t *testing.T) {
	s := New()
	apply(t, s, PutVhost{Vhost{Name: "/"}})
	sums := map[uint64]int{s.View().PoliciesSum("/"): 0}
	if _, ok := sums[0]; !ok {
		t.Error("no policies have a sum")
	}
	p := mirror("^m", policy.Definition{"ha-mode": "all"}).Policy
	higher := p
	higher.Priority = 1
	for i, c := range []Command{
		PutPolicy{p, false}, PutPolicy{p, true}, PutPolicy{higher, false}, DeletePolicy{"/", "p", false},
	} {
		apply(t, s, c)
		if other, had := sums[s.View().PoliciesSum("/")]; had {
			t.Errorf("%d: the sum of %d", i+1, other)
		}
		sums[s.View().PoliciesSum("/")] = i + 1
		if read := reload(t, s, (*View).DumpAll); read.View().PoliciesSum("/") != s.View().PoliciesSum("/") {
			t.Errorf("%d: another sum after a restart", i+1)
		}
	}
	apply(t, s, DeletePolicy{"/", "p", true})
	if sum := s.View().PoliciesSum("/"); sum != 0 {
		t.Errorf("all gone: %d", sum)
	}
}
