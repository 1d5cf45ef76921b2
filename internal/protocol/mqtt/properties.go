package mqtt

import "iter"

// Identifiers of the properties of version 5.
const (
	propPayloadFormat   = 0x01
	propMessageExpiry   = 0x02
	propContentType     = 0x03
	propResponseTopic   = 0x08
	propCorrelationData = 0x09
	propSubscriptionID  = 0x0B
	propSessionExpiry   = 0x11
	propAssignedID      = 0x12
	propAuthMethod      = 0x15
	propAuthData        = 0x16
	propRequestProblems = 0x17
	propWillDelay       = 0x18
	propRequestResponse = 0x19
	propServerReference = 0x1C
	propReasonString    = 0x1F
	propReceiveMaximum  = 0x21
	propAliasMaximum    = 0x22
	propTopicAlias      = 0x23
	propUser            = 0x26
	propMaxPacketSize   = 0x27
)

// propertySet has a bit for each identifier.
type propertySet uint64

// The properties that a client may send in each place.
const (
	inMessage propertySet = 1<<propPayloadFormat | 1<<propMessageExpiry | 1<<propContentType | 1<<propResponseTopic |
		1<<propCorrelationData | 1<<propUser
	inPublish             = inMessage | 1<<propTopicAlias
	inWill                = inMessage | 1<<propWillDelay
	inConnect propertySet = 1<<propSessionExpiry | 1<<propAuthMethod | 1<<propAuthData | 1<<propRequestProblems |
		1<<propRequestResponse | 1<<propReceiveMaximum | 1<<propAliasMaximum | 1<<propUser | 1<<propMaxPacketSize
	inAck         propertySet = 1<<propReasonString | 1<<propUser
	inSubscribe   propertySet = 1<<propSubscriptionID | 1<<propUser
	inUnsubscribe propertySet = 1 << propUser
	inDisconnect              = inAck | 1<<propSessionExpiry | 1<<propServerReference
)

// properties is a checked list of properties. It points into the packet.
type properties struct {
	present propertySet
	raw     []byte
}

// property is one element of the list.
type property struct {
	id         byte
	number     uint32
	name, data []byte // only a user property has a name
}

// properties reads the list of a packet, if the connection's version has one.
func (c *conn) properties(r *reader, allowed propertySet) (p properties) {
	if c.version < version5 {
		return p
	}
	p.raw = r.take(r.varint())
	list := reader{b: p.raw}
	for len(list.b) > 0 {
		e := list.property()
		switch {
		case allowed&(1<<e.id) == 0:
			list.fail(refuse(malformedPacket, "property 0x%02X is not allowed in this packet", e.id))
		case p.has(e.id) && e.id != propUser:
			list.fail(refuse(protocolError, "property 0x%02X is given twice", e.id))
		case !e.inRange():
			list.fail(refuse(protocolError, "property 0x%02X cannot be %d", e.id, e.number))
		}
		p.present |= 1 << e.id
	}
	if list.err != nil {
		r.fail(list.err)
		return properties{}
	}
	return p
}

func (r *reader) property() (e property) {
	switch e.id = r.byte(); e.id {
	case propPayloadFormat, propRequestProblems, propRequestResponse:
		e.number = uint32(r.byte())
	case propReceiveMaximum, propAliasMaximum, propTopicAlias:
		e.number = uint32(r.uint16())
	case propMessageExpiry, propSessionExpiry, propWillDelay, propMaxPacketSize:
		e.number = r.uint32()
	case propSubscriptionID:
		e.number = uint32(r.varint())
	case propCorrelationData, propAuthData:
		e.data = r.binary()
	case propContentType, propResponseTopic, propAuthMethod, propServerReference, propReasonString:
		e.data = r.text()
	case propUser:
		e.name, e.data = r.text(), r.text()
	}
	return e
}

func (e *property) inRange() bool {
	switch e.id {
	case propPayloadFormat, propRequestProblems, propRequestResponse:
		return e.number <= 1
	case propReceiveMaximum, propMaxPacketSize, propSubscriptionID:
		return e.number > 0
	}
	return true
}

func (p properties) has(id byte) bool { return p.present&(1<<id) != 0 }

func (p properties) all() iter.Seq[property] {
	return func(yield func(property) bool) {
		for list := (reader{b: p.raw}); len(list.b) > 0 && yield(list.property()); {
		}
	}
}

// get returns a property, which has zero values if it is absent.
func (p properties) get(id byte) property {
	if p.has(id) {
		for e := range p.all() {
			if e.id == id {
				return e
			}
		}
	}
	return property{}
}
