package broker

import (
	"amqpd/amqp"
	"amqpd/message"
	"amqpd/queue"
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

// handOut writes deliveries until no consumer takes any more. REQUIRES q.mu.
func (t *batch) handOut(q *localQueue) {
	t.performDeliveries(q)
	for len(q.behind) > 0 {
		t.catchUp(q)
	}
}

// performDeliveries writes the deliveries gathered so far. REQUIRES q.mu.
func (t *batch) performDeliveries(q *localQueue) {
	if q.leader != nil && len(t.fx.Deliver) > 0 && t.b.isolated() {
		for i := range t.fx.Deliver {
			t.fx.Deliver[i].Redelivered = true
		}
	}
	for i := range t.fx.Deliver {
		t.deliver(q, &t.fx.Deliver[i])
	}
	t.fx.Deliver = t.fx.Deliver[:0]
	if len(t.written) > 0 {
		q.core.Remove(t.written, &t.fx)
		t.written = t.written[:0]
	}
}

// catchUp chooses and writes more for the consumers that wait for what was
// chosen to be written, or that were to get what cannot be read. So the backlog of
// a queue comes into an output bit by bit, and stops where that is full. REQUIRES
// q.mu.
func (t *batch) catchUp(q *localQueue) {
	t.behind, q.behind = q.behind, t.behind[:0]
	for i, c := range t.behind {
		if c.missed > 0 {
			q.core.SetAside(t.now, &c.Consumer, c.missed, &t.fx)
			c.missed = 0
		}
		if len(c.lost) > 0 {
			q.core.Lose(t.now, &c.Consumer, c.lost, &t.fx)
			c.lost = c.lost[:0]
		}
		q.core.Wake(t.now, &c.Consumer, &t.fx)
		t.performDeliveries(q)
		t.behind[i] = nil
	}
}

// deliver writes one delivery to its consumer. REQUIRES q.mu.
func (t *batch) deliver(q *localQueue, d *queue.Delivery) {
	c := d.Consumer.Owner.(*consumer)
	c.chosen--
	payload, err := t.reader.Read(d.Pos)
	if err != nil {
		payload, err = q.heldOf(d.Seq, err)
	}
	if err != nil {
		c.unserved(d.Seq, q.undelivered(d, c.NoAck, err))
		return
	}
	if d.Stays {
		t.written = appendSeq(t.written, d.Seq)
	}
	c.typical = max(len(payload), c.typical-c.typical/8)
	env, header, body := message.Split(payload)
	if q.counts && d.Count > 0 {
		header = message.WithDeliveryCount(header, d.Count)
	}
	t.write(q, c, d.Seq, d.Redelivered, env, header, body)
}

// passThrough writes a message from the read buffer to a consumer that
// acknowledges automatically, without storing it. REQUIRES q.mu.
func (t *batch) passThrough(q *localQueue, c *consumer, m *batchMessage) {
	c.chosen--
	t.write(q, c, 0, false, m.env, m.header, m.body)
}

// write appends basic.deliver and its content to the consumer's output.
func (t *batch) write(q *localQueue, c *consumer, seq uint64, redelivered bool, env, header, body []byte) {
	if q.vhost.traced.Load() {
		t.b.tracing.delivered(c.ch, q, redelivered, env, header, body)
	}
	o := &c.ch.c.out
	t.lock(o)
	if (o.closed || c.ch.ended) && !c.NoAck {
		c.unsent = appendSeq(c.unsent, seq) // it comes back when the consumer leaves
		return
	}
	var tag uint64
	counts := &c.ch.counts
	if c.NoAck {
		tag = c.ch.unacked.tag()
		counts[DeliverNoAck]++
	} else {
		tag = c.ch.unacked.push(outstanding{src: &c.source, seq: seq})
		counts[Deliver]++
	}
	if redelivered {
		counts[Redeliver]++
	}
	d := &t.delivery
	d.Envelope, d.Header, d.Body = env, header, body
	d.Consumer, d.Tag, d.Redelivered = c.Tag, tag, redelivered
	c.ch.writeDelivery(d)
}
