package queue

import (
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

// takenOver returns a suspended queue with the ready entries 1 to n, which expire at time 10.
func takenOver(n uint64, s policy.Settings) *Queue {
	q := New(1, true, s)
	for seq := uint64(1); seq <= n; seq++ {
		q.Restore([]store.Entry{{Seq: seq, Pos: store.Pos(seq), Size: 1, Expiry: 10}}, 0)
	}
	q.Suspend()
	return q
}

func TestTakeover_ClaimsComeBeforeExpiryAndLimits(t *testing.T) {
	s := policy.NewSettings(policy.Classic)
	s.MaxLength, s.Expires = 1, 5
	q, c := takenOver(4, s), &Consumer{Prefetch: 2}
	var fx Effects
	q.Touch(1)
	q.Configure(20, s, &fx)
	q.Tick(20, &fx)
	if q.Ready() != 4 || fx.Delete || q.Deadline() != 0 {
		t.Fatalf("a suspended queue has %d of 4 entries, delete %t and the deadline %d", q.Ready(), fx.Delete, q.Deadline())
	}
	if taken := q.Claim(c, []uint64{1, 2, 9}); !slices.Equal(taken, []uint64{1, 2}) {
		t.Fatalf("claimed %v", taken)
	}
	if err := q.Subscribe(5, c, &fx); err != nil {
		t.Fatal(err)
	}
	if err := q.Verify(); err != nil {
		t.Fatal(err)
	}
	q.Resume(5, &fx)
	if len(fx.Deliver) != 0 || q.Ready() != 1 || q.Unacked() != 2 {
		t.Fatalf("%d deliveries beyond the prefetch, %d ready, %d unacknowledged", len(fx.Deliver), q.Ready(), q.Unacked())
	}
	q.Settle(5, c, []store.Range{{From: 1, To: 1}}, Ack, &fx)
	if len(fx.Deliver) != 1 || fx.Deliver[0].Seq != 4 {
		t.Errorf("after an ack: %+v", fx.Deliver)
	}
	if err := q.Verify(); err != nil {
		t.Error(err)
	}
}

func TestTakeover_ChoosesTheActiveConsumer(t *testing.T) {
	s := policy.NewSettings(policy.Quorum)
	s.SingleActiveConsumer = true
	for want, consumers := range map[string][]*Consumer{
		"oldest": {{Tag: "newer", Since: 2}, {Tag: "oldest", Since: 1}},
		"active": {{Tag: "oldest", Since: 1}, {Tag: "active", Since: 2, WasActive: true}},
	} {
		q := takenOver(1, s)
		var fx Effects
		for _, c := range consumers {
			if err := q.Subscribe(1, c, &fx); err != nil {
				t.Fatal(err)
			}
		}
		if q.Resume(1, &fx); len(fx.Deliver) != 1 || fx.Deliver[0].Consumer.Tag != want {
			t.Errorf("want one delivery to %q, got %+v", want, fx.Deliver)
		}
	}
}

// A requeued message of a quorum queue has the highest number, but says nothing about those before it.
func TestTaken_LeavesOutRenumberedEntries(t *testing.T) {
	q := takenOver(9, policy.NewSettings(policy.Quorum))
	var fx Effects
	q.Resume(1, &fx)
	first, _ := q.Get(1, false, &fx)
	q.Leave(1, Leaving{Held: []store.Range{{From: first.Seq, To: first.Seq}}}, &fx)
	if again, _ := q.Get(1, false, &fx); again.Seq != 10 || q.Taken() != 2 {
		t.Errorf("after the delivery of %d, Taken is %d", again.Seq, q.Taken())
	}
}

// Only its number says that an earlier leader may have delivered a message, and a quorum queue gives it another.
func TestUnsent_KeepsTheMarkOfAnEarlierLeader(t *testing.T) {
	both := []store.Range{{From: 1, To: 2}}
	unsent := Leaving{Held: both, Unsent: both}
	for name, giveBack := range map[string]func(*Queue, *Effects){
		"leave": func(q *Queue, fx *Effects) { q.Leave(1, unsent, fx) },
		"halt":  func(q *Queue, fx *Effects) { q.Halt(unsent, fx) },
	} {
		q := takenOver(2, policy.NewSettings(policy.Quorum))
		var fx Effects
		q.Lead(100, 2)
		q.Resume(1, &fx)
		q.Get(1, false, &fx)
		q.Get(1, false, &fx)
		giveBack(q, &fx)
		for i, want := range []bool{true, false} {
			d, _ := q.Get(1, false, &fx)
			logged := fx.Persist[i].Flags&store.FlagRedelivered != 0
			if d.Redelivered != want || logged != want || d.Count != 0 {
				t.Errorf("%s: got %+v, logged as redelivered: %t, want %t", name, d, logged, want)
			}
		}
	}
}
