package broker

import (
	"amqpd/amqp"
	"amqpd/message"
	"amqpd/store"
)

// batchMessage is one publish on its way to the queues. The bytes are borrowed
// from the read buffer (or owned by a transaction or a dead letter) and are
// valid until the batch is flushed.
type batchMessage struct {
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
func (m *batchMessage) takeTraits() amqp.Properties {
	p := m.properties()
	m.persistent, m.priority = p.DeliveryMode == 2, p.Priority
	if p.Has(amqp.FlagExpiration) {
		if ttl, why := message.ParseExpiration(string(p.Expiration)); why == "" {
			m.ttl = ttl
		}
	}
	return p
}

// properties returns the message's properties, which were checked when it was published.
func (m *batchMessage) properties() amqp.Properties { return message.Properties(m.header) }

// hideBCC takes the BCC header out of what clients see of a message that has one.
func (m *batchMessage) hideBCC() {
	m.stored = message.MarkBCC(m.header)
	m.header = message.WithoutHeader(m.header, "BCC")
}

// forQueue is the content header that queues keep.
func (m *batchMessage) forQueue() []byte {
	if m.stored != nil {
		return m.stored
	}
	return m.header
}

// take fills in the bytes of a stored message, which goes into a queue as it is.
func (m *batchMessage) take(payload []byte) {
	var secret bool
	if m.env, m.header, m.body, secret = message.SplitWithBCC(payload); secret {
		m.hideBCC()
	}
}
