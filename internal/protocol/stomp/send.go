package stomp

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"amqpd/amqp"
)

// send handles SEND.
func (c *codec) send(f *frame) error {
	d, err := c.destination(f)
	if err != nil {
		return err
	}
	if len(f.body) > c.maxBody {
		return amqp.PreconditionFailed(amqp.MethodBasicPublish, "message size %d is larger than configured max size %d", len(f.body), c.maxBody).
			Because(amqp.CauseTooLarge)
	}
	tx, err := c.transactions.of(f)
	if err != nil {
		return err
	}
	header, err := c.contentHeader(f)
	if err != nil {
		return err
	}
	if err := c.admit(d.envelope, header, f.body); err != nil {
		return err
	}
	w := c.work
	if d.kind == declaredQueue && !bytes.Equal(d.key, w.checked) {
		if err := c.ensureQueue(f, &d, true); err != nil { // the confirm waits for the declaration
			return err
		}
		w.checked = d.key
	}
	if tx != nil {
		if err := c.transactions.addMessage(tx, f, &d, header); err != nil {
			return err
		}
		return c.receipt(f)
	}
	id := f.get("receipt")
	if id != nil { // first, because the confirm may come during Publish
		if err := c.receipts.add(c.version, id, c.published+1); err != nil {
			return err
		}
	}
	w.publish = amqp.Publish{Exchange: d.exchange, RoutingKey: d.key, Envelope: d.envelope}
	if err := c.main.Publish(&w.publish, header, f.body); err != nil {
		c.receipts.withdraw(c.published + 1)
		return err
	}
	c.published++
	return nil
}

// Indexes of properties, in the order of their encoding.
const (
	contentType = iota
	contentEncoding
	headersTable
	deliveryMode
	priority
	correlationID
	replyTo
	expiration
	messageID
	timestamp
	messageType
	userID
	appID
	properties // their number
)

// propertyNames are the headers that stand for the properties.
var propertyNames = [properties]string{
	contentType: "content-type", contentEncoding: "content-encoding", deliveryMode: "persistent", priority: "priority",
	correlationID: "correlation-id", replyTo: "reply-to", expiration: "expiration", messageID: "amqp-message-id",
	timestamp: "timestamp", messageType: "type", userID: "user-id", appID: "app-id",
}

func flagOf(property int) uint16 { return amqp.FlagContentType >> property }

// propertyOf returns the property that a header stands for, or headersTable.
func propertyOf(name []byte) int {
	for i := range propertyNames {
		if string(name) == propertyNames[i] {
			return i
		}
	}
	return headersTable
}

// contentHeader converts a SEND's headers to the payload of a content header, in the scratch space.
func (c *codec) contentHeader(f *frame) (payload []byte, err error) {
	var values [properties][]byte
	for _, h := range slices.Backward(f.headers) { // the first of repeated headers counts
		values[propertyOf(h.name)] = h.value
	}
	if bytes.HasPrefix(values[replyTo], []byte(tempQueuePrefix)) {
		if values[replyTo], err = c.tempQueue(values[replyTo]); err != nil {
			return nil, err
		}
	}
	w := c.work
	b := binary.BigEndian.AppendUint32(w.lent, uint32(amqp.ClassBasic)<<16)
	b = append(binary.BigEndian.AppendUint64(b, uint64(len(f.body))), 0, 0)
	flagsAt, flags := len(b)-2, uint16(0)
	for i, value := range &values {
		var n int64
		switch {
		case i == headersTable:
			b, err = appendTable(b, f)
		case value == nil, i == deliveryMode && !f.flag("persistent", false):
			continue
		case i == deliveryMode:
			b = append(b, 2)
		case i == priority:
			n, err = number("priority", value, 0, math.MaxUint8)
			b = append(b, byte(n))
		case i == timestamp:
			n, err = number("timestamp", value, 0, math.MaxInt64)
			b = binary.BigEndian.AppendUint64(b, uint64(n))
		case len(value) > amqp.MaxShortString:
			err = invalidHeader("'%s' may have at most %d bytes", propertyNames[i], amqp.MaxShortString)
		default:
			b = append(append(b, byte(len(value))), value...)
		}
		if err != nil {
			return nil, err
		}
		flags |= flagOf(i)
	}
	binary.BigEndian.PutUint16(b[flagsAt:], flags)
	w.lent, payload = b, b[len(w.lent):]
	return payload, nil
}

// appendTable appends the headers that belong to the application, as a table of strings.
func appendTable(b []byte, f *frame) ([]byte, error) {
	b = append(b, 0, 0, 0, 0)
	start := len(b)
	for i, h := range f.headers {
		switch string(h.name) {
		case "destination", "content-length", "receipt", "transaction":
			continue
		case "message-id":
			return nil, invalidHeader("'message-id' is not allowed on 'SEND'.")
		}
		if len(h.name) > amqp.MaxShortString {
			return nil, invalidHeader("the name of a header may have at most %d bytes", amqp.MaxShortString)
		}
		if propertyOf(h.name) == headersTable && !slices.ContainsFunc(f.headers[:i], func(o header) bool { return bytes.Equal(o.name, h.name) }) {
			b = append(append(append(b, byte(len(h.name))), h.name...), amqp.KindLongStr)
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(h.value))), h.value...)
		}
	}
	binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	return b, nil
}

// tempQueue returns the name of the connection's private queue for a /temp-queue/ destination. The first call declares it,
// and subscribes to it with the destination as the id.
func (c *codec) tempQueue(destination []byte) ([]byte, error) {
	if name, known := c.tempQueues[string(destination)]; known && c.broker.HasQueue(name) {
		return name, nil
	}
	tag, err := consumerTag(byID, destination)
	if err != nil {
		return nil, err
	}
	if err := c.do(c.main, &amqp.QueueDeclare{Exclusive: true, AutoDelete: true}); err != nil {
		return nil, err
	}
	c.mu.Lock()
	name := c.lastQueue
	c.mu.Unlock()
	if c.tempQueues == nil {
		c.tempQueues = map[string][]byte{}
	}
	c.tempQueues[string(destination)] = []byte(name)
	return []byte(name), c.do(c.main, &amqp.BasicConsume{Queue: name, ConsumerTag: tag, NoAck: true, NoWait: true})
}
