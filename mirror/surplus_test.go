package mirror

import (
	"slices"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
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
			l.Part(nil, 2, row.most, 1<<20, &p)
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
				at, _ := l.Part(nil, 2, row.most, 1<<20, &p)
				sent = sent || slices.ContainsFunc(p.Entries, func(e Entry) bool { return e.Seq == adopted })
				l.Synced(0, 2, 1, at, &Effects{})
			}
			if drops := p.Level && (p.Anew || p.Gone.Len() == 1); !drops || !sent {
				t.Errorf("the mirror drops its entry: %t, and has the adopted one: %t", drops, sent)
			}
			if l.WithSurplus() != 0 {
				t.Errorf("in the end, %v have a surplus", l.WithSurplus())
			}
		})
	}
}

// Each in-sync mirror is searched once for each size and epoch, and only among the numbers of earlier epochs.
func TestNextSearch_Ends(t *testing.T) {
	core, inSync := queue.New(1, true, policy.NewSettings(policy.Quorum)), meta.Nodes(1, 2, 3)
	p := meta.Placement{Epoch: 2, Leader: 1, InSync: inSync, Target: meta.Nodes(1, 2, 3, 4), Min: 2}
	l := Lead(core, 1, &p, 0)
	asked := func(size uint32) (nodes []uint8) {
		for node, s := l.NextSearch(size, 0); node != 0; node, s = l.NextSearch(size, 0) {
			if nodes = append(nodes, node); s.End != FirstNumber(p.Epoch) {
				t.Fatalf("the search ends at %d in epoch %d", s.End, p.Epoch)
			}
			core.Publish(0, queue.Message{Pos: 1, TTL: -1, Size: size}, new(queue.Effects))
			l.Searched(node, &s, min(s.From+s.End/2+1, s.End))
		}
		return nodes
	}
	twoPages := []uint8{2, 2, 3, 3}
	if first, again, other := asked(1), asked(1), asked(2); !slices.Equal(first, twoPages) || again != nil || !slices.Equal(other, twoPages) {
		t.Errorf("asked %v, then %v, and for another size %v", first, again, other)
	}
	p.Epoch++
	l.Placed(0, &p, &Effects{})
	if got := asked(1); !slices.Equal(got, twoPages) {
		t.Errorf("asked %v in the next epoch", got)
	}
}

// A duplicate must not cost another message its place.
func TestMayAdopt_OnceAndWithinTheLimit(t *testing.T) {
	settings := policy.NewSettings(policy.Quorum)
	settings.MaxLength = 2
	l := Lead(queue.New(1, true, settings), 1, &meta.Placement{Epoch: 2, Leader: 1, InSync: meta.Nodes(1, 2), Min: 2}, 0)
	var adopted []uint64
	for _, seq := range []uint64{7, 7, 8, 9} {
		if e := (store.Entry{Seq: seq, Pos: 1, Size: 1}); l.MayAdopt(&e) {
			l.Adopt(0, &e, nil, new(queue.Effects))
			adopted = append(adopted, seq)
		}
	}
	if !slices.Equal(adopted, []uint64{7, 8}) {
		t.Errorf("adopted %v", adopted)
	}
}
