package link

import (
	"slices"
	"time"

	"amqpd/store"
)

// pace holds back what is sent to mirrors that are far behind, so that clients of this node
// hardly feel it. A message that a mirror gets costs about what a published one does. So while
// clients log something, catching up gets a byte for every clientShare of theirs, and restMost
// at most passes between two batches. Without clients there are no rests.
type pace struct {
	since time.Time // when the mirrors began to catch up; zero: not yet

	// The batch that was sent last: when it was begun, and where the log ended then.
	began time.Time
	log   store.LSN

	until time.Time // of the rest behind that

	flying []flying // not on the mirror's disk yet
	flown  int      // bytes of these
}

// flying is a batch with bytes for mirrors that are far behind.
type flying struct {
	batch  uint64
	octets int
}

const (
	// clientShare is how many bytes clients log for each one that is sent, while they are busy.
	clientShare = 10
	// restMost is how long a rest is at most, for a batch of batchOctets.
	restMost = 250 * time.Millisecond
	// restHalves is after how long rests are half as long: a mirror must not stay behind for
	// ever because clients are always busy.
	restHalves = 5 * time.Minute
	// flyingMost is how many bytes are sent before the mirror has them on disk: its node keeps
	// them in memory until then.
	flyingMost = 8 << 20
)

// may says that a batch may be begun. If not, note or synced have said when.
func (p *pace) may(now time.Time) bool { return !now.Before(p.until) && p.flown < flyingMost }

// note takes in that a batch brought bytes to mirrors that are far behind. It was begun when the
// log ended at log. It returns how long none may be sent from now on.
func (p *pace) note(began, now time.Time, log, end store.LSN, batch uint64, octets int) (rest time.Duration) {
	if p.since.IsZero() {
		p.since, p.began, p.log = began, began, log
	}
	p.flown += octets
	p.flying = append(p.flying, flying{batch, octets})
	if int(end-log) >= octets/16 { // clients are busy
		each := float64(now.Sub(p.began)) / float64(max(end-p.log, 1)) // of their bytes
		rest = time.Duration(min(each*clientShare, float64(restMost)/batchOctets) * float64(octets))
		rest >>= min(now.Sub(p.since)/restHalves, 32)
	}
	p.began, p.log, p.until = began, log, now.Add(rest)
	return rest
}

// synced is called when a batch and those before it are on the mirror's disk. It reports whether
// that lets more be sent.
func (p *pace) synced(batch uint64) (more bool) {
	n, full := 0, p.flown >= flyingMost
	for ; n < len(p.flying) && p.flying[n].batch <= batch; n++ {
		p.flown -= p.flying[n].octets
	}
	p.flying = slices.Delete(p.flying, 0, n)
	return full && p.flown < flyingMost
}
