package amqp

import (
	"encoding/binary"
	"math/bits"
)

// Property flags, in the order in which the properties are encoded (amqp-behaviour §5.1).
const (
	FlagContentType     uint16 = 1 << 15
	FlagContentEncoding uint16 = 1 << 14
	FlagHeaders         uint16 = 1 << 13
	FlagDeliveryMode    uint16 = 1 << 12
	FlagPriority        uint16 = 1 << 11
	FlagCorrelationID   uint16 = 1 << 10
	FlagReplyTo         uint16 = 1 << 9
	FlagExpiration      uint16 = 1 << 8
	FlagMessageID       uint16 = 1 << 7
	FlagTimestamp       uint16 = 1 << 6
	FlagType            uint16 = 1 << 5
	FlagUserID          uint16 = 1 << 4
	FlagAppID           uint16 = 1 << 3
	FlagClusterID       uint16 = 1 << 2
	// FlagUnused has no meaning. It is accepted and preserved.
	FlagUnused uint16 = 1 << 1
	// FlagContinued announces another flags word, which no property needs.
	FlagContinued uint16 = 1 << 0

	flagProperties = ^(FlagUnused | FlagContinued)
)

// Properties is a view of one message's properties. All slices point into the parsed bytes. An absent
// property is nil, but use Has to test for presence, since a property may be present and empty.
type Properties struct {
	// Flags says which properties are present.
	Flags        uint16
	DeliveryMode byte // as sent: 1 is transient, 2 persistent; the broker rejects other values
	Priority     byte
	// Aliased means that Headers has a value in an unusual encoding, such as the type L; see ReplaceLongAliases.
	Aliased         bool
	ContentType     []byte
	ContentEncoding []byte
	// Headers is the encoded headers table without its length prefix, for Lookup, Fields and
	// ParseTable.
	Headers       []byte
	CorrelationID []byte
	ReplyTo       []byte
	Expiration    []byte
	MessageID     []byte
	Timestamp     uint64 // seconds since 1970
	Type          []byte
	UserID        []byte
	AppID         []byte
	ClusterID     []byte
}

// Has reports whether the property with that flag is present.
func (p *Properties) Has(flag uint16) bool { return p.Flags&flag != 0 }

// ParseProperties parses the properties listed in flags. It validates all of raw, including nested
// headers, in one pass without recursion or allocation. It returns ErrProperties for anything that
// RabbitMQ cannot decode (amqp-behaviour §5.1): a truncated property, trailing bytes, FlagContinued,
// or an unknown field type or NaN in the headers. Strings are not checked for UTF-8 (amqp-behaviour
// §1.7).
func ParseProperties(flags uint16, raw []byte) (Properties, error) {
	var p Properties
	err := p.Parse(flags, raw)
	return p, err
}

// Parse is like ParseProperties but reuses p, which avoids a copy on hot paths. p must be zero or the
// result of an earlier Parse. After an error, p is valid only for another Parse.
func (p *Properties) Parse(flags uint16, raw []byte) error {
	// Clear only the properties that the previous message had. Zeroing the whole struct costs more
	// than parsing a message with two properties.
	for left := p.Flags &^ flags & flagProperties; left != 0; left &= left - 1 {
		p.clear(left & -left)
	}
	p.Flags = flags
	if flags&FlagContinued != 0 {
		return ErrProperties
	}
	for left := flags & flagProperties; left != 0; {
		flag := uint16(1) << (bits.Len16(left) - 1)
		left &^= flag
		size := propertySize(flag, raw)
		if size < 0 {
			return ErrProperties
		}
		if !p.set(flag, raw[:size:size]) {
			return ErrProperties
		}
		raw = raw[size:]
	}
	if len(raw) != 0 {
		return ErrProperties
	}
	return nil
}

// propertySize returns the encoded size of the flag's property at the start of raw, or -1 if it is
// truncated.
func propertySize(flag uint16, raw []byte) int {
	var size uint64
	switch flag {
	case FlagDeliveryMode, FlagPriority:
		size = 1
	case FlagTimestamp:
		size = 8
	case FlagHeaders:
		if len(raw) < 4 {
			return -1
		}
		size = 4 + uint64(binary.BigEndian.Uint32(raw))
	default:
		if len(raw) < 1 {
			return -1
		}
		size = 1 + uint64(raw[0])
	}
	if size > uint64(len(raw)) {
		return -1
	}
	return int(size)
}

// set stores an encoded property and reports whether it is valid.
func (p *Properties) set(flag uint16, encoded []byte) bool {
	switch flag {
	case FlagDeliveryMode:
		p.DeliveryMode = encoded[0]
	case FlagPriority:
		p.Priority = encoded[0]
	case FlagTimestamp:
		p.Timestamp = binary.BigEndian.Uint64(encoded)
	case FlagHeaders:
		p.Headers = encoded[4:]
		var err error
		p.Aliased, err = checkTable(p.Headers)
		return err == nil
	default:
		*p.text(flag) = encoded[1:]
	}
	return true
}

// clear zeroes a property.
func (p *Properties) clear(flag uint16) {
	switch flag {
	case FlagDeliveryMode:
		p.DeliveryMode = 0
	case FlagPriority:
		p.Priority = 0
	case FlagTimestamp:
		p.Timestamp = 0
	case FlagHeaders:
		p.Headers, p.Aliased = nil, false
	default:
		*p.text(flag) = nil
	}
}

// text returns a pointer to the field for a short string property.
func (p *Properties) text(flag uint16) *[]byte {
	switch flag {
	case FlagContentType:
		return &p.ContentType
	case FlagContentEncoding:
		return &p.ContentEncoding
	case FlagCorrelationID:
		return &p.CorrelationID
	case FlagReplyTo:
		return &p.ReplyTo
	case FlagExpiration:
		return &p.Expiration
	case FlagMessageID:
		return &p.MessageID
	case FlagType:
		return &p.Type
	case FlagUserID:
		return &p.UserID
	case FlagAppID:
		return &p.AppID
	case FlagClusterID:
		return &p.ClusterID
	}
	panic("BUG: flag is not a short string property")
}
