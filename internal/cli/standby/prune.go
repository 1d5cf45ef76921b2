package standby

import (
	"errors"
	"maps"
	"os"
	"slices"
	"syscall"
	"time"
)

// Points age while the primary answers, also if the round then changes nothing or finds no room. Otherwise a full volume would
// stay full, because a new point needs room, and room would need a new point. The copy of a primary that is dead never ages.
//
// Ages are measured by the monotonic clock, so not even a jump of both sites' clocks removes a point early. Only the points
// of an earlier process have nothing but their times, which are compared with the time of this process's first round.

// ages knows how old the points were when the primary last answered. The zero value knows of no answer.
type ages struct {
	firstDate time.Time            // the time of the first round that the primary has answered
	first     time.Time            // that round, by the monotonic clock
	last      time.Time            // the latest such round, by the monotonic clock
	stored    map[uint64]time.Time // when each point of this process was stored, by the monotonic clock
}

// answered notes a round that the primary has answered.
func (a *ages) answered(date time.Time) {
	a.last = time.Now()
	if a.first.IsZero() {
		a.firstDate, a.first, a.stored = date, a.last, map[uint64]time.Time{}
	}
}

// of returns the age of a point.
func (a *ages) of(p Point) time.Duration {
	if a.first.IsZero() {
		return 0
	}
	if stored, isOwn := a.stored[p.Number]; isOwn {
		return a.last.Sub(stored)
	}
	return a.last.Sub(a.first) + max(a.firstDate.Sub(p.Time), 0)
}

// answered notes that the primary has answered a round.
func (u *upkeep) answered(date time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ages.answered(date)
}

// added notes a new point.
func (u *upkeep) added(p Point) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.points = append(u.points, p)
	u.ages.stored[p.Number] = u.ages.last
}

// oldestKept returns the point that was the newest complete one at the beginning of the kept period.
func (u *upkeep) oldestKept() (Point, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	expired := 0
	for expired < len(u.points) && u.ages.of(u.points[expired]) >= u.Keep {
		expired++
	}
	return newestComplete(u.points[:expired])
}

// prune removes the files before the full file that the oldest kept point is read from, unless a command is reading the directory.
func (u *upkeep) prune() error {
	oldest, exists := u.oldestKept()
	if !exists {
		return nil
	}
	lock, err := lockDirectory(u.Dir, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	l, err := listFiles(u.Dir)
	if err != nil {
		return err
	}
	chain := l.chain(oldest.Number)
	if chain == nil {
		return nil // the next upkeep notices the loss
	}
	if _, isVerified := u.verified[chain[0]]; !isVerified { // the fold has not been read back from the disk yet
		return nil
	}
	u.mu.Lock()
	u.points = slices.DeleteFunc(u.points, func(p Point) bool { return p.Number < chain[0].number })
	maps.DeleteFunc(u.ages.stored, func(number uint64, _ time.Time) bool { return number < chain[0].number })
	u.mu.Unlock()
	for _, file := range slices.Backward(l.files[:slices.Index(l.files, chain[0])]) { // a crash then leaves no round without its full file
		if err := os.Remove(l.path(file)); err != nil {
			return err
		}
	}
	return nil
}
