package steady

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestFollow_AdoptsOnlyALastingStepAndSlowly(t *testing.T) {
	for _, step := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			defer current.Store(nil)
			current.Store(&segment{start: time.Now(), base: time.Now().Add(-step).UnixNano(), wall: time.Now().UnixNano()})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go Follow(ctx)
			time.Sleep(followAfter - time.Second)
			if Skew() != step {
				t.Fatalf("a recent step of %v leaves a skew of %v", step, Skew())
			}
			for range 201 {
				before := Now()
				time.Sleep(time.Hour)
				took := Now().Sub(before)
				if (took - time.Hour).Abs() > time.Hour/slewDivisor {
					t.Fatalf("an hour takes %v", took)
				}
			}
			if Skew().Abs() > Tolerance {
				t.Errorf("a lasting step of %v leaves a skew of %v", step, Skew())
			}
		})
	}
}

// Tests on a fake clock rely on a steady time that equals it, also after another test has stepped there and back.
func TestStep_IsUndoneExactly(t *testing.T) {
	before := *load()
	Process{}.Step(time.Hour)
	Process{}.Step(-time.Hour)
	if *load() != before {
		t.Errorf("%+v has become %+v", before, *load())
	}
}

// afterJump runs a test just after the wall clock has jumped, of which the machine has slept a part.
func afterJump(t *testing.T, jump, asleep time.Duration, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		defer current.Store(nil)
		before := time.Now().Add(-jump).UnixNano()
		current.Store(&segment{start: time.Now(), base: before, wall: before, jumpedAt: before, slept: suspended() - asleep})
		test(t)
	})
}

func TestNow_CountsASuspendAtOnceAndOnlyOnce(t *testing.T) {
	const night = 8 * time.Hour
	for _, c := range []struct{ jump, asleep time.Duration }{{night, night}, {night, 0}, {-night, 0}, {2 * night, night}, {-night, night}} {
		afterJump(t, c.jump, c.asleep, func(t *testing.T) {
			first := Now()
			if skew := time.Since(first); skew.Round(time.Hour) != c.jump-c.asleep {
				t.Errorf("%v: the first reading is %v behind the wall clock", c, skew)
			}
			go Follow(t.Context())
			time.Sleep(followAfter/2 + time.Second)
			if took := Now().Sub(first); took != followAfter/2+time.Second {
				t.Errorf("%v: half an hour takes %v", c, took)
			}
		})
	}
}

func TestStampLag_AppliesOnlyBeforeTheWallClockWasSet(t *testing.T) {
	afterJump(t, time.Hour, 0, func(t *testing.T) {
		now := Now().UnixMilli()
		stamp := Stamp(now)
		if StampLag(stamp-1) != time.Hour.Milliseconds() || StampLag(stamp) != 0 {
			t.Errorf("the lag is %d ms before, and %d ms after", StampLag(stamp-1), StampLag(stamp))
		}
		if OfStamp(now) != now || OfStamp(stamp) != now {
			t.Errorf("the stamps before and after stand for %d and %d, want %d", OfStamp(now), OfStamp(stamp), now)
		}
	})
}
