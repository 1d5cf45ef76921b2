package message

import "amqpd/amqp"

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

// WithDeliveryCount sets x-delivery-count, which deliveries from a quorum queue carry
// (amqp-behaviour §5.5).
func WithDeliveryCount(header []byte, count uint16) []byte {
	return EditHeaders(header, func(t amqp.Table) amqp.Table {
		return t.With("x-delivery-count", amqp.Long(int64(count)))
	})
}
