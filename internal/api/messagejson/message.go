package messagejson

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"amqpd/amqp"
)

// Message is a message with its address.
type Message struct {
	Exchange    string
	RoutingKey  string
	Redelivered bool
	Properties  amqp.PropertyList
	Body        []byte
}

// Persistent is the delivery mode of a message whose JSON names none.
const Persistent = 2

// jsonMessage is the JSON form of a Message. The fields have the names of the HTTP API.
type jsonMessage struct {
	Exchange        text           `json:"exchange"`
	RoutingKey      text           `json:"routing_key"`
	Redelivered     bool           `json:"redelivered"`
	Properties      jsonProperties `json:"properties"`
	Payload         *string        `json:"payload"`
	PayloadEncoding string         `json:"payload_encoding"`
}

// jsonProperties has nil for a property that is absent.
type jsonProperties struct {
	ContentType     *text           `json:"content_type,omitempty"`
	ContentEncoding *text           `json:"content_encoding,omitempty"`
	Headers         json.RawMessage `json:"headers,omitempty"`
	DeliveryMode    uint8           `json:"delivery_mode"` // always printed, because a missing mode is read as persistent
	Priority        *uint8          `json:"priority,omitempty"`
	CorrelationID   *text           `json:"correlation_id,omitempty"`
	ReplyTo         *text           `json:"reply_to,omitempty"`
	Expiration      *text           `json:"expiration,omitempty"`
	MessageID       *text           `json:"message_id,omitempty"`
	Timestamp       *int64          `json:"timestamp,omitempty"`
	Type            *text           `json:"type,omitempty"`
	UserID          *text           `json:"user_id,omitempty"`
	AppID           *text           `json:"app_id,omitempty"`
	ClusterID       *text           `json:"cluster_id,omitempty"`
}

// textProperty pairs the two forms of a property that is a string.
type textProperty struct {
	name    string
	flag    uint16
	encoded **text
	decoded *string
}

func (p *jsonProperties) texts(list *amqp.PropertyList) []textProperty {
	return []textProperty{
		{"content_type", amqp.FlagContentType, &p.ContentType, &list.ContentType},
		{"content_encoding", amqp.FlagContentEncoding, &p.ContentEncoding, &list.ContentEncoding},
		{"correlation_id", amqp.FlagCorrelationID, &p.CorrelationID, &list.CorrelationID},
		{"reply_to", amqp.FlagReplyTo, &p.ReplyTo, &list.ReplyTo},
		{"expiration", amqp.FlagExpiration, &p.Expiration, &list.Expiration},
		{"message_id", amqp.FlagMessageID, &p.MessageID, &list.MessageID},
		{"type", amqp.FlagType, &p.Type, &list.Type},
		{"user_id", amqp.FlagUserID, &p.UserID, &list.UserID},
		{"app_id", amqp.FlagAppID, &p.AppID, &list.AppID},
		{"cluster_id", amqp.FlagClusterID, &p.ClusterID, &list.ClusterID},
	}
}

// text is a string of AMQP, which may hold any bytes. JSON cannot, so a string that is no valid UTF-8 is written
// as binaryPrefix and base64. So is a string that begins with that prefix itself.
type text string

const binaryPrefix = "amqpd-base64:"

func encodeText(s string) text {
	if utf8.ValidString(s) && !strings.HasPrefix(s, binaryPrefix) {
		return text(s)
	}
	return text(binaryPrefix + base64.StdEncoding.EncodeToString([]byte(s)))
}

func (t text) decode() (string, error) {
	encoded, isBinary := strings.CutPrefix(string(t), binaryPrefix)
	if !isBinary {
		return string(t), nil
	}
	data, err := base64.StdEncoding.DecodeString(encoded)
	return string(data), err
}

// decodeShort is decode for a name or a property, whose length is limited.
func (t text) decodeShort(what string) (string, error) {
	s, err := t.decode()
	if err != nil {
		return "", fmt.Errorf("%s: %w", what, err)
	}
	if len(s) > amqp.MaxShortString {
		return "", fmt.Errorf("%s has %d bytes, and AMQP allows %d", what, len(s), amqp.MaxShortString)
	}
	return s, nil
}

// Write writes a message as one line.
func Write(to io.Writer, m *Message) error {
	properties, err := encodeProperties(&m.Properties)
	if err != nil {
		return err
	}
	payload, payloadEncoding := string(m.Body), "string"
	if !utf8.Valid(m.Body) {
		payload, payloadEncoding = base64.StdEncoding.EncodeToString(m.Body), "base64"
	}
	return newEncoder(to).Encode(jsonMessage{
		Exchange: encodeText(m.Exchange), RoutingKey: encodeText(m.RoutingKey), Redelivered: m.Redelivered,
		Properties: properties, Payload: &payload, PayloadEncoding: payloadEncoding,
	})
}

func newEncoder(to io.Writer) *json.Encoder {
	encoder := json.NewEncoder(to)
	encoder.SetEscapeHTML(false)
	return encoder
}

func encodeProperties(list *amqp.PropertyList) (jsonProperties, error) {
	p, flags := jsonProperties{DeliveryMode: list.DeliveryMode}, list.Flags()
	for _, property := range p.texts(list) {
		if flags&property.flag != 0 {
			*property.encoded = new(encodeText(*property.decoded))
		}
	}
	if flags&amqp.FlagPriority != 0 {
		p.Priority = &list.Priority
	}
	if flags&amqp.FlagTimestamp != 0 {
		p.Timestamp = new(int64(list.Timestamp))
	}
	var headers headerWriter
	if flags&amqp.FlagHeaders != 0 {
		headers.table(list.Headers)
	}
	p.Headers = headers.Bytes()
	return p, headers.err
}

// savedMessage is what Read accepts: a jsonMessage, or a message of the HTTP API, as amqpd queue peek --json prints it.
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
	m.Properties.DeliveryMode = Persistent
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
		return Explain(err)
	}
	return nil
}

// Read reads the next message from a decoder that NewDecoder has made. Only the payload is required. Read also accepts a
// message of the HTTP API. It leaves Exchange and Redelivered unset, because they say where the message was.
func Read(decoder *json.Decoder) (Message, error) {
	var m savedMessage
	if err := decoder.Decode(&m); err != nil {
		return Message{}, Explain(err)
	}
	if err := m.decodeProperties(); err != nil {
		return Message{}, err
	}
	properties, err := m.Properties.decode(m.PayloadBytes != nil)
	if err != nil {
		return Message{}, err
	}
	out := Message{Properties: properties}
	out.RoutingKey, err = m.RoutingKey.decodeShort("routing_key")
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

// NewDecoder returns a decoder that refuses what it would otherwise drop or replace: unknown fields, and invalid UTF-8.
func NewDecoder(input io.Reader) *json.Decoder {
	decoder := json.NewDecoder(transform.NewReader(input, encoding.UTF8Validator))
	decoder.UseNumber()
	decoder.DisallowUnknownFields()
	return decoder
}

// Explain rewords a decoder's error without the names of Go's types.
func Explain(err error) error {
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

// decode returns the properties. If they come from the HTTP API, their headers name no types.
func (p *jsonProperties) decode(fromAPI bool) (list amqp.PropertyList, err error) {
	list.DeliveryMode = p.DeliveryMode
	if p.Priority != nil {
		list.Priority = *p.Priority
		list.Present |= amqp.FlagPriority
	}
	if p.Timestamp != nil {
		list.Timestamp = uint64(*p.Timestamp)
		list.Present |= amqp.FlagTimestamp
	}
	for _, property := range p.texts(&list) {
		if *property.encoded == nil {
			continue
		}
		*property.decoded, err = (*property.encoded).decodeShort(property.name)
		if err != nil {
			return list, err
		}
		list.Present |= property.flag
	}
	list.Present &^= amqp.FlagExpiration | amqp.FlagUserID // a broker refuses these two if they are empty, so empty means absent
	if p.Headers == nil || string(p.Headers) == "null" {
		return list, nil
	}
	list.Present |= amqp.FlagHeaders
	reader := headerReader{Decoder: NewDecoder(bytes.NewReader(p.Headers)), untyped: fromAPI}
	list.Headers, err = reader.table()
	return list, err
}
