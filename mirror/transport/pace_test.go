package transport

import (
	"testing"
	"time"

	"amqpd/store"
)

// Catch-up gets a share of the clients' write rate while they are busy, a larger share the longer that
// lasts, and full speed without clients.
func TestPace(t *testing.T) {
	const each, bytes = 5 * time.Millisecond, batchBytes // time and size of one batch
	for _, c := range []struct {
		name   string
		logged int // bytes written by clients in that time
		after  time.Duration
		rest   time.Duration
	}{
		{"busy", bytes, 0, clientShare * each},
		{"less busy", bytes / 2, 0, 2 * clientShare * each},
		{"busy on a slow machine", bytes / 10, 0, maxPause},
		{"alone", bytes / 100, 0, 0},
		{"after long", bytes, 2 * pauseHalfLife, clientShare * each / 4},
		{"in the end", bytes, 100 * pauseHalfLife, 0},
	} {
		now, end := time.Unix(1, 0), store.LSN(1)
		p := pace{since: now.Add(-c.after), began: now, log: end}
		for n := uint64(1); n <= 100; n++ {
			if !p.may(now) {
				t.Fatalf("%s: sending is still blocked after the pause", c.name)
			}
			began, log := now, end
			now, end = now.Add(each), end+store.LSN(c.logged)
			rest := p.note(began, now, log, end, n, bytes)
			p.synced(n)
			if rest < c.rest*9/10 || rest > c.rest*11/10 || rest > 0 && p.may(now.Add(rest-1)) {
				t.Fatalf("%s: the pause is %v, want %v", c.name, rest, c.rest)
			}
			now, end = now.Add(rest), end+store.LSN(float64(c.logged)*float64(rest)/float64(each))
		}
	}
}

// Unacknowledged catch-up data is bounded, because the mirror's node keeps it in memory.
func TestPace_InFlight(t *testing.T) {
	var p pace
	now, n := time.Unix(1, 0), uint64(0)
	for ; p.may(now); n++ {
		p.note(now, now, 1, 1, n+1, 1<<20)
	}
	if n != maxInFlight>>20 {
		t.Errorf("%d MiB may be in flight", n)
	}
	if !p.synced(1) || !p.may(now) || p.synced(2) {
		t.Error("more may be sent when some has arrived")
	}
}
