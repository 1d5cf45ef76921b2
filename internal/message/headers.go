package message

import (
	"encoding/binary"

	"amqpd/amqp"
)

// Properties parses a content header that was checked before. A malformed one has no properties.
func Properties(header []byte) amqp.Properties {
	h, err := amqp.ParseHeader(header)
	if err != nil {
		return amqp.Properties{}
	}
	p, err := amqp.ParseProperties(h.Flags, h.Props)
	if err != nil {
		return amqp.Properties{}
	}
	return p
}

// EditHeaders returns a copy of a content header whose headers table was changed by edit. A
// malformed content header is returned unchanged.
func EditHeaders(header []byte, edit func(amqp.Table) amqp.Table) []byte {
	table, err := amqp.ParseTable(Properties(header).Headers)
	if err != nil {
		return header
	}
	changed := edit(table)
	edited, err := amqp.Edit{Headers: &changed}.Append(nil, header)
	if err != nil {
		return header
	}
	return edited
}

// WithoutHeader removes key from the headers table of a content header.
func WithoutHeader(header []byte, key string) []byte {
	return EditHeaders(header, func(t amqp.Table) amqp.Table { return t.Without(key) })
}

// Counts is what a delivery says of earlier ones. The zero value says nothing.
type Counts struct {
	Acquired   uint32
	Deliveries uint16
	ShowsZero  bool // for Deliveries
}

// AddTo returns a table of headers with the counts.
func (c Counts) AddTo(t amqp.Table) amqp.Table {
	if c.Acquired > 0 {
		t = t.With("x-acquired-count", amqp.Long(int64(c.Acquired)))
	}
	if c.Deliveries > 0 || c.ShowsZero {
		t = t.With("x-delivery-count", amqp.Long(int64(c.Deliveries)))
	}
	return t
}

// In returns a content header with the counts.
func (c Counts) In(header []byte) []byte {
	if c == (Counts{}) {
		return header
	}
	return EditHeaders(header, c.AddTo)
}

// HasPriority reports whether a content header, which may be empty, has the property priority.
func HasPriority(header []byte) bool {
	return len(header) >= PropertiesAt+2 && binary.BigEndian.Uint16(header[PropertiesAt:])&amqp.FlagPriority != 0
}

// The headers that a stream adds to its deliveries.
const (
	streamOffset    = "x-stream-offset"
	streamPartition = "x-stream-partition"
)

// AppendWithOffset appends a content header to b with the message's offset in its stream, and the name of
// its partition unless that is "". These replace the publisher's headers of the same names.
func AppendWithOffset(b, header []byte, offset uint64, partition string) []byte {
	flags, at := binary.BigEndian.Uint16(header[PropertiesAt:]), PropertiesAt+2
	for _, before := range [...]uint16{amqp.FlagContentType, amqp.FlagContentEncoding} {
		if flags&before != 0 {
			at += 1 + int(header[at])
		}
	}
	var fields []byte
	rest := header[at:]
	if flags&amqp.FlagHeaders != 0 {
		end := 4 + binary.BigEndian.Uint32(rest)
		fields, rest = rest[4:end], rest[end:]
		if _, has := amqp.Lookup(fields, streamOffset); has {
			fields = Properties(WithoutHeader(header, streamOffset)).Headers
		}
		if _, has := amqp.Lookup(fields, streamPartition); has && partition != "" {
			fields = Properties(WithoutHeader(WithoutHeader(header, streamOffset), streamPartition)).Headers
		}
	}
	start := len(b)
	b = append(b, header[:at]...)
	binary.BigEndian.PutUint16(b[start+PropertiesAt:], flags|amqp.FlagHeaders)
	b = append(append(b, 0, 0, 0, 0), fields...)
	b = append(append(append(b, byte(len(streamOffset))), streamOffset...), 'l')
	b = binary.BigEndian.AppendUint64(b, offset)
	if partition != "" {
		b = append(append(append(b, byte(len(streamPartition))), streamPartition...), 'S')
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(partition))), partition...)
	}
	binary.BigEndian.PutUint32(b[start+at:], uint32(len(b)-start-at-4))
	return append(b, rest...)
}
