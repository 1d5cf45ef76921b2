package broker

import (
	"context"
	"slices"

	"amqpd/amqp"
	"amqpd/message"
	"amqpd/queue"
	"amqpd/store"
)

// Message is a message with bytes of its own.
type Message struct {
	Exchange    string // as it was published
	RoutingKey  string
	Properties  amqp.PropertyList
	Body        []byte
	Size        int // bytes of the whole body, of which Body may be the beginning
	Redelivered bool
	Left        int // messages that were ready behind it, "message_count"
}

// Publishing is what became of a message that an agent published.
type Publishing struct {
	Routed  bool // a queue got it
	Refused bool // basic.nack: a full queue turned it away, or
	Away    bool // the node of a queue is not there to take it
}

// Publish publishes a message to an exchange, mandatory and confirmed: when it
// returns, every queue has the message as safely as it keeps it. Size, Redelivered
// and Left do not count. Errors beyond those of As: 404 no exchange, 403 no
// permission or internal, 406 properties, and amqp.ErrLongString.
func (a *Agent) Publish(m Message) (p Publishing, err error) {
	envelope, err := amqp.AppendEnvelope(nil, m.Exchange, m.RoutingKey)
	if err != nil {
		return p, err
	}
	if err := m.Properties.Check(); err != nil {
		return p, err
	}
	if limit := int(a.b.tuned.Load().MaxMessageSize); len(m.Body) > limit {
		return p, amqp.PreconditionFailed(amqp.MethodBasicPublish,
			"message size %d is larger than configured max size %d", len(m.Body), limit)
	}
	header := amqp.AppendHeaderPayload(nil, uint64(len(m.Body)), &m.Properties)
	if err := a.b.inform(context.Background()); err != nil {
		return p, err
	}
	err = a.on(func(ch *channel) error {
		ch.confirms.selected = true
		publish := amqp.Publish{
			Exchange: []byte(m.Exchange), RoutingKey: []byte(m.RoutingKey), Envelope: envelope, Mandatory: true,
		}
		if err := ch.publish(&publish, header, m.Body); err != nil {
			return err
		}
		ch.c.batch.flush()
		a.b.awaitDurable(a.b.store.End())
		if others := ch.awaited(); others != nil && !a.b.awaitAnswers(others, ch.c.sentTo...) {
			p.Refused, p.Away = true, true // the nodes that have the queues did not say that they have it
			return nil
		}
		p = ch.onlyPublish()
		p.Away = ch.c.missed
		return nil
	})
	return p, err
}

// awaited is what other nodes are yet to say of the channel's only publish, nil if nothing.
func (ch *channel) awaited() *remoteAcks {
	o := &ch.c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(ch.confirms.pending) == 0 {
		return nil
	}
	return ch.confirms.pending[0].remote
}

// onlyPublish tells what became of the channel's only publish, which is durable.
func (ch *channel) onlyPublish() Publishing {
	o := &ch.c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	ch.confirms.emit(nil, ch.c.codec, ch.id, ch.c.b.store.Durable())
	return Publishing{Routed: ch.published.returned.Load() == 0, Refused: ch.confirms.refused > 0}
}

// Settlement is what is done with messages that were got.
type Settlement uint8

// The settlements: the end of a message, rejected and back in the queue, rejected for
// good, which dead-letters it where the queue says so, or back as from a client that has
// ended. In a quorum queue only the last one keeps the order.
const (
	SettleAck Settlement = iota
	SettleRequeue
	SettleDiscard
	SettleReturn
)

// settlements are package queue's.
var settlements = [...]queue.Settlement{SettleAck: queue.Ack, SettleRequeue: queue.Requeue, SettleDiscard: queue.Discard}

// gotOctets is about how many bytes of messages GetMessages returns at most.
const gotOctets = 64 << 20

// GetMessages takes up to count messages from a queue as basic.get does, all of
// them first, then settles them. A crash in between gives them back. Bodies are
// cut off after maxBody bytes, unless that is below 0. It takes fewer messages
// where their bodies are more than should be held at a time, but one at least.
func (a *Agent) GetMessages(name string, count, maxBody int, how Settlement) (list []Message, err error) {
	err = a.on(func(ch *channel) error {
		r, err := ch.gettable(name)
		if err != nil {
			return err
		}
		q, err := r.only(amqp.MethodBasicGet)
		if err != nil {
			return err
		}
		t := ch.c.batch
		var taken []store.Range
		octets := 0
		for more := true; more && len(list) < count && octets < gotOctets; {
			more = q.get(t, false, func(d queue.Delivery, left int) bool {
				payload, ok := q.readGot(t, &d, false)
				if !ok {
					return false
				}
				taken = append(taken, store.Range{From: d.Seq, To: d.Seq})
				m := ownMessage(payload, maxBody)
				octets += len(payload) - m.Size + len(m.Body)
				m.Redelivered, m.Left = d.Redelivered, left
				if q.counts {
					m.Properties.Headers = m.Properties.Headers.With("x-delivery-count", amqp.Long(int64(d.Count)))
				}
				list = append(list, m)
				return true
			})
		}
		if how == SettleReturn {
			q.leave(t, &leaving{held: taken})
		} else {
			q.settle(t, []settled{{src: &source{queue: q}, ranges: taken}}, settlements[how])
		}
		t.publishLetters()
		return nil
	})
	return list, err
}

// ownMessage copies a stored message, of its body maxBody bytes if that is not
// below 0.
func ownMessage(payload []byte, maxBody int) Message {
	env, header, body := message.Split(payload)
	size := len(body)
	if maxBody >= 0 {
		body = body[:min(len(body), maxBody)]
	}
	body = slices.Clone(body)
	name, key, _ := amqp.SplitEnvelope(env)
	m := batchMessage{header: header}
	p := m.properties()
	list, _ := p.List()
	return Message{Exchange: string(name), RoutingKey: string(key), Properties: list, Body: body, Size: size}
}
