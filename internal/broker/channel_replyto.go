package broker

import (
	"crypto/rand"
	"encoding/base64"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// replyToAddress is the pseudo queue of direct reply-to. A requester's real address starts with
// replyToPrefix (amqp-behaviour §12).
const (
	replyToAddress = "amq.rabbitmq.reply-to"
	replyToPrefix  = replyToAddress + "."
)

// replyConsumer is a channel's consumer of direct replies.
type replyConsumer struct {
	ch   *channel
	tag  string
	name string // the address that replaces replyToAddress in requests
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

// replyName returns a new reply address. It encodes the node's number in the cluster, or 0 on a single
// node, and random bytes. Both parts are base64 with padding, as in RabbitMQ, because some clients
// depend on that.
func (b *Broker) replyName() string {
	raw := make([]byte, replyNode+replyRandom)
	_, _ = rand.Read(raw)
	raw[0] = 0
	if n, ok := b.state.View().Node(b.node.ID()); ok {
		raw[0] = n.Number
	}
	encode := base64.URLEncoding.EncodeToString
	return replyToPrefix + encode(raw[:replyNode]) + "." + encode(raw[replyNode:])
}

// The sizes in bytes of the two parts of a reply address.
const replyNode, replyRandom = 9, 16

// requesterNode is the number of the node to which a direct reply must be forwarded, or 0 for none.
type requesterNode uint8

// remoteRequester returns the node of a reply address. It returns 0 if key is not a reply address, or belongs to this node
// or to one that is down.
func (b *Broker) remoteRequester(key string) requesterNode {
	part, _, _ := strings.Cut(strings.TrimPrefix(key, replyToPrefix), ".")
	raw, err := base64.URLEncoding.DecodeString(part)
	if err != nil || len(raw) != replyNode {
		return 0
	}
	n, ok := b.state.View().NodeNumbered(raw[0])
	if !ok || n.ID == b.node.ID() || !n.Alive {
		return 0
	}
	return requesterNode(n.Number)
}

// addressReply makes the batch forward its message i to the requester's node, unless that has left the cluster.
func (t *batch) addressReply(i int32) {
	n, member := t.b.state.View().NodeNumbered(uint8(t.msgs[i].requester))
	if member {
		t.remote = append(t.remote, remoteLink{msg: i, requester: n})
	}
}

// dropReply cancels the reply consumer, if there is one.
func (ch *channel) dropReply() {
	if ch.reply != nil {
		ch.c.b.replies.Delete(ch.reply.name)
		ch.reply = nil
	}
}

// replyAddress returns header with the pseudo address replaced by the channel's own.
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

// requester returns the local reply consumer that a routing key of the default exchange names, or nil.
func (b *Broker) requester(key string) *replyConsumer {
	if !strings.HasPrefix(key, replyToPrefix) {
		return nil
	}
	if r, ok := b.replies.Load(key); ok {
		return r.(*replyConsumer)
	}
	return nil
}

// reply delivers a direct reply to a local requester. If the requester is on another node, it returns that.
func (t *batch) reply(key string, m *batchMessage) requesterNode {
	if !strings.HasPrefix(key, replyToPrefix) {
		return 0
	}
	if r := t.b.requester(key); r != nil {
		t.deliverReply(r, m)
		m.routed = true
		return 0
	}
	return t.b.remoteRequester(key)
}

// deliverReply writes a reply straight to the requester's output. It shows the channel's next delivery
// tag without using it up.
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

// declareReplyName handles the declare of a reply address, which looks like a queue for as long as its
// requester exists.
func (ch *channel) declareReplyName(m *amqp.QueueDeclare, name string) (answered bool, err error) {
	if name != replyToAddress && !strings.HasPrefix(name, replyToPrefix) {
		return false, nil
	}
	if name != replyToAddress && ch.c.b.requester(name) == nil && !ch.requesterOnPeer(name) {
		return true, ch.c.noQueue(amqp.MethodQueueDeclare, name)
	}
	return true, ch.answer(m.NoWait, &amqp.QueueDeclareOk{Queue: name, ConsumerCount: 1})
}

// requesterOnPeer asks the node of a reply address whether the requester still exists.
func (ch *channel) requesterOnPeer(name string) bool {
	c := ch.c
	n, remote := c.b.state.View().NodeNumbered(uint8(c.b.remoteRequester(name)))
	if !remote || c.origin.relayed {
		return false
	}
	r, err := c.relayAt(place{node: n.ID, led: true})
	if err != nil {
		return false
	}
	rc, err := r.open(ch)
	if err != nil {
		return false
	}
	_, err = rc.call(&amqp.QueueDeclare{Queue: name, Passive: true}, false)
	return err == nil
}
