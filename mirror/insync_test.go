package mirror

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// testLead returns the Leader of a non-empty queue that node 1 leads and that has node 2 as a target.
func testLead(messages int) (l *Leader, at *meta.Placement) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1), messages)
	return b.Leader, &b.at
}

// leaderFixture is a queue and its Leader on node 1, with node 2 as a target.
type leaderFixture struct {
	*Leader
	at   meta.Placement
	fx   Effects
	done queue.Effects
}

func newLeaderFixture(kind policy.Kind, inSync meta.NodeSet, messages int) *leaderFixture {
	b := &leaderFixture{at: meta.Placement{Queue: 1, Version: 1, Epoch: 1, Leader: 1, InSync: inSync, Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1}}
	b.Leader = Lead(queue.New(1, true, policy.NewSettings(kind)), 1, &b.at, 0)
	b.publish(messages)
	return b
}

func (b *leaderFixture) publish(messages int) {
	for range messages {
		b.core.Publish(0, queue.Message{Pos: 1, TTL: -1, Size: 1}, &b.done)
	}
	b.perform()
}

// perform passes the queue's effects to the leader.
func (b *leaderFixture) perform() {
	b.Performed(0, &b.done, &b.fx)
	b.done.Reset()
}

// follow joins node 2 with an empty replica whose sequence numbers ended at end.
func (b *leaderFixture) follow(t *testing.T, end uint64) {
	t.Helper()
	if !b.Join(0, 2, 1, &Want{Queue: 1, Epoch: 1, Version: 1, Join: 1, End: end}, &b.fx) {
		t.Fatal("the mirror cannot join")
	}
}

// requeue fetches the first messages and requeues them.
func (b *leaderFixture) requeue(t *testing.T, messages uint64) {
	t.Helper()
	b.core.SetCeiling(0, queue.NoCeiling, &b.done)
	for range messages {
		if _, ok := b.core.Get(0, false, &b.done); !ok {
			t.Fatal("there is no message")
		}
	}
	first := FirstNumber(1)
	b.core.Settle(0, nil, []store.Range{{From: first, To: first + messages - 1}}, queue.Requeue, &b.done)
	b.perform()
}

// answer makes node 2 receive and acknowledge all pending parts.
func answer(l *Leader, now int64, join uint32, fx *Effects) {
	var p Part
	for l.Behind(2) {
		place, _ := l.Part(nil, 2, 100, 1<<20, &p)
		l.Synced(now, 2, join, place, fx)
	}
}

// A mirror has caught up and is proposed for the in-sync set, but the controller does not answer. The
// mirror's next process may have lost data, so the repeated proposal must still name the old process.
func TestNextProcessIsNotAskedFor(t *testing.T) {
	l, _ := testLead(10)
	var fx Effects
	join := func(process uint64, join uint32) {
		if !l.Join(0, 2, process, &Want{Queue: 1, Epoch: 1, Version: 1, Join: join, End: 1}, &fx) {
			t.Fatal("the mirror cannot join")
		}
	}
	join(7, 1)
	answer(l, 0, 1, &fx)
	l.Tick(0, &fx)
	answer(l, 0, 1, &fx)
	if len(fx.InSync) != 1 || fx.InSync[0].Added != 7 {
		t.Fatalf("asked for %+v, want process 7", fx.InSync)
	}
	fx.Reset()
	l.Leave(0, 2, &fx)
	join(8, 2)
	l.Tick(proposalRetry, &fx)
	if len(fx.InSync) != 1 || fx.InSync[0].Added != 7 {
		t.Errorf("then asked for %+v, want process 7 again", fx.InSync)
	}
}

// A message is renumbered while a mirror is a candidate. The mirror must have it under the new number
// before it joins the in-sync set.
func TestCandidate_NeedsWhatMoves(t *testing.T) {
	b := newLeaderFixture(policy.Quorum, meta.Nodes(1), 0)
	b.follow(t, 1)
	// send delivers one entry to the mirror.
	send := func(now int64) {
		var p Part
		at, _ := b.Part(nil, 2, 1, 1<<20, &p)
		b.Synced(now, 2, 1, at, &b.fx)
	}
	const later = 10 // by then the mirror may be a candidate
	b.follower(2).later = later
	send(0)
	b.publish(1)
	b.AwaitPublished(1, nil) // the mirror answers this in time
	b.publish(1)
	send(later)
	if b.candidate != 2 {
		t.Fatalf("the candidate is %d", b.candidate)
	}
	b.requeue(t, 2)
	send(later)
	if b.proposed != 0 {
		t.Error("the mirror was proposed without the renumbered message")
	}
	send(later)
	send(later)
	if !b.proposed.Has(2) {
		t.Error("the mirror has caught up but was not proposed")
	}
}

// A disconnected mirror gets time to reconnect before it is removed from the in-sync set, even if
// deliveries are waiting. This holds after a leader change and after an idle hour.
func TestMirrorHasTimeToComeBack(t *testing.T) {
	const began, hour = 1 << 40, 3_600_000
	at := meta.Placement{Queue: 1, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2), Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1}
	b := &leaderFixture{at: at, Leader: Lead(queue.New(1, true, policy.NewSettings(policy.Classic)), 1, &at, FirstNumber(1)+5)}
	b.publish(10)
	away := func(when string, since int64) {
		t.Helper()
		b.Apply(since, &b.done)
		for _, c := range []struct {
			after int64
			leave bool
		}{{0, false}, {horizonTimeout, false}, {mirrorTimeout - 1, false}, {mirrorTimeout, true}} {
			b.Tick(since+c.after, &b.fx)
			b.Apply(since+c.after, &b.done)
			if leave := len(b.fx.InSync) > 0; leave != c.leave {
				t.Fatalf("%s, after %d ms: removal proposed: %t", when, c.after, leave)
			}
		}
		b.fx.Reset()
	}
	b.Placed(began, &b.at, &b.fx)
	away("behind a change of the leader", began)

	b.follow(t, 1)
	answer(b.Leader, began, 1, &b.fx)
	b.at.Version++ // the controller has refused the proposal
	b.Placed(began, &b.at, &b.fx)
	b.Apply(began, &b.done)
	b.fx.Reset()
	b.Leave(began+hour, 2, &b.fx)
	away("an hour later", began+hour)
}

// A dead-lettered message is covered by the horizon like a delivery. It waits for the mirror's
// acknowledgement, or for one second if the mirror is silent.
func TestDeparture(t *testing.T) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1, 2), 1)
	b.follow(t, 0)
	answer(b.Leader, 0, 1, &b.fx)
	first := FirstNumber(1)
	if b.Known(first) {
		t.Error("Known is true before the message is dead-lettered")
	}
	b.core.KeepLetters()
	dies := policy.NewSettings(policy.Classic)
	dies.DeadLetter, dies.MaxLength = true, 0
	b.core.Configure(0, dies, &b.done)
	if len(b.done.DeadLetter) != 1 {
		t.Fatalf("%d letters", len(b.done.DeadLetter))
	}
	b.perform()
	if b.Known(first) || b.fx.Horizon <= first {
		t.Errorf("not announced: known %t, horizon %d", b.Known(first), b.fx.Horizon)
	}
	b.Tick(1, &b.fx)
	if b.Tick(1+horizonTimeout, &b.fx); b.Ceiling() != queue.NoCeiling {
		t.Error("the dead-lettered message waits forever")
	}
	if answer(b.Leader, 1+horizonTimeout, 1, &b.fx); !b.Known(first) || b.Ceiling() == queue.NoCeiling {
		t.Error("Known is false after the mirror's acknowledgement")
	}
}

// A mirror of an idle queue is proposed as soon as it has everything, without waiting for a timer.
func TestCandidate_OfAnIdleQueue(t *testing.T) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1), 10)
	b.follow(t, 1)
	if answer(b.Leader, 0, 1, &b.fx); !b.proposed.Has(2) {
		t.Error("the mirror has caught up but was not proposed")
	}
}

// Entries get successors all the time, here by being requeued. A confirm needs only those of the entries
// that the mirror was never sent, and so does not wait for ever.
func TestSuccessorsDoNotStarveConfirms(t *testing.T) {
	b := newLeaderFixture(policy.Quorum, meta.Nodes(1, 2), 0)
	b.follow(t, 1)
	answer(b.Leader, 0, 1, &b.fx)
	b.publish(2)
	b.AwaitPublished(0, "first")
	b.requeue(t, 1)
	var p Part
	at, _ := b.Part(nil, 2, 1, 1<<20, &p) // only the second message
	if b.Synced(0, 2, 1, at, &b.fx); len(b.fx.Done) > 0 {
		t.Fatal("a message is confirmed that the mirror has under no number")
	}
	at, _ = b.Part(nil, 2, 1, 1<<20, &p)
	d, _ := b.core.Get(0, false, &b.done)
	b.core.Settle(0, nil, []store.Range{{From: d.Seq, To: d.Seq}}, queue.Requeue, &b.done)
	b.perform()
	if b.Synced(0, 2, 1, at, &b.fx); len(b.fx.Done) != 1 {
		t.Error("a confirm waits for a requeue that came after the mirror was sent the message")
	}
}

// A publisher without confirms leaves no waiter. The delivery of its message must still not wait for ever
// for a mirror that does not answer.
func TestSilentMirrorLeavesForADelivery(t *testing.T) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1, 2), 0)
	b.follow(t, 1)
	answer(b.Leader, 1, 1, &b.fx)
	b.core.Publish(1, queue.Message{Pos: 1, TTL: -1, Key: store.Key{1}}, &b.done)
	b.core.SetDurable(1, b.core.NextSeq(), &b.done)
	b.perform()
	b.Apply(1, &b.done)
	now := int64(0)
	for len(b.fx.InSync) == 0 {
		if now = b.Deadline(); now == 0 || now > mirrorTimeout || !b.core.AwaitsReplicated() {
			t.Fatalf("the next deadline is %d, and the queue waits: %t", now, b.core.AwaitsReplicated())
		}
		b.Tick(now, &b.fx)
		b.Apply(now, &b.done)
	}
	b.at.Version, b.at.InSync = 2, b.fx.InSync[0].InSync
	b.Placed(now, &b.at, &b.fx)
	b.Apply(now, &b.done)
	if _, ok := b.core.Get(now, false, &b.done); !ok || b.Deadline() != 0 {
		t.Errorf("without the mirror, delivered: %t, next deadline %d", ok, b.Deadline())
	}
}
