package amqp10

import (
	"time"

	"amqpd/internal/protocol/gather"
)

// Many clients write each settlement and each flow by itself, and waking up for them takes more CPU time than all the
// work on their messages. So the reader lets them gather, where nothing waits for them: on a connection that only
// consumes, with ample credit.
const (
	gatherTime  = gather.Time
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

// floodRate is the number of messages per second from which a publisher's input may gather.
const floodRate = 10_000

// flood decides when the reader of a connection that only publishes pauses.
type flood struct {
	off       bool // the connection has had a consumer
	published int  // messages in this read
	trial     gather.Trial
}

// pause is like coalescing.pause.
func (f *flood) pause() time.Duration {
	published := f.published
	f.published = 0
	if f.off {
		return 0
	}
	return f.trial.Pause(published, floodRate)
}
