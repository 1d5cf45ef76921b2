package cli

import (
	"bytes"
	"encoding/base64"
	"errors"
	"time"

	library "github.com/rabbitmq/amqp091-go"

	"amqpd/amqp"
)

// This file turns a message of the HTTP API into the form of amqpd consume --json. The API's own JSON loses the types of
// headers, so amqpd queue peek --all asks for the properties as they are on the wire.

// save adds the message to a buffer, as one line.
func (m *peeked) save(to *bytes.Buffer) error {
	body := []byte(m.Payload)
	if m.Encoding == "base64" {
		body, _ = base64.StdEncoding.DecodeString(m.Payload) // the node has encoded it
	}
	header, err := amqp.ParseHeader(m.ContentHeader)
	if err != nil || int64(len(body)) != m.Size {
		return errors.New("the node did not send a whole message; --all --json needs amqpd 0.9.0 or later")
	}
	properties, err := amqp.ParseProperties(header.Flags, header.Props)
	if err != nil {
		return err
	}
	p, err := properties.List()
	if err != nil {
		return err
	}
	d := library.Delivery{
		Exchange: m.Exchange, RoutingKey: m.RoutingKey, Redelivered: m.Redelivered, Body: body,
		ContentType: p.ContentType, ContentEncoding: p.ContentEncoding, Headers: libraryTable(p.Headers), DeliveryMode: p.DeliveryMode,
		Priority: p.Priority, CorrelationId: p.CorrelationID, ReplyTo: p.ReplyTo, Expiration: p.Expiration, MessageId: p.MessageID,
		Type: p.Type, UserId: p.UserID, AppId: p.AppID,
	}
	if properties.Has(amqp.FlagTimestamp) {
		d.Timestamp = time.Unix(int64(p.Timestamp), 0)
	}
	return writeJSON(to, &d)
}

func libraryTable(table amqp.Table) library.Table {
	converted := library.Table{}
	for _, field := range table {
		converted[field.Key] = libraryValue(field.Value)
	}
	return converted
}

// libraryValue returns a value as the client library would deliver it.
func libraryValue(v amqp.Value) any {
	n, _ := v.Int()
	f, _ := v.Float()
	switch v.Kind() {
	case amqp.KindBool:
		b, _ := v.Bool()
		return b
	case amqp.KindByte:
		return int8(n)
	case amqp.KindUnsignedByte:
		return uint8(n)
	case amqp.KindShort:
		return int16(n)
	case amqp.KindUnsignedShort:
		return uint16(n)
	case amqp.KindInt:
		return int32(n)
	case amqp.KindUnsignedInt:
		return uint32(n)
	case amqp.KindLong, amqp.KindLongAlias:
		return n
	case amqp.KindFloat:
		return float32(f)
	case amqp.KindDouble:
		return f
	case amqp.KindDecimal:
		scale, unscaled, _ := v.Decimal()
		return library.Decimal{Scale: scale, Value: int32(unscaled)}
	case amqp.KindLongStr:
		text, _ := v.Str()
		return text
	case amqp.KindBinary:
		text, _ := v.Binary()
		return []byte(text)
	case amqp.KindTimestamp:
		seconds, _ := v.Time()
		return time.Unix(int64(seconds), 0)
	case amqp.KindTable:
		table, _ := v.Table()
		return libraryTable(table)
	case amqp.KindArray:
		values, _ := v.Array()
		items := make([]any, len(values))
		for i, item := range values {
			items[i] = libraryValue(item)
		}
		return items
	}
	return nil
}
