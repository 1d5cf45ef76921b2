package transport

import (
	"slices"
	"time"

	"amqpd/store"
)

// pace rate-limits the catch-up of mirrors that are far behind, so that it barely affects this node's
// clients. Sending a message to a mirror costs about as much as publishing one. While clients are
// writing, catch-up therefore gets one byte for every clientShare of theirs, with at most maxPause
// between batches. Without client traffic there are no pauses.
type pace struct {
	since time.Time // when the catch-up began; zero if it has not

	// The start time of the last batch, and the end of the log at that time.
	began time.Time
	log   store.LSN

	until time.Time // end of the pause after that batch

	inFlight      []sentBatch // batches not yet on the mirror's disk
	inFlightBytes int         // their total size
}

// sentBatch is an unacknowledged batch with catch-up data.
type sentBatch struct {
	batch uint64
	bytes int
}

const (
	// clientShare is the number of bytes that busy clients write for each catch-up byte.
	clientShare = 10
	// maxPause is the longest pause after a batch of batchBytes.
	maxPause = 250 * time.Millisecond
	// pauseHalfLife is the interval at which pauses are halved, so that a mirror catches up even if
	// clients are always busy.
	pauseHalfLife = 5 * time.Minute
	// maxInFlight limits the unacknowledged catch-up bytes, which the mirror's node keeps in memory.
	maxInFlight = 8 << 20
)

// may reports whether a catch-up batch may start now. If not, the result of note or synced says when
// to retry.
func (p *pace) may(now time.Time) bool { return !now.Before(p.until) && p.inFlightBytes < maxInFlight }

// note records a batch with the given number of catch-up bytes, started when the log ended at log. It
// returns how long to pause before the next one.
func (p *pace) note(began, now time.Time, log, end store.LSN, batch uint64, bytes int) (pause time.Duration) {
	if p.since.IsZero() {
		p.since, p.began, p.log = began, began, log
	}
	p.inFlightBytes += bytes
	p.inFlight = append(p.inFlight, sentBatch{batch, bytes})
	if int(end-log) >= bytes/16 { // clients are busy
		each := float64(now.Sub(p.began)) / float64(max(end-p.log, 1)) // time per byte written by clients
		pause = time.Duration(min(each*clientShare, float64(maxPause)/batchBytes) * float64(bytes))
		pause >>= min(now.Sub(p.since)/pauseHalfLife, 32)
	}
	p.began, p.log, p.until = began, log, now.Add(pause)
	return pause
}

// synced records that the batches up to batch are on the mirror's disk. It reports whether that
// unblocks sending.
func (p *pace) synced(batch uint64) (more bool) {
	n, full := 0, p.inFlightBytes >= maxInFlight
	for ; n < len(p.inFlight) && p.inFlight[n].batch <= batch; n++ {
		p.inFlightBytes -= p.inFlight[n].bytes
	}
	p.inFlight = slices.Delete(p.inFlight, 0, n)
	return full && p.inFlightBytes < maxInFlight
}
