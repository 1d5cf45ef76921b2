package meta

import (
	"strings"
	"testing"

	"amqpd/internal/policy"
)

func TestLeave_OnlyRemovalsLowerTheReplicas(t *testing.T) {
	type step struct {
		command      Command
		where, waits string // the queue's placement, and what node b waits for
	}
	leave := func(name string) Command { return LeaveNode{name + "-id"} }
	keep := func(name string) Command { return LeaveKeepingMin{name + "-id"} }
	const tooFew = "a node that can take its replicas, or a lower ha-min-in-sync"
	pair := func(least any) policy.Definition {
		return policy.Definition{"ha-mode": "nodes", "ha-params": []any{"a", "b"}, "ha-min-in-sync": least}
	}
	forget := func(name string) Command { return ForgetNode{ID: name + "-id"} }
	for name, story := range map[string]struct {
		nodes, options string
		policy         policy.Definition
		steps          []step
	}{
		"three nodes shrink to one": {"abc", "quorum", nil, []step{
			{leave("b"), "1 a abc abc 2", ""},
			{leave("c"), "1 a abc abc 2", ""},
			{register("b", 2), "1 a abc abc 2", ""},
			{fence("c", 1), "1 a ab abc 2", "c to be started or removed"},
			{forget("c"), "1 a ab ab 1", ""},
			{fence("b", 2), "1 a a ab 1", ""},
			{forget("b"), "1 a a a 1", ""},
		}},
		"a new node relieves the stand-in": {"abc", "stream", nil, []step{
			{leave("b"), "1 a abc abc 2", ""},
			{register("d", 1), "1 a abc acd 2", "the replicas on d to catch up"},
			{leave("d"), "1 a abc acd 2", "the replicas on d to catch up"},
			{fence("d", 1), "1 a abc acd 2", "d to be started or removed"},
			{forget("d"), "1 a abc abc 2", ""},
		}},
		"all nodes leave": {"ab", "quorum at=b", nil, []step{
			{leave("b"), "1 b ab ab 1", "the handover of its queues"},
			{leave("a"), "1 b ab ab 2", "a node that can take its queues"},
			{DrainNode{ID: "a-id"}, "1 b ab ab 1", "the handover of its queues"},
			{DrainNode{ID: "b-id"}, "1 b ab ab 2", ""},
		}},
		"a policy for all nodes keeps three": {"abcd", "", policy.Definition{"ha-mode": "all"}, []step{
			{leave("b"), "1 a abcd acd 2", "the handover of its queues"},
			{leave("c"), "1 a abcd acd 2", "the handover of its queues"},
		}},
		"a policy names the node": {"abc", "", policy.Definition{"ha-mode": "nodes", "ha-params": []any{"a", "b"}}, []step{
			{leave("c"), "1 a ab ab 1", ""},
			{leave("b"), "1 a ab ab 1", ""},
		}},
		"a minimum that is set holds until the removal": {"abc", "", pair(int64(2)), []step{
			{keep("b"), "1 a ab ab 2", tooFew},
			{register("b", 2), "1 a ab ab 2", tooFew},
			{fence("b", 2), "1 a ab ab 2", tooFew},
			{forget("b"), "1 a a a 1", ""},
		}},
		"a lower minimum lets the node go": {"abc", "", pair(int64(2)), []step{
			{keep("b"), "1 a ab ab 2", tooFew},
			{mirror("^q", pair(int64(1))), "1 a ab ab 1", ""},
		}},
		"a majority that is set holds too": {"abc", "", pair("majority"), []step{{keep("b"), "1 a ab ab 2", ""}}},
		"the older command lowers a minimum": {"abc", "", pair(int64(2)), []step{
			{leave("b"), "1 a ab ab 1", ""},
			{keep("b"), "1 a ab ab 2", tooFew},
		}},
		"a default minimum spares the stand-in": {"ab", "quorum", nil, []step{{keep("b"), "1 a ab ab 1", ""}}},
		"a queue without replicas moves":        {"ab", "at=b", nil, []step{{leave("b"), "1 b b a 1", "the replicas on a to catch up"}}},
		"an exclusive queue stays": {"ab", "exclusive at=b", nil, []step{
			{leave("b"), "1 b b b 1", "the clients of its exclusive queues to disconnect"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := clustered(t, story.nodes)
			if story.policy != nil {
				apply(t, s, mirror("^q", story.policy))
			}
			declare(t, s, "q", story.options)
			for _, step := range story.steps {
				apply(t, s, step.command)
				reload(t, s, (*View).DumpAll)
				var d Departure
				if b, member := s.View().NodeNamed("b"); member && b.Leaving {
					d = s.View().Departure(b)
				}
				got := where(s, "q")
				if got != step.where || strings.Join(d.WaitsFor, ",") != step.waits || d.Needed != len(d.WaitsFor) {
					t.Fatalf("after %#v: %s and %+v, want %s and %q", step.command, got, d, step.where, step.waits)
				}
			}
		})
	}
}

func TestLeave_OutlastsARestartWithARecovery(t *testing.T) {
	s := clustered(t, "ab")
	declare(t, s, "q", "quorum at=b")
	apply(t, s, LeaveNode{"b-id"})
	apply(t, s, register("b", 2))
	apply(t, s, s.View().Recovery("/", "b-id", RecoverQueues{Vhost: "/", Home: "b-id", IDs: []uint64{7}}))
	got, moves := where(s, "q"), s.View().LeadMoves()
	if got != "2 b ab ab 1" || len(moves) != 1 {
		t.Errorf("the queue is %s, and these leaders are to move: %v", got, moves)
	}
}

func TestLeave_StandInLeadsANewQueueWhileTheOthersAreDown(t *testing.T) {
	s := clustered(t, "abc")
	apply(t, s, LeaveNode{"b-id"})
	apply(t, s, LeaveNode{"c-id"})
	apply(t, s, fence("a", 1))
	declare(t, s, "q", "quorum at=b")
	const want = "1 b bc abc 2"
	got := where(s, "q")
	if got != want {
		t.Errorf("the queue is %s, want %s", got, want)
	}
}
