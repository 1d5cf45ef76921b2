package amqp

import (
	"encoding/binary"
	"errors"
)

// ErrProperties means that a message's properties cannot be decoded. RabbitMQ answers with 541; see
// [InternalError] (amqp-behaviour §5.1).
var ErrProperties = errors.New("amqp: malformed message properties")

// ErrHeader means that a header frame is too short to hold the class, weight and body size.
var ErrHeader = errors.New("amqp: malformed content header")

// ClassBasic is the only class with content.
const ClassBasic uint16 = 60

// Header is the payload of a content header frame.
//
//	 0       2        4           12      14
//	+-------+--------+-----------+-------+------------+
//	| class | weight | body size | flags | properties |
//	+-------+--------+-----------+-------+------------+
type Header struct {
	// Class is 60 for all valid content.
	Class uint16
	// Weight must be 0 on the wire.
	Weight uint16
	// BodySize is the announced size of the body in bytes.
	BodySize uint64
	// Flags has a Flag constant set for each property that is present.
	Flags uint16
	// Props holds the encoded properties, for ParseProperties. It points into the payload.
	Props []byte
}

// ParseHeader parses the payload of a header frame. It returns ErrHeader if the body size is missing.
// If only the flags are missing, it returns ErrProperties with the other fields set and Flags equal to
// FlagContinued, which ParseProperties also rejects.
func ParseHeader(payload []byte) (h Header, err error) {
	if !h.parse(payload) {
		return Header{}, ErrHeader
	}
	if len(payload) < contentHeaderSize+flagsSize {
		return h, ErrProperties
	}
	h.Props = payload[contentHeaderSize+flagsSize : propertiesEnd(payload)]
	return h, nil
}

// parse fills in h. On failure it returns false and leaves h unchanged.
func (h *Header) parse(payload []byte) bool {
	if len(payload) < contentHeaderSize {
		return false
	}
	h.Class = binary.BigEndian.Uint16(payload)
	h.Weight = binary.BigEndian.Uint16(payload[2:])
	h.BodySize = binary.BigEndian.Uint64(payload[4:])
	if len(payload) < contentHeaderSize+flagsSize {
		h.Flags, h.Props = FlagContinued, nil
		return true
	}
	h.Flags = binary.BigEndian.Uint16(payload[contentHeaderSize:])
	h.Props = payload[contentHeaderSize+flagsSize:]
	return true
}

// appendHeaderStart appends the payload of a header frame up to and including the flags.
func appendHeaderStart(dst []byte, bodySize uint64, flags uint16) []byte {
	dst = append(dst, byte(ClassBasic>>8), byte(ClassBasic), 0, 0)
	dst = binary.BigEndian.AppendUint64(dst, bodySize)
	return binary.BigEndian.AppendUint16(dst, flags)
}
