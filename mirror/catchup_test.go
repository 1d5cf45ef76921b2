package mirror

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// A long queue gets a new mirror whose catch-up is cancelled. The cancellation survives a leader
// change, and the mirror finally catches up when told to.
func TestCancelSync(t *testing.T) {
	const many, all = 20_000, 1000
	b := newLeaderFixture(policy.Classic, meta.Nodes(1), many)
	order := func(catchUp, stayBehind meta.NodeSet) {
		b.at.Version++
		b.at.CatchUp, b.at.StayBehind = catchUp, stayBehind
		b.Placed(0, &b.at, &b.fx)
	}
	var anew bool
	// send delivers parts to the mirror, and counts the entries sent and those kept from its old
	// replica.
	send := func(parts int) (sent, kept uint64) {
		var p Part
		for ; parts > 0 && b.Behind(2); parts-- {
			at, _ := b.Part(nil, 2, 500, 1<<20, &p)
			anew = p.Anew
			sent, kept = sent+uint64(len(p.Entries)), kept+p.Keep.Len()
			b.Synced(0, 2, 1, at, &b.fx)
		}
		return sent, kept
	}
	shows := func(behind int, syncing bool) {
		t.Helper()
		if p := b.Progress(); len(p) != 1 || p[0] != (Progress{2, behind, syncing}) {
			t.Errorf("the progress is %+v, want %d behind, syncing %t", p, behind, syncing)
		}
	}
	b.follow(t, 1)
	if sent, _ := send(2); sent != 1000 {
		t.Errorf("%d entries were sent", sent)
	}
	shows(many-1000, true)
	order(0, meta.Nodes(2))
	b.publish(10)
	if sent, _ := send(all); sent != 10 {
		t.Errorf("%d entries were sent after the cancellation, 10 of them new", sent)
	}
	shows(many-1000, false)
	if b.candidate != 0 || b.follower(2).has.Next > 1000+FirstNumber(1) {
		t.Error("the mirror's acknowledgement counts despite its gap")
	}
	has := Want{Queue: 1, Epoch: 2, Version: 9, Join: 1, End: b.core.NextSeq()}
	has.Has.Add(store.Range{From: FirstNumber(1), To: FirstNumber(1) + 999})
	b.at.Epoch, b.at.Version = 2, 9
	b.Leader = Lead(b.core, 1, &b.at, 0)
	if !b.Join(0, 2, 1, &has, &b.fx) {
		t.Fatal("the mirror cannot join again")
	}
	if sent, _ := send(all); sent != 0 {
		t.Errorf("%d entries were sent from the next leader", sent)
	}
	if b.Progress()[0].Syncing {
		t.Error("the mirror catches up with the next leader")
	}
	order(meta.Nodes(2), 0)
	if sent, kept := send(all); sent != many+10-1000 || kept != 1000 || !anew {
		t.Errorf("%d entries were sent, and %d were kept", sent, kept)
	}
	shows(0, false)
	b.Tick(0, &b.fx)
	if b.proposed != meta.Nodes(1, 2) {
		t.Error("the mirror was not proposed for the in-sync set")
	}
}

// A quorum queue renumbers a message, which is then unreadable when it is sent. The mirror keeps it
// under the old number until it has the new one.
func TestUnsent_KeepsTheMessageThatMoved(t *testing.T) {
	b := newLeaderFixture(policy.Quorum, meta.Nodes(1, 2), 0)
	b.follow(t, 1)
	b.publish(1)
	gone := func(unreadable bool) (gone uint64) {
		var p Part
		for b.Behind(2) {
			at, _ := b.Part(nil, 2, 500, 1<<20, &p)
			if unreadable && len(p.Entries) > 0 {
				at = Place{}
				b.Unsent(0, 2, &p, p.Entries[0].Seq)
			}
			gone += p.Gone.Len()
			b.Synced(0, 2, 1, at, &b.fx)
		}
		return gone
	}
	if n := gone(false); n != 0 {
		t.Errorf("%d entries were settled initially", n)
	}
	b.requeue(t, 1)
	if n := gone(true); n != 0 {
		t.Errorf("the mirror dropped %d entries without receiving their replacement", n)
	}
	b.fillGap(b.follower(2))
	b.wake(&b.fx)
	if n := gone(false); n != 1 {
		t.Errorf("%d entries were settled after the message arrived, want 1", n)
	}
}

// An in-sync mirror is rebuilding, and one message is unreadable. The old replica is kept until that
// message arrives or the mirror leaves the in-sync set.
func TestUnsent_KeepsTheFirstCopy(t *testing.T) {
	for _, most := range []int{1, 100} { // entries per part
		b := newLeaderFixture(policy.Classic, meta.Nodes(1, 2), 3)
		b.follow(t, FirstNumber(1)+2)
		// level delivers all pending parts, and reports whether the rebuilt replica replaced the old
		// one.
		level := func(unreadable uint64) (level bool) {
			for range 100 {
				if !b.Behind(2) {
					return level
				}
				var p Part
				at, _ := b.Part(nil, 2, most, 1<<20, &p)
				for i := range p.Entries {
					if p.Entries[i].Seq == unreadable {
						at = Place{}
						b.Unsent(0, 2, &p, unreadable)
					}
				}
				level = level || p.Anew && p.Level
				b.Synced(0, 2, 1, at, &b.fx)
			}
			t.Error("the leader never runs out of parts")
			return level
		}
		if level(FirstNumber(1)) {
			t.Error("an incomplete rebuild replaced the old replica")
		}
		b.fillGap(b.follower(2))
		b.wake(&b.fx)
		if !level(0) {
			t.Error("a complete rebuild did not replace the old replica")
		}
	}
}

// The message that was unreadable is requeued under a new number, which closes the gap. The old replica
// may have the only other copy, so it is kept until that number has been sent.
func TestUnsent_RebuildWaitsForTheNewNumber(t *testing.T) {
	b := newLeaderFixture(policy.Quorum, meta.Nodes(1, 2), 3)
	b.follow(t, FirstNumber(1)+2)
	var p Part
	b.Part(nil, 2, 1, 1<<20, &p)
	b.Unsent(0, 2, &p, p.Entries[0].Seq)
	b.core.SetCeiling(0, queue.NoCeiling, new(queue.Effects))
	b.requeue(t, 1)
	sent := 0
	for p.Level = false; !p.Level && b.Behind(2); sent += len(p.Entries) {
		b.Part(nil, 2, 1, 1<<20, &p)
	}
	if !p.Level || sent != 3 {
		t.Errorf("the rebuild has ended: %t, after %d of 3 messages", p.Level, sent)
	}
}

// A mirror that stays behind lacks old entries, and is told to catch up before it was sent anything.
func TestCatchUpRightAfterJoining(t *testing.T) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1), 3)
	b.SetSync(true, 0, &b.fx)
	b.follow(t, FirstNumber(1)+2)
	b.SetSync(false, 0, &b.fx)
	var p Part
	if b.Part(nil, 2, 100, 1<<20, &p); !p.Anew || len(p.Entries) != 3 {
		t.Errorf("got %s, want a rebuild with all entries", &p)
	}
}
