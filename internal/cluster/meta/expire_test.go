package meta

import (
	"slices"
	"testing"

	"amqpd/internal/policy"
)

func suspend(name string) SuspendNode { return SuspendNode{name + "-id", 1} }
func expire(name string) ExpireNode   { return ExpireNode{ID: name + "-id", Process: 1} }

func TestSuspendAndExpire(t *testing.T) {
	for name, c := range map[string]struct {
		commands            []Command
		own, plain, durable string
	}{
		"a silent node keeps its queues":    {[]Command{suspend("a")}, "2 - a a 1", "2 - a a 1", "2 - a a 1"},
		"it returns":                        {[]Command{suspend("a"), register("a", 1)}, "3 a a a 1", "3 a a a 1", "3 a a a 1"},
		"it restarts":                       {[]Command{suspend("a"), register("a", 2)}, "gone", "gone", "3 a a a 1"},
		"it is gone":                        {[]Command{suspend("a"), expire("a")}, "gone", "gone", "2 - a a 1"},
		"it returns just before it expires": {[]Command{suspend("a"), register("a", 1), expire("a")}, "3 a a a 1", "3 a a a 1", "3 a a a 1"},
		"another process expires":           {[]Command{suspend("a"), ExpireNode{ID: "a-id", Process: 7}}, "2 - a a 1", "2 - a a 1", "2 - a a 1"},
		"one queue expires":                 {[]Command{suspend("a"), ExpireNode{"a-id", 1, 1}}, "gone", "2 - a a 1", "2 - a a 1"},
	} {
		s := clustered(t, "abc")
		declare(t, s, "own", "exclusive")
		declare(t, s, "plain", "transient")
		declare(t, s, "durable", "")
		for _, command := range c.commands {
			apply(t, s, command)
		}
		if !s.View().UsesSplitFence() {
			t.Errorf("%s: the use of the commands is not recorded", name)
		}
		got := []string{where(s, "own"), where(s, "plain"), where(s, "durable")}
		if want := []string{c.own, c.plain, c.durable}; !slices.Equal(got, want) {
			t.Errorf("%s: %q, not %q", name, got, want)
		}
	}
}

// A mirrored queue that is not durable lasts until the last of its in-sync processes is gone.
func TestExpire_Mirrored(t *testing.T) {
	s := clustered(t, "ab")
	apply(t, s, mirror("", policy.Definition{"ha-mode": "all", "ha-min-in-sync": int64(2)}))
	declare(t, s, "q", "transient")
	for _, c := range []Command{suspend("a"), suspend("b"), expire("b")} {
		apply(t, s, c)
	}
	if v := s.View(); where(s, "q") == "gone" || !v.HoldsTransient("a-id", 1) || v.HoldsTransient("b-id", 1) {
		t.Fatalf("while a is silent and b is gone: %s", where(s, "q"))
	}
	if apply(t, s, expire("a")); where(s, "q") != "gone" {
		t.Errorf("when both are gone: %s", where(s, "q"))
	}
}

func TestExpire_OneQueueLeavesItsExchange(t *testing.T) {
	for queue, left := range map[uint64]int{0: 0, 1: 1} {
		s := clustered(t, "ab")
		declare(t, s, "own", "exclusive")
		apply(t, s, PutExchange{Exchange: Exchange{Vhost: "/", Name: "x", Type: "fanout", AutoDelete: true}})
		apply(t, s, Bind{Binding{Vhost: "/", Source: "x", Destination: "own", DestinationType: "queue"}})
		apply(t, s, suspend("a"))
		apply(t, s, ExpireNode{"a-id", 1, queue})
		if got := len(s.View().TransientExchanges()); got != left || where(s, "own") != "gone" {
			t.Errorf("queue %d: %d exchanges are left, and the queue is %s", queue, got, where(s, "own"))
		}
	}
}

func TestRestartCluster(t *testing.T) {
	s := clustered(t, "ab")
	transient := PutExchange{Exchange: Exchange{Vhost: "/", Name: "x", Type: "fanout"}}
	for i, step := range []struct {
		commands []Command
		left     int
	}{
		{[]Command{transient, RestartCluster{"a-id", 1}}, 0},
		{[]Command{transient, RestartCluster{"b-id", 1}}, 1}, // a's clients have declared it
		{[]Command{register("a", 2), RestartCluster{"a-id", 2}}, 0},
	} {
		for _, c := range step.commands {
			apply(t, s, c)
		}
		if left := len(s.View().TransientExchanges()); left != step.left {
			t.Errorf("step %d leaves %d exchanges", i, left)
		}
	}
	for p := range s.View().GlobalParameters() {
		t.Errorf("the parameter %s is listed", p.Name)
	}
}
