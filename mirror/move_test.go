package mirror

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/store"
)

// place gives the fixture's queue a new placement.
func (b *leaderFixture) place(now int64, inSync, target meta.NodeSet, least uint8) {
	b.fx.Reset()
	b.at.Version++
	b.at.InSync, b.at.Target, b.at.Min = inSync, target, least
	b.Placed(now, &b.at, &b.fx)
}

func TestMove_AddsBeforeItRemoves(t *testing.T) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1, 2), 3)
	b.follow(t, 0)
	answer(b.Leader, 0, 1, &b.fx)
	b.place(1, meta.Nodes(1, 2), meta.Nodes(1, 3), 1)
	if len(b.fx.InSync) > 0 {
		t.Errorf("before the successor is in sync, the leader proposes %+v", b.fx.InSync)
	}
	b.place(2, meta.Nodes(1), meta.Nodes(1, 3), 1) // as after a restart of its node
	if !b.keeps(2) {
		t.Error("the old replica is deleted while it is the only other one")
	}
	b.place(3, meta.Nodes(1, 3), meta.Nodes(1, 3), 1)
	if b.keeps(2) {
		t.Error("the old replica stays after the move")
	}
}

func TestMove_WaitsForTheLastPin(t *testing.T) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1, 2), 3)
	b.follow(t, 0)
	b.Pin()
	b.Pin()
	b.Move(1, 2, &b.fx)
	for _, moves := range []bool{false, true} {
		b.Unpin(2, &b.fx)
		if b.Closed() != moves {
			t.Fatalf("Closed is %t, want %t", b.Closed(), moves)
		}
	}
}

func TestOutdatedMirror_DropsFirstUnlessAwaited(t *testing.T) {
	for inSync, dropsFirst := range map[meta.NodeSet]bool{meta.Nodes(1): true, meta.Nodes(1, 2): false} {
		b := newLeaderFixture(policy.Classic, inSync, 10)
		w := &Want{Queue: 1, Epoch: 1, Version: 1, Join: 1, End: 6}
		w.Has.Add(store.Range{From: 1, To: 5})
		b.Join(0, 2, 1, w, &b.fx)
		var p Part
		at, _ := b.Part(nil, 2, 2, 1<<20, &p)
		if p.Gone.Empty() == dropsFirst || (len(p.Entries) == 0) != dropsFirst || at.Changes != 0 {
			t.Errorf("with %b in sync, the first part is %+v, for the place %+v", inSync, p, at)
		}
		b.follower(2).forget([]store.Range{{From: 5, To: 5}})
		b.Part(nil, 2, 2, 1<<20, &p)
		if len(p.Entries) == 0 {
			t.Error("a further settlement keeps the entries back")
		}
	}
}

func TestOutdatedMirror_KeepsWhatOnlyTheLeaderMayHaveRenumbered(t *testing.T) {
	for inSync, dropsFirst := range map[meta.NodeSet]bool{meta.Nodes(1): false, meta.Nodes(1, 3): true} {
		b := newLeaderFixture(policy.Quorum, inSync, 10)
		w := &Want{Queue: 1, Epoch: 1, Version: 1, Join: 1, End: 6}
		w.Has.Add(store.Range{From: 1, To: 5})
		b.Join(0, 2, 1, w, &b.fx)
		var p Part
		b.Part(nil, 2, 2, 1<<20, &p)
		if p.Gone.Empty() == dropsFirst {
			t.Errorf("with %b in sync, the first part is %+v", inSync, p)
		}
	}
}

func TestCutOffLeader_HandsOver(t *testing.T) {
	all := meta.Nodes(1, 2, 3)
	for name, c := range map[string]struct {
		up     map[uint8]int64
		linked meta.NodeSet
		moves  bool
	}{
		"both mirrors are up":           {map[uint8]int64{1: 0, 2: 0, 3: 0}, 0, true},
		"one is down":                   {map[uint8]int64{1: 0, 2: 0}, 0, false},
		"the controller is unreachable": {nil, 0, false},
		"they are connected but refuse": {map[uint8]int64{1: 0, 2: 0, 3: 0}, all, false},
	} {
		b := newLeaderFixture(policy.Quorum, all, 1)
		b.speeds().SetNodes(c.up, c.linked)
		b.place(1, all, all, 2)
		b.AwaitPublished(1, name)
		now := int64(1)
		for len(b.fx.Moves) == 0 && now < 3*cutOffAfter {
			now = b.Deadline()
			b.Tick(now, &b.fx)
		}
		if moves := len(b.fx.Moves) > 0; moves != c.moves || now < cutOffAfter {
			t.Errorf("%s: at %d ms the leader proposes %+v", name, now, b.fx.Moves)
		}
	}
}

func TestDistantMirror_StaysInSyncUpToALimit(t *testing.T) {
	for trip, want := range map[int64]int{80: 3, 300: 2} {
		s := newSpeedSim(1, 3, 2).syncs(2, 2, trip)
		s.speeds().SetNodes(map[uint8]int64{1: 0, 2: 0, 3: trip}, 0)
		s.run(20_000)
		if s.placement.InSync.Len() != want {
			t.Errorf("at %d ms: %v", trip, s)
		}
	}
}
