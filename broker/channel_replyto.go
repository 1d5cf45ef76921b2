package broker

import (
	"crypto/rand"
	"encoding/base64"
	"strings"

	"amqpd/amqp"
	"amqpd/protocol"
)

// replyToAddress is the pseudo queue of direct reply-to; addresses of waiting
// requesters start with it and a dot (amqp-behaviour §12).
const (
	replyToAddress = "amq.rabbitmq.reply-to"
	replyToPrefix  = replyToAddress + "."
)

// replyConsumer is a channel's consumer of direct replies.
type replyConsumer struct {
	ch   *channel
	tag  string
	name string // the address that replaces the pseudo address in requests
}

// consumeReplies starts the reply consumer of a channel.
func (ch *channel) consumeReplies(m *amqp.BasicConsume) error {
	const id = amqp.MethodBasicConsume
	if !m.NoAck {
		return amqp.PreconditionFailed(id, "reply consumer cannot acknowledge")
	}
	if ch.reply != nil {
		return amqp.PreconditionFailed(id, "reply consumer already set")
	}
	tag := m.ConsumerTag
	if tag == "" {
		tag = randomName("amq.ctag-")
	}
	ch.reply = &replyConsumer{ch: ch, tag: tag, name: ch.c.b.replyName()}
	ch.c.b.replies.Store(ch.reply.name, ch.reply)
	return ch.answer(m.NoWait, &amqp.BasicConsumeOk{ConsumerTag: tag})
}

// replyName makes an address: the number of this node in its cluster, 0 without one, and
// random bytes. Both parts are in base64, padded as RabbitMQ pads them, because clients
// were seen to look for that.
func (b *Broker) replyName() string {
	octets := make([]byte, replyNode+replyRandom)
	_, _ = rand.Read(octets)
	octets[0] = 0
	if n, ok := b.state.View().Node(b.id); ok {
		octets[0] = n.Number
	}
	encode := base64.URLEncoding.EncodeToString
	return replyToPrefix + encode(octets[:replyNode]) + "." + encode(octets[replyNode:])
}

// The bytes of the two parts of an address.
const replyNode, replyRandom = 9, 16

// wayToRequester stands for the queue of an address that belongs to another node. It is nil for an address
// of this node or of one that is away, and for a key that is no address.
func (b *Broker) wayToRequester(key string) *queueRef {
	part, _, _ := strings.Cut(strings.TrimPrefix(key, replyToPrefix), ".")
	octets, err := base64.URLEncoding.DecodeString(part)
	if err != nil || len(octets) != replyNode {
		return nil
	}
	n, ok := b.state.View().NodeNumbered(octets[0])
	if !ok || n.ID == b.id || !n.Alive {
		return nil
	}
	way := &queueRef{}
	way.place.Store(&place{node: n.ID, led: true})
	return way
}

// dropReply ends the reply consumer, if there is one.
func (ch *channel) dropReply() {
	if ch.reply != nil {
		ch.c.b.replies.Delete(ch.reply.name)
		ch.reply = nil
	}
}

// replyAddress puts the channel's own address in place of the pseudo address.
func (ch *channel) replyAddress(header []byte) ([]byte, error) {
	if ch.reply == nil {
		return nil, amqp.PreconditionFailed(amqp.MethodBasicPublish, "fast reply consumer does not exist")
	}
	edited, err := amqp.Edit{ReplyTo: &ch.reply.name}.Append(nil, header)
	if err != nil {
		return nil, amqp.InternalError()
	}
	return edited, nil
}

// requester finds the reply consumer behind a routing key of the default
// exchange.
func (b *Broker) requester(key string) *replyConsumer {
	if !strings.HasPrefix(key, replyToPrefix) {
		return nil
	}
	if r, ok := b.replies.Load(key); ok {
		return r.(*replyConsumer)
	}
	return nil
}

// reply delivers a message to the requester behind a routing key of the default exchange.
// If that is a client of another node, it returns the way there.
func (t *batch) reply(key string, m *batchMessage) []*queueRef {
	if !strings.HasPrefix(key, replyToPrefix) {
		return nil
	}
	if r := t.b.requester(key); r != nil {
		t.deliverReply(r, m)
		return nil
	}
	if way := t.b.wayToRequester(key); way != nil {
		return []*queueRef{way}
	}
	return nil
}

// deliverReply writes a reply straight to the requester's connection. Its
// delivery tag is the channel's next, which is not used up.
func (t *batch) deliverReply(r *replyConsumer, m *batchMessage) {
	t.lock(&r.ch.c.out)
	if !r.ch.ended {
		t.delivery = protocol.Delivery{
			Message:  protocol.Message{Envelope: m.env, Header: m.header, Body: m.body},
			Consumer: r.tag, Tag: r.ch.unacked.next,
		}
		r.ch.writeDelivery(&t.delivery)
	}
	t.unlock()
}

// declareReplyName answers a declare of a reply address: it looks like a queue
// as long as the requester is there.
func (ch *channel) declareReplyName(m *amqp.QueueDeclare, name string) (answered bool, err error) {
	if name != replyToAddress && !strings.HasPrefix(name, replyToPrefix) {
		return false, nil
	}
	if name != replyToAddress && ch.c.b.requester(name) == nil && !ch.requesterElsewhere(name) {
		return true, ch.c.noQueue(amqp.MethodQueueDeclare, name)
	}
	return true, ch.answer(m.NoWait, &amqp.QueueDeclareOk{Queue: name, ConsumerCount: 1})
}

// requesterElsewhere asks the node of an address whether its requester is still there.
func (ch *channel) requesterElsewhere(name string) bool {
	way := ch.c.b.wayToRequester(name)
	if way == nil {
		return false
	}
	way.vhost, way.name = ch.c.vhost, name
	_, err := ch.askRemote(amqp.MethodQueueDeclare, way, &amqp.QueueDeclare{Queue: name, Passive: true})
	return err == nil
}
