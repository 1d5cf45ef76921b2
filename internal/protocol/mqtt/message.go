package mqtt

import (
	"bytes"
	"encoding/binary"
	"net/url"
	"strconv"
	"time"

	"amqpd/amqp"
	"amqpd/internal/message"
	"amqpd/internal/protocol"
)

// Headers that hold properties of version 5, as in RabbitMQ.
const (
	headerResponseTopic = "x-reply-to-topic" // as a routing key
	headerCorrelation   = "x-correlation-id" // if it does not fit correlation_id
)

// headerClientID is set with Server.StampClientID.
const headerClientID = "x-opt-mqtt-client-id"

// headerOwn is a table with what AMQP has no place for. A message has it only if it needs one of its
// fields. Any publisher can set it, so it is checked when it is read.
const (
	headerOwn = "x-mqtt"

	ownQoS2          = "qos2"   // the message's number; see persistentIDs
	ownRetain        = "retain" // true
	ownClient        = "client" // the publisher's ID, if it has a subscription with No Local
	ownTopic         = "topic"  // if the envelope has only part of the key
	ownExpires       = "expires"
	ownUTF8          = "utf8"  // true
	ownReply         = "reply" // true; tells AMQP 1.0 that the correlation ID is binary, if no response topic does
	ownContentType   = "content-type"
	ownResponseTopic = "response-topic"
	ownUser          = "user-properties" // all names and values in turn, if the headers cannot hold them
)

// maxTTL is the longest expiration that the broker accepts.
const maxTTL = 10 * 365 * 24 * time.Hour

// incoming is a PUBLISH or a will. Its slices point into the packet.
type incoming struct {
	topic, payload []byte
	qos            byte
	retain         bool
	props          properties
	expires        time.Time // set by the caller if props has an expiry interval
}

// lifetime returns the message expiry interval.
func (m *incoming) lifetime() time.Duration {
	return min(time.Duration(m.props.get(propMessageExpiry).number)*time.Second, maxTTL)
}

// appendHeader appends the content header of m. long means that its key does not fit an envelope.
func (c *conn) appendHeader(b []byte, m *incoming, long bool) []byte {
	if m.props.present&inMessage != 0 || m.qos == 2 || m.retain || long || c.subs.noLocal > 0 || c.server.StampClientID {
		return amqp.AppendHeaderPayload(b, uint64(len(m.payload)), c.describe(m, long))
	}
	return amqp.AppendHeaderPayload(b, uint64(len(m.payload)), &plainProperties[m.qos])
}

// plainProperties has the properties of an ordinary message, by QoS.
var plainProperties = [2]amqp.PropertyList{{DeliveryMode: 1}, {DeliveryMode: 2}}

// describe returns the properties of any message.
func (c *conn) describe(m *incoming, long bool) *amqp.PropertyList {
	p := &amqp.PropertyList{DeliveryMode: 1 + min(m.qos, 1)}
	own := c.server.convert(m, p)
	if m.qos == 2 {
		c.in.number++
		own = append(own, amqp.Field{Key: ownQoS2, Value: amqp.Long(int64(c.in.number))})
	}
	if m.retain {
		own = append(own, amqp.Field{Key: ownRetain, Value: amqp.Bool(true)})
	}
	if c.subs.noLocal > 0 {
		own = append(own, textField(ownClient, c.id))
	}
	if long {
		own = append(own, textField(ownTopic, m.topic))
	}
	if c.server.StampClientID {
		p.Headers = append(p.Headers, textField(headerClientID, c.id))
	}
	if own != nil {
		p.Headers = append(p.Headers, amqp.Field{Key: headerOwn, Value: amqp.TableOf(own)})
	}
	return p
}

func textField[S string | []byte](key string, text S) amqp.Field {
	return amqp.Field{Key: key, Value: amqp.LongStr(string(text))}
}

// convert puts the properties of version 5 into p, and returns the fields of headerOwn that they need.
func (s *Server) convert(m *incoming, p *amqp.PropertyList) (own amqp.Table) {
	var user []amqp.Value
	exact := true // the headers have all user properties
	for e := range m.props.all() {
		switch short := len(e.data) <= maxKey; {
		case e.id == propPayloadFormat && e.number == 1:
			own = append(own, amqp.Field{Key: ownUTF8, Value: amqp.Bool(true)})
		case e.id == propMessageExpiry:
			p.Expiration = strconv.FormatInt(m.lifetime().Milliseconds(), 10)
			own = append(own, amqp.Field{Key: ownExpires, Value: amqp.Long(m.expires.UnixMilli())})
		case e.id == propContentType && short:
			p.ContentType, p.Present = string(e.data), p.Present|amqp.FlagContentType
		case e.id == propContentType:
			own = append(own, textField(ownContentType, e.data))
		case e.id == propCorrelationData && short && validText(e.data):
			p.CorrelationID, p.Present = string(e.data), p.Present|amqp.FlagCorrelationID
			if m.props.get(propResponseTopic).data == nil {
				own = append(own, amqp.Field{Key: ownReply, Value: amqp.Bool(true)})
			}
		case e.id == propCorrelationData:
			p.Headers = append(p.Headers, textField(headerCorrelation, e.data))
		case e.id == propResponseTopic:
			p.Headers = append(p.Headers, textField(headerResponseTopic, s.appendKey(nil, e.data)))
			if s.normal(e.data) != string(e.data) {
				own = append(own, textField(ownResponseTopic, e.data))
			}
		case e.id == propUser:
			name := string(e.name)
			user = append(user, amqp.LongStr(name), amqp.LongStr(string(e.data)))
			if _, twice := p.Headers.Get(name); twice || len(name) > maxKey || reservedHeader(name) || len(p.Headers) >= maxHeaders {
				exact = false
			} else {
				p.Headers = append(p.Headers, textField(name, e.data))
			}
		}
	}
	if !exact {
		own = append(own, amqp.Field{Key: ownUser, Value: amqp.ArrayOf(user...)})
	}
	return own
}

// maxHeaders limits the user properties that become headers, because each is compared with all before it.
const maxHeaders = 256

// reservedHeader reports whether a header has another meaning than a user property.
func reservedHeader(name string) bool {
	return name == headerOwn || name == headerResponseTopic || name == headerCorrelation || name == headerClientID ||
		name == "CC" || name == "BCC"
}

// outgoing is a stored message as MQTT sees it. Its slices point into the content header.
type outgoing struct {
	qos    byte
	retain bool
	number uint64 // of a message with QoS 2
	props  []byte // the content header; nil if it has only a delivery mode
	own    []byte // the fields of headerOwn
}

func readOutgoing(header []byte) (m outgoing) {
	raw := header[message.PropertiesAt:]
	if len(raw) == 3 && binary.BigEndian.Uint16(raw) == amqp.FlagDeliveryMode {
		if raw[2] == 2 {
			m.qos = 1
		}
		return m
	}
	m.props = header
	p := m.properties()
	if p.DeliveryMode == 2 {
		m.qos = 1
	}
	if v, ok := amqp.Lookup(p.Headers, headerOwn); ok && v.Kind == 'F' {
		m.own = v.Data
		m.retain, _ = m.field(ownRetain).Bool()
		if n, ok := m.field(ownQoS2).Int(); ok {
			m.qos, m.number = 2, uint64(n)
		}
	}
	return m
}

func (m *outgoing) properties() amqp.Properties {
	return message.Properties(m.props)
}

// field returns a field of headerOwn, or the zero value.
func (m *outgoing) field(name string) amqp.RawValue {
	v, _ := amqp.Lookup(m.own, name)
	return v
}

// text returns a field of headerOwn that is a valid string, or nil.
func (m *outgoing) text(name string) []byte {
	if s, ok := m.field(name).Str(); ok && validText(s) {
		return s
	}
	return nil
}

// appendTopicOf appends the topic of a message with the given routing key, without a length. The topic
// in the header counts only if it fits the key, which is what the publisher's permissions were checked for.
func (s *Server) appendTopicOf(b []byte, m *outgoing, key []byte) []byte {
	if m.own != nil {
		if topic := m.text(ownTopic); topic != nil {
			if whole := s.appendKey(nil, topic); len(whole) > maxKey && bytes.Equal(cutKey(whole), key) {
				key = whole
			}
		}
	}
	return repairTopic(s.appendTopic(b, key), len(b))
}

// appendProperties appends the properties of version 5 that m has.
func (s *Server) appendProperties(b []byte, m *outgoing) []byte {
	p := m.properties()
	if is, _ := m.field(ownUTF8).Bool(); is {
		b = append(b, propPayloadFormat, 1)
	}
	if ms, why := message.ParseExpiration(string(p.Expiration)); why == "" {
		if at, ok := m.field(ownExpires).Int(); ok {
			ms = min(ms, max(at-protocol.Now().UnixMilli(), 0))
		}
		b = binary.BigEndian.AppendUint32(append(b, propMessageExpiry), uint32((ms+999)/1000))
	}
	if long := m.text(ownContentType); long != nil {
		b = appendBinary(append(b, propContentType), long)
	} else if string(p.Type) == message.TypeEncoded {
		b = appendBinary(append(b, propContentType), []byte(message.ContentTypeEncoded))
	} else if p.Has(amqp.FlagContentType) && validText(p.ContentType) {
		b = appendBinary(append(b, propContentType), p.ContentType)
	}
	if data, ok := headerText(p.Headers, headerCorrelation); ok {
		b = appendBinary(append(b, propCorrelationData), data)
	} else if p.Has(amqp.FlagCorrelationID) {
		b = appendBinary(append(b, propCorrelationData), p.CorrelationID)
	}
	if key, ok := responseKey(&p); ok {
		topic := m.text(ownResponseTopic)
		if topic == nil {
			topic = s.appendTopic(nil, key)
		}
		if validText(topic) && validTopic(topic) {
			b = appendBinary(append(b, propResponseTopic), topic)
		}
	}
	return m.appendUserProperties(b, p.Headers)
}

// responseKey returns the routing key of a message's response topic, which AMQP 1.0 gives as an address.
func responseKey(p *amqp.Properties) ([]byte, bool) {
	if escaped, is := bytes.CutPrefix(p.ReplyTo, []byte(message.TopicAddressPrefix)); is {
		key, err := url.PathUnescape(string(escaped))
		return []byte(key), err == nil
	}
	return headerText(p.Headers, headerResponseTopic)
}

// headerText returns a header that is a string or byte array which fits a property.
func headerText(headers []byte, name string) ([]byte, bool) {
	v, _ := amqp.Lookup(headers, name)
	return v.Data, (v.Kind == 'S' || v.Kind == 'x') && len(v.Data) <= maxString
}

func (m *outgoing) appendUserProperties(b, headers []byte) []byte {
	add := func(name, value []byte) {
		if validText(name) && validText(value) {
			b = appendBinary(appendBinary(append(b, propUser), name), value)
		}
	}
	if list := m.field(ownUser); list.Kind == 'A' {
		var name []byte
		named := false
		for v := range amqp.Elements(list.Data) {
			text, _ := v.Str()
			if named = !named; named {
				name = text
			} else {
				add(name, text)
			}
		}
		return b
	}
	for name, v := range amqp.Fields(headers) {
		if text, ok := asText(v); ok && !reservedHeader(string(name)) {
			add(name, text)
		}
	}
	return b
}

// asText returns a header's value as a user property has it. Tables and arrays have no such form.
func asText(v amqp.RawValue) ([]byte, bool) {
	if s, ok := v.Str(); ok {
		return s, true
	}
	if n, ok := v.Int(); ok {
		return strconv.AppendInt(nil, n, 10), true
	}
	if is, ok := v.Bool(); ok {
		return strconv.AppendBool(nil, is), true
	}
	if f, ok := v.Value().Float(); ok {
		return strconv.AppendFloat(nil, f, 'g', -1, 64), true
	}
	if t, ok := v.Value().Time(); ok {
		return strconv.AppendUint(nil, t, 10), true
	}
	return nil, false
}
