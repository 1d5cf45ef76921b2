package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/policy"

	"pgregory.net/rapid"
)

// clustered returns a state with the virtual host "/" and nodes a, b, c, ..., each running process 1.
func clustered(t testing.TB, nodes string) *State {
	t.Helper()
	s := New()
	apply(t, s, PutVhost{Vhost{Name: "/"}})
	for _, name := range strings.Split(nodes, "") {
		apply(t, s, register(name, 1))
	}
	return s
}

func register(name string, process uint64) RegisterNode {
	return RegisterNode{ID: name + "-id", Name: name, Process: process}
}

func fence(name string, process uint64) FenceNode { return FenceNode{name + "-id", process} }

// declare declares a queue. options is a space-separated list of transient, exclusive, quorum,
// at=NODE, and arguments as KEY=VALUE.
func declare(t testing.TB, s *State, name, options string) {
	t.Helper()
	q := Queue{Vhost: "/", Name: name, Durable: true, Kind: "classic", Home: "a-id"}
	for option := range strings.FieldsSeq(options) {
		key, value, _ := strings.Cut(option, "=")
		switch key {
		case "transient":
			q.Durable = false
		case "exclusive":
			q.Exclusive = true
		case "quorum", "stream":
			q.Kind = key
		case "at":
			q.Home = value + "-id"
		case "x-quorum-initial-group-size", "x-initial-cluster-size":
			q.Arguments = q.Arguments.With(key, amqp.Long(int64(len(value)))) // the value is the number of letters
		default:
			q.Arguments = q.Arguments.With(key, amqp.LongStr(value))
		}
	}
	apply(t, s, PutQueue{Queue: q})
}

func mirror(pattern string, definition policy.Definition) PutPolicy {
	return PutPolicy{Policy: Policy{Vhost: "/", Name: "p", Pattern: pattern, ApplyTo: "all", Definition: definition}}
}

// where formats a queue's placement as epoch, leader, in-sync set, target and Min. For example, "1 a
// ab abc 2" is epoch 1, led by a.
func where(s *State, name string) string {
	v := s.View()
	q, ok := v.Queue("/", name)
	if !ok {
		return "gone"
	}
	p, ok := v.Placement(q.ID)
	if !ok {
		return "nowhere"
	}
	return fmt.Sprintf("%d %s %s %s %d", p.Epoch, names(v, Nodes(p.Leader)), names(v, p.InSync), names(v, p.Target), p.Min)
}

func names(v *View, set NodeSet) string {
	if set == 0 {
		return "-"
	}
	var list []string
	for number := range set.All() {
		n, _ := v.NodeNumbered(number)
		if n.Name == "" {
			list = append(list, "?")
		}
		list = append(list, n.Name)
	}
	slices.Sort(list)
	return strings.Join(list, "")
}

// agree proposes a new in-sync set as the queue's leader, and reports whether it was accepted.
func agree(t testing.TB, s *State, name, inSync string, process uint64) bool {
	t.Helper()
	v := s.View()
	q, _ := v.Queue("/", name)
	p, _ := v.Placement(q.ID)
	set := NodeSet(0)
	for _, node := range strings.Split(inSync, "") {
		n, _ := v.NodeNamed(node)
		set |= Nodes(n.Number)
	}
	apply(t, s, SetInSync{[]InSyncChange{{q.ID, p.Epoch, p.Version, set, process}}})
	now, _ := s.View().Placement(q.ID)
	if now.Version != p.Version+1 {
		t.Errorf("a change that was decided left version %d after %d", now.Version, p.Version)
	}
	return now.InSync == set
}

func TestPlacementOfNewQueues(t *testing.T) {
	all := mirror("^m", policy.Definition{"ha-mode": "all"})
	exactly := func(n int64) PutPolicy {
		return mirror("^m", policy.Definition{"ha-mode": "exactly", "ha-params": n})
	}
	nodes := func(names ...any) PutPolicy {
		return mirror("^m", policy.Definition{"ha-mode": "nodes", "ha-params": names})
	}
	for _, c := range []struct {
		policy        PutPolicy
		name, options string
		want          string
	}{
		{all, "q", "", "1 a a a 1"},
		{all, "q", "at=b", "1 b b b 1"},
		{all, "m", "", "1 a abcd abcd 3"},
		{all, "m", "exclusive at=c", "1 c c c 1"},
		{all, "m", "transient", "1 a abcd abcd 3"},
		{exactly(2), "m", "at=c", "1 c bc bc 1"},
		{exactly(3), "m", "at=c", "1 c bcd bcd 2"},
		{exactly(9), "m", "", "1 a abcd abcd 3"},
		{exactly(0), "m", "", "1 a a a 1"},
		{nodes("b", "d", "x"), "m", "", "1 b bd bd 1"},
		{nodes("x"), "m", "", "1 a a a 1"},
		{mirror("^m", policy.Definition{"ha-mode": "all", "ha-min-in-sync": int64(9)}), "m", "", "1 a abcd abcd 4"},
		{mirror("^m", policy.Definition{"ha-mode": "all", "ha-min-in-sync": int64(2)}), "m", "", "1 a abcd abcd 2"},
		{mirror("^m", policy.Definition{"ha-mode": "exactly", "ha-params": int64(2), "ha-min-in-sync": "majority"}), "m", "", "1 a ab ab 2"},
		{all, "q", "x-queue-master-locator=min-masters", "1 b b b 1"}, // a already leads a queue
		{mirror("^m", policy.Definition{"queue-master-locator": "min-masters"}), "m", "", "1 b b b 1"},
		{mirror("^m", policy.Definition{"queue-leader-locator": "balanced"}), "m", "quorum", "1 b bcd bcd 2"},
		{all, "m", "quorum", "1 a abc abc 2"}, // ha-* keys do not apply to quorum queues
		{all, "m", "quorum x-quorum-initial-group-size=II", "1 a ab ab 2"},
		{all, "m", "quorum x-queue-leader-locator=balanced", "1 b bcd bcd 2"},
	} {
		s := clustered(t, "abcd")
		declare(t, s, "first", "")
		apply(t, s, c.policy)
		if declare(t, s, c.name, c.options); where(s, c.name) != c.want {
			t.Errorf("%v, %s %s: %s, want %s", c.policy.Policy.Definition, c.name, c.options, where(s, c.name), c.want)
		}
	}
}

// TestPlacementStories runs scenarios in which each step is a command, a queue and that queue's
// expected placement.
func TestPlacementStories(t *testing.T) {
	type step struct {
		do    func(t testing.TB, s *State)
		queue string
		want  string
	}
	run := func(c Command) func(testing.TB, *State) { return func(t testing.TB, s *State) { apply(t, s, c) } }
	put := func(name, options string) func(testing.TB, *State) {
		return func(t testing.TB, s *State) { declare(t, s, name, options) }
	}
	ask := func(queue, inSync string, process uint64, taken bool) func(testing.TB, *State) {
		return func(t testing.TB, s *State) {
			if agree(t, s, queue, inSync, process) != taken {
				t.Errorf("%s in sync for %s: taken is not %t", inSync, queue, taken)
			}
		}
	}
	all := run(mirror("^m", policy.Definition{"ha-mode": "all"}))
	two := run(mirror("^m", policy.Definition{"ha-mode": "exactly", "ha-params": int64(2)}))
	lost := register("a", 2)
	lost.Lost = true
	wiped := RegisterNode{ID: "a2-id", Name: "a", Process: 9}
	for _, story := range []struct {
		name, nodes string
		steps       []step
	}{
		{"a mirrored queue's leader dies", "abc", []step{
			{all, "m", "gone"},
			{put("m", ""), "m", "1 a abc abc 2"},
			{run(fence("a", 7)), "m", "1 a abc abc 2"}, // a different process
			{run(fence("a", 1)), "m", "2 b bc abc 2"},
			{run(register("a", 2)), "m", "2 b bc abc 2"},
			{ask("m", "abc", 1, false), "m", "2 b bc abc 2"}, // refers to the previous process
			{ask("m", "abc", 2, true), "m", "2 b abc abc 2"},
			{run(fence("c", 1)), "m", "2 b ab abc 2"},
			{run(fence("b", 1)), "m", "3 a ab abc 2"}, // Min keeps b in sync
			{run(fence("a", 2)), "m", "4 - ab abc 2"},
			{run(register("c", 2)), "m", "4 - ab abc 2"}, // c is not in sync
			{run(register("b", 1)), "m", "5 b ab abc 2"},
		}},
		{"a leader restarts before it is fenced", "ab", []step{
			{all, "m", "gone"},
			{put("m", ""), "m", "1 a ab ab 1"},
			{run(register("a", 1)), "m", "1 a ab ab 1"}, // a duplicate registration
			{run(register("a", 2)), "m", "2 a ab ab 1"},
			{run(lost), "m", "2 a ab ab 1"}, // the same process again
		}},
		{"a disk loses something", "abc", []step{
			{all, "m", "gone"},
			{put("m", ""), "m", "1 a abc abc 2"},
			{put("q", ""), "q", "1 a a a 1"},
			{run(lost), "m", "2 b bc abc 2"},
			{nil, "q", "2 a a a 1"},
		}},
		{"a disk is wiped", "abc", []step{
			{all, "m", "gone"},
			{put("m", ""), "m", "1 a abc abc 2"},
			{put("q", ""), "q", "1 a a a 1"},
			{run(fence("a", 1)), "m", "2 b bc abc 2"},
			{run(wiped), "m", "2 b bc abc 2"},
			{nil, "q", "2 - ? b 1"},                              // the messages were lost with the disk; an operator must accept that
			{run(ForceLead{"/", "q", 0, "a"}), "q", "3 a a a 1"}, // accepts the loss
			{run(ForgetNode{ID: "a-id"}), "m", "2 b bc abc 2"},   // no queue depends on the node any more
			{run(RegisterNode{ID: "d-id", Name: "d"}), "m", "2 b bc abcd 2"},
		}},
		{"queues that live as long as a process", "ab", []step{
			{put("e", "exclusive"), "e", "1 a a a 1"},
			{put("t", "transient"), "t", "1 a a a 1"},
			{put("q", ""), "q", "1 a a a 1"},
			{all, "m", "gone"},
			{put("m", "transient"), "m", "1 a ab ab 1"},
			{run(fence("a", 1)), "e", "gone"},
			{nil, "t", "gone"},
			{nil, "q", "2 - a a 1"},
			{nil, "m", "2 b b ab 1"},
			{run(register("a", 2)), "q", "3 a a a 1"},
			{put("e", "exclusive"), "e", "1 a a a 1"},
			{put("t", "transient"), "t", "1 a a a 1"},
			{run(register("a", 3)), "e", "gone"},
			{nil, "t", "gone"},
			{nil, "q", "4 a a a 1"},
			{run(register("b", 2)), "m", "gone"},
		}},
		{"a policy comes, changes and goes", "abcd", []step{
			{put("m", ""), "m", "1 a a a 1"},
			{all, "m", "1 a a abcd 1"}, // the queue stays available while it gains replicas
			{ask("m", "ac", 1, true), "m", "1 a ac abcd 2"},
			{ask("m", "a", 0, false), "m", "1 a ac abcd 2"},
			{ask("m", "abc", 1, true), "m", "1 a abc abcd 3"},
			{ask("m", "ac", 0, false), "m", "1 a abc abcd 3"},
			{ask("m", "acd", 1, true), "m", "1 a acd abcd 3"}, // d replaces b
			{two, "m", "1 a acd ac 1"},
			{ask("m", "ac", 0, true), "m", "1 a ac ac 1"},
			{run(ReplaceNode{"c-id"}), "m", "1 a ac ac 1"}, // c is alive
			{run(fence("c", 1)), "m", "1 a a ac 1"},
			{run(ReplaceNode{"c-id"}), "m", "1 a a ab 1"},
			{run(register("c", 2)), "m", "1 a a ab 1"},
			{run(DeletePolicy{"/", "p", false}), "m", "1 a a a 1"},
		}},
		{"nodes come", "a", []step{
			{all, "m", "gone"},
			{put("m", ""), "m", "1 a a a 1"},
			{put("k", "quorum"), "k", "1 a a a 1"},
			{put("q", ""), "q", "1 a a a 1"},
			{run(register("b", 1)), "m", "1 a a ab 1"},
			{nil, "k", "1 a a ab 1"},
			{run(RegisterNode{ID: "w", Name: "w", Witness: true}), "m", "1 a a ab 1"},
			{run(register("c", 1)), "m", "1 a a abc 1"},
			{run(register("d", 1)), "m", "1 a a abcd 1"},
			{nil, "k", "1 a a abc 1"},
			{nil, "q", "1 a a a 1"},
		}},
		{"a node leaves", "abc", []step{
			{all, "m", "gone"},
			{put("m", ""), "m", "1 a abc abc 2"},
			{put("q", ""), "q", "1 a a a 1"},
			{run(DrainNode{ID: "a-id", Draining: true}), "q", "1 a a a 1"},
			{put("r", ""), "r", "1 b b b 1"},
			{run(DrainNode{ID: "a-id", Draining: true, Leaving: true}), "q", "1 a a c 1"},
			{nil, "m", "1 a abc bc 1"},
			{ask("q", "ac", 1, true), "q", "1 a ac c 1"},
			{run(DrainNode{ID: "a-id"}), "m", "1 a abc abc 2"},
		}},
		{"a quorum queue gets other members", "abcd", []step{
			{put("k", "quorum"), "k", "1 a abc abc 2"},
			{run(PlaceQueue{"/", "k", 0, []string{"a", "d"}}), "k", "1 a abc ad 2"},
			{run(register("e", 1)), "k", "1 a abc ad 2"},
			{run(PlaceQueue{"/", "k", 0, []string{"a", "b", "c", "d", "e"}}), "k", "1 a abc abcde 3"},
		}},
		{"an ordinary queue moves", "ab", []step{
			{put("q", ""), "q", "1 a a a 1"},
			{run(PlaceQueue{"/", "q", 0, []string{"b"}}), "q", "1 a a b 1"},
			{run(register("c", 1)), "q", "1 a a b 1"},
			{ask("q", "ab", 1, true), "q", "1 a ab b 1"},
			{func(t testing.TB, s *State) {
				q, _ := s.View().Queue("/", "q")
				p, _ := s.View().Placement(q.ID)
				apply(t, s, MoveLead{[]LeadMove{{q.ID, p.Epoch, p.Version, 2}}})
			}, "q", "2 b ab b 1"},
			{ask("q", "b", 0, true), "q", "2 b b b 1"},
		}},
	} {
		t.Run(story.name, func(t *testing.T) {
			s := clustered(t, story.nodes)
			for i, step := range story.steps {
				if step.do != nil {
					step.do(t, s)
				}
				if got := where(s, step.queue); got != step.want {
					t.Errorf("step %d: %s is %s, want %s", i+1, step.queue, got, step.want)
				}
			}
			reload(t, s, (*View).DumpAll)
		})
	}
}

// TestFirstNodeOfACluster registers a standalone node as the first member.
func TestFirstNodeOfACluster(t *testing.T) {
	s := built(t, "x1 q1 q2~ x1>q1")
	if _, ok := s.View().Placement(1); ok {
		t.Fatal("a standalone node has a placement")
	}
	r := apply(t, s, register("a", 1))
	if len(r.Changes) != 0 {
		t.Errorf("stored by one node: %v", r.Changes)
	}
	for _, q := range []string{"q1", "q2"} {
		if got := where(s, q); got != "1 a a a 1" {
			t.Errorf("%s is %s", q, got)
		}
	}
	if apply(t, s, DeleteVhost{"/"}); s.View().cluster.placements.items.Len() != 0 {
		t.Error("placements outlive their queues")
	}
}

// checkPlacements checks that a step preserves the invariants on which queue replication relies.
func checkPlacements(t *rapid.T, before, after *View, r *Result, c Command) {
	fail := func(format string, args ...any) {
		t.Helper()
		t.Fatalf("%T %+v: %s", c, c, fmt.Sprintf(format, args...))
	}
	if err := after.verifyPlacements(); err != nil {
		fail("%v", err)
	}
	told := map[uint64]*Placement{}
	for _, p := range r.Placed {
		told[p.Queue] = p
	}
	for p := range after.Placements() {
		old, ok := before.Placement(p.Queue)
		if ok && *old == *p {
			continue
		}
		if told[p.Queue] != p {
			fail("queue %d changed from %+v to %+v, reported as %+v", p.Queue, old, p, told[p.Queue])
		}
		if !ok {
			continue
		}
		if p.Version <= old.Version || p.Epoch < old.Epoch || p.Epoch == old.Epoch && p.Leader != old.Leader {
			fail("queue %d went from %+v to %+v", p.Queue, old, p)
		}
		_, asked := c.(SetInSync)
		_, forced := c.(ForceLead)
		if p.InSync&^old.InSync != 0 && !asked && !forced {
			fail("queue %d has a new member in sync that its leader did not ask for: %+v to %+v", p.Queue, old, p)
		}
		if least := min(p.Min, uint8(old.InSync.Len())); p.InSync.Len() < int(least) && !forced && !losesDisk(before, c, p) {
			fail("queue %d has too few in sync: %+v to %+v", p.Queue, old, p)
		}
	}
}

// losesDisk reports whether a command declares a node's replica of a queue lost.
func losesDisk(before *View, c Command, p *Placement) bool {
	q, _ := before.QueueByID(p.Queue)
	switch c := c.(type) {
	case RegisterNode:
		_, taken := before.NodeNamed(c.Name)
		return c.Lost || !q.Durable || taken
	case ForgetNode, LoseReplicas, RegisterOutdated:
		return true
	}
	return false
}

// verifyPlacements checks the invariants that hold in every cluster state.
func (v *View) verifyPlacements() error {
	var alive, known NodeSet
	nodes := map[string]bool{}
	for n := range v.Nodes() {
		known |= Nodes(n.Number)
		if n.Alive {
			alive |= Nodes(n.Number)
		}
		if nodes[n.Name] && n.Name != "" {
			return fmt.Errorf("two nodes are called %s", n.Name)
		}
		nodes[n.Name] = true
	}
	if placed := count(v.Placements()); v.cluster != nil && placed != count(v.QueuesByID()) {
		return fmt.Errorf("%d placements of %d queues", placed, count(v.QueuesByID()))
	}
	leads, copies := map[uint8]int{}, map[uint8]int{}
	for p := range v.Placements() {
		if orders := p.CatchUp | p.StayBehind; orders != 0 {
			if orders&^(p.Target&^p.InSync) != 0 || p.CatchUp&p.StayBehind != 0 {
				return fmt.Errorf("%+v has a sync override for an in-sync replica", p)
			}
		}
		led := Nodes(p.Leader)
		if p.InSync == 0 || p.Target == 0 || (p.InSync|p.Target)&^known != 0 || p.Min == 0 || p.Min > p.MinWanted || int(p.MinWanted) > p.Target.Len() {
			return fmt.Errorf("%+v makes no sense", p)
		}
		if led&^(p.InSync&alive) != 0 || led == 0 && p.InSync&alive != 0 && !p.Outdated || led != 0 && p.Outdated {
			return fmt.Errorf("%+v has the wrong leader; alive are %b", p, alive)
		}
		leads[p.Leader]++
		for n := range p.Target.All() {
			copies[n]++
		}
	}
	for i, m := range v.members() {
		if n := uint8(i + 1); m.leads != leads[n] || m.replicas != copies[n] {
			return fmt.Errorf("node %d leads %d and has %d, counted as %d and %d", n, leads[n], copies[n], m.leads, m.replicas)
		}
	}
	return nil
}
