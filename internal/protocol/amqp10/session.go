package amqp10

import (
	"math"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// incomingWindow is the number of transfer frames that a client may have in flight in one session.
const incomingWindow = 8192

// session is one session. It stays in conn.sessions until the client has ended it too.
type session struct {
	c          *conn
	channel    uint16
	ch         protocol.LinkChannel
	handleMax  uint32
	numbers    uint64         // for consumer tags
	openTxs    int            // transactions that it has declared
	timedOut   []*outLink     // see notice.go
	awaitsRoom bool           // its task is in awaitUnparked
	afterRoom  []func() error // what later has put off meanwhile
	dueInputs  []inputs       // what settleInputs has put off meanwhile
	inputsEnd  int64          // deliveries with lower IDs may be the inputs of a parked message

	// The reader writes these under conn.mu.
	ended     bool
	links     map[uint32]*link
	consumers map[string]*outLink // by consumer tag
	publishes bool                // it has had a link to an exchange or a queue
	transacts bool                // it has had a link to the coordinator

	// conn.mu guards the rest.
	counts counts

	nextIncoming uint32 // number of the client's next transfer frame
	announcedAt  uint32 // nextIncoming in the last flow
	published    published

	nextOutgoing         uint32
	window               uint32 // frames that the client can take
	remoteOutgoingWindow uint32
	waiting              []delivery // for the window
	paused               bool       // the channel
	unsettled            unsettled
}

func (c *conn) begin(f *frame.Frame) error {
	var theirs frame.Begin
	switch err := theirs.Read(&f.Fields); {
	case err != nil:
		return err
	case f.Channel > c.channelMax:
		return frame.Errorf(frame.FramingError, "channel %d exceeds the limit of %d sessions", f.Channel, c.channelMax+1)
	case theirs.RemoteChannel.Set || int(f.Channel) < len(c.sessions) && c.sessions[f.Channel] != nil:
		return frame.Errorf(frame.IllegalState, "unexpected begin on channel %d", f.Channel)
	}
	ch, err := c.broker.Channel(f.Channel + 1)
	if err != nil {
		return err
	}
	_, links := c.maxima()
	s := &session{
		c: c, channel: f.Channel, ch: ch.(protocol.LinkChannel), handleMax: min(theirs.HandleMax, links-1),
		links: map[uint32]*link{}, consumers: map[string]*outLink{},
		nextIncoming: theirs.NextOutgoingID, announcedAt: theirs.NextOutgoingID,
		window: theirs.IncomingWindow, remoteOutgoingWindow: theirs.OutgoingWindow,
	}
	c.setSession(f.Channel, s)
	s.send(&frame.Begin{
		RemoteChannel: frame.Some(uint32(f.Channel)), IncomingWindow: incomingWindow, OutgoingWindow: math.MaxInt32, HandleMax: s.handleMax,
	})
	return s.do(&amqp.ConfirmSelect{NoWait: true})
}

func (c *conn) setSession(channel uint16, s *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.sessions) <= int(channel) {
		c.sessions = append(c.sessions, nil)
	}
	c.sessions[channel] = s
}

func (s *session) dispatch(f *frame.Frame) error {
	switch {
	case f.Kind == frame.KindEnd:
		releasePrefetched(f, s)
		s.end(nil)
		s.ch.Free()
		s.c.setSession(s.channel, nil)
		return nil
	case s.ended:
		return nil
	case f.Kind == frame.KindTransfer:
		return s.transfer(f)
	case f.Kind == frame.KindDisposition:
		return s.disposition(f)
	case f.Kind == frame.KindFlow:
		return s.flow(f)
	case f.Kind == frame.KindAttach:
		return s.attach(f)
	case f.Kind == frame.KindDetach:
		return s.detach(f)
	}
	return frame.Errorf(frame.IllegalState, "unexpected frame %#x in a session", byte(f.Kind))
}

// check returns the result of a call to the broker, or errEnded if the session has ended meanwhile.
func (s *session) check(err error) error {
	if s.ended && !isFatal(err) {
		return errEnded
	}
	return err
}

// do runs methods on the session's channel, until one fails.
func (s *session) do(methods ...amqp.Method) error {
	err := s.check(nil)
	for i := 0; i < len(methods) && err == nil; i++ {
		err = s.check(s.ch.Do(methods[i]))
	}
	return err
}

// ask runs a method on a queue, and returns its reply.
func (s *session) ask(m amqp.Method) (counts, error) {
	err := s.do(m)
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.counts, err
}

// fail ends the session with an error, and returns errEnded.
func (s *session) fail(err error) error {
	s.c.broker.Log().Error("ending session", "channel", s.channel, "reason", err.Error())
	s.end(errorOf(err))
	return errEnded
}

// end closes the channel, which requeues its deliveries, and tells the client. It may be called twice.
func (s *session) end(e *frame.Error) {
	if s.awaitsRoom { // that task must not go on in a session that has half ended
		s.c.scheduler.Join(s.channel + 1)
	}
	_ = s.c.settleGathered()
	for _, l := range s.links {
		l.deleteTemporary()
	}
	if s.ended {
		return
	}
	s.ch.Close()
	s.release()
	s.c.mu.Lock()
	s.waiting, s.unsettled, s.published = nil, unsettled{}, published{} // the client need not answer the end
	clear(s.consumers)
	s.c.mu.Unlock()
	s.c.count(e)
	s.c.send(s.channel, frame.KindEnd, e.Encode())
}

// release frees what the session holds outside its channel.
func (s *session) release() {
	s.c.mu.Lock()
	s.ended = true
	for i := range s.waiting { // Unsent still needs their tags
		s.c.countKept(-s.waiting[i].kept)
		s.waiting[i].kept = 0
	}
	s.c.mu.Unlock()
	for _, l := range s.links {
		l.release()
		l.unlist()
	}
	s.endTransactions()
}

func (s *session) flow(f *frame.Frame) error {
	var w frame.Flow
	if err := w.Read(&f.Fields); err != nil {
		return err
	}
	s.setWindow(&w)
	if !w.Handle.Set {
		if w.Echo {
			s.emit(s.appendFlow)
		}
		return nil
	}
	l, err := s.link(w.Handle.N)
	switch {
	case err != nil || l.detached:
	case l.out != nil:
		return l.out.flow(&w)
	case w.Echo:
		s.emit(l.in.appendFlow)
	}
	return err
}

// flowState returns a flow that renews the client's window. REQUIRES conn.mu.
func (s *session) flowState() frame.Flow {
	s.announcedAt = s.nextIncoming
	return frame.Flow{
		NextIncomingID: frame.Some(s.nextIncoming), IncomingWindow: s.incomingWindow(),
		NextOutgoingID: s.nextOutgoing, OutgoingWindow: math.MaxInt32,
	}
}

// incomingWindow stays open during an alarm for a session that commits or only manages, which may be what ends it. REQUIRES conn.mu.
func (s *session) incomingWindow() uint32 {
	if s.c.blocked() && s.publishes && !s.transacts {
		return 0
	}
	return incomingWindow - min(s.nextIncoming-s.announcedAt, incomingWindow)
}

func (s *session) appendFlow(b []byte) []byte {
	w := s.flowState()
	return w.Append(b, s.channel)
}
