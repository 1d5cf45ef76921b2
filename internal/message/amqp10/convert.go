package amqp10

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strconv"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/message"
)

const (
	// maxHeaders is the size in bytes of the largest headers table that Convert makes. A content
	// header cannot be split, and clients close a connection on a frame above 128 KiB.
	maxHeaders = 120 << 10

	// maxScratch is the size in bytes of the largest buffer that a Decoder keeps for reuse.
	maxScratch = 256 << 10
)

// Decoder turns the entries of a stream into 0-9-1 messages. The zero value is ready for use. It is
// not safe for concurrent use.
type Decoder struct {
	// HeaderMax, unless 0, is the size in bytes of the largest content header that Convert makes. A message
	// that needs more becomes the body, like one that cannot be decoded.
	HeaderMax int

	unpacked  []byte // the messages of a compressed sub-batch
	held      int64  // bytes that it counts in large.held
	postponed bool

	envelope, header []byte
	joined           []byte   // the body, if it has several data sections
	table            []byte   // the headers' fields in the order of the message
	sorted           [][]byte // the same fields by name
	checksum         uint32   // of the sorted fields
	pieces           []byte   // see Message.joinBody
}

// parts are the sections of a message.
type parts struct {
	header      [3]Value // durable, priority, ttl
	properties  [FieldGroupID + 1]Value
	annotations Value
	application Value
	body        []byte
	hasHeader   bool
	encoded     bool // body holds sections, because the message has a value or a sequence

	exchange, key, kind Value // from the annotations
}

// Convert returns the 0-9-1 form of a message. stream is the routing key of one whose annotations have
// none. The results point into msg and d, and are valid until the next Convert.
func (d *Decoder) Convert(msg []byte, stream string) (envelope, header, body []byte) {
	var p parts
	ok := d.split(msg, &p) && d.gatherHeaders(&p)
	if ok {
		d.header = d.appendContentHeader(d.header[:0], &p)
	}
	if !ok || d.HeaderMax > 0 && len(d.header) > d.HeaderMax {
		p, d.table = parts{header: p.header, hasHeader: p.hasHeader, body: msg, encoded: true}, d.table[:0]
		d.header = d.appendContentHeader(d.header[:0], &p)
	}
	d.envelope = appendShort(d.envelope[:0], shortText(p.exchange))
	if key := shortText(p.key); key != nil {
		d.envelope = appendShort(d.envelope, key)
	} else {
		d.envelope = appendShort(d.envelope, stream[:min(len(stream), amqp.MaxShortString)])
	}
	return d.envelope, d.header, p.body
}

// split finds the sections of msg, and reports whether it consists of sections only.
func (d *Decoder) split(msg []byte, p *parts) bool {
	bodyAt, bodyEnd, dataSections := -1, 0, 0
	for rest := msg; len(rest) > 0; {
		at := len(msg) - len(rest)
		section, v, after, ok := NextSection(rest)
		rest = after
		switch section {
		case SectionHeader:
			ok = v.Fields(p.header[:])
			p.hasHeader = ok
		case SectionProperties:
			ok = ok && v.Fields(p.properties[:])
		case SectionAnnotations:
			p.annotations = v
		case SectionApplication:
			p.application = v
		case SectionData:
			ok = ok && (v.Code == CodeBinary || v.Code == CodeNull)
			dataSections++
			p.body = d.join(p.body, v.Data, dataSections)
		case SectionSequence, SectionValue:
			p.encoded = true
		}
		if !ok {
			return false
		}
		if section >= SectionData && section <= SectionValue {
			if bodyEnd = len(msg) - len(rest); bodyAt < 0 {
				bodyAt = at
			}
		}
	}
	if p.encoded {
		p.body = msg[bodyAt:bodyEnd]
	}
	return len(msg) > 0
}

// join returns the body with the nth data section appended. A single one is not copied.
func (d *Decoder) join(body, data []byte, n int) []byte {
	switch n {
	case 1:
		return data
	case 2:
		body = append(d.joined[:0], body...)
	}
	if body = append(body, data...); cap(body) <= maxScratch {
		d.joined = body
	}
	return body
}

// sectionNames has the symbolic descriptors, from SectionHeader on.
var sectionNames = []string{
	"amqp:header:list", "amqp:delivery-annotations:map", "amqp:message-annotations:map", "amqp:properties:list",
	"amqp:application-properties:map", "amqp:data:binary", "amqp:amqp-sequence:list", "amqp:amqp-value:*", "amqp:footer:map",
}

// NextSection reads the section at the front of b.
func NextSection(b []byte) (section uint64, v Value, rest []byte, ok bool) {
	descriptor, v, rest, ok := Described(b)
	if section, _ = descriptor.Unsigned(); descriptor.Code == CodeSymbol {
		section = uint64(SectionHeader + slices.Index(sectionNames, string(descriptor.Data)))
	}
	if !ok || section < SectionHeader || section > SectionFooter {
		return 0, Value{}, nil, false
	}
	return section, v, rest, true
}

// gatherHeaders fills d.table, and takes the annotations that are not headers into p.
func (d *Decoder) gatherHeaders(p *parts) bool {
	d.table = d.table[:0]
	ok := d.gatherID("x-message-id", &p.properties[FieldMessageID]) &&
		d.gatherID("x-correlation-id", &p.properties[FieldCorrelationID])
	return ok && d.gatherMap(p.annotations, p) && d.gatherMap(p.application, nil)
}

// gatherID moves an id that a short string cannot hold into a header.
func (d *Decoder) gatherID(name string, id *Value) (ok bool) {
	if _, number := id.Unsigned(); number || id.Absent() || id.Code == CodeUUID || shortText(*id) != nil {
		return true
	}
	d.table = appendShort(d.table, name)
	kindAt := len(d.table)
	d.table, ok = appendField(d.table, *id, 0)
	if ok && id.Code == CodeBinary { // any other binary becomes a string, as in RabbitMQ
		d.table[kindAt] = amqp.KindBinary
	}
	*id = Value{}
	return ok
}

// gatherMap adds the pairs of a section to d.table. p is nil unless the section is the annotations.
func (d *Decoder) gatherMap(section Value, p *parts) bool {
	if section.Absent() {
		return true
	}
	pairs, ok := section.Elements()
	for ok && pairs.Left > 0 {
		key, _ := pairs.Next()
		v, found := pairs.Next()
		if !found {
			return false
		}
		if p != nil && key.IsText() {
			switch string(key.Data) {
			case keyExchange:
				p.exchange = v
				continue
			case keyRoutingKey:
				p.key = v
				continue
			case keyType:
				p.kind = v
				continue
			case keyCC:
				key.Data = headerCC
			case KeyDeliveryTime:
				if v.Code == CodeTimestamp { // one of 0-9-1 has only seconds
					v.Code = CodeLong
				}
			}
		} else if name := key.Data; string(name) == "CC" || string(name) == "BCC" {
			continue // as a header it would route the message
		}
		d.table, ok = appendField(appendName(d.table, key), v, 0)
	}
	return ok
}

var headerCC = []byte("CC")

// appendContentHeader appends the payload of a content header frame.
func (d *Decoder) appendContentHeader(b []byte, p *parts) []byte {
	b = binary.BigEndian.AppendUint64(append(b, 0, byte(amqp.ClassBasic), 0, 0), uint64(len(p.body)))
	flagsAt, flags := len(b), uint16(0)
	b = append(b, 0, 0)
	text := func(flag uint16, s []byte) {
		if s != nil {
			b, flags = appendShort(b, s), flags|flag
		}
	}
	var scratch [amqp.MaxShortString]byte
	text(amqp.FlagContentType, shortText(p.properties[FieldContentType]))
	text(amqp.FlagContentEncoding, shortText(p.properties[FieldContentEncoding]))
	if len(d.table) > 0 {
		b, flags = d.appendTable(b), flags|amqp.FlagHeaders
	}
	if p.hasHeader {
		mode := byte(1)
		if p.header[0].IsTrue() {
			mode = 2
		}
		b, flags = append(b, mode), flags|amqp.FlagDeliveryMode
	}
	if priority := p.header[1]; priority.Code == CodeUbyte {
		b, flags = append(b, priority.Data[0]), flags|amqp.FlagPriority
	}
	text(amqp.FlagCorrelationID, idText(scratch[:0], p.properties[FieldCorrelationID]))
	text(amqp.FlagReplyTo, queueOf(scratch[:0], p.properties[FieldReplyTo]))
	if ttl, ok := p.header[2].Unsigned(); ok {
		text(amqp.FlagExpiration, strconv.AppendUint(scratch[:0], ttl, 10))
	}
	text(amqp.FlagMessageID, idText(scratch[:0], p.properties[FieldMessageID]))
	if created := p.properties[FieldCreationTime]; created.Code == CodeTimestamp && created.Signed() >= 0 {
		b, flags = binary.BigEndian.AppendUint64(b, created.bits()/1000), flags|amqp.FlagTimestamp
	}
	if p.encoded {
		text(amqp.FlagType, append(scratch[:0], message.TypeEncoded...))
	} else {
		text(amqp.FlagType, shortText(p.kind))
	}
	if user := p.properties[FieldUserID]; !user.Absent() {
		if user.Code == CodeBinary {
			user.Code = CodeString
		}
		text(amqp.FlagUserID, shortText(user))
	}
	text(amqp.FlagAppID, shortText(p.properties[FieldGroupID]))
	binary.BigEndian.PutUint16(b[flagsAt:], flags)
	return b
}

// appendTable appends the headers, sorted by name. Of fields with the same name the first is kept.
func (d *Decoder) appendTable(b []byte) []byte {
	d.sorted = d.sorted[:0]
	at := 0
	for _, v := range amqp.Fields(d.table) {
		size := 1 + int(d.table[at]) + 1 + len(v.Data)
		if v.Kind == amqp.KindLongStr || v.Kind == amqp.KindBinary || v.Kind == amqp.KindArray || v.Kind == amqp.KindTable {
			size += 4
		}
		d.sorted, at = append(d.sorted, d.table[at:at+size]), at+size
	}
	byName := func(a, b []byte) int { return bytes.Compare(a[1:1+int(a[0])], b[1:1+int(b[0])]) }
	slices.SortStableFunc(d.sorted, byName)
	b, at = beginSized(b)
	for i, field := range d.sorted {
		if i == 0 || byName(d.sorted[i-1], field) != 0 {
			b = append(b, field...)
		}
	}
	d.checksum = checksumOf(b[at+4:])
	return endSized(b, at)
}

// shortText returns the bytes of a string or a symbol that fits a short string, or else nil.
func shortText(v Value) []byte {
	if v.IsText() && len(v.Data) <= amqp.MaxShortString && utf8.Valid(v.Data) {
		return v.Data
	}
	return nil
}

func appendShort[T string | []byte](b []byte, s T) []byte {
	return append(append(b, byte(len(s))), s...)
}

// idText returns a message id or a correlation id as a short string, or nil. It may use scratch.
func idText(scratch []byte, id Value) []byte {
	if n, ok := id.Unsigned(); ok {
		return strconv.AppendUint(scratch, n, 10)
	}
	if id.Code == CodeUUID {
		return appendUUIDText(append(scratch, uuidPrefix...), id.Data)
	}
	return shortText(id)
}

// queueOf returns the queue that an address names, any other address as it is, or nil if that does not
// fit a short string. It may use scratch.
func queueOf(scratch []byte, address Value) []byte {
	name, isQueue := bytes.CutPrefix(address.Data, []byte(queuePrefix))
	if !isQueue || !address.IsText() {
		return shortText(address)
	}
	for len(name) > 0 && len(scratch) <= amqp.MaxShortString {
		if name[0] == '%' && len(name) >= 3 {
			if decoded, err := hex.AppendDecode(scratch, name[1:3]); err == nil {
				scratch, name = decoded, name[3:]
				continue
			}
		}
		scratch, name = append(scratch, name[0]), name[1:]
	}
	return shortText(Value{Code: CodeString, Data: scratch})
}
