package mqtt

import (
	"encoding/binary"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

func (c *conn) AppendDelivery(b []byte, channel uint16, d *protocol.Delivery) []byte {
	start := len(b)
	if b = c.appendPublish(b, channel, d); len(b) == start {
		return b
	}
	return append(b, d.Body...)
}

func (c *conn) AppendDeliveryAround(b []byte, channel uint16, d *protocol.Delivery) ([]byte, []protocol.Gap) {
	start := len(b)
	if b = c.appendPublish(b, channel, d); len(b) == start {
		return b, nil
	}
	return b, []protocol.Gap{{At: len(b), Size: len(d.Body)}}
}

// appendPublish appends a PUBLISH without its payload, or nothing if the client does not get the delivery now.
// One that it never gets, or gets with QoS 0, is settled at once.
func (c *conn) appendPublish(b []byte, channel uint16, d *protocol.Delivery) []byte {
	m := readOutgoing(d.Header)
	_, key, _ := amqp.SplitEnvelope(d.Envelope)
	start := len(b)
	b = c.server.appendTopicOf(beginPublish(b), &m, key)
	topic := b[start+topicAt:]

	c.mu.Lock()
	defer c.mu.Unlock()
	if m.retain && c.subs.overtaken != nil {
		c.subs.overtaken[string(topic)] = true
	}
	if c.backlog != nil && c.backlog.delivered(d.Consumer) {
		c.wake()
	}
	var ids [4]uint32
	o, wanted := c.subs.options(c.id, d.Consumer, topic, &m, ids[:0])
	f := flight{tag: d.Tag, number: m.number, channel: channel, awaits: firstAck[o.qos]}
	idAt := 0
	if wanted {
		o.dup = d.Redelivered && o.qos > 0
		b, idAt, wanted = c.endPublish(b, start, &m, &o, len(d.Body))
	}
	w := &c.window
	switch {
	case !wanted:
		b = b[:start]
		fallthrough
	case o.qos == 0:
		w.settle(f)
	case w.repeats(f):
		b = b[:start]
	case len(w.waiting) > 0 || !w.start(f, b[idAt:]):
		w.waiting = append(w.waiting, waitingPacket{f, slices.Concat(b[start:], d.Body), idAt - start})
		return b[:start]
	default:
		return b
	}
	if w.hasSettled() {
		c.wake()
	}
	return b
}

// firstAck has the packet with which a client answers a PUBLISH, by QoS.
var firstAck = [3]byte{1: typePuback, 2: typePubrec}

// sendOptions says how a message is sent to a client.
type sendOptions struct {
	qos         byte
	retain, dup bool
	ids         []uint32 // of the matching subscriptions
}

// topicAt is the offset of the topic in an unfinished PUBLISH.
const topicAt = 4

// beginPublish appends placeholders for what precedes the topic.
func beginPublish(b []byte) []byte { return append(b, typePublish, 0, 0, 0) }

// endPublish completes the PUBLISH at b[start:], which ends with its topic. It leaves the packet ID at b[idAt:]
// and the payload of that many bytes to the caller. fits is false if the client accepts no packet of that size.
func (c *conn) endPublish(b []byte, start int, m *outgoing, o *sendOptions, payload int) (_ []byte, idAt int, fits bool) {
	if b[start] |= o.qos << 1; o.retain {
		b[start] |= flagRetain
	}
	if o.dup {
		b[start] |= flagDup
	}
	idAt = len(b)
	binary.BigEndian.PutUint16(b[start+2:], uint16(idAt-start-topicAt))
	if o.qos > 0 {
		b = append(b, 0, 0)
	}
	if c.version == version5 {
		at := len(b)
		b = append(b, 0)
		if m.props != nil {
			b = c.server.appendProperties(b, m)
		}
		for _, id := range o.ids {
			b = binary.AppendUvarint(append(b, propSubscriptionID), uint64(id))
		}
		b = setLength(b, at, 0)
	}
	before := len(b)
	if b = setLength(b, start+1, payload); len(b)-start+payload > c.maxOut {
		return b, 0, false
	}
	return b, idAt + len(b) - before, true
}
