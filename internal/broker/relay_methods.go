package broker

import (
	"errors"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/consume"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/broker/queues/seqrange"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/queue"
	"amqpd/store"
)

// The functions in this file run a client's methods on queues of other nodes, through its relay.

// consumeRemote starts a consumer on another node.
func (ch *channel) consumeRemote(q *queueRef, sub *subscription) error {
	rc, err := ch.relayTo(amqp.MethodBasicConsume, q)
	if err != nil {
		return err
	}
	rc.prepare(sub.prefetch)
	rc.addConsumer(q, sub)
	there := sub.consume
	there.Queue, there.NoWait = q.name, false
	if _, err = rc.call(&there, !sub.consume.NoWait); err != nil {
		rc.forget(there.ConsumerTag)
	}
	return err
}

// addConsumer lists a remote consumer, so that it is ready for deliveries.
func (rc *relayChannel) addConsumer(q *queueRef, sub *subscription) *remoteConsumer {
	ch, tag := rc.ch, sub.consume.ConsumerTag
	k := &remoteConsumer{source: *rc.newSource(q, q.limitApplies(&sub.consume)), subscription: *sub}
	if k.position == nil && consume.Browses(sub.consume.Arguments) {
		k.position = new(relaywire.Browsed)
	}
	k.subscribed, k.ownTimeout = true, ch.c.b.timeouts.OfConsumer(sub.consume.Arguments)
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	if ch.remote == nil {
		ch.remote = make(map[string]*remoteConsumer)
	}
	rc.consumers[tag], ch.remote[tag] = k, k
	return k
}

// cancelRemote cancels a consumer on another node. Deliveries already in flight still reach the
// client.
func (ch *channel) cancelRemote(m *amqp.BasicCancel) error {
	rc := ch.remote[m.ConsumerTag].remote
	_, err := rc.call(&amqp.BasicCancel{ConsumerTag: m.ConsumerTag}, !m.NoWait)
	rc.forget(m.ConsumerTag)
	return err
}

// forget unlists a remote consumer.
func (rc *relayChannel) forget(tag string) {
	o := &rc.ch.c.out
	o.Mu.Lock()
	defer o.Mu.Unlock()
	rc.forgetLocked(tag)
}

func (rc *relayChannel) forgetLocked(tag string) {
	delete(rc.consumers, tag)
	delete(rc.ch.remote, tag)
}

// getRemote runs basic.get on another node.
func (ch *channel) getRemote(q *queueRef, noAck bool) error {
	rc, err := ch.relayTo(amqp.MethodBasicGet, q)
	if err != nil {
		return err
	}
	rc.prepare(rc.prefetch)
	o := &ch.c.out
	o.Mu.Lock()
	if counted := ch.limit.Load() == 0; rc.getSource == nil || rc.getSource.ref != q || rc.getSource.counted != counted {
		rc.getSource = rc.newSource(q, counted)
	}
	rc.getNoAck = noAck
	o.Mu.Unlock()
	a, err := rc.call(&amqp.BasicGet{Queue: q.name, NoAck: noAck}, true)
	if a.id == amqp.MethodBasicGetEmpty {
		ch.countEmpty()
	}
	return err
}

// askRemote runs a method on the node of q and returns the encoded arguments of the reply.
func (ch *channel) askRemote(id amqp.MethodID, q *queueRef, m protocol.Method) ([]byte, error) {
	rc, err := ch.relayTo(id, q)
	if err != nil {
		return nil, err
	}
	a, err := rc.call(m, false)
	return a.args, err
}

// purge drops the ready messages of a local or remote queue and returns their number.
func (ch *channel) purge(q *queueRef) (n int, err error) {
	if err := q.notForStreams(amqp.MethodQueuePurge, "queue.purge"); err != nil {
		return 0, err
	}
	for here := ch.find(q); here != nil; here = ch.find(q) {
		n, err = ch.purgeHere(here)
		if err != errNotLeader {
			return n, err
		}
	}
	rc, err := ch.relayTo(amqp.MethodQueuePurge, q)
	if err != nil {
		return 0, err
	}
	reply, err := rc.callOnce(&amqp.QueuePurge{Queue: q.name}, false)
	if err == errNoReply {
		return 0, q.errOutcomeUnknown(amqp.MethodQueuePurge)
	}
	var ok amqp.QueuePurgeOk
	if err == nil {
		err = ok.Parse(reply.args)
	}
	return int(ok.MessageCount), err
}

// deleteRemote deletes a queue on another node, or one whose last node is gone for good.
func (ch *channel) deleteRemote(q *queueRef, m *amqp.QueueDelete) error {
	if ch.c.b.isLost(q) {
		err := ch.c.change(meta.DeleteQueue{Vhost: q.vhost.name, Name: q.name, ID: q.id}, nil)
		if err != nil && !errors.Is(err, meta.ErrNotFound) {
			return err
		}
		return ch.answer(m.NoWait, &amqp.QueueDeleteOk{})
	}
	rc, err := ch.relayTo(amqp.MethodQueueDelete, q)
	if err != nil {
		return err
	}
	// Consumers on this channel get their basic.cancel after delete-ok.
	_, err = rc.callOnce(&amqp.QueueDelete{Queue: q.name, IfUnused: m.IfUnused, IfEmpty: m.IfEmpty}, !m.NoWait)
	switch {
	case err != errNoReply:
		return err
	case ch.c.catchUp() == nil && q.removed.Load():
		ch.c.awaitPeers()
		return ch.deletedAlready(q.name, m)
	}
	return q.errOutcomeUnknown(amqp.MethodQueueDelete)
}

// counters returns the counts for declare-ok of a local or remote queue, and restarts its x-expires
// countdown. alive is false if the queue was deleted. With renew it calls localQueue.renew first. A relay asks for that with the
// flag auto-delete, which has no meaning in a passive declare. readyOnly leaves out the queue's waiting dead letters.
func (ch *channel) counters(q *queueRef, renew, readyOnly bool) (ready, consumers uint32, alive bool, err error) {
	ask := &amqp.QueueDeclare{Queue: q.name, Passive: true, AutoDelete: renew}
	if readyOnly {
		ask.Arguments = amqp.Table{{Key: protocol.ReadyOnly, Value: amqp.Bool(true)}}
	} else if n := ch.c.askCounts(q, renew); n.Known {
		return uint32(n.Ready), uint32(n.Consumers), true, nil
	}
	if here := ch.find(q); here != nil {
		if renew {
			if err := here.renew(ch.c.batch); err != nil {
				return 0, 0, true, err
			}
		}
		ready, consumers, alive := here.declared(ch.c.batch)
		if !alive && here.deposed() {
			return ch.counters(q, renew, readyOnly)
		}
		if readyOnly && q.stream == nil {
			ready, _ = here.counters()
		}
		return uint32(ready), uint32(consumers), alive, nil
	}
	args, err := ch.askRemote(amqp.MethodQueueDeclare, q, ask)
	if err == errRelayLost {
		return ch.counters(q, renew, readyOnly)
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

// settleRemote sends the gathered settlements for remote queues, and leaves only those for local queues
// in ch.acks. What several consumers return goes to a node in one request, so that it keeps its order.
func (ch *channel) settleRemote(how queue.Settlement) {
	n := 0
	var returned map[*relayChannel][]store.Range
	if how != queue.Ack && len(ch.acks) > 1 {
		returned = map[*relayChannel][]store.Range{}
	}
	for i := range ch.acks {
		rc := ch.acks[i].src.remote
		if rc != nil && returned == nil {
			rc.settle(ch.acks[i].ranges, how)
		} else if rc != nil {
			returned[rc] = append(returned[rc], ch.acks[i].ranges...)
		}
		if ch.acks[i].src.queue == nil {
			continue
		}
		ch.acks[n], ch.acks[i] = ch.acks[i], ch.acks[n]
		n++
	}
	ch.acks = ch.acks[:n]
	for rc, ranges := range returned {
		rc.settle(seqrange.Merge(ranges), how)
	}
}

// find returns the queue itself if this node leads it, otherwise nil. For a replicated queue that has
// just lost its leader, it waits up to relayTimeout for the next.
//
// A new leader serves no method until its takeover ends, which may take this client's own claims. So
// the client reattaches first, and a relay is sent back to do so.
func (ch *channel) find(q *queueRef) *localQueue {
	c := ch.c
	if c.origin.relayed {
		if q.here() == nil { // the other node may know that the queue has moved here
			_ = c.catchUp()
		}
		if here := q.here(); here != nil && here.awaitTakeover(c.batch) {
			return here
		}
		return nil
	}
	for late := time.Now().Add(relayTimeout); q.here() == nil && q.replicated.Load() && !ch.reaches(q) && !c.b.isLost(q) && time.Now().Before(late); {
		if !c.pause() {
			return nil
		}
	}
	if c.remote.movesSeen != c.b.peers.moves.Load() || c.tasks.missedMoves {
		c.followMoves()
	}
	here := q.here()
	for ; here != nil && !here.awaitTakeover(c.batch) && c.b.node.Context().Err() == nil; here = q.here() {
		c.followMoves()
	}
	return here
}

// reaches reports whether a queue has a leader on another node that can be reached, and connects the
// relay if needed.
func (ch *channel) reaches(q *queueRef) bool {
	at := q.home()
	if r := ch.c.remote.relays[at.node]; r != nil && !r.lost() {
		return at.led
	}
	if !at.led || at.node == ch.c.b.node.ID() {
		return false
	}
	_, err := ch.c.connectRelay(at.node)
	return err == nil
}
