package frame

import (
	"encoding/binary"

	"amqpd/internal/message/amqp10"
)

// The protocol headers.
const (
	HeaderAMQP = "AMQP\x00\x01\x00\x00"
	HeaderSASL = "AMQP\x03\x01\x00\x00"
)

const (
	// HeaderSize is the size in bytes of a frame's header, and also of a protocol header.
	HeaderSize = 8
	// MinSize is the frame size that every peer must accept.
	MinSize = 512
	// Heartbeat is an empty frame.
	Heartbeat = "\x00\x00\x00\x08\x02\x00\x00\x00"
)

// Kind is the descriptor of a standard type.
type Kind byte

// The kinds. None stands for an empty frame or a null, and Unknown for any other descriptor.
const (
	None    Kind = 0
	Unknown Kind = 0xff

	KindOpen          Kind = 0x10
	KindBegin         Kind = 0x11
	KindAttach        Kind = 0x12
	KindFlow          Kind = 0x13
	KindTransfer      Kind = 0x14
	KindDisposition   Kind = 0x15
	KindDetach        Kind = 0x16
	KindEnd           Kind = 0x17
	KindClose         Kind = 0x18
	KindError         Kind = 0x1d
	KindReceived      Kind = 0x23
	KindAccepted      Kind = 0x24
	KindRejected      Kind = 0x25
	KindReleased      Kind = 0x26
	KindModified      Kind = 0x27
	KindSource        Kind = 0x28
	KindTarget        Kind = 0x29
	KindCoordinator   Kind = 0x30
	KindDeclare       Kind = 0x31
	KindDischarge     Kind = 0x32
	KindDeclared      Kind = 0x33
	KindTransactional Kind = 0x34
	KindMechanisms    Kind = 0x40
	KindInit          Kind = 0x41
	KindChallenge     Kind = 0x42
	KindResponse      Kind = 0x43
	KindOutcome       Kind = 0x44
)

// kindsByName has the symbolic descriptors.
var kindsByName = map[string]Kind{
	"amqp:open:list": KindOpen, "amqp:begin:list": KindBegin, "amqp:attach:list": KindAttach,
	"amqp:flow:list": KindFlow, "amqp:transfer:list": KindTransfer, "amqp:disposition:list": KindDisposition,
	"amqp:detach:list": KindDetach, "amqp:end:list": KindEnd, "amqp:close:list": KindClose,
	"amqp:error:list": KindError, "amqp:received:list": KindReceived, "amqp:accepted:list": KindAccepted,
	"amqp:rejected:list": KindRejected, "amqp:released:list": KindReleased, "amqp:modified:list": KindModified,
	"amqp:source:list": KindSource, "amqp:target:list": KindTarget, "amqp:coordinator:list": KindCoordinator,
	"amqp:declare:list": KindDeclare, "amqp:discharge:list": KindDischarge, "amqp:declared:list": KindDeclared,
	"amqp:transactional-state:list": KindTransactional, "amqp:sasl-mechanisms:list": KindMechanisms, "amqp:sasl-init:list": KindInit,
	"amqp:sasl-challenge:list": KindChallenge, "amqp:sasl-response:list": KindResponse, "amqp:sasl-outcome:list": KindOutcome,
}

// frameType returns the type of the frame for a performative: 1 for SASL, and 0 for the others.
func (k Kind) frameType() byte {
	if k >= KindMechanisms && k <= KindOutcome {
		return 1
	}
	return 0
}

// Frame is a parsed frame.
type Frame struct {
	Channel uint16
	Fields
	Payload []byte
}

// Parse reads the frame at the front of b, which may have up to most bytes. It returns its size, or HeaderSize if that is not
// known yet. f is valid only if b has that many bytes.
func (f *Frame) Parse(b []byte, most uint32) (size int, err error) {
	if len(b) < HeaderSize {
		return HeaderSize, nil
	}
	n, bodyAt := binary.BigEndian.Uint32(b), 4*uint32(b[4])
	switch {
	case n > most:
		return 0, Errorf(FramingError, "a frame of %d bytes exceeds the limit of %d", n, most)
	case bodyAt < HeaderSize || bodyAt > n:
		return 0, Errorf(FramingError, "a frame of %d bytes has its body at byte %d", n, bodyAt)
	case int(n) > len(b):
		return int(n), nil
	}
	f.Channel, f.Payload = binary.BigEndian.Uint16(b[6:]), f.Reset(b[bodyAt:n])
	if f.malformed || f.Kind == None && bodyAt < n {
		return 0, Errorf(DecodeError, "a frame does not begin with a performative")
	}
	if b[5] != f.Kind.frameType() {
		return 0, Errorf(FramingError, "a frame has the wrong type %d", b[5])
	}
	return int(n), nil
}

// Append appends a frame with the given fields, of the types of amqp10.Append.
func Append(b []byte, channel uint16, k Kind, fields ...any) []byte {
	b, at := begin(b, channel, k)
	for _, v := range fields {
		b = amqp10.Append(b, v)
	}
	return end(b, at, len(fields))
}

// Encode returns a value of a standard type.
func Encode(k Kind, fields ...any) amqp10.Encoded {
	return amqp10.AppendComposite(nil, byte(k), fields...)
}

// fieldsAt is the offset of the list in a frame that begin has begun.
const fieldsAt = HeaderSize + 3

func begin(b []byte, channel uint16, k Kind) (_ []byte, at int) {
	at = len(b)
	b = append(b, 0, 0, 0, 0, HeaderSize/4, k.frameType(), byte(channel>>8), byte(channel))
	b, _ = amqp10.Begin(amqp10.AppendDescriptor(b, byte(k)), amqp10.CodeList)
	return b, at
}

func end(b []byte, at, fields int) []byte {
	b = amqp10.End(b, at+fieldsAt, fields)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at))
	return b
}
