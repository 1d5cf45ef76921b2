package broker

import (
	"encoding/binary"
	"math"
	"net"
	"slices"
	"time"

	"amqpd/broker/internal/peer"
)

// The time that a message waits for its queue's node counts against its TTL. The clocks of two nodes need not agree,
// so such a message has the sender's uptime at its publish (forwardTimed), and the sender reports its current uptime
// between messages:
//
//	size u32 (clockSize, which is too small for a message), uptime u64 in ms

const (
	clockSize = 8
	// leastWait is the shortest wait that counts, and the least time between two reports, in milliseconds.
	leastWait = 100
	// driftDivisor bounds the drift of two clocks, as a fraction of the time that passes.
	driftDivisor = 1000
)

// uptime returns the milliseconds since the start, by the monotonic clock.
func (b *Broker) uptime() int64 { return time.Since(b.started).Milliseconds() }

// waitedFor converts a wait in milliseconds to batchMessage.waited.
func waitedFor(ms int64) uint32 {
	if ms < leastWait {
		return 0
	}
	return uint32(min(ms, math.MaxUint32))
}

// mayExpire reports whether m has a TTL in one of the queues.
func mayExpire(m *batchMessage, links []remoteLink) bool {
	return m.ttl > 0 || slices.ContainsFunc(links, func(l remoteLink) bool { return l.q.hasTTL.Load() })
}

// publishTime returns the last element of the list of a message with forwardTimed.
func publishTime(list []byte) int64 { return int64(binary.BigEndian.Uint64(list[len(list)-8:])) }

// withClock puts a report before the pieces of a write, unless it is before *next, which it then advances.
func (f *forwarder) withClock(pieces net.Buffers, next *int64) net.Buffers {
	now := f.b.uptime()
	if now < *next || !f.b.node.Enabled(peer.FeatureForwardTimes) {
		return pieces
	}
	*next = now + leastWait
	return slices.Insert(pieces, 0, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, clockSize), uint64(now)))
}

// senderClock translates a sender's uptime to this node's. All times are in milliseconds.
type senderClock struct {
	now    int64 // this node's uptime at the current read
	known  bool
	offset int64 // this node's uptime minus the sender's
	at     int64 // when offset was set
}

// report takes the sender's uptime. stalled means that this node may have been frozen or cut off, with the report
// waiting in the socket, so that an earlier one is more exact.
func (c *senderClock) report(uptime int64, stalled bool) {
	offset := c.now - uptime
	if c.known && stalled {
		offset = min(offset, c.offset+1+(c.now-c.at)/driftDivisor)
	}
	c.known, c.offset, c.at = true, offset, c.now
}

// waited returns batchMessage.waited for a publishTime.
func (c *senderClock) waited(published int64) uint32 {
	if !c.known {
		return 0
	}
	return waitedFor(c.now - c.offset - published)
}
