package amqp10

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/plumbing/varint"
)

// A queue stores a message of AMQP 1.0 in the form of 0-9-1, so that nothing else needs to know of it. The original
// bytes around the body are the trailer of its content header. All numbers and sizes there are varints:
//
//	checksum of the converted headers, which tells whether the broker has changed them since
//	size, the annotations section
//	size, the properties and application properties sections
//	size, the footer section
//	for each piece of the body: size, the bytes in front of it; the size of the piece
//
// Properties that are too large for a frame of 0-9-1 stay in the body. Their part is then empty, and a copy for selectors
// follows the annotations section in its part.

// maxBare limits the properties and application properties of a message, in bytes.
const maxBare = 16 << 20

const (
	// KeyDeliveryTime is the annotation with the Unix time in ms before which a message is not delivered.
	KeyDeliveryTime = "x-opt-delivery-time"
	// HeaderOrigin is the header for Message.Origin.
	HeaderOrigin = "x-opt-origin"
)

// The errors of Message.Parse and Decoder.AppendStored.
var (
	errSections = errors.New("the message's sections are malformed or out of order")
	ErrUserID   = errors.New("the user-id is no user's name")
	errNoBody   = errors.New("the message has no body")
	errBare     = errors.New("the message's properties exceed 16 MiB")
	errValues   = errors.New("the message's annotations or properties are malformed or nested too deeply")
)

// Message is a parsed message. It points into its encoding.
type Message struct {
	// Origin, unless empty, is stored as a header that consumers of AMQP 1.0 do not see.
	Origin string
	// Value is the content of a value section.
	Value Value

	parts
	// The encoded sections. whole reaches from the properties to the end.
	annotated, bare, bodies, footer, whole []byte

	ttl [8]byte // see ObeyExpiry
}

// Property returns a field of the properties section, up to FieldGroupID.
func (m *Message) Property(field int) Value { return m.properties[field] }

// Annotation returns a message annotation.
func (m *Message) Annotation(key string) Value { return m.annotations.Get(key) }

// Content returns the encoded sections from the properties to the end.
func (m *Message) Content() []byte { return m.whole }

// HasValidCC reports whether the annotation x-cc is absent, or has only strings.
func (m *Message) HasValidCC() bool {
	cc := m.Annotation(keyCC)
	keys, ok := cc.Elements()
	for ok && keys.Left > 0 {
		key, _ := keys.Next()
		ok = key.Code == CodeString
	}
	return cc.Absent() || ok && cc.Code != CodeMap
}

// EncodedValue returns Value with its descriptor.
func (m *Message) EncodedValue() []byte {
	if m.Value.Absent() {
		return nil
	}
	_, rest, _ := Next(m.bodies[1:])
	return rest
}

// Parse finds the sections of a message, and checks their types and order.
func (m *Message) Parse(encoded []byte) error {
	*m = Message{}
	var previous uint64
	for rest := encoded; len(rest) > 0; {
		section, v, after, ok := NextSection(rest)
		if !ok || !mayFollow(previous, section) || !m.take(section, v, rest[:len(rest)-len(after)]) {
			return errSections
		}
		if section >= SectionProperties && m.whole == nil {
			m.whole = rest
		}
		previous, rest = section, after
	}
	if m.bodies == nil && m.Annotation("x-opt-jms-msg-type").Absent() { // JMS has messages without one
		return errNoBody
	}
	return nil
}

// ParseRequest finds only the properties and the value of a management request. They may have any order, because
// RabbitMQ's Python client writes a null body first.
func (m *Message) ParseRequest(encoded []byte) error {
	*m = Message{}
	for rest := encoded; len(rest) > 0; {
		section, v, after, ok := NextSection(rest)
		if section == SectionProperties || section == SectionValue {
			ok = m.take(section, v, rest[:len(rest)-len(after)])
		}
		if !ok {
			return errSections
		}
		rest = after
	}
	return nil
}

func mayFollow(previous, section uint64) bool {
	if previous >= SectionData && section <= SectionValue {
		return section == previous && section != SectionValue
	}
	return section > previous
}

// take notes a section, and reports whether its value has the right type.
func (m *Message) take(section uint64, v Value, encoded []byte) bool {
	isList := v.Code == CodeList || v.Code == CodeList0
	switch section {
	case SectionHeader:
		m.hasHeader = true
		return isList && v.Fields(m.header[:])
	case SectionAnnotations:
		m.annotations, m.annotated = v, encoded
	case SectionProperties:
		m.bare = encoded
		return isList && v.WellFormed() && v.Fields(m.properties[:])
	case SectionApplication:
		m.application, m.bare = v, extend(m.bare, encoded)
	case SectionData:
		m.bodies = extend(m.bodies, encoded)
		return v.Code == CodeBinary || v.Code == CodeNull
	case SectionSequence:
		m.encoded, m.bodies = true, extend(m.bodies, encoded)
		return isList
	case SectionValue:
		m.encoded, m.bodies, m.Value = true, encoded, v
		return true
	case SectionFooter:
		m.footer = encoded
		return v.Absent() || v.Code == CodeMap && v.WellFormed()
	}
	return v.Absent() || v.Code == CodeMap
}

// extend joins two adjacent parts of one buffer. The first may be nil.
func extend(first, second []byte) []byte {
	if first == nil {
		return second
	}
	return first[:len(first)+len(second)]
}

// AppendStored appends the content header under which a queue stores m, and returns the body, which may point into
// m's encoding. With unwrap, a value that is a string or a binary is the body itself. m is used up.
func (d *Decoder) AppendStored(b []byte, m *Message, unwrap bool) (_, body []byte, err error) {
	if !m.annotations.WellFormed() || !m.application.WellFormed() {
		return b, nil, errValues
	}
	if user := &m.properties[FieldUserID]; len(user.Data) == 0 {
		*user = Value{}
	} else if user.Code != CodeBinary && !user.IsText() || shortText(Value{Code: CodeString, Data: user.Data}) == nil {
		return b, nil, ErrUserID // the broker would not see it, but consumers would
	}
	if len(m.bare) > maxBare {
		return b, nil, errBare
	}
	if !d.gatherHeaders(&m.parts) {
		d.leaveEncoded(m)
	} else if unwrap && (m.Value.Code == CodeString || m.Value.Code == CodeBinary) {
		m.encoded = false
	}
	if m.Origin != "" {
		d.table = amqp.LongStr(m.Origin).Append(appendShort(d.table, HeaderOrigin))
	}
	d.pieces = m.joinBody(d.pieces[:0])
	m.hasHeader = true // without one it is transient
	headerAt := len(b)
	d.checksum = 0
	b = d.appendContentHeader(b, &m.parts)
	trailerAt := len(b)
	b = binary.AppendUvarint(b, uint64(d.checksum))
	b = appendPart(appendPart(appendPart(b, m.annotated), m.bare), m.footer)
	return amqp.EndTrailer(append(b, d.pieces...), headerAt, trailerAt), m.body, nil
}

// leaveEncoded makes the properties of m a part of its body. The annotations still become headers if they fit alone,
// because they route and delay it.
func (d *Decoder) leaveEncoded(m *Message) {
	d.table = d.table[:0]
	if !d.gatherMap(m.annotations, &m.parts) {
		d.table = d.table[:0]
	}
	if m.annotated == nil {
		m.annotated = append(AppendDescriptor(nil, SectionAnnotations), CodeNull)
	}
	m.annotated = slices.Concat(m.annotated, m.bare)
	m.encoded, m.bare, m.bodies, m.footer = true, nil, m.whole, nil
}

// joinBody sets m.body, and appends the trailer's list of its pieces.
func (m *Message) joinBody(pieces []byte) []byte {
	if m.encoded {
		m.body = m.bodies
		return binary.AppendUvarint(appendPart(pieces, nil), uint64(len(m.body)))
	}
	for rest := m.bodies; len(rest) > 0; {
		_, v, after, _ := NextSection(rest)
		pieces = appendPart(pieces, rest[:len(rest)-len(after)-len(v.Data)])
		pieces, rest = binary.AppendUvarint(pieces, uint64(len(v.Data))), after
		if len(m.body) == 0 {
			m.body = v.Data[:len(v.Data):len(v.Data)]
		} else {
			m.body = append(m.body, v.Data...)
		}
	}
	return pieces
}

func appendPart(b, part []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksumOf(headers []byte) uint32 { return crc32.Checksum(headers, castagnoli) }

// trailer is a parsed trailer.
type trailer struct {
	checksum                        uint32
	annotated, bare, footer, pieces []byte
}

// read reports whether a content header has a trailer.
func (t *trailer) read(header []byte) bool {
	r := varint.NewReader(amqp.Trailer(header))
	t.checksum, t.annotated, t.bare, t.footer, t.pieces = uint32(r.Uvarint()), r.Prefixed(), r.Prefixed(), r.Prefixed(), r.Rest()
	return !r.Failed()
}

// Original returns the properties and application properties sections of a stored message as they were published,
// perhaps behind its annotations. It is nil if the message came over another protocol.
func Original(header []byte) []byte {
	var t trailer
	if !t.read(header) {
		return nil
	}
	if len(t.bare) == 0 && len(t.annotated) > 0 {
		return t.annotated
	}
	return t.bare
}
