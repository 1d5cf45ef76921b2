package broker

import (
	"errors"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/protocol"
	"amqpd/queue"
)

// The methods of a client on queues that other nodes have: they go there on its relay.

// consumeRemote starts a consumer.
func (ch *channel) consumeRemote(q *queueRef, m *amqp.BasicConsume, prefetch uint16) error {
	rc, err := ch.relayTo(amqp.MethodBasicConsume, q)
	if err != nil {
		return err
	}
	rc.tellLimits(prefetch)
	o := &ch.c.out
	o.mu.Lock()
	rc.consumers[m.ConsumerTag] = &remoteConsumer{source: source{remote: rc}, subscription: subscription{q, *m, prefetch}}
	o.mu.Unlock()
	if ch.remote == nil {
		ch.remote = make(map[string]*relayChannel)
	}
	ch.remote[m.ConsumerTag] = rc
	there := *m
	there.Queue, there.NoWait = q.name, false
	if _, err = rc.call(&there, !m.NoWait); err != nil {
		rc.forget(m.ConsumerTag)
	}
	return err
}

// cancelRemote ends a consumer, which gets what is on its way until then.
func (ch *channel) cancelRemote(m *amqp.BasicCancel) error {
	rc := ch.remote[m.ConsumerTag]
	_, err := rc.call(&amqp.BasicCancel{ConsumerTag: m.ConsumerTag}, !m.NoWait)
	rc.forget(m.ConsumerTag)
	return err
}

// forget takes a consumer off the lists.
func (rc *relayChannel) forget(tag string) {
	o := &rc.ch.c.out
	o.mu.Lock()
	delete(rc.consumers, tag)
	o.mu.Unlock()
	delete(rc.ch.remote, tag)
}

// getRemote takes one message.
func (ch *channel) getRemote(q *queueRef, noAck bool) error {
	rc, err := ch.relayTo(amqp.MethodBasicGet, q)
	if err != nil {
		return err
	}
	rc.tellLimits(rc.prefetch)
	o := &ch.c.out
	o.mu.Lock()
	rc.getNoAck = noAck
	o.mu.Unlock()
	a, err := rc.call(&amqp.BasicGet{Queue: q.name, NoAck: noAck}, true)
	if a.id == amqp.MethodBasicGetEmpty {
		ch.countEmpty()
	}
	return err
}

// askRemote has a method about a queue done where it is, and returns the answer's
// arguments.
func (ch *channel) askRemote(id amqp.MethodID, q *queueRef, m protocol.Method) ([]byte, error) {
	rc, err := ch.relayTo(id, q)
	if err != nil {
		return nil, err
	}
	a, err := rc.call(m, false)
	return a.args, err
}

// purge drops the ready messages of a queue, wherever it is, and returns how many there
// were.
func (ch *channel) purge(q *queueRef) (n int, err error) {
	if here := ch.find(q); here != nil {
		n = here.purge(ch.c.batch)
		everywhere := here.awaitChanges(ch.c.batch)
		if here.deposed() {
			left, err := ch.purge(q)
			return max(n, left), err
		}
		ch.c.b.auditPurge(ch.c.batch.who, q, n)
		if !everywhere {
			return n, amqp.PreconditionFailed(amqp.MethodQueuePurge, "%s is purged on too few of its nodes", q.resource())
		}
		return n, nil
	}
	args, err := ch.askRemote(amqp.MethodQueuePurge, q, &amqp.QueuePurge{Queue: q.name})
	var ok amqp.QueuePurgeOk
	if err == nil {
		err = ok.Parse(args)
	}
	return int(ok.MessageCount), err
}

// deleteRemote deletes a queue, also one whose messages went with the last node that had them.
func (ch *channel) deleteRemote(q *queueRef, m *amqp.QueueDelete) error {
	b := ch.c.b
	if b.isLost(q) {
		err := b.change(ch.c.batch, meta.DeleteQueue{Vhost: q.vhost.name, Name: q.name, ID: q.id})
		if err != nil && !errors.Is(err, meta.ErrNotFound) {
			return err
		}
		return ch.answer(m.NoWait, &amqp.QueueDeleteOk{})
	}
	rc, err := ch.relayTo(amqp.MethodQueueDelete, q)
	if err != nil {
		return err
	}
	// Its own consumers hear of it behind the answer.
	_, err = rc.call(&amqp.QueueDelete{Queue: q.name, IfUnused: m.IfUnused, IfEmpty: m.IfEmpty}, !m.NoWait)
	return err
}

// counters returns what declare-ok reports of a queue, wherever it is, and restarts its
// x-expires; alive is false for a queue that is deleted.
func (ch *channel) counters(q *queueRef) (ready, consumers uint32, alive bool, err error) {
	if here := ch.find(q); here != nil {
		ready, consumers, alive := here.declared(ch.c.batch.now)
		if !alive && here.deposed() {
			return ch.counters(q)
		}
		return uint32(ready), uint32(consumers), alive, nil
	}
	args, err := ch.askRemote(amqp.MethodQueueDeclare, q, &amqp.QueueDeclare{Queue: q.name, Passive: true})
	if err == errUnanswered {
		return ch.counters(q)
	}
	if e, refused := err.(*amqp.Error); refused && e.Code == amqp.CodeNotFound && ch.c.b.deleted(q) {
		return 0, 0, false, nil
	}
	var ok amqp.QueueDeclareOk
	if err == nil {
		err = ok.Parse(args)
	}
	return ok.MessageCount, ok.ConsumerCount, true, err
}

// settleRemote settles those of the gathered deliveries that came from other nodes. Deliveries of
// a node that is lost are back in their queue already.
func (ch *channel) settleRemote(how queue.Settlement) {
	n := 0
	for i := range ch.acks {
		if rc := ch.acks[i].src.remote; rc != nil {
			rc.settle(ch.acks[i].ranges, how)
			continue
		}
		ch.acks[n], ch.acks[i] = ch.acks[i], ch.acks[n]
		n++
	}
	ch.acks = ch.acks[:n]
}
