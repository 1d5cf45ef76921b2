package frame

import (
	"math"

	"amqpd/internal/message/amqp10"
)

// Open opens a connection.
type Open struct {
	Container, Hostname string
	FrameMax            uint32 // bytes
	ChannelMax          uint16
	IdleTimeout         uint32 // ms; 0 means none
	Offered, Desired    amqp10.Symbols
	Properties          amqp10.Encoded
}

// Read reads the fields of a frame.
func (o *Open) Read(f *Fields) error {
	o.Container, o.Hostname, o.FrameMax = f.Text(), f.Text(), f.uintOr(math.MaxUint32)
	o.ChannelMax, o.IdleTimeout = uint16(f.uintOr(math.MaxUint16)), f.uintOr(0)
	f.skip(2) // locales
	o.Offered, o.Desired, o.Properties = f.Symbols(), f.Symbols(), f.encodedMap()
	return f.Err()
}

// Append appends the frame.
func (o *Open) Append(b []byte, channel uint16) []byte {
	return Append(b, channel, KindOpen, o.Container, orNull(o.Hostname), o.FrameMax, o.ChannelMax, orNull(o.IdleTimeout),
		nil, nil, o.Offered, o.Desired, o.Properties)
}

// Begin begins a session.
type Begin struct {
	RemoteChannel                                             Optional // set in an answer
	NextOutgoingID, IncomingWindow, OutgoingWindow, HandleMax uint32
}

// Read reads the fields of a frame.
func (s *Begin) Read(f *Fields) error {
	*s = Begin{f.optional(), f.Uint(), f.Uint(), f.Uint(), f.uintOr(math.MaxUint32)}
	return f.Err()
}

// Append appends the frame.
func (s *Begin) Append(b []byte, channel uint16) []byte {
	var remote any
	if s.RemoteChannel.Set {
		remote = uint16(s.RemoteChannel.N)
	}
	return Append(b, channel, KindBegin, remote, s.NextOutgoingID, s.IncomingWindow, s.OutgoingWindow, s.HandleMax)
}

// The settle modes of a sender.
const (
	SendUnsettled = iota
	SendSettled
	SendMixed
)

// Attach attaches a link.
type Attach struct {
	Name                     string
	Handle                   uint32
	Receiver                 bool // the role of the frame's sender
	SenderMode, ReceiverMode uint8
	Source, Target           amqp10.Encoded
	Resumes                  bool // it lists unsettled deliveries; only read
	DeliveryCount            uint32
	MaxMessageSize           uint64 // bytes; 0 means no limit
	Offered, Desired         amqp10.Symbols
	Properties               amqp10.Encoded
}

// Read reads the fields of a frame.
func (a *Attach) Read(f *Fields) error {
	a.Name, a.Handle, a.Receiver = f.Text(), f.Uint(), f.Bool()
	a.SenderMode, a.ReceiverMode = uint8(f.uintOr(SendMixed)), uint8(f.uintOr(0))
	a.Source, a.Target = f.Encoded(), f.Encoded()
	unsettled, _ := f.Value().Elements()
	a.Resumes, a.DeliveryCount = f.Bool() || unsettled.Left > 0, f.uintOr(0)
	a.MaxMessageSize, _ = f.Value().Unsigned()
	a.Offered, a.Desired, a.Properties = f.Symbols(), f.Symbols(), f.encodedMap()
	return f.Err()
}

// Append appends the frame.
func (a *Attach) Append(b []byte, channel uint16) []byte {
	count := amqp10.Encoded(Optional{a.DeliveryCount, !a.Receiver}.append(nil))
	return Append(b, channel, KindAttach, a.Name, a.Handle, a.Receiver, a.SenderMode, a.ReceiverMode, a.Source, a.Target,
		nil, nil, count, orNull(a.MaxMessageSize), a.Offered, a.Desired, a.Properties)
}

// Terminus is a source, a target or a coordinator.
type Terminus struct {
	Kind           Kind // None for a null
	Address        string
	Durable        uint32
	Expiry         string
	Timeout        uint32
	Dynamic        bool
	NodeProperties amqp10.Encoded
	Capabilities   amqp10.Symbols

	// Only a source has these.
	Distribution           string
	Filter, DefaultOutcome amqp10.Encoded
	Outcomes               amqp10.Symbols
}

// ParseTerminus reads the source or the target of an attach.
func ParseTerminus(encoded []byte) (t Terminus, err error) {
	var f Fields
	f.Reset(encoded)
	t.Kind = f.Kind
	f.check(t.Kind == None || t.Kind == KindSource || t.Kind == KindTarget || t.Kind == KindCoordinator)
	if t.Kind != KindCoordinator {
		t.Address, t.Durable, t.Expiry, t.Timeout, t.Dynamic = f.Text(), f.uintOr(0), f.Text(), f.uintOr(0), f.Bool()
		t.NodeProperties = f.encodedMap()
	}
	if t.Kind == KindSource {
		t.Distribution, t.Filter, t.DefaultOutcome, t.Outcomes = f.Text(), f.encodedMap(), f.Encoded(), f.Symbols()
	}
	t.Capabilities = f.Symbols()
	return t, f.Err()
}

// Encode returns t as a field of an attach.
func (t *Terminus) Encode() amqp10.Encoded {
	fields := []any{orNull(t.Address), t.Durable, orNull(amqp10.Symbol(t.Expiry)), t.Timeout, t.Dynamic, t.NodeProperties}
	switch t.Kind {
	case None:
		return nil
	case KindCoordinator:
		fields = nil
	case KindSource:
		fields = append(fields, orNull(amqp10.Symbol(t.Distribution)), t.Filter, t.DefaultOutcome, t.Outcomes)
	}
	return Encode(t.Kind, append(fields, t.Capabilities)...)
}

// Detach detaches a link.
type Detach struct {
	Handle uint32
	Closed bool
	Error  *Error
}

// Read reads the fields of a frame.
func (d *Detach) Read(f *Fields) error {
	*d = Detach{f.Uint(), f.Bool(), f.Cause()}
	return f.Err()
}

// Append appends the frame.
func (d *Detach) Append(b []byte, channel uint16) []byte {
	return Append(b, channel, KindDetach, d.Handle, d.Closed, d.Error.Encode())
}
