package amqp10

import "time"

// Many clients write each settlement and each flow by itself, and waking up for them takes more CPU time than all the
// work on their messages. So the reader lets them gather, where nothing waits for them: on a connection that only
// consumes, with ample credit.
const (
	gatherTime  = time.Millisecond
	ampleCredit = 500 // lasts for gatherTime at any rate that such a client reaches

	// A trickle is reads with fewer than trickleSize settlements, less than trickleGap apart.
	trickleSize = 16
	trickleGap  = 200 * time.Microsecond
)

// coalescing decides when the reader pauses.
type coalescing struct {
	off      bool // the connection has published, drained, or had little credit or a small window
	settled  int  // deliveries in this read
	lastRead time.Time
}

// pause ends a read, and returns the time until the next.
func (c *coalescing) pause() time.Duration {
	settled, before := c.settled, c.lastRead
	c.settled = 0
	if c.off || settled == 0 {
		return 0
	}
	c.lastRead = time.Now()
	if settled < trickleSize && c.lastRead.Sub(before) < trickleGap {
		return gatherTime
	}
	return 0
}

// A publisher may be waiting for its outcomes, which the broker cannot see. So a flood of single messages gathers only on
// trial: for as long as its rate holds.
const (
	floodPeriod = 20 * time.Millisecond
	floodRate   = 10_000 // messages per second
	floodRead   = 256    // messages in a read that needs no pause
	maxBackoff  = 256    // periods between two trials
)

// flood decides when the reader of a connection that only publishes pauses.
type flood struct {
	off       bool // the connection has had a consumer
	published int  // messages in this read

	began           time.Time // of this period
	messages, reads int       // in this period
	unpaused        float64   // the rate before the trial; 0 outside one
	wait, backoff   int       // periods until the next trial, and after its failure
}

// pause is like coalescing.pause.
func (f *flood) pause() time.Duration {
	published := f.published
	f.published = 0
	if f.off || published == 0 {
		return 0
	}
	f.messages, f.reads = f.messages+published, f.reads+1
	if period := time.Since(f.began); period >= floodPeriod {
		f.judge(float64(f.messages) / period.Seconds())
		f.began, f.messages, f.reads = time.Now(), 0, 0
	}
	if f.unpaused > 0 && published < floodRead {
		return gatherTime
	}
	return 0
}

// judge begins or ends a trial at the end of a period.
func (f *flood) judge(rate float64) {
	switch {
	case rate < 0.8*f.unpaused:
		f.unpaused, f.wait, f.backoff = 0, f.backoff, min(2*f.backoff+1, maxBackoff)
	case f.unpaused > 0:
		f.backoff = 0
	case f.wait > 0:
		f.wait--
	case rate >= floodRate && f.messages < f.reads*trickleSize:
		f.unpaused = rate
	}
}
