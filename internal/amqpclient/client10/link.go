package client10

import (
	"cmp"
	"crypto/rand"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
)

// Link is a link in either direction.
type Link struct {
	Handle uint32 // the links of a session count from 0
	// Filter has the filters that the broker has put in force, once Attach has succeeded.
	Filter amqp10.Encoded

	s                 *Session
	name              string
	receiver, settled bool

	// Session.Handle owns these, which are of the delivery that is arriving.
	id      uint32
	partial []byte

	// Session.mu guards the rest.
	attached, closing, echoed bool
	count, credit             uint32
	received, granted         uint64 // messages since the attach
}

// Attach attaches a link that receives from a source or sends to a target. With settled, its messages get no outcome.
// An empty name means a random one. Calls must not overlap.
func (s *Session) Attach(name string, t frame.Terminus, settled bool) (*Link, error) {
	s.mu.Lock()
	l := &Link{s: s, name: cmp.Or(name, rand.Text()), Handle: uint32(len(s.links)), receiver: t.Kind == frame.KindSource, settled: settled}
	s.links = append(s.links, l)
	s.mu.Unlock()
	a := frame.Attach{Name: l.name, Handle: l.Handle, Receiver: l.receiver, Source: frame.Encode(frame.KindSource), Target: t.Encode()}
	if l.receiver {
		a.Source, a.Target = a.Target, frame.Encode(frame.KindTarget)
	}
	if settled {
		a.SenderMode = frame.SendSettled
	}
	return l, s.request(a.Append(nil, 0), func() bool { return l.attached })
}

// Close closes the link. When it returns nil, the broker has handled all earlier frames.
func (l *Link) Close() error {
	l.s.mu.Lock()
	again := l.closing
	l.closing = true
	l.s.mu.Unlock()
	if again {
		return nil
	}
	return l.s.request((&frame.Detach{Handle: l.Handle, Closed: true}).Append(nil, 0), func() bool { return !l.attached })
}

// AppendGrant appends the flow that lets the broker send total messages since the attach, and no more.
func (l *Link) AppendGrant(b []byte, total uint64) []byte {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if l.closing || total == l.granted {
		return b
	}
	l.granted = total
	return l.appendFlow(b, false)
}

// Echo asks for the state of a receiving link, which comes behind the deliveries that are on their way.
func (l *Link) Echo() error {
	l.s.mu.Lock()
	l.echoed = false
	flow := l.appendFlow(nil, true)
	l.s.mu.Unlock()
	return l.s.request(flow, func() bool { return l.echoed })
}

// appendFlow REQUIRES Session.mu.
func (l *Link) appendFlow(b []byte, echo bool) []byte {
	w := frame.Flow{
		NextIncomingID: frame.Some(l.s.nextIncoming), IncomingWindow: window, NextOutgoingID: l.s.nextOutgoing, OutgoingWindow: window,
		Handle: frame.Some(l.Handle), DeliveryCount: frame.Some(l.count), Credit: frame.Some(uint32(l.granted - min(l.received, l.granted))),
		Echo: echo,
	}
	return w.Append(b, 0)
}

// Send sends an encoded message, and waits as long as the link's credit or the session's window demand. The last
// frames stay buffered until Session.Flush.
func (l *Link) Send(message []byte) error {
	s, t := l.s, frame.Transfer{Handle: l.Handle, Settled: l.settled, More: true}
	most := int(min(s.Peer.FrameMax, FrameMax)) - frame.TransferOverhead
	for t.More {
		s.mu.Lock()
		ready := len(s.out) < FrameMax && l.reserve(&t)
		s.mu.Unlock()
		if !ready {
			if err := s.Flush(); err != nil {
				return err
			}
			if err := s.await(func() bool { return l.reserve(&t) }); err != nil {
				return err
			}
		}
		n := min(len(message), most)
		t.More = n < len(message)
		s.out, message = t.Append(s.out, 0, message[:n], nil), message[n:]
	}
	return nil
}

// reserve counts the next frame of t if the broker takes it, and gives a new message its ID. REQUIRES Session.mu.
func (l *Link) reserve(t *frame.Transfer) bool {
	s := l.s
	if s.window == 0 || !t.ID.Set && l.credit == 0 {
		return false
	}
	s.window--
	s.nextOutgoing++
	if !t.ID.Set {
		t.ID = frame.Some(uint32(s.sent))
		s.sent++
		l.credit--
		l.count++
	}
	return true
}
