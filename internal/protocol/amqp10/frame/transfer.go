package frame

import (
	"encoding/binary"

	"amqpd/internal/message/amqp10"
)

// Flow has the flow state of a session, and that of a link if Handle is set.
type Flow struct {
	NextIncomingID                                 Optional
	IncomingWindow, NextOutgoingID, OutgoingWindow uint32
	Handle, DeliveryCount, Credit, Available       Optional
	Drain, Echo                                    bool
	Properties                                     amqp10.Encoded
}

// Read reads the fields of a frame.
func (w *Flow) Read(f *Fields) error {
	w.NextIncomingID, w.IncomingWindow, w.NextOutgoingID, w.OutgoingWindow = f.optional(), f.Uint(), f.Uint(), f.Uint()
	w.Handle, w.DeliveryCount, w.Credit, w.Available = f.optional(), f.optional(), f.optional(), f.optional()
	w.Drain, w.Echo, w.Properties = f.Bool(), f.Bool(), f.Encoded()
	return f.Err()
}

// Append appends the frame.
func (w *Flow) Append(b []byte, channel uint16) []byte {
	b, at := begin(b, channel, KindFlow)
	numbers := [...]Optional{
		w.NextIncomingID, Some(w.IncomingWindow), Some(w.NextOutgoingID), Some(w.OutgoingWindow),
		w.Handle, w.DeliveryCount, w.Credit, w.Available,
	}
	for _, n := range numbers {
		b = n.append(b)
	}
	b = amqp10.AppendBool(amqp10.AppendBool(b, w.Drain), w.Echo)
	if len(w.Properties) > 0 {
		return end(append(b, w.Properties...), at, len(numbers)+3)
	}
	return end(b, at, len(numbers)+2)
}

// Remaining returns what is left of a window or a credit that the peer has granted when its counter was at theirs. All
// counters wrap.
func Remaining(granted, theirs, ours uint32) uint32 {
	return granted - min(uint32(max(int32(ours-theirs), 0)), granted)
}

// Transfer is one frame of a message.
type Transfer struct {
	Handle        uint32
	ID            Optional // also its tag, when it is written
	Format        uint32
	Settled, More bool
	State         amqp10.Encoded
	Resume        bool // only read
	Aborted       bool
}

// TransferOverhead is the most bytes that a transfer without a state adds to its payload.
const TransferOverhead = 48

// Read reads the fields of a frame.
func (t *Transfer) Read(f *Fields) error {
	t.Handle, t.ID = f.Uint(), f.optional()
	f.skip(1) // the tag
	t.Format, t.Settled, t.More = f.uintOr(0), f.Bool(), f.Bool()
	f.skip(1) // the receiver's settle mode
	t.State, t.Resume, t.Aborted = f.Encoded(), f.Bool(), f.Bool()
	return f.Err()
}

// Append appends a frame whose payload is head and then rest.
func (t *Transfer) Append(b []byte, channel uint16, head, rest []byte) []byte {
	b, at := begin(b, channel, KindTransfer)
	b = t.ID.append(amqp10.AppendUint(b, t.Handle))
	b = binary.BigEndian.AppendUint32(append(b, amqp10.CodeBinary, 4), t.ID.N)
	b = amqp10.AppendBool(amqp10.AppendBool(amqp10.AppendUint(b, t.Format), t.Settled), t.More)
	fields := 6
	if t.State != nil || t.Aborted {
		b = appendState(append(b, amqp10.CodeNull), t.State)
		b, fields = amqp10.AppendBool(append(b, amqp10.CodeFalse), t.Aborted), 10
	}
	b = append(append(end(b, at, fields), head...), rest...)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at))
	return b
}

func appendState(b, state []byte) []byte {
	if state == nil {
		return append(b, amqp10.CodeNull)
	}
	return append(b, state...)
}

// Disposition has the state of a range of deliveries.
type Disposition struct {
	Receiver    bool // the role of the frame's sender
	First, Last uint32
	Settled     bool
	State       amqp10.Encoded
}

// The outcomes without fields. They must not be changed.
var (
	Accepted = Encode(KindAccepted)
	Released = Encode(KindReleased)
)

// Read reads the fields of a frame.
func (d *Disposition) Read(f *Fields) error {
	d.Receiver, d.First = f.Bool(), f.Uint()
	d.Last, d.Settled, d.State = f.uintOr(d.First), f.Bool(), f.Encoded()
	return f.Err()
}

// Append appends the frame.
func (d *Disposition) Append(b []byte, channel uint16) []byte {
	b, at := begin(b, channel, KindDisposition)
	b = amqp10.AppendUint(amqp10.AppendUint(amqp10.AppendBool(b, d.Receiver), d.First), d.Last)
	return end(appendState(amqp10.AppendBool(b, d.Settled), d.State), at, 5)
}
