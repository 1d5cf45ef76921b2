package broker

import (
	"encoding/binary"
	"net"
	"slices"
	"time"

	"amqpd/internal/broker/peers/forwardwire"
)

// uptime returns the milliseconds since the start, by the monotonic clock.
func (b *Broker) uptime() int64 { return time.Since(b.started).Milliseconds() }

// mayExpire reports whether m has a TTL in one of the queues.
func mayExpire(m *batchMessage, links []remoteLink) bool {
	return m.ttl > 0 || slices.ContainsFunc(links, func(l remoteLink) bool { return l.q.hasTTL.Load() })
}

// withClock puts a report before the pieces of a write, unless it is before *next, which it then advances.
func (f *forwarder) withClock(pieces net.Buffers, next *int64) net.Buffers {
	now := f.b.uptime()
	if now < *next {
		return pieces
	}
	*next = now + forwardwire.LeastWait
	return slices.Insert(pieces, 0, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, forwardwire.ClockSize), uint64(now)))
}
