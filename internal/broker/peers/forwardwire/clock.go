package forwardwire

import (
	"encoding/binary"
	"math"
)

// The time that a message waits for its queue's node counts against its TTL. The clocks of two nodes need not agree,
// so such a message has the sender's uptime at its publish (Timed), and the sender reports its current uptime
// between messages:
//
//	size u32 (ClockSize, which is too small for a message), uptime u64 in ms

const (
	// ClockSize is the size of a report, in bytes.
	ClockSize = 8
	// LeastWait is the shortest wait that counts, and the least time between two reports, in milliseconds.
	LeastWait = 100
	// driftDivisor bounds the drift of two clocks, as a fraction of the time that passes.
	driftDivisor = 1000
	// roundingError is how much too long a wait can seem, in milliseconds: one for the clock of each node.
	roundingError = 2
)

// WaitedFor converts a wait in milliseconds to the part that counts against a TTL.
func WaitedFor(ms int64) uint32 {
	if ms < LeastWait {
		return 0
	}
	return uint32(min(ms-roundingError, math.MaxUint32))
}

// TimeOf returns the last element of the list of a message with Timed.
func TimeOf(list []byte) int64 { return int64(binary.BigEndian.Uint64(list[len(list)-8:])) }

// SenderClock translates a sender's uptime to this node's. All times are in milliseconds.
type SenderClock struct {
	Now    int64 // this node's uptime at the current read
	known  bool
	offset int64 // this node's uptime minus the sender's
	at     int64 // when offset was set
}

// Report takes the sender's uptime. stalled means that this node may have been frozen or cut off, with the report
// waiting in the socket, so that an earlier one is more exact.
func (c *SenderClock) Report(uptime int64, stalled bool) {
	offset := c.Now - uptime
	if c.known && stalled {
		offset = min(offset, c.offset+1+(c.Now-c.at)/driftDivisor)
	}
	c.known, c.offset, c.at = true, offset, c.Now
}

// Waited is WaitedFor for the time since a publish.
func (c *SenderClock) Waited(published int64) uint32 {
	if !c.known {
		return 0
	}
	return WaitedFor(c.Now - c.offset - published)
}
