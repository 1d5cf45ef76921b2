package cli

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"
)

// jsonMessage is the form that consume --json prints and publish --json reads. The fields have the names of the HTTP API.
type jsonMessage struct {
	Exchange        jsonText       `json:"exchange"`
	RoutingKey      jsonText       `json:"routing_key"`
	Redelivered     bool           `json:"redelivered"`
	Properties      jsonProperties `json:"properties"`
	Payload         *string        `json:"payload"`
	PayloadEncoding string         `json:"payload_encoding"`
}

type jsonProperties struct {
	ContentType     jsonText       `json:"content_type,omitempty"`
	ContentEncoding jsonText       `json:"content_encoding,omitempty"`
	Headers         map[string]any `json:"headers,omitempty"`
	DeliveryMode    uint8          `json:"delivery_mode"` // always printed, because a missing mode is read as persistent
	Priority        uint8          `json:"priority,omitempty"`
	CorrelationID   jsonText       `json:"correlation_id,omitempty"`
	ReplyTo         jsonText       `json:"reply_to,omitempty"`
	Expiration      jsonText       `json:"expiration,omitempty"`
	MessageID       jsonText       `json:"message_id,omitempty"`
	Timestamp       *int64         `json:"timestamp,omitempty"`
	Type            jsonText       `json:"type,omitempty"`
	UserID          jsonText       `json:"user_id,omitempty"`
	AppID           jsonText       `json:"app_id,omitempty"`
}

// jsonText is a string of AMQP, which may hold any bytes. JSON cannot, so a string that is no valid UTF-8 is written
// as binaryPrefix and base64. So is a string that begins with that prefix itself.
type jsonText string

const binaryPrefix = "amqpd-base64:"

func encodeText(text string) jsonText {
	if utf8.ValidString(text) && !strings.HasPrefix(text, binaryPrefix) {
		return jsonText(text)
	}
	return jsonText(binaryPrefix + base64.StdEncoding.EncodeToString([]byte(text)))
}

func (t jsonText) decode() (string, error) {
	encoded, isBinary := strings.CutPrefix(string(t), binaryPrefix)
	if !isBinary {
		return string(t), nil
	}
	text, err := base64.StdEncoding.DecodeString(encoded)
	return string(text), err
}

// decodeShort is decode for a name or a property, whose length is limited.
func (t jsonText) decodeShort(what string) (string, error) {
	text, err := t.decode()
	if err != nil {
		return "", fmt.Errorf("%s: %w", what, err)
	}
	return text, checkLength(what, text)
}

// writeJSON adds a delivery to a buffer, as one line.
func writeJSON(to *bytes.Buffer, d *amqp.Delivery) error {
	payload, payloadEncoding := string(d.Body), "string"
	if !utf8.Valid(d.Body) {
		payload, payloadEncoding = base64.StdEncoding.EncodeToString(d.Body), "base64"
	}
	m := jsonMessage{
		Exchange: encodeText(d.Exchange), RoutingKey: encodeText(d.RoutingKey), Redelivered: d.Redelivered,
		Payload: &payload, PayloadEncoding: payloadEncoding,
		Properties: jsonProperties{
			ContentType:     encodeText(d.ContentType),
			ContentEncoding: encodeText(d.ContentEncoding),
			Headers:         encodeTable(d.Headers),
			DeliveryMode:    d.DeliveryMode,
			Priority:        d.Priority,
			CorrelationID:   encodeText(d.CorrelationId),
			ReplyTo:         encodeText(d.ReplyTo),
			Expiration:      encodeText(d.Expiration),
			MessageID:       encodeText(d.MessageId),
			Type:            encodeText(d.Type),
			UserID:          encodeText(d.UserId),
			AppID:           encodeText(d.AppId),
		},
	}
	if !d.Timestamp.IsZero() {
		m.Properties.Timestamp = new(d.Timestamp.Unix())
	}
	encoder := json.NewEncoder(to)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(m)
}

// savedMessage is what publish --json reads: a jsonMessage, or a message of the HTTP API, as amqpd queue peek --json prints it.
type savedMessage struct {
	jsonMessage
	RawProperties json.RawMessage `json:"properties"`    // the HTTP API writes [] for none
	PayloadBytes  *int            `json:"payload_bytes"` // only the HTTP API has it
	Unreadable    bool            `json:"unreadable"`

	// These fields of the HTTP API say where the message was, and are not part of it.
	MessageCount  any `json:"message_count"`
	Position      any `json:"position"`
	State         any `json:"state"`
	DeliveryCount any `json:"delivery_count"`
	Priority      any `json:"priority"`
	ExpiresAt     any `json:"expires_at"`
	DueAt         any `json:"due_at"`
	ArrivedAt     any `json:"arrived_at"`
	Offset        any `json:"offset"`
	Timestamp     any `json:"timestamp"`
}

// decodeProperties completes m.Properties.
func (m *savedMessage) decodeProperties() error {
	fromAPI := m.PayloadBytes != nil
	if !fromAPI && cmp.Or(m.MessageCount != nil, m.Position != nil, m.State != nil, m.DeliveryCount != nil, m.Priority != nil,
		m.ExpiresAt != nil, m.DueAt != nil, m.ArrivedAt != nil, m.Offset != nil, m.Timestamp != nil) {
		return errors.New(`it has an unknown field beside "payload"; a priority or a timestamp belongs into "properties"`)
	}
	m.Properties.DeliveryMode = amqp.Persistent
	if m.RawProperties == nil || (fromAPI && string(m.RawProperties) == "[]") {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(m.RawProperties))
	decoder.UseNumber()
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&m.Properties)
	if mismatch := (*json.UnmarshalTypeError)(nil); errors.As(err, &mismatch) {
		mismatch.Field = strings.TrimSuffix("properties."+mismatch.Field, ".")
	}
	if err != nil {
		return explainJSON(err)
	}
	if fromAPI {
		markTables(m.Properties.Headers)
	}
	return nil
}

// decodeMessage reads the next savedMessage. Only the payload is required.
func decodeMessage(decoder *json.Decoder) (outgoing, error) {
	var m savedMessage
	if err := decoder.Decode(&m); err != nil {
		return outgoing{}, explainJSON(err)
	}
	if err := m.decodeProperties(); err != nil {
		return outgoing{}, err
	}
	out, err := m.Properties.decode()
	if err != nil {
		return out, err
	}
	out.key, err = m.RoutingKey.decodeShort("routing_key")
	if err != nil {
		return out, err
	}
	switch {
	case m.Unreadable:
		err = errors.New("it was damaged on the broker's disk")
	case m.Payload == nil:
		err = errors.New(`it has no "payload"`)
	case m.PayloadEncoding == "base64":
		out.Body, err = base64.StdEncoding.DecodeString(*m.Payload)
	case m.PayloadEncoding == "string" || m.PayloadEncoding == "":
		out.Body = []byte(*m.Payload)
	default:
		err = fmt.Errorf(`"payload_encoding" is %q, and must be "string" or "base64"`, m.PayloadEncoding)
	}
	if err == nil && m.PayloadBytes != nil && *m.PayloadBytes != len(out.Body) {
		err = fmt.Errorf(`its body has %d bytes, but "payload_bytes" says %d, so the body may be truncated`, len(out.Body), *m.PayloadBytes)
	}
	return out, err
}

// newStrictDecoder returns a decoder that refuses what it would otherwise drop or replace: unknown fields, and invalid UTF-8.
func newStrictDecoder(input io.Reader) *json.Decoder {
	decoder := json.NewDecoder(transform.NewReader(input, encoding.UTF8Validator))
	decoder.UseNumber()
	decoder.DisallowUnknownFields()
	return decoder
}

// explainJSON rewords a decoder's error without the names of Go's types.
func explainJSON(err error) error {
	mismatch := (*json.UnmarshalTypeError)(nil)
	switch {
	case errors.Is(err, io.EOF):
		return err
	case errors.Is(err, encoding.ErrInvalidUTF8):
		return errors.New("it is no valid UTF-8")
	case errors.As(err, &mismatch) && mismatch.Field == "":
		return errors.New("it is no JSON object")
	case errors.As(err, &mismatch):
		return fmt.Errorf("%q cannot be this %s", strings.TrimPrefix(mismatch.Field, "jsonMessage."), mismatch.Value)
	}
	return errors.New(strings.TrimPrefix(err.Error(), "json: "))
}

// decode returns a message with these properties.
func (p *jsonProperties) decode() (out outgoing, err error) {
	out.DeliveryMode, out.Priority = p.DeliveryMode, p.Priority
	if p.Timestamp != nil {
		out.Timestamp = time.Unix(*p.Timestamp, 0)
	}
	for _, property := range []struct {
		name string
		from jsonText
		to   *string
	}{
		{"content_type", p.ContentType, &out.ContentType},
		{"content_encoding", p.ContentEncoding, &out.ContentEncoding},
		{"correlation_id", p.CorrelationID, &out.CorrelationId},
		{"reply_to", p.ReplyTo, &out.ReplyTo},
		{"expiration", p.Expiration, &out.Expiration},
		{"message_id", p.MessageID, &out.MessageId},
		{"type", p.Type, &out.Type},
		{"user_id", p.UserID, &out.UserId},
		{"app_id", p.AppID, &out.AppId},
	} {
		*property.to, err = property.from.decodeShort(property.name)
		if err != nil {
			return out, err
		}
	}
	out.Headers, err = decodeTable(p.Headers)
	return out, err
}
