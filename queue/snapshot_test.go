package queue

import (
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func filled(s policy.Settings, n int) *Queue {
	q := New(1, true, s)
	var fx Effects
	for i := range n {
		q.Publish(1, Message{Pos: store.Pos(100 * (i + 1)), TTL: -1, Size: uint32(i % 7), Persistent: true}, &fx)
		fx.Reset()
	}
	return q
}

// The queue is long enough to have packed chunks, which the snapshot shares.
func TestSnapshotOutlivesChanges(t *testing.T) {
	const n = 20_000
	q := filled(classic(), n)
	var fx Effects
	q.Get(1, false, &fx)
	want := slices.Collect(q.Entries())
	want[0].Flags = store.FlagRedelivered
	s := q.Snapshot()
	for range n / 2 {
		q.Get(1, true, &fx)
		q.Publish(1, Message{Pos: 1, TTL: 5, Size: 99}, &fx)
		fx.Reset()
	}
	q.Delete(1, &fx)
	if got := slices.Collect(s.All()); !slices.Equal(got, want) {
		t.Errorf("the snapshot has %d entries, beginning with %v; want %d, beginning with %v", len(got), got[:2], n, want[:2])
	}
	var positions []store.Pos
	for some := range s.Positions() {
		positions = append(positions, some...)
	}
	if !slices.EqualFunc(positions, want, func(p store.Pos, e store.Entry) bool { return p == e.Pos }) {
		t.Errorf("the snapshot has %d positions that differ from those of its entries", len(positions))
	}
}

func TestSnapshotPutsReturnedMessagesFirst(t *testing.T) {
	s := policy.NewSettings(policy.Quorum)
	s.DeliveryLimit = 5
	q := filled(s, 3)
	var fx Effects
	d, _ := q.Get(1, false, &fx)
	q.Settle(1, nil, []store.Range{{From: d.Seq, To: d.Seq}}, Requeue, &fx)
	got := slices.Collect(q.Snapshot().All())
	if len(got) != 3 || got[0].Pos != 100 || got[0].Deliveries != 1 || got[1].Pos != 200 {
		t.Errorf("got %v, want the requeued message first", got)
	}
}
