package selector

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/message/amqp10"
)

var jmsFields = map[string]int{
	"JMSMessageID": amqp10.FieldMessageID, "JMSCorrelationID": amqp10.FieldCorrelationID, "JMSType": fieldType,
	"JMSTimestamp": amqp10.FieldCreationTime, "JMSExpiration": amqp10.FieldExpiry, "JMSPriority": fieldPriority,
	"JMSDeliveryMode": fieldDeliveryMode, "JMSXUserID": amqp10.FieldUserID, "JMSXGroupID": amqp10.FieldGroupID,
	"JMSXGroupSeq": fieldGroupSequence, "JMSXDeliveryCount": fieldDeliveryCount, "JMSRedelivered": fieldRedelivered,
	"JMSDeliveryTime": fieldDeliveryTime,
}

func named(name string) *node { return &node{op: opNamed, name: name} }

// property returns the node for a field of the properties section, or nil.
func property(name string) *node {
	if i := slices.Index(fieldNames[:], name); i >= 0 {
		return &node{op: opField, field: i}
	}
	return nil
}

// resolve returns the node for a name, or nil if an SQL filter names a section or a field that cannot be tested.
func resolve(t token, jms bool) *node {
	if field, is := jmsFields[t.text]; is && jms && t.kind == tokenName {
		return &node{op: opJMSField, name: t.text, field: field}
	}
	section, name, qualified := strings.Cut(t.text, ".")
	switch {
	case jms || !qualified:
	case section == "p" || section == "properties":
		return property(strings.ReplaceAll(name, "_", "-"))
	case section == "a" || section == "application_properties":
		return named(name)
	case (section == "h" || section == "header") && name == "priority":
		return &node{op: opField, field: fieldPriority}
	case t.kind == tokenName:
		return nil
	}
	return named(t.text)
}

// withNativeIDs lets a test for equality with JMSMessageID or JMSCorrelationID also match the IDs that its literals
// stand for. JMS clients show every ID of AMQP 1.0 as text, and so does the conversion to 0-9-1.
func withNativeIDs(n *node) *node {
	id := n.operands[0]
	if n.op != opIn || id.op != opJMSField || id.field != amqp10.FieldMessageID && id.field != amqp10.FieldCorrelationID {
		return n
	}
	for _, operand := range n.operands[1:] {
		if v, is := nativeID(operand.literal.data); is {
			n.operands = append(n.operands, literal(v))
		}
	}
	return n
}

func nativeID(shown string) (value, bool) {
	scheme, rest, _ := strings.Cut(shown, ":")
	form, id, _ := strings.Cut(rest, ":")
	switch scheme + ":" + form {
	case "ID:AMQP_NO_PREFIX", "ID:AMQP_STRING":
		return text([]byte(id)), true
	case "ID:AMQP_BINARY":
		b, err := hex.DecodeString(id)
		return text(b), err == nil
	case "ID:AMQP_UUID", "urn:uuid":
		b, err := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
		return value{kindOther, amqp10.CodeUUID, string(b)}, err == nil
	}
	n, err := strconv.ParseUint(strings.TrimPrefix(shown, "ID:AMQP_ULONG:"), 10, 64)
	return unsigned(n), err == nil
}
