package amqp10

import (
	"maps"
	"slices"
	"time"

	"amqpd/internal/protocol"
)

// An alarm or a full quota closes the windows of the sessions that publish, and the reader goes on. What was in flight is
// published during an alarm. Over a quota or on a full disk it is parked, or each new connection could add to the excess.
//
// A commit is a transfer too, and may be what ends the alarm. So a session with transactions keeps its window, and its
// publishers lose their credit instead.

const (
	// inFlightMax is how many bytes a connection may send into closed windows before it is no longer read from.
	inFlightMax = 8 << 20
	// quotaPoll is the time between two attempts to publish parked messages.
	quotaPoll = 100 * time.Millisecond
	// announcedMax is the size in bytes up to which a message is parsed for the quota, which looks for decisions.
	announcedMax = 4 << 10
)

// parked is a message that waits for a quota.
type parked struct {
	link    *inLink
	current incoming
	payload []byte
	inputs  []inputs // see inputs.go
}

// announce describes a message to the size quota, if there is one. On a link that leaves the target open, it assumes
// that of the previous message.
func (l *inLink) announce(payload []byte, whole bool) {
	quota := protocol.SizeQuotaOf(l.s.c.broker)
	if quota == nil {
		return
	}
	next := protocol.Upcoming{Exchange: l.publish.Exchange, RoutingKey: l.publish.RoutingKey, BodySize: len(payload)}
	if whole && len(payload) <= announcedMax && l.address != "" && !l.target.bySubject {
		var s scratch
		if s.message.Parse(payload) == nil {
			next.Header, _, _ = s.decoder.AppendStored(nil, &s.message, l.s.c.options.UnwrapValues) // route reports an error
		}
	}
	quota.Expect(next)
}

// admit waits until the broker takes publishes, or sets overQuota.
func (s *session) admit(size int) error {
	c := s.c
	if c.blocked() {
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
		c.unparked = make(chan struct{})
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
			s.emit(s.appendAdmission)
		}
	}
}

// blocked reports whether publishers are held back. REQUIRES mu, except in the reader.
func (c *conn) blocked() bool { return c.alarmed || c.overQuota }

// withheld reports whether the link gets no credit for now. REQUIRES conn.mu.
func (l *inLink) withheld() bool { return l.role == publisher && l.s.transacts && l.s.c.blocked() }

// appendAdmission appends the flows that stop or resume the session's publishers.
func (s *session) appendAdmission(b []byte) []byte {
	if s.transacts {
		for _, handle := range slices.Sorted(maps.Keys(s.links)) {
			if l := s.links[handle].in; l != nil && l.role == publisher && !l.detached {
				b = l.renewCredit(b)
			}
		}
	}
	return s.appendFlow(b)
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
	m := parked{link: l, current: l.current, payload: slices.Clone(payload)}
	c.parked, c.parkedBytes = append(c.parked, m), c.parkedBytes+len(payload)
	if m.unanswered() {
		c.markInputs()
	}
}

// unpark publishes the parked messages for as long as admit succeeds, and then opens the windows.
func (c *conn) unpark(admit func() error) error {
	for {
		if len(c.parked) > 0 {
			c.parked[0].link.announce(c.parked[0].payload, true)
		}
		if err := admit(); err != nil || c.state != running {
			return err
		}
		if len(c.parked) == 0 {
			if c.unparked != nil {
				close(c.unparked)
			}
			c.parked, c.unparked = nil, nil
			c.setBlocked(&c.overQuota, false)
			return nil
		}
		m := c.parked[0]
		c.parked[0], c.parked, c.parkedBytes = parked{}, c.parked[1:], c.parkedBytes-len(m.payload)
		if err := m.process(); err != nil && err != errEnded {
			return err
		}
		if err := m.settleInputs(); err != nil {
			return err
		}
	}
}

// process handles a parked message, while its link may be in the middle of another.
func (m *parked) process() error {
	l := m.link
	if !l.s.awaitsRoom {
		l.s.c.scheduler.Join(l.s.channel + 1) // its session may be in the middle of its end
	}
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

// awaitUnparked suspends the session's task, which has done nothing yet, until no message is parked. Other sessions go on, and
// may make the room. It returns false if the session or the connection cannot wait for that.
func (s *session) awaitUnparked() bool {
	c := s.c
	if c.unparked == nil {
		return true
	}
	s.awaitsRoom = true
	unparked := c.links.AwaitRoom("no room for its messages", c.unparked)
	for _, work := range s.afterRoom {
		s.later(work)
	}
	s.awaitsRoom, s.afterRoom = false, nil
	for _, in := range s.dueInputs {
		_ = in.settle() // the reader notices a closed connection itself
	}
	s.dueInputs = nil
	return unparked
}

// awaitPresettled makes a detach or an end wait for the pre-settled messages of its session that are parked. The client
// sends the others again.
func (c *conn) awaitPresettled(channel uint16) {
	i := slices.IndexFunc(c.parked, func(m parked) bool { return m.current.settled && m.link.s.channel == channel })
	if i >= 0 {
		c.parked[i].link.s.awaitUnparked()
	}
}

// unparkBeforeClose is awaitPresettled for a close, after which there is nothing to read.
func (c *conn) unparkBeforeClose() error {
	if c.state == running && slices.ContainsFunc(c.parked, func(m parked) bool { return m.current.settled }) {
		return c.handle(c.unpark(c.broker.Admit))
	}
	return nil
}
