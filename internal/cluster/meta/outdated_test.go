package meta

import (
	"testing"

	"amqpd/amqp"
)

// The last node in sync returns from an old disk. It must not lead, also after another restart, until a replica is chosen.
func TestRegisterOutdated_WaitsForAChoice(t *testing.T) {
	s := New()
	apply(t, s, PutVhost{Vhost: Vhost{Name: "/"}})
	for _, name := range []string{"a", "b"} {
		apply(t, s, RegisterNode{ID: name, Name: name, Process: 1})
	}
	apply(t, s, PutQueue{Queue: Queue{
		Vhost: "/", Name: "q", Durable: true, Kind: "quorum", Home: "a", Arguments: amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("quorum")}},
	}})
	q, _ := s.View().Queue("/", "q")
	for _, step := range []struct {
		command Command
		leader  uint8
	}{
		{RegisterOutdated{RegisterNode{ID: "b", Name: "b", Process: 2, Lost: true}}, 1},
		{RegisterOutdated{RegisterNode{ID: "a", Name: "a", Process: 2, Lost: true}}, 0},
		{RegisterNode{ID: "a", Name: "a", Process: 3}, 0},
		{ForceLead{Vhost: "/", Name: "q", To: "b"}, 2},
	} {
		apply(t, s, step.command)
		if p, _ := s.View().Placement(q.ID); p.Leader != step.leader || p.Outdated != (step.leader == 0) {
			t.Fatalf("after %+v: %+v", step.command, p)
		}
	}
}

func TestRecovery_OnALeavingNodeWithoutTheVhost(t *testing.T) {
	s := New()
	for _, name := range []string{"a", "b"} {
		apply(t, s, RegisterNode{ID: name, Name: name, Process: 1})
	}
	apply(t, s, DrainNode{ID: "b", Leaving: true})
	apply(t, s, s.View().Recovery("/", "b", RecoverQueues{Vhost: "/", Home: "b", IDs: []uint64{7}}))
	if p, _ := s.View().Placement(7); p.InSync != Nodes(2) || p.Target != Nodes(1) {
		t.Errorf("the queue does not move from the node that has its messages: %+v", p)
	}
}
