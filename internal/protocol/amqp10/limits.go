package amqp10

import (
	"cmp"
	"sync/atomic"

	"amqpd/internal/plumbing/budget"
	"amqpd/internal/protocol/amqp10/frame"
)

const (
	// The default limits on sessions and links are RabbitMQ's. The caches and pools of JMS frameworks need more.
	defaultSessions, jmsSessions = 64, 2047
	defaultLinks, jmsLinks       = 256, 1 << 16

	// linkMemory is about the bytes of a link, apart from its consumer and from what the client has chosen.
	linkMemory = 1000
	// maxState limits the delivery state of a transfer, in bytes.
	maxState = 256
	// maxUnanswered limits the links of a connection that the broker has detached, and the client has not.
	maxUnanswered = 4096
	// maxPartialRequests limits conn.partialRequests. No alarm holds back a request, because a delete or a commit may be what
	// ends the alarm, so only this limit bounds their memory. The largest valid request has a table of arguments.
	maxPartialRequests = 1 << 20

	// keptBudget is the bytes of waiting deliveries in the process beyond which a connection may keep only keptAnyway.
	keptBudget, keptShare = 512 << 20, 8
	keptAnyway            = 256 << 10
)

var errKept = frame.Errorf(frame.LimitExceeded, "the node is short of memory for deliveries that wait for a session's window")

var errRequestsTooLarge = frame.Errorf(frame.MessageTooLarge,
	"the connection's incomplete requests to %s and to the transaction coordinator exceed %d bytes", managementAddress, maxPartialRequests)

// keptByAll is the sum of conn.kept.
var keptByAll atomic.Int64

// maxima returns the limits on the connection's sessions, and on the links of each.
func (c *conn) maxima() (sessions uint16, links uint32) {
	sessions, links = defaultSessions, defaultLinks
	if c.jms {
		sessions, links = jmsSessions, jmsLinks
	}
	return cmp.Or(c.options.MaxSessions, sessions), cmp.Or(c.options.MaxLinks, links)
}

// reserve counts bytes that the link keeps until it is released.
func (l *link) reserve(bytes int) error {
	err := l.s.c.links.Reserve(bytes)
	if err == nil {
		l.reserved += bytes
	}
	return err
}

// countKept adds to the bytes of waiting deliveries. REQUIRES mu.
func (c *conn) countKept(bytes int) {
	if bytes != 0 {
		c.kept += bytes
		keptByAll.Add(int64(bytes))
	}
}

// mayTake reports whether a delivery of size bytes fits into the session's window, or else may wait for it. One that has
// left its queue for good would be lost, so it has twice the budget. REQUIRES conn.mu.
func (l *outLink) mayTake(size uint64) bool {
	s := l.s
	if len(s.waiting) == 0 && size <= uint64(s.window)*uint64(s.c.sendFrameMax-frame.TransferOverhead) {
		return true
	}
	most := int64(budget.Fit(keptBudget, keptShare))
	if l.noAck && !l.copies {
		most *= 2
	}
	return s.c.kept+int(size) <= keptAnyway || keptByAll.Load() < most
}
