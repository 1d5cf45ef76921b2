package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A leader that wakes from a freeze finds responses to its earlier requests. Here they are still on their way.
func TestQuorum_EarlierResponsesProveNothing(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		w.network.Delay = 150 * time.Millisecond
		a, b, c := w.three()
		leader := w.leader(a, b, c)
		leader.propose(t, "settled")
		for _, n := range others(leader, a, b, c) {
			w.network.Cut(hostOf(leader.config.Name), hostOf(n.config.Name))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := leader.session.read(ctx); err == nil {
			t.Error("the leader confirmed its leadership, though no request of it reaches a voter")
		}
	})
}

func TestQuorum_NonVotersProveNothing(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var all []*testNode
		for _, name := range []string{"a", "b", "c", "d"} {
			all = append(all, w.start(name, expect(4)))
		}
		w.ready(all...)
		pass(10 * time.Second)
		leader := w.leader(all...)
		l, side := leader.leadershipNow(), leader.config.Name
		for _, server := range l.raft.GetConfiguration().Configuration().Servers {
			if server.Suffrage != raft.Voter {
				side += string(server.ID[len("id-"):])
			}
		}
		if len(side) != 2 || !l.verify(t.Context()) {
			t.Fatalf("the leader and the non-voters are %q, or it does not lead", side)
		}
		pass(10 * w.network.Delay)
		w.cut(side)
		if l.verify(t.Context()) {
			t.Error("a non-voter confirmed the leader")
		}
	})
}

// The leader is waiting for the very voter that is removed.
func TestQuorum_VoterIsRemovedMeanwhile(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.three()
		leader := w.leader(a, b, c)
		pass(5 * time.Second)
		rest, l := others(leader, a, b, c), leader.leadershipNow()
		remove := func(n *testNode) {
			if err := l.raft.RemoveServer(raft.ServerID(n.config.ID), 0, 0).Error(); err != nil {
				t.Fatal(err)
			}
		}
		remove(rest[0])
		w.cut(leader.config.Name)
		pass(leaderTick + 10*w.network.Delay)
		remove(rest[1])
		if pass(2 * leaseTime); !leader.Leased() {
			t.Error("the leader has stopped renewing leases")
		}
	})
}
