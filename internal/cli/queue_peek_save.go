package cli

import (
	"bytes"
	"encoding/base64"
	"errors"

	"amqpd/internal/api/messagejson"
	"amqpd/internal/cli/amqpdial"
)

// This file turns a message of the HTTP API into the form of amqpd consume --json. The API's own JSON loses the types of
// headers, so amqpd queue peek --all asks for the properties as they are on the wire.

// save adds the message to a buffer, as one line.
func (m *peeked) save(to *bytes.Buffer) error {
	body := []byte(m.Payload)
	if m.Encoding == "base64" {
		body, _ = base64.StdEncoding.DecodeString(m.Payload) // the node has encoded it
	}
	p, err := amqpdial.ParseContentHeader(m.ContentHeader)
	if err != nil || int64(len(body)) != m.Size {
		return errors.New("the node did not send a whole message")
	}
	return messagejson.Write(to, &messagejson.Message{
		Exchange: m.Exchange, RoutingKey: m.RoutingKey, Redelivered: m.Redelivered, Properties: p, Body: body,
	})
}
