package amqp10

import (
	"encoding/binary"

	"amqpd/amqp"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/varint"
)

// History is what the header section says of earlier deliveries.
type History struct {
	Redelivered bool
	Failures    uint32
	ForJMS      bool // see trailer.adaptDeadLetter
}

// AppendMessage appends the encoding of a stored message, except for rest, a part of body that comes last. The bare
// message and the footer of one that came over AMQP 1.0 have their original bytes.
func AppendMessage(b, envelope, header, body []byte, h History) (_, rest []byte) {
	p := message.Properties(header)
	var t trailer
	native := t.read(header)
	edited := native && checksumOf(p.Headers) != t.checksum
	if edited {
		body = t.adaptDeadLetter(&p, &h, body)
	} else if !native && !h.ForJMS && p.Headers != nil {
		h.addEarlier(rejections(p.Headers))
	}
	b = appendHeader(b, &p, h)
	if native {
		return t.appendBody(append(t.appendAnnotations(b, envelope, p.Headers, edited), t.bare...), body)
	}
	b = appendAnnotations(b, envelope, &p, true)
	var m Message
	encoded := (string(p.Type) == message.TypeEncoded || string(p.ContentType) == message.ContentTypeEncoded) && m.Parse(body) == nil
	if user := m.properties[FieldUserID].Data; len(user) > 0 && string(user) != string(p.UserID) {
		encoded = false // nobody has checked it
	}
	if !encoded || m.bare == nil {
		b = appendApplication(appendProperties(b, &p), p.Headers)
	}
	if encoded {
		return b, m.whole
	}
	return appendSize(AppendDescriptor(b, SectionData), CodeBinary, len(body)), body
}

// IsNative reports whether a stored message is, or holds, one of AMQP 1.0, which AppendHead would wrap or change.
func IsNative(header []byte) bool {
	hasType := binary.BigEndian.Uint16(header[message.PropertiesAt:])&amqp.FlagType != 0
	return amqp.HasTrailer(header) || hasType && string(message.Properties(header).Type) == message.TypeEncoded
}

func (t *trailer) appendBody(b, body []byte) (_, rest []byte) {
	for r := varint.NewReader(t.pieces); r.Len() > 0 && !r.Failed(); {
		b = append(append(b, rest...), r.Prefixed()...)
		size := min(r.Uvarint(), uint64(len(body)))
		rest, body = body[:size], body[size:]
	}
	if len(t.footer) > 0 {
		return append(append(b, rest...), t.footer...), nil
	}
	return b, rest
}

// appendAnnotations appends the original annotations, with the changes that the broker has made to the headers.
func (t *trailer) appendAnnotations(b, envelope, headers []byte, edited bool) []byte {
	b, at, pairs := beginAnnotations(b, envelope)
	_, original, _, _ := NextSection(t.annotated)
	var changed map[string]bool
	if edited {
		changed = t.changes(original, headers)
		typed := typedOf(headers)
		for name, v := range amqp.Fields(headers) {
			if before := len(b); changed[string(name)] {
				if b = appendAnnotation(b, name, v, true, typed); len(b) > before {
					pairs++
				}
			}
		}
		changed[keyCC], changed[keyDeaths] = changed["CC"], changed[keyDeaths] || changed[headerDeaths]
	}
	for p := range original.Pairs() {
		if key := p.Key.Data; string(key) != keyExchange && string(key) != keyRoutingKey && !changed[string(key)] {
			b = p.Append(b)
			pairs++
		}
	}
	return End(b, at, 2*pairs)
}

// changes returns the names of the headers that were added, changed or removed since the message was converted.
func (t *trailer) changes(annotations Value, headers []byte) map[string]bool {
	var d Decoder
	p := parts{annotations: annotations}
	d.split(t.bare, &p)
	changed, was := map[string]bool{}, map[string]amqp.Value{}
	if d.gatherHeaders(&p) {
		for name, v := range amqp.Fields(d.appendTable(nil)[4:]) {
			changed[string(name)], was[string(name)] = true, v.Value()
		}
	}
	for name, v := range amqp.Fields(headers) {
		changed[string(name)] = was[string(name)] != v.Value() && string(name) != HeaderOrigin && string(name) != headerFailures
	}
	return changed
}

const headerDeaths = "x-death"

// appendDeaths appends the entries of x-death as an array of maps. x-death has only the time of the first event.
func appendDeaths(b, entries []byte) []byte {
	var maps []string
	for entry := range amqp.Elements(entries) {
		if entry.Kind != amqp.KindTable {
			continue
		}
		var death Map
		for name, v := range amqp.Fields(entry.Data) {
			death = append(death, deathFields(Symbol(name), v)...)
		}
		encoded := binary.BigEndian.AppendUint32(nil, uint32(len(death)))
		for _, v := range death {
			encoded = Append(encoded, v)
		}
		maps = append(maps, string(encoded))
	}
	return appendArray(b, CodeMap, maps)
}

// deathFields converts one field of an entry of x-death.
func deathFields(name Symbol, v amqp.RawValue) Map {
	same := Encoded(appendValue(nil, v, 0))
	switch name {
	case "queue", "exchange":
		return Map{name, same}
	case "reason":
		return Map{name, Symbol(v.Data)}
	case "count":
		n, _ := v.Int()
		return Map{name, uint64(n)}
	case "time":
		return Map{Symbol("first-time"), same, Symbol("last-time"), same}
	case "original-expiration":
		ms, _ := parseTTL(v.Data)
		return Map{Symbol("ttl"), ms}
	case "routing-keys":
		values, _ := v.Value().Array()
		keys := make([]string, len(values))
		for i := range values {
			keys[i], _ = values[i].Str()
		}
		return Map{name, keys}
	}
	return nil
}

// AppendStreamed is AppendMessage for a message of a stream, which gets its offset as an annotation. Bytes that are no
// message become the body of one, or no consumer could get past them.
func AppendStreamed(b, encoded []byte, offset uint64) (_, rest []byte) {
	var m Message
	err := m.Parse(encoded)
	valid := (err == nil || err == errNoBody) && m.annotations.WellFormed() && m.application.WellFormed()
	if !valid {
		m = Message{}
	} else if m.hasHeader {
		_, _, after, _ := NextSection(encoded)
		b = append(b, encoded[:len(encoded)-len(after)]...)
	}
	b, at := Begin(AppendDescriptor(b, SectionAnnotations), CodeMap)
	b = binary.BigEndian.AppendUint64(append(AppendSized(b, CodeSymbol, keyOffset), CodeLong), offset)
	pairs := 1
	for p := range m.annotations.Pairs() {
		if string(p.Key.Data) != keyOffset {
			b = p.Append(b)
			pairs++
		}
	}
	if b = End(b, at, 2*pairs); !valid {
		return appendSize(AppendDescriptor(b, SectionData), CodeBinary, len(encoded)), encoded
	}
	return b, m.whole
}
