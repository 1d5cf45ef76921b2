package mirror

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// A quorum queue's horizon runs ahead of the deliveries only as far as their rate needs it.
func TestHorizon_FollowsThePace(t *testing.T) {
	t.Run("one operation per delivery", func(t *testing.T) { testHorizonPace(t, 1) })
	t.Run("more operations while a delivery waits", func(t *testing.T) { testHorizonPace(t, 3) })
}

func testHorizonPace(t *testing.T, operations int) {
	core := queue.New(1, true, policy.NewSettings(policy.Quorum))
	for seq := range uint64(100_000) {
		core.Restore([]store.Entry{{Seq: seq + 1, Pos: 1}}, 0)
	}
	both := meta.Nodes(1) | meta.Nodes(2)
	l := Lead(core, 1, &meta.Placement{Epoch: 1, Leader: 1, InSync: both, Target: both, Min: 2}, 0)
	now := int64(1_000_000)
	l.Join(now, 2, 1, &Want{Epoch: 1, Join: 1}, &Effects{})
	// take gets n messages, one per pause milliseconds, and returns how often that waited for the mirror.
	take := func(n int, pause int64) (waits int) {
		for range n {
			var fx queue.Effects
			now += pause
			l.Apply(now, &fx)
			for range operations {
				l.Get(now, &Effects{})
			}
			if core.Held() {
				waits++
			}
			l.Synced(now, 2, 1, Place{Horizon: l.horizon}, &Effects{})
			l.Apply(now, &fx)
			if _, ok := core.Get(now, false, &fx); !ok {
				t.Fatalf("entry %d is held at horizon %d", core.Head(), l.horizon)
			}
		}
		return waits
	}
	if take(10, 1000); l.horizon != core.Head() {
		t.Errorf("at one delivery a second the horizon is %d ahead", l.horizon-core.Head())
	}
	for _, burst := range []int{10, 100, 300} {
		take(burst, 1)
		ahead := int(l.horizon - core.Head())
		take(ahead+1, 1000)
		if ahead > 2*burst+1 || l.horizon != core.Head() {
			t.Errorf("after a burst of %d the horizon is %d ahead, and %d when that is used up", burst, ahead, l.horizon-core.Head())
		}
	}
	if waits := take(1000, 10); waits > 10 || l.horizon > core.Head()+256 {
		t.Errorf("at 100 a second, %d deliveries waited and the horizon is %d ahead", waits, l.horizon-core.Head())
	}
	if waits := take(50_000, 0); waits > 2 || l.horizon < core.Head()+horizonStep/2 {
		t.Errorf("at full speed, %d deliveries waited and the horizon is %d ahead", waits, l.horizon-core.Head())
	}
}
