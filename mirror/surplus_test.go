package mirror

import (
	"slices"
	"testing"

	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// A restarted leader has the successors 2 and 3, and its mirror has entry 1. The leader adopts that entry while a part with a
// damaged successor is being read, or after that part. The mirror keeps entry 1 until it has been sent the adopted one.
func TestAdopt_ComesBeforeTheSettlement(t *testing.T) {
	old := FirstNumber(1)
	for _, row := range []struct {
		name    string
		most    int    // entries per part
		end     uint64 // of the mirror; beyond a successor, it must rebuild
		omitted bool
	}{
		{"the sender finds the damage", 100, old + 1, true},
		{"the sender finds it in a rebuild", 100, old + 9, true},
		{"a consumer finds it between two parts", 1, old + 1, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			core, both := queue.New(1, true, policy.NewSettings(policy.Quorum)), meta.Nodes(1, 2)
			core.Restore([]store.Entry{{Seq: old + 1, Pos: 1, Size: 1}, {Seq: old + 2, Pos: 2, Size: 1}}, old+3)
			l := Lead(core, 1, &meta.Placement{Epoch: 2, Leader: 1, InSync: both, Target: both, Min: 2}, 0)
			want := Want{Epoch: 2, Join: 1, End: row.end}
			want.Has.Add(store.Range{From: old, To: old})
			l.Join(0, 2, 1, &want, &Effects{})

			var p Part
			l.Part(2, row.most, 1<<20, &p)
			if l.WithSurplus() != meta.Nodes(2) {
				t.Fatalf("the nodes with a surplus are %v", l.WithSurplus())
			}
			adopted, done := core.NextSeq(), queue.Effects{}
			l.Adopt(0, &store.Entry{Seq: old, Pos: 3, Size: 1}, nil, &done)
			l.Performed(0, &done, &Effects{})
			if row.omitted && l.Omitted(2, &p, &Effects{}) {
				t.Error("the acknowledgement of the incomplete part counts")
			}
			sent := false
			for !p.Level && l.Behind(2) {
				at, _ := l.Part(2, row.most, 1<<20, &p)
				sent = sent || slices.ContainsFunc(p.Entries, func(e Entry) bool { return e.Seq == adopted })
				l.Synced(0, 2, 1, at, &Effects{})
			}
			if drops := p.Level && (p.Anew || p.Gone.Len() == 1); !drops || !sent {
				t.Errorf("the mirror drops its entry: %t, and has the adopted one: %t", drops, sent)
			}
			if has := l.Has(); l.WithSurplus() != 0 || !l.Adopted(old) || has.Len() != 4 {
				t.Errorf("in the end, %v have a surplus, and the leader has %d numbers", l.WithSurplus(), has.Len())
			}
		})
	}
}
