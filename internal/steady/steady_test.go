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
			current.Store(&segment{start: time.Now(), base: time.Now().Add(-step).UnixNano()})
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
