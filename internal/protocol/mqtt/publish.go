package mqtt

import (
	"bytes"
	"log/slog"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// inbound is the reader's state for the client's publishes.
type inbound struct {
	admitted bool   // Admit was called during this Decode
	retained bool   // the next commit has retained messages to wait for
	warned   bool   // a refused publish was logged
	number   uint64 // of the last message with QoS 2; starts at random
	aliases  map[uint16][]byte
	// scratch holds the envelopes and headers that the broker borrows. It is from the pool, and nil between reads.
	scratch []byte
	publish amqp.Publish // here so that it is not allocated
}

// scratchSize is the size of inbound.scratch in bytes. It is enough for some hundred messages.
const scratchSize = 16 << 10

func (c *conn) publish(first byte, r *reader) error {
	m := incoming{qos: first >> 1 & 3, retain: first&flagRetain != 0, topic: r.text()}
	if m.qos == 3 {
		return malformed("a PUBLISH has QoS 3")
	}
	var id uint16
	if m.qos > 0 {
		id = r.packetID()
	}
	if m.props = c.properties(r, inPublish); r.err != nil {
		return r.err
	}
	if m.payload = r.b; len(m.payload) > c.maxPayload {
		return refuse(packetTooLarge, "a message of %d bytes exceeds the limit of %d", len(m.payload), c.maxPayload)
	}
	if m.props.has(propTopicAlias) {
		if err := c.resolveAlias(&m); err != nil {
			return err
		}
	}
	if err := m.check(); err != nil {
		return err
	}
	if m.qos == 2 && c.session.isRepeat(id, &m) {
		c.replies = c.appendAck(c.replies, typePubrec, id, success)
		return nil
	}
	if err := c.admit(&m); err != nil {
		return err
	}
	if err := c.route(&m, id); err != nil {
		return c.refusePublish(&m, id, err)
	}
	return nil
}

func (m *incoming) check() error {
	if !validTopic(m.topic) {
		return refuse(invalidTopic, "topic '%s' is empty or has a wildcard", string(m.topic))
	}
	if m.props.has(propResponseTopic) && !validTopic(m.props.get(propResponseTopic).data) {
		return violation("the response topic is empty or has a wildcard")
	}
	return nil
}

func (c *conn) resolveAlias(m *incoming) error {
	alias := uint16(m.props.get(propTopicAlias).number)
	switch {
	case alias == 0 || alias > c.server.MaxTopicAliases:
		return refuse(invalidTopicAlias, "topic alias %d is not between 1 and %d", alias, c.server.MaxTopicAliases)
	case len(m.topic) == 0:
		if m.topic = c.in.aliases[alias]; m.topic == nil {
			return refuse(protocolError, "topic alias %d is not defined", alias)
		}
	case c.in.aliases == nil:
		c.in.aliases = map[uint16][]byte{alias: bytes.Clone(m.topic)}
	default:
		c.in.aliases[alias] = append(c.in.aliases[alias][:0], m.topic...)
	}
	return nil
}

// admit waits until the node takes a publish. It first commits what must not wait for that, or be overtaken.
func (c *conn) admit(m *incoming) error {
	if !c.in.admitted || m.qos < 2 && c.session.inTx {
		if err := c.commit(); err != nil {
			return err
		}
	}
	if c.in.admitted {
		return nil
	}
	c.in.admitted = true
	if quota := protocol.SizeQuotaOf(c.broker); quota != nil {
		quota.Expect(protocol.Upcoming{
			Exchange: []byte(c.server.Exchange), RoutingKey: c.server.appendKey(nil, m.topic),
			BodySize: len(m.payload), Unretains: m.retain && len(m.payload) == 0,
		})
	}
	return c.checked(c.broker.Admit())
}

// route retains and publishes a message, in that order, so that a new subscriber gets it one way or the other.
func (c *conn) route(m *incoming, id uint16) error {
	ch, err := c.channel(uint16(m.qos) + 1)
	if err != nil {
		return err
	}
	if m.props.has(propMessageExpiry) {
		m.expires = protocol.Now().Add(m.lifetime())
	}
	c.reserveScratch(len(m.topic) + len(m.props.raw))
	p, header := c.encode(m)
	if len(header) > c.maxHeader {
		return refuse(packetTooLarge, "a message's properties take %d bytes, and an AMQP frame has room for %d", len(header), c.maxHeader)
	}
	if m.retain {
		err := c.checked(c.broker.Table().Retain(c.retainedForm(m, p, header)))
		// A client that cannot be told of the limit still has its message delivered.
		if canTell := m.qos > 0 && c.version == version5; err != nil && (canTell || !hasCode(err, amqp.CodeResourceError)) {
			return err
		}
		c.in.retained = c.in.retained || m.qos > 0
	}
	if m.qos == 1 {
		p.Mandatory = c.version == version5
		c.expectConfirm(id, m.retain)
	}
	switch err = c.checked(ch.Publish(p, header, m.payload)); {
	case m.qos == 1 && err != nil && denialOf(err) != nil: // after any other error it may still be confirmed
		c.forgetConfirm()
	case m.qos == 2 && err == nil:
		c.session.arrive(id, receipt{checksum: m.checksum()})
		c.replies = c.appendAck(c.replies, typePubrec, id, success)
	}
	return err
}

// refusePublish reports a publish that the broker has refused, if the connection can go on. Otherwise it returns err.
func (c *conn) refusePublish(m *incoming, id uint16, err error) error {
	if !hasCode(err, amqp.CodeResourceError) && (!isForbidden(err) || !c.server.KeepUnauthorized) {
		return err
	}
	r := denialOf(err)
	c.count(r)
	if !c.in.warned {
		c.in.warned = true
		c.broker.Log().Warn("MQTT publish refused; further ones of this connection are not logged",
			slog.String("client_id", c.id), slog.String("error", r.text))
	}
	if m.qos > 0 {
		c.replies = c.appendAck(c.replies, [...]byte{1: typePuback, 2: typePubrec}[m.qos], id, r.why)
	}
	return nil
}

// reserveScratch makes room for a message whose topic and properties have n bytes. If that is not enough,
// encode allocates.
func (c *conn) reserveScratch(n int) {
	const room = 512 // for the exchange's name and an ordinary header
	if s := c.in.scratch; s == nil {
		c.in.scratch = c.memory.Get(scratchSize)
	} else if len(s) > 0 && len(s)+n+room > cap(s) {
		c.broker.Flush()
		c.in.scratch = s[:0]
	}
}

func (c *conn) returnScratch() {
	if c.in.scratch != nil {
		if !c.closed {
			c.broker.Flush()
		}
		c.memory.Put(c.in.scratch)
		c.in.scratch, c.in.publish = nil, amqp.Publish{}
	}
}

// encode returns a message's address and content header. Their bytes stay until the next flush.
func (c *conn) encode(m *incoming) (p *amqp.Publish, header []byte) {
	exchange, used := c.server.Exchange, len(c.in.scratch)
	b := append(append(append(c.in.scratch[used:], byte(len(exchange))), exchange...), 0)
	keyAt := len(b)
	b = c.server.appendKey(b, m.topic)
	headerAt, short := len(b), len(cutKey(b[keyAt:]))
	b[keyAt-1] = byte(short)
	b = c.appendHeader(b, m, keyAt+short < headerAt)
	c.in.scratch = c.in.scratch[:min(used+len(b), cap(c.in.scratch))]
	c.in.publish = amqp.Publish{Exchange: b[1 : keyAt-1], RoutingKey: b[keyAt:headerAt], Envelope: b[:keyAt+short]}
	return &c.in.publish, b[headerAt:]
}

func (c *conn) retainedForm(m *incoming, p *amqp.Publish, header []byte) *protocol.Retained {
	return &protocol.Retained{
		Topic: string(c.server.appendTopic(nil, p.RoutingKey)), Exchange: c.server.Exchange, Key: string(p.RoutingKey),
		Header: header, Body: m.payload, Expires: m.expires,
	}
}

// release handles a PUBREL.
func (c *conn) release(r *reader) error {
	id := r.packetID()
	c.readReason(r, inAck)
	if err := r.end(); err != nil {
		return err
	}
	if c.session.hasReceived(id) && !c.session.received[id].committed { // the client has not waited for the PUBREC
		if err := c.commit(); err != nil {
			return err
		}
	}
	why := success
	if !c.session.forget(id) {
		why = packetIDNotFound
	}
	c.replies = c.appendAck(c.replies, typePubcomp, id, why)
	return nil
}

// Readmit implements protocol.Readmitter.
func (c *conn) Readmit() { c.in.admitted = false }
