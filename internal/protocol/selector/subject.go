package selector

import (
	"amqpd/amqp"
	"amqpd/internal/message"
	"amqpd/internal/message/amqp10"
)

// fieldNames names the fields of the properties section of AMQP 1.0, in their order.
var fieldNames = [...]string{
	"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding",
	"absolute-expiry-time", "creation-time", "group-id", "group-sequence", "reply-to-group-id",
}

const (
	fieldGroupSequence = 11

	// These are not in the properties section.
	fieldPriority     = len(fieldNames)
	fieldDeliveryMode = fieldPriority + 1
	fieldType         = fieldPriority + 2 // the subject, or else the type of 0-9-1

	// Only JMS has these.
	fieldDeliveryCount = fieldPriority + 3
	fieldRedelivered   = fieldPriority + 4
	fieldDeliveryTime  = fieldPriority + 5

	defaultPriority = 4
	typeAnnotation  = "x-basic-type"
)

var persistent, nonPersistent = text([]byte("PERSISTENT")), text([]byte("NON_PERSISTENT"))

// subject is the message under test. One that was published over AMQP 1.0 has its sections, where the types are
// exact. One from a queue has the form of 0-9-1, also or instead.
type subject struct {
	now                                  int64
	basic                                amqp.Properties
	properties, application, annotations amqp10.Value
	native                               bool // it has sections

	// If slots is set, named reads values instead of the message; see index.go.
	slots  map[string]int
	values []slot
}

func (m *subject) readStored(header []byte) {
	h, err := amqp.ParseHeader(header)
	if err != nil {
		return
	}
	m.basic, _ = amqp.ParseProperties(h.Flags, h.Props)
	if original := amqp10.Original(header); original != nil {
		m.readSections(original)
	}
}

// readSections reads the sections in front of the body, up to one that is malformed.
func (m *subject) readSections(b []byte) {
	for m.native = true; len(b) > 0; {
		section, v, rest, ok := amqp10.NextSection(b)
		if !ok || section >= amqp10.SectionData {
			return
		}
		b = rest
		switch section {
		case amqp10.SectionHeader:
			if element(v, 0).isTrue() {
				m.basic.DeliveryMode = 2
			}
			if priority := element(v, 1); priority.kind == kindInt {
				m.basic.Flags, m.basic.Priority = amqp.FlagPriority, byte(priority.n)
			}
		case amqp10.SectionAnnotations:
			m.annotations = v
		case amqp10.SectionProperties:
			m.properties = v
		case amqp10.SectionApplication:
			m.application = v
		}
	}
}

// element returns element i of a list.
func element(list amqp10.Value, i int) value {
	var v amqp10.Value
	for e, ok := list.Elements(); ok && i >= 0; i-- {
		v, ok = e.Next()
	}
	return ofEncoded(v)
}

// named returns an application property, an annotation or a header.
func (m *subject) named(name string) value {
	if m.slots != nil {
		return m.values[m.slots[name]].value
	}
	if m.native {
		if v := m.application.Get(name); v.Code != 0 {
			return ofEncoded(v)
		}
		if v := m.annotations.Get(name); v.Code != 0 {
			return ofEncoded(v)
		}
	}
	v, _ := amqp.Lookup(m.basic.Headers, name)
	return ofField(v)
}

// jmsField returns a field as a JMS client reads it on the first delivery. A queue tests a message only once.
func (m *subject) jmsField(i int) value {
	switch i {
	case fieldDeliveryCount:
		return integer(1)
	case fieldRedelivered:
		return boolean(false)
	case fieldDeliveryTime:
		return m.named(amqp10.KeyDeliveryTime).or(m.field(amqp10.FieldCreationTime)).or(integer(0))
	case amqp10.FieldExpiry, amqp10.FieldCreationTime:
		return m.field(i).or(integer(0))
	}
	return m.field(i)
}

func (m *subject) field(i int) value {
	switch {
	case i == fieldPriority && m.basic.Has(amqp.FlagPriority):
		return integer(int64(m.basic.Priority))
	case i == fieldPriority:
		return integer(defaultPriority)
	case i == fieldDeliveryMode && m.basic.DeliveryMode == 2:
		return persistent
	case i == fieldDeliveryMode:
		return nonPersistent
	case !m.native:
		return m.basicField(i)
	case i != fieldType:
		return element(m.properties, i)
	}
	if v := element(m.properties, amqp10.FieldSubject); v.kind != kindUnknown {
		return v
	}
	if v := m.basicField(i); v.kind != kindUnknown && v.data != message.TypeEncoded {
		return v
	}
	return m.named(typeAnnotation)
}

// basicField returns the property of 0-9-1 that is converted to field i.
func (m *subject) basicField(i int) value {
	var flag uint16
	var v value
	switch p := &m.basic; i {
	case amqp10.FieldMessageID:
		flag, v = amqp.FlagMessageID, text(p.MessageID)
	case amqp10.FieldUserID:
		flag, v = amqp.FlagUserID, text(p.UserID)
	case amqp10.FieldReplyTo:
		flag, v = amqp.FlagReplyTo, text(p.ReplyTo)
	case amqp10.FieldCorrelationID:
		flag, v = amqp.FlagCorrelationID, text(p.CorrelationID)
	case amqp10.FieldContentType:
		flag, v = amqp.FlagContentType, text(p.ContentType)
	case amqp10.FieldContentEncoding:
		flag, v = amqp.FlagContentEncoding, text(p.ContentEncoding)
	case amqp10.FieldCreationTime:
		flag, v = amqp.FlagTimestamp, seconds(p.Timestamp)
	case amqp10.FieldGroupID:
		flag, v = amqp.FlagAppID, text(p.AppID)
	case fieldType:
		flag, v = amqp.FlagType, text(p.Type)
	}
	if m.basic.Flags&flag == 0 {
		return value{}
	}
	return v
}
