package amqp

import (
	"encoding/binary"
	"math/bits"
)

// Edit describes changes to a message's properties. Dead-lettering rewrites the headers and removes
// the expiration, and direct reply-to rewrites reply-to. All other properties keep their exact bytes.
// The zero Edit changes nothing.
type Edit struct {
	// Headers, if not nil, replaces the headers. An empty table is encoded, not omitted.
	Headers *Table
	// RawHeaders is like Headers for a valid encoded table without its length prefix.
	RawHeaders []byte
	// RemoveHeaders removes the headers. It must not be combined with Headers or RawHeaders.
	RemoveHeaders bool
	// RemoveExpiration removes the expiration.
	RemoveExpiration bool
	// ReplyTo, if not nil, sets the reply-to property.
	ReplyTo *string
	// Timestamp, if not 0, sets the timestamp property, in Unix seconds.
	Timestamp uint64
}

// Append appends an edited copy of a header frame's payload to dst. dst and payload must not overlap.
// On error (ErrHeader, ErrProperties or ErrLongString) it returns dst unchanged.
func (e Edit) Append(dst, payload []byte) ([]byte, error) {
	h, err := ParseHeader(payload)
	if err != nil {
		return dst, err
	}
	if err := e.check(); err != nil {
		return dst, err
	}
	if h.Flags&FlagContinued != 0 {
		return dst, ErrProperties
	}
	flags := e.flags(h.Flags)
	out := append(dst, payload[:contentHeaderSize]...)
	out = binary.BigEndian.AppendUint16(out, flags)
	rest := h.Props
	for left := (h.Flags | flags) & flagProperties; left != 0; {
		flag := uint16(1) << (bits.Len16(left) - 1)
		left &^= flag
		var old []byte
		if h.Flags&flag != 0 {
			size := propertySize(flag, rest)
			if size < 0 {
				return dst, ErrProperties
			}
			old, rest = rest[:size], rest[size:]
		}
		if flags&flag != 0 {
			out = e.appendProperty(out, flag, old)
		}
	}
	if len(rest) != 0 {
		return dst, ErrProperties
	}
	return append(out, payload[propertiesEnd(payload):]...), nil
}

// flags returns the property flags after the edit.
func (e Edit) flags(flags uint16) uint16 {
	if e.RemoveHeaders {
		flags &^= FlagHeaders
	}
	if e.Headers != nil || e.RawHeaders != nil {
		flags |= FlagHeaders
	}
	if e.RemoveExpiration {
		flags &^= FlagExpiration
	}
	if e.ReplyTo != nil {
		flags |= FlagReplyTo
	}
	if e.Timestamp != 0 {
		flags |= FlagTimestamp
	}
	return flags
}

// check returns ErrLongString if the new reply-to or a new header name is too long.
func (e Edit) check() error {
	var list PropertyList
	if e.Headers != nil {
		list.Headers = *e.Headers
	}
	if e.ReplyTo != nil {
		list.ReplyTo = *e.ReplyTo
	}
	return list.Check()
}

// appendProperty appends the property's new value, or its old bytes if it is unchanged.
func (e Edit) appendProperty(dst []byte, flag uint16, old []byte) []byte {
	switch {
	case flag == FlagHeaders && e.Headers != nil:
		return e.Headers.Append(dst)
	case flag == FlagHeaders && e.RawHeaders != nil:
		return append(binary.BigEndian.AppendUint32(dst, uint32(len(e.RawHeaders))), e.RawHeaders...)
	case flag == FlagReplyTo && e.ReplyTo != nil:
		return appendShortStr(dst, *e.ReplyTo)
	case flag == FlagTimestamp && e.Timestamp != 0:
		return binary.BigEndian.AppendUint64(dst, e.Timestamp)
	}
	return append(dst, old...)
}
