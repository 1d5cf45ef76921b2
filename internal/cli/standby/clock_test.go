package standby

import (
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

func TestClock_DatesPointsThroughJumps(t *testing.T) {
	// round has the errors of the two machines' clocks, and the error that the point's time may have.
	type round struct {
		own, primary, want time.Duration
		downtime           time.Duration // the standby restarts after that time
	}
	for name, rounds := range map[string][]round{
		"ahead for one round":       {{}, {own: 2 * day}, {}, {}},
		"behind for good":           {{}, {own: -time.Hour}, {own: -time.Hour}},
		"ahead after a restart":     {{}, {own: 2 * day, downtime: time.Hour}, {own: 2 * day}, {}},
		"the primary's clock jumps": {{}, {primary: 2 * day}, {primary: -day}, {}},
		"the primary is behind":     {{primary: -time.Hour}, {primary: -time.Hour, downtime: 3 * time.Hour}, {own: day, primary: -time.Hour}},
		"wrong at first":            {{own: day, want: day}, {}, {}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := new(clock)
				for i, r := range rounds {
					time.Sleep(DefaultInterval + r.downtime)
					if r.downtime > 0 {
						c = &clock{last: c.last, ahead: c.aheadOfPrimary()}
					}
					now := time.Now()
					date, _ := c.date(now.Add(r.own), now.Add(r.primary))
					if got := date.Sub(now); (got - r.want).Abs() > time.Millisecond {
						t.Errorf("round %d is dated %v from the true time, want %v", i, got, r.want)
					}
				}
			})
		})
	}
}

func TestOldestKept_CountsTheTimeInWhichThePrimaryAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &upkeep{Follower: &Follower{Options: Options{Keep: day}}}
		want := func(number uint64, when string) {
			t.Helper()
			if got, _ := u.oldestKept(); got.Number != number {
				t.Errorf("%s: the points before %d may go, want %d", when, got.Number, number)
			}
		}
		now := time.Now()
		for i, age := range []time.Duration{3 * day, 2 * day, -30 * day} { // of an earlier process, whose clock has jumped
			u.points = append(u.points, Point{Number: uint64(i + 1), Time: now.Add(-age), Complete: true})
		}
		want(0, "before the primary has answered")
		u.answered(now)
		u.added(Point{Number: 4, Time: now, Complete: true})
		want(2, "after the first round")
		time.Sleep(time.Hour)
		u.answered(now.Add(10 * day))
		u.added(Point{Number: 5, Time: now.Add(10 * day)})
		want(2, "after a jump of both sites' clocks")
		time.Sleep(2 * day)
		want(2, "while the primary is dead")
		u.answered(time.Now())
		want(4, "after a round without a point")
	})
}
