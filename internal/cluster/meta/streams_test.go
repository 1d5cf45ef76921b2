package meta

import (
	"slices"
	"testing"

	"amqpd/internal/policy"
)

func TestStreams_Placement(t *testing.T) {
	size := func(n int64) PutPolicy { return mirror("^m", policy.Definition{"initial-cluster-size": n}) }
	for _, c := range []struct {
		policy        PutPolicy
		options, want string
	}{
		{mirror("^m", policy.Definition{"ha-mode": "all"}), "stream", "1 a abc abc 2"},
		{size(0), "stream at=b", "1 b bcd bcd 2"},
		{mirror("^other", policy.Definition{"ha-mode": "all"}), "stream x-initial-cluster-size=I", "1 a a a 1"},
		{size(0), "stream x-queue-leader-locator=balanced", "1 b bcd bcd 2"},
		{size(2), "stream", "1 a ab ab 2"},
		{size(9), "stream", "1 a abcd abcd 3"},
	} {
		s := clustered(t, "abcd")
		declare(t, s, "first", "")
		apply(t, s, c.policy)
		if declare(t, s, "m", c.options); where(s, "m") != c.want {
			t.Errorf("%v, %s: %s, want %s", c.policy.Policy.Definition, c.options, where(s, "m"), c.want)
		}
		if apply(t, s, size(4)); where(s, "m") != c.want {
			t.Errorf("%s: a later policy resized the stream from %s to %s", c.options, c.want, where(s, "m"))
		}
	}
}

func TestStreams_AddAndRemoveAReplica(t *testing.T) {
	s := clustered(t, "abcd")
	declare(t, s, "s", "stream")
	apply(t, s, PlaceQueue{Vhost: "/", Name: "s", Target: []string{"a", "b", "c", "d"}})
	if !agree(t, s, "s", "abcd", 1) || where(s, "s") != "1 a abcd abcd 3" {
		t.Errorf("after adding d: %s", where(s, "s"))
	}
	apply(t, s, PlaceQueue{Vhost: "/", Name: "s", Target: []string{"a", "d"}})
	if !agree(t, s, "s", "ad", 0) || where(s, "s") != "1 a ad ad 2" {
		t.Errorf("after removing b and c: %s", where(s, "s"))
	}
}

func TestStreams_JumpsCountLosses(t *testing.T) {
	s := clustered(t, "abc")
	declare(t, s, "stream", "stream")
	declare(t, s, "quorum", "quorum")
	lost := func(name string) Command { c := register(name, 2); c.Lost = true; return c }
	force := func(to string) []Command {
		return []Command{ForceLead{Vhost: "/", Name: "stream", To: to}, ForceLead{Vhost: "/", Name: "quorum", To: to}}
	}
	for i, step := range []struct {
		commands []Command
		jumps    uint32
	}{
		{[]Command{lost("a")}, 0}, // others have the records
		{force("c"), 0},           // c is in sync
		{[]Command{lost("c")}, 1},
		{[]Command{register("c", 3)}, 1},
		{append([]Command{fence("c", 3)}, force("a")...), 2},
	} {
		for _, c := range step.commands {
			apply(t, s, c)
		}
		var pairs []Change
		_ = s.View().DumpAll(func(c Change) error {
			pairs = append(pairs, Change{Key: c.Key, Value: slices.Clone(c.Value)})
			return nil
		})
		restored, err := loaded(pairs)
		if err != nil {
			t.Fatal(err)
		}
		if p := slices.Collect(restored.View().Placements()); p[0].Jumps != step.jumps || p[1].Jumps != 0 {
			t.Errorf("step %d: the stream has %d jumps and the quorum queue %d, want %d and 0", i, p[0].Jumps, p[1].Jumps, step.jumps)
		}
	}
}

func TestStreams_LoseReplicas(t *testing.T) {
	s := clustered(t, "abc")
	declare(t, s, "stream", "stream")
	declare(t, s, "intact", "stream")
	declare(t, s, "quorum", "quorum")
	stream, _ := s.View().Queue("/", "stream")
	quorum, _ := s.View().Queue("/", "quorum")
	for _, step := range []struct {
		node, want string
		jumps      uint32
	}{
		{"x", "1 a abc abc 2", 0},
		{"a", "2 b bc abc 2", 0},
		{"a", "2 b bc abc 2", 0},
		{"c", "2 b b abc 2", 0},
		{"b", "3 b b abc 2", 1},
	} {
		apply(t, s, LoseReplicas{step.node + "-id", []uint64{stream.ID, quorum.ID, 999}})
		if p, _ := s.View().Placement(stream.ID); where(s, "stream") != step.want || p.Jumps != step.jumps {
			t.Errorf("after the loss on %s: %s with %d jumps, want %s with %d", step.node, where(s, "stream"), p.Jumps, step.want, step.jumps)
		}
	}
	if where(s, "intact") != "1 a abc abc 2" || where(s, "quorum") != "1 a abc abc 2" {
		t.Errorf("other queues have changed: %s, %s", where(s, "intact"), where(s, "quorum"))
	}
}
