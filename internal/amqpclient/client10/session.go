package client10

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"amqpd/internal/protocol/amqp10/frame"
)

// maxMessage is the size in bytes of the largest message that is received.
const maxMessage = 1 << 30

// Session is a connection's only session. Handle, Link.Send and Link.AppendGrant may each have a goroutine of their own.
type Session struct {
	Peer frame.Open

	// Write writes whole frames.
	Write func(frames []byte) error
	// Wait returns when Handle may have been called since it last returned.
	Wait func() error
	// Delivered gets each message, which is valid only during the call.
	Delivered func(l *Link, id uint32, message []byte) error
	// Answered gets the outcome of the sent messages from first to last, which count from 1. cause may be nil.
	Answered func(first, last uint64, outcome frame.Kind, cause *frame.Error)

	out []byte // transfers that are not written yet; the sender owns it

	mu                         sync.Mutex // guards the rest
	links                      []*Link
	byRemoteHandle             map[uint32]*Link
	nextIncoming, nextOutgoing uint32
	window                     uint32 // frames that the broker still takes
	sent                       uint64 // messages; its low bits are the next delivery ID
}

// Handle takes a frame from the broker. An error ends the session, and is a *frame.Error if the broker gave a reason.
func (s *Session) Handle(f *frame.Frame) error {
	switch f.Kind {
	case frame.None:
		return nil
	case frame.KindTransfer:
		return s.transfer(f)
	case frame.KindDisposition:
		return s.disposition(&f.Fields)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch f.Kind {
	case frame.KindFlow:
		return s.flow(&f.Fields)
	case frame.KindAttach:
		return s.attached(&f.Fields)
	case frame.KindDetach:
		return s.detached(&f.Fields)
	}
	return unexpected(f)
}

func (s *Session) flow(f *frame.Fields) error {
	var w frame.Flow
	if err := w.Read(f); err != nil {
		return err
	}
	s.window = frame.Remaining(w.IncomingWindow, w.NextIncomingID.N, s.nextOutgoing)
	if l := s.byRemoteHandle[w.Handle.N]; l != nil && w.Handle.Set {
		l.echoed = true
		if !l.receiver && w.Credit.Set {
			l.credit = frame.Remaining(w.Credit.N, w.DeliveryCount.N, l.count)
		}
	}
	return nil
}

func (s *Session) attached(f *frame.Fields) error {
	var a frame.Attach
	if err := a.Read(f); err != nil {
		return err
	}
	if len(s.links) == 0 || s.links[len(s.links)-1].name != a.Name {
		return errors.New("the broker attached a link of its own")
	}
	l := s.links[len(s.links)-1]
	s.byRemoteHandle[a.Handle] = l
	l.attached = a.Target != nil // a refusal lacks the broker's terminus, and its detach has the reason
	if l.receiver {
		l.attached, l.count = a.Source != nil, a.DeliveryCount
		source, _ := frame.ParseTerminus(a.Source) // a malformed one confirms no filter
		l.Filter = slices.Clone(source.Filter)
	}
	return nil
}

func (s *Session) detached(f *frame.Fields) error {
	var d frame.Detach
	if err := d.Read(f); err != nil {
		return err
	}
	l := s.byRemoteHandle[d.Handle]
	switch {
	case d.Error != nil:
		return d.Error
	case l == nil || !l.closing:
		return errors.New("the broker detached the link without a reason")
	}
	l.attached = false
	return nil
}

func (s *Session) transfer(f *frame.Frame) error {
	var t frame.Transfer
	if err := t.Read(&f.Fields); err != nil {
		return err
	}
	s.mu.Lock()
	l := s.byRemoteHandle[t.Handle]
	s.nextIncoming++
	if l != nil && !t.More {
		l.count++
		l.received++
	}
	s.mu.Unlock()
	switch {
	case l == nil || !l.receiver:
		return unexpected(f)
	case t.Aborted: // the next connection gets it again
		return errors.New("the broker aborted a delivery")
	case t.Format != 0:
		return fmt.Errorf("the broker sent a message in the unknown format %#x", t.Format)
	case len(l.partial)+len(f.Payload) > maxMessage:
		return fmt.Errorf("the broker sent a message of over %d bytes", maxMessage)
	case t.ID.Set:
		l.id = t.ID.N
	}
	message := f.Payload
	if t.More || l.partial != nil {
		l.partial = append(l.partial, message...)
		if t.More {
			return nil
		}
		message, l.partial = l.partial, nil
	}
	return s.Delivered(l, l.id, message)
}

func (s *Session) disposition(f *frame.Fields) error {
	var d frame.Disposition
	if err := d.Read(f); err != nil || !d.Receiver {
		return err
	}
	var state frame.Fields
	state.Reset(d.State)
	if !d.Settled && (state.Kind == frame.None || state.Kind == frame.KindReceived) {
		return nil
	}
	s.mu.Lock()
	sent := int64(s.sent)
	s.mu.Unlock()
	number := func(id uint32) int64 { return sent + 1 + int64(int32(id-uint32(sent))) } // IDs wrap
	if first, last := max(number(d.First), 1), min(number(d.Last), sent); first <= last {
		s.Answered(uint64(first), uint64(last), state.Kind, state.Cause())
	}
	if d.Settled {
		return nil
	}
	d.Receiver, d.Settled = false, true
	return s.Write(d.Append(nil, 0))
}

// await waits until done, which runs under mu, returns true.
func (s *Session) await(done func() bool) error {
	for {
		s.mu.Lock()
		ok := done()
		s.mu.Unlock()
		if ok {
			return nil
		}
		if err := s.Wait(); err != nil {
			return err
		}
	}
}

// request writes frames, and then calls await.
func (s *Session) request(frames []byte, done func() bool) error {
	if err := s.Write(frames); err != nil {
		return err
	}
	return s.await(done)
}

// Flush writes what Link.Send has buffered.
func (s *Session) Flush() error {
	frames := s.out
	if len(frames) == 0 {
		return nil
	}
	s.out = frames[:0]
	return s.Write(frames)
}

// AppendAccepted appends the frame that accepts the deliveries from first to last.
func AppendAccepted(b []byte, first, last uint32) []byte {
	return (&frame.Disposition{Receiver: true, First: first, Last: last, Settled: true, State: frame.Accepted}).Append(b, 0)
}
