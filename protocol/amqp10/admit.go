package amqp10

import (
	"slices"
	"time"

	"amqpd/internal/amqp10/frame"
	"amqpd/protocol"
)

// An alarm or a full quota closes the windows of the sessions that publish, and the reader goes on. What was in flight is
// published during an alarm. Over a quota it is parked, or each new connection could add to the excess.

const (
	// inFlightMax is how many bytes a connection may send into closed windows before it is no longer read from.
	inFlightMax = 8 << 20
	// quotaPoll is the time between two attempts to publish parked messages.
	quotaPoll = 100 * time.Millisecond
)

// parked is a message that waits for a quota.
type parked struct {
	link    *inLink
	current incoming
	payload []byte
}

// admit waits until the broker takes publishes, or sets overQuota.
func (s *session) admit(size int) error {
	c := s.c
	if c.alarmed || c.overQuota {
		c.inFlight += size + deliveryOverhead
	}
	switch {
	case c.inFlight > inFlightMax:
		return s.check(c.unpark(c.broker.Admit))
	case c.admitted || c.overQuota:
		return nil
	}
	c.admitted = true
	err := c.links.AdmitInFlight()
	if err == protocol.ErrOverQuota {
		c.setBlocked(&c.overQuota, true)
		c.pollQuota()
		err = nil
	}
	return s.check(err)
}

// setBlocked sets alarmed or overQuota, and tells the client.
func (c *conn) setBlocked(cause *bool, on bool) {
	if *cause == on {
		return
	}
	c.mu.Lock()
	*cause, c.inFlight = on, c.parkedBytes
	c.mu.Unlock()
	for _, s := range c.sessions {
		if s != nil && s.publishes {
			s.emit(s.appendFlow)
		}
	}
}

func (c *conn) followAlarms() error {
	c.setBlocked(&c.alarmed, c.links.Alarmed())
	return nil
}

func (c *conn) pollQuota() {
	retry := func() error {
		if !c.overQuota {
			return nil
		}
		err := c.unpark(c.links.AdmitInFlight)
		if err != protocol.ErrOverQuota {
			return err
		}
		c.pollQuota()
		return nil
	}
	if c.poll == nil {
		c.poll = time.AfterFunc(quotaPoll, func() { c.later(retry) })
	} else {
		c.poll.Reset(quotaPoll)
	}
}

func (c *conn) park(l *inLink, payload []byte) {
	c.parked, c.parkedBytes = append(c.parked, parked{l, l.current, slices.Clone(payload)}), c.parkedBytes+len(payload)
}

// unpark publishes the parked messages for as long as admit succeeds, and then opens the windows.
func (c *conn) unpark(admit func() error) error {
	for {
		if err := admit(); err != nil || c.state != running {
			return err
		}
		if len(c.parked) == 0 {
			c.parked = nil
			c.setBlocked(&c.overQuota, false)
			return nil
		}
		m := c.parked[0]
		c.parked[0], c.parked, c.parkedBytes = parked{}, c.parked[1:], c.parkedBytes-len(m.payload)
		if err := m.process(); err != nil && err != errEnded {
			return err
		}
	}
}

// process handles a parked message, while its link may be in the middle of another.
func (m *parked) process() error {
	l := m.link
	if l.detached {
		l.s.failTransaction(m.current.state, errDetached)
		return nil
	}
	arriving, incomplete := l.current, l.partial != nil
	l.current = m.current
	err := l.process(m.payload)
	l.current = arriving
	if incomplete && l.detached {
		l.s.failTransaction(arriving.state, errDetached)
	}
	return err
}

// unparkBefore makes a frame that ends links wait for the pre-settled messages that are parked. The client sends the
// others again.
func (c *conn) unparkBefore(k frame.Kind) error {
	ends := k == frame.KindDetach || k == frame.KindEnd || k == frame.KindClose
	if ends && c.state == running && slices.ContainsFunc(c.parked, func(m parked) bool { return m.current.settled }) {
		return c.unpark(c.broker.Admit)
	}
	return nil
}
