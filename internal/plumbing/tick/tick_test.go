package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestNext_FiresAtTheSameTimeForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, late := range []time.Duration{0, 1, time.Second / 3, time.Second - 1} {
			began := time.Now()
			time.Sleep(late)
			<-Next(time.Second)
			if took := time.Since(began); took != time.Second {
				t.Errorf("a wait from %v ends at %v", late, took)
			}
		}
	})
}
