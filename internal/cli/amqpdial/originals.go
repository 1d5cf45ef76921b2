package amqpdial

import (
	"bytes"
	"errors"
	"sync"

	"amqpd/amqp"
)

// Originals keeps the content headers of a connection's deliveries as they were on the wire. The client's own form of a
// delivery has no order of headers, and cannot tell a property that is zero or empty from one that is absent.
//
// A delivery is known by its tag alone, so only one channel of the connection may consume. The zero value is ready for use.
type Originals struct {
	headers sync.Map // delivery tag → payload of the content header frame
	pending uint64   // the tag of the delivery whose content header comes next, or 0; only the reader uses it
}

// note looks at the payload of a frame that the connection has read.
func (o *Originals) note(kind byte, payload []byte) {
	tag := o.pending
	o.pending = 0
	if kind == byte(amqp.FrameHeader) {
		if tag != 0 {
			o.headers.Store(tag, bytes.Clone(payload))
		}
		return
	}
	const idSize = 4
	if len(payload) < idSize {
		return
	}
	var deliver amqp.BasicDeliver
	id, args := amqp.SplitMethod(payload)
	if id == amqp.MethodBasicDeliver && deliver.Parse(args) == nil {
		o.pending = deliver.DeliveryTag
	}
}

// Take returns the properties of a delivery, and forgets them.
func (o *Originals) Take(deliveryTag uint64) (amqp.PropertyList, error) {
	payload, found := o.headers.LoadAndDelete(deliveryTag)
	if !found {
		return amqp.PropertyList{}, errors.New("the properties of a message are too large to be kept")
	}
	return ParseContentHeader(payload.([]byte))
}

// ParseContentHeader returns the properties in the payload of a content header frame.
func ParseContentHeader(payload []byte) (amqp.PropertyList, error) {
	header, err := amqp.ParseHeader(payload)
	if err != nil {
		return amqp.PropertyList{}, err
	}
	properties, err := amqp.ParseProperties(header.Flags, header.Props)
	if err != nil {
		return amqp.PropertyList{}, err
	}
	return properties.List()
}
