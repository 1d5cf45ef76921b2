package amqp10

import (
	"cmp"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/internal/protocol/refusal"
)

// maxName limits the names of links and their addresses, in bytes.
const maxName = 2048

// link is what links of both directions have. It stays in session.links until the client has detached it too.
type link struct {
	s          *session
	handle     uint32
	name       string
	address    string
	senderMode uint8
	in         *inLink // one of these is set
	out        *outLink
	temporary  string // a queue that goes with the link
	stop       func() // ends what it has begun outside the channel; may be nil
	reserved   int    // bytes
	jms        bool   // see jms.go
	unanswered bool   // it only stands for a link that the broker has detached

	detached bool // written under conn.mu

	count, credit uint32 // guarded by conn.mu; count is the delivery-count
}

// link returns the link with a handle, or ends the session.
func (s *session) link(handle uint32) (*link, error) {
	if l := s.links[handle]; l != nil {
		return l, nil
	}
	return nil, s.fail(frame.Errorf(frame.UnattachedHandle, "no link has the handle %d", handle))
}

func (s *session) attach(f *frame.Frame) error {
	var a frame.Attach
	switch err := a.Read(&f.Fields); {
	case err != nil:
		return err
	case s.c.unanswered >= maxUnanswered:
		return frame.Errorf(frame.LimitExceeded, "the client has not answered the detach of %d links", maxUnanswered)
	case a.Handle > s.handleMax && !s.c.jms:
		return frame.Errorf(frame.FramingError, "handle %d exceeds the limit of %d links in a session", a.Handle, s.handleMax+1)
	case s.links[a.Handle] != nil:
		return s.fail(frame.Errorf(frame.HandleInUse, "another link has the handle %d", a.Handle))
	case len(a.Name) > maxName && !s.c.jms || a.SenderMode > frame.SendMixed:
		return s.fail(frame.Errorf(frame.InvalidField, "a link has a name of over %d bytes, or an unknown settle mode", maxName))
	}
	l := &link{s: s, handle: a.Handle, name: a.Name, senderMode: a.SenderMode, jms: s.c.jms}
	reply := &frame.Attach{
		Name: a.Name, Handle: a.Handle, Receiver: !a.Receiver, SenderMode: a.SenderMode, ReceiverMode: a.ReceiverMode,
		Source: a.Source, Target: a.Target,
	}
	err := s.check(l.open(&a, reply))
	if isFatal(err) {
		l.release()
		return err
	}
	s.c.mu.Lock()
	s.links[l.handle] = l
	s.publishes = s.publishes || err == nil && l.in != nil && l.in.role == publisher
	beginsToTransact := !s.transacts && err == nil && l.in != nil && l.in.role == coordinator
	s.transacts = s.transacts || beginsToTransact
	s.c.mu.Unlock()
	if beginsToTransact && s.c.blocked() {
		s.emit(s.appendAdmission)
	}
	if err == nil {
		s.send(reply)
		if l.in != nil {
			s.c.coalescing.off = s.c.coalescing.off || l.in.role != manager
			s.emit(l.in.renewCredit)
		}
		return nil
	}
	if causeOf(err) == amqp.CauseLimit {
		err = restate(frame.LimitExceeded, err)
	}
	if !l.endsSession(errorOf(err)) {
		reply.Source, reply.Target = nil, nil // some clients see a refusal only if both are null
		s.send(reply)
	}
	return l.fail(err)
}

// open sets up the broker's end of a link, and completes the reply.
func (l *link) open(a, reply *frame.Attach) error {
	own := &reply.Target
	if a.Receiver {
		own, l.out = &reply.Source, &outLink{link: l}
	} else {
		l.in, l.count = &inLink{link: l}, a.DeliveryCount
	}
	t, err := frame.ParseTerminus(*own)
	l.jms = l.jms || namesDestination(&t)
	switch {
	case err != nil:
		return err
	case a.Resumes:
		return frame.Errorf(frame.NotImplemented, "links cannot be resumed")
	case max(len(t.Address), len(a.Name)) > maxName:
		return frame.Errorf(frame.InvalidField, "an address or the name of a link has over %d bytes", maxName)
	case a.Handle > l.s.handleMax: // Qpid JMS ignores the announced limit
		return frame.Errorf(frame.LimitExceeded, "a session can have %d links", l.s.handleMax+1)
	}
	if err := l.reserve(linkMemory + len(a.Name) + 2*len(*own)); err != nil {
		return err
	}
	if a.Receiver {
		reply.Offered = amqp10.Symbols{sharedSubs}
		err = l.out.open(a, &t)
	} else {
		reply.Offered, reply.MaxMessageSize = amqp10.Symbols{delayed}, uint64(l.s.c.settings.MaxMessageSize)
		err = l.in.open(&t)
	}
	if t.Address == managementAddress {
		reply.Properties = a.Properties // with "paired"
	}
	l.address, *own = t.Address, t.Encode()
	return err
}

// declareTemporary creates a queue for a dynamic terminus.
func (l *link) declareTemporary(t *frame.Terminus) error {
	name, err := l.s.ch.DeclareTemporary(delayArguments())
	if err == nil {
		l.temporary, t.Address = name, queueAddress(name)
	}
	return l.s.check(err)
}

func (l *link) deleteTemporary() {
	if name := l.temporary; name != "" {
		l.temporary = ""
		_ = l.s.do(&amqp.QueueDelete{Queue: name}) // otherwise it goes with the connection
	}
}

func (s *session) detach(f *frame.Frame) error {
	var d frame.Detach
	if err := d.Read(&f.Fields); err != nil {
		return err
	}
	l, err := s.link(d.Handle)
	if err != nil {
		return err
	}
	if !l.detached {
		err = l.close()
		if err == nil && d.Closed && d.Error == nil && l.out != nil && l.out.durable {
			err = s.unsubscribe(l.out.queue)
		}
		if !isFatal(err) {
			s.c.count(errorOf(err))
		}
		s.send(&frame.Detach{Handle: l.handle, Closed: d.Closed, Error: errorOf(err)})
	}
	l.unlist()
	if isFatal(err) {
		return err
	}
	return nil
}

// unlist frees the link's handle.
func (l *link) unlist() {
	c := l.s.c
	if l.unanswered {
		c.unanswered--
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(l.s.links, l.handle)
}

// awaitDetach replaces a link that the broker has detached by one that keeps nothing but its handle.
func (l *link) awaitDetach() {
	c, rest := l.s.c, &link{s: l.s, handle: l.handle, detached: true, unanswered: true}
	if l.in != nil {
		rest.in = &inLink{link: rest}
	}
	c.unanswered++
	c.mu.Lock()
	defer c.mu.Unlock()
	l.s.links[l.handle] = rest
}

// endsSession reports whether an error of the link ends its session, as a missing permission does in RabbitMQ. Qpid JMS
// would go on waiting for the link.
func (l *link) endsSession(e *frame.Error) bool {
	if l.jms {
		return false
	}
	reason := refusalOf(e).Reason
	if reason == refusal.Unavailable && l.out != nil && l.out.replicated {
		return true // RabbitMQ's Java client then repeats its recovery, whereas it gives a refused link up
	}
	return reason.Traits().Ends == refusal.Session || reason == refusal.Expired
}

// fail detaches the link with an error, or ends its session.
func (l *link) fail(err error) error {
	if isFatal(err) {
		return err
	}
	e := errorOf(err)
	if l.endsSession(e) {
		return l.s.fail(e)
	}
	l.s.c.broker.Log().Warn("detaching link", "link", amqp.Cut(l.name, amqp.MaxShortString), "reason", e.Error())
	if err := l.close(); err != nil {
		return err
	}
	l.s.c.count(e)
	l.s.send(&frame.Detach{Handle: l.handle, Closed: true, Error: e})
	l.awaitDetach()
	return nil
}

// failLater is fail for any goroutine.
func (l *link) failLater(e *frame.Error) {
	later := l.s.c.later
	if e.Condition == frame.Deleted { // nothing more is delivered, so the link can stay for a while
		later = l.s.later
	}
	later(func() error {
		l.s.c.scheduler.Join(l.s.channel + 1)
		if l.detached {
			return nil
		}
		return l.fail(e)
	})
}

// close ends the link in the broker.
func (l *link) close() (err error) {
	l.release()
	if l.out != nil {
		err = l.out.cancel()
	} else {
		err = l.in.rollBackAll()
	}
	l.deleteTemporary()
	if err != nil && !isFatal(err) {
		return l.s.fail(err) // so that no consumer is left without a link
	}
	return cmp.Or(err, l.s.check(nil))
}

// release frees what the link holds outside its channel. It may be called twice.
func (l *link) release() {
	l.s.c.links.Unreserve(l.reserved)
	l.reserved = 0
	if stop := l.stop; stop != nil {
		l.stop = nil
		stop()
	}
	if l.in != nil && l.in.partial != nil {
		l.s.failTransaction(l.in.current.state, errDetached)
		l.in.dropPartial()
	}
	l.s.c.mu.Lock()
	defer l.s.c.mu.Unlock()
	l.detached = true
	if l.out != nil {
		l.out.dropReplies()
	}
}

// flowState returns the flow of the link and its session. REQUIRES conn.mu.
func (l *link) flowState() frame.Flow {
	w := l.s.flowState()
	w.Handle, w.DeliveryCount, w.Credit = frame.Some(l.handle), frame.Some(l.count), frame.Some(l.credit)
	return w
}
