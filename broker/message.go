package broker

import (
	"slices"

	"amqpd/amqp"
	"amqpd/store"
)

// message is one publish on its way to the queues. The bytes are borrowed
// from the read buffer (or owned by a transaction or a dead letter) and are
// valid until the batch is flushed.
type message struct {
	ch         *channel // the publisher; nil for a message of the broker's own
	tag        uint64   // publisher's confirm tag; 0: none
	env        []byte   // exchange and routing key, two short strings as on the wire
	header     []byte   // content header payload
	stored     []byte   // the same with its BCC header, for the queues; nil: it has none
	body       []byte
	ttl        int64 // per-message expiration, ms; -1 none
	pos        store.Pos
	priority   uint8
	mandatory  bool
	returnable bool        // see unconfirmed
	persistent bool        // delivery mode 2
	durable    bool        // goes to the log: one of its queues keeps it, see queueRef.keeps
	logged     bool        // a durable queue entry was logged: the confirm waits
	spare      bool        // the batch still owns the reference that storing gave it
	shared     bool        // it has several queues: the batch keeps that reference until all have theirs
	routed     bool        // some queue was there for it
	refused    bool        // some queue refused it (reject-publish)
	absent     bool        // it is refused because the node of its queue was not there to say: of the broker's own
	elsewhere  bool        // another queue keeps it if it is refused: that of a transfer, or of a letter that goes at least once
	again      bool        // a queue may have it already
	remote     *remoteAcks // what other nodes say of it; nil: it goes to none
	letter     *dead       // the dead letter that it is, nil otherwise
	holds      int32       // elements of batch.held that are the message's: the last ones, until it is added
}

// takeTraits reads persistence, priority and expiration from the properties,
// which were checked when the message was published.
func (m *message) takeTraits() amqp.Properties {
	p := m.properties()
	m.persistent, m.priority = p.DeliveryMode == 2, p.Priority
	if p.Has(amqp.FlagExpiration) {
		if ttl, why := parseExpiration(string(p.Expiration)); why == "" {
			m.ttl = ttl
		}
	}
	return p
}

// properties parses a header payload that was parsed before.
func (m *message) properties() amqp.Properties {
	h, err := amqp.ParseHeader(m.header)
	if err != nil {
		return amqp.Properties{}
	}
	p, err := amqp.ParseProperties(h.Flags, h.Props)
	if err != nil {
		return amqp.Properties{}
	}
	return p
}

// A message keeps its BCC header in the queues, because its dead letters go by those
// keys too (amqp-behaviour §5.8), and no client may see it. So the content header of such
// a message has hasBCC in its weight, which is 0 for all others.
const (
	weightAt = 3 // in a content header payload
	hasBCC   = 1
)

// hideBCC takes the BCC header out of what clients see of a message that has one.
func (m *message) hideBCC() {
	m.stored = slices.Clone(m.header)
	m.stored[weightAt] = hasBCC
	m.header = withoutHeader(m.header, "BCC")
}

// forQueue is the content header that queues keep.
func (m *message) forQueue() []byte {
	if m.stored != nil {
		return m.stored
	}
	return m.header
}

// take fills in the bytes of a stored message, which goes into a queue as it is.
func (m *message) take(payload []byte) {
	var secret bool
	if m.env, m.header, m.body, secret = splitWhole(payload); secret {
		m.hideBCC()
	}
}

// splitPayload takes a stored message apart, as clients may see it: envelope, content
// header, body.
func splitPayload(p []byte) (env, header, body []byte) {
	env, header, body, secret := splitWhole(p)
	if secret {
		header = withoutHeader(header, "BCC")
	}
	return env, header, body
}

// splitWhole takes a stored message apart; secret: its content header has a BCC header.
func splitWhole(p []byte) (env, header, body []byte, secret bool) {
	env, header, body = split(p)
	if header[weightAt] != hasBCC {
		return env, header, body, false
	}
	header = slices.Clone(header)
	header[weightAt] = 0
	return env, header, body, true
}

// split finds the parts of a stored message by the envelope's short strings and the
// header's body size.
func split(p []byte) (env, header, body []byte) {
	x := 1 + int(p[0])
	n := x + 1 + int(p[x])
	rest := p[n:]
	size := bodySize(rest)
	return p[:n], rest[:len(rest)-size], rest[len(rest)-size:]
}

// wholePayload tells whether p has the parts that splitPayload takes out.
func wholePayload(p []byte) bool {
	for range 2 {
		if len(p) == 0 || len(p) < 1+int(p[0]) {
			return false
		}
		p = p[1+int(p[0]):]
	}
	return len(p) >= contentPrefix && bodySize(p) >= 0 && bodySize(p) <= len(p)-contentPrefix
}

// bodySize reads the body size of a content header payload.
func bodySize(header []byte) int {
	b := header[4:12]
	return int(uint64(b[7]) | uint64(b[6])<<8 | uint64(b[5])<<16 | uint64(b[4])<<24 | uint64(b[3])<<32)
}
