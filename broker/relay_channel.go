package broker

import (
	"cmp"
	"encoding/binary"
	"errors"
	"iter"
	"log/slog"
	"slices"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/protocol"
	"amqpd/queue"
	"amqpd/store"
)

// relayChannel is the counterpart of a client's channel on another node.
type relayChannel struct {
	r  *relay
	ch *channel

	prefetch      uint16 // prefetch and limit as last sent to the other node
	limit         int64
	transactional bool // tx.select was sent
	getNoAck      bool // guarded by output.mu: no-ack of the pending basic.get

	source source // for basic.get; each consumer has its own

	consumers map[string]*remoteConsumer // guarded by output.mu
	pending   *relayCall                 // guarded by output.mu: the call that awaits its reply, or nil
	settled   uint64                     // guarded by output.mu: all of the other node's tags up to this are settled
	early     []store.Range              // guarded by output.mu: settled tags beyond that
	// ended means that the other node has closed the channel. Its successor reuses the number and the
	// tags, so nothing more may be sent for this one. Guarded by output.mu.
	ended bool
}

// remoteConsumer is a consumer of a queue on another node.
type remoteConsumer struct {
	source
	subscription
}

// relayCall is a method that awaits its reply.
type relayCall struct {
	echo bool            // pass the reply on to the client
	done chan relayReply // capacity 1
}

// relayReply is the result of a call: a method, or the error that closed the channel.
type relayReply struct {
	id   amqp.MethodID
	args []byte
	err  error
}

// relayTo returns ch's relay channel to the node of q, and opens the relay and the channel if needed.
// If the node is down, the error is RabbitMQ's for that case.
func (ch *channel) relayTo(id amqp.MethodID, q *queueRef) (*relayChannel, error) {
	c := ch.c
	at := q.home()
	r := c.remote.relays[at.node]
	if r == nil || r.lost() {
		err := errNodeDown // do not dial a node that is known to be down
		if at.led {
			r, err = c.connectRelay(at.node)
		}
		if err != nil {
			c.log.Warn("a queue's node is unreachable", slog.String("queue", q.name),
				slog.String("node", c.b.nodeName(at.node)), slog.Any("error", err))
			return nil, amqp.NotFound(id, "home node '%s' of durable %s is down or inaccessible", c.b.nodeName(at.node), q.resource())
		}
	}
	if rc := r.channel(ch); rc != nil {
		return rc, nil
	}
	rc := &relayChannel{r: r, ch: ch, consumers: make(map[string]*remoteConsumer)}
	rc.source.remote = rc
	c.out.mu.Lock()
	r.channels[ch.id] = rc
	c.out.mu.Unlock()
	if _, err := rc.call(&amqp.ChannelOpen{}, false); err != nil {
		return nil, err
	}
	if ch.tx != nil {
		return rc, rc.transact()
	}
	return rc, nil
}

// channel returns the relay channel for ch, or nil.
func (r *relay) channel(ch *channel) *relayChannel {
	r.c.out.mu.Lock()
	defer r.c.out.mu.Unlock()
	if rc := r.channels[ch.id]; rc != nil && rc.ch == ch {
		return rc
	}
	return nil
}

// relayChannels iterates over ch's relay channels.
func (ch *channel) relayChannels() iter.Seq[*relayChannel] {
	return func(yield func(*relayChannel) bool) {
		for _, r := range ch.c.remote.relays {
			if rc := r.channel(ch); rc != nil && !yield(rc) {
				return
			}
		}
	}
}

// lost reports whether the relay channel has ended, in which case the other node has requeued its
// deliveries.
func (rc *relayChannel) lost() bool { return rc.r.lost() || rc.r.channel(rc.ch) != rc }

// transact puts the relay channel into transaction mode, once.
func (rc *relayChannel) transact() error {
	if rc.transactional {
		return nil
	}
	rc.transactional = true
	_, err := rc.call(&amqp.TxSelect{}, false)
	return err
}

// call sends a method and waits for the reply. With echo the client also gets the reply, in order with
// its deliveries.
func (rc *relayChannel) call(m protocol.Method, echo bool) (relayReply, error) {
	asked := &relayCall{echo: echo, done: make(chan relayReply, 1)}
	o := &rc.ch.c.out
	o.mu.Lock()
	rc.pending = asked
	ended := rc.ended
	o.mu.Unlock()
	if ended {
		return relayReply{}, errRelayLost
	}
	rc.r.orderAfterPublishes()
	rc.send(m)
	rc.r.out.flush()
	rc.ch.c.out.flush()
	select {
	case a := <-asked.done:
		return a, a.err
	case <-rc.r.gone:
		select {
		case a := <-asked.done: // the reply came just before the end
			return a, a.err
		default:
			return relayReply{}, errRelayLost
		}
	case <-rc.ch.c.life.gone:
		return relayReply{}, protocol.ErrHangUp
	}
}

// errRelayLost is the error of a call whose node went down before it replied.
var errRelayLost = amqp.NotFound(0, "the queue's node went down")

// retryOnNodeLoss wraps a handler so that it runs again if the queue's node goes down during the call.
// By then another node leads the queue, or the handler fails because none does.
func retryOnNodeLoss(h handler) handler {
	return func(ch *channel, m amqp.Method) error {
		err := h(ch, m)
		for err == errRelayLost {
			ch.c.batch.tick()
			err = h(ch, m)
		}
		return err
	}
}

// send appends a method to the relay's output without flushing it.
func (rc *relayChannel) send(m protocol.Method) {
	rc.r.out.append(methodRoom, func(b []byte) []byte { return m.Append(b, rc.ch.id) })
}

// syncPrefetch sends the prefetch for the next consumer and the channel-wide limit to the other node,
// if they have changed.
func (rc *relayChannel) syncPrefetch(prefetch uint16) {
	if rc.prefetch != prefetch {
		rc.prefetch = prefetch
		_, _ = rc.call(&amqp.BasicQos{PrefetchCount: prefetch}, false)
		rc.limit = 0
	}
	if limit := rc.ch.limit.Load(); rc.limit != limit {
		rc.limit = limit
		_, _ = rc.call(&amqp.BasicQos{PrefetchCount: uint16(limit), Global: true}, false)
	}
}

// settle sends a settlement for the other node's tags in ranges.
func (rc *relayChannel) settle(ranges []store.Range, how queue.Settlement) {
	o := &rc.ch.c.out
	for _, r := range ranges {
		o.mu.Lock()
		multiple, ended := r.From == rc.settled+1, rc.ended
		rc.note(r)
		o.mu.Unlock()
		if ended {
			return
		}
		if multiple {
			r.From = r.To
		}
		for tag := r.From; tag <= r.To; tag++ {
			if how == queue.Ack {
				rc.send(&amqp.BasicAck{DeliveryTag: tag, Multiple: multiple})
			} else {
				rc.send(&amqp.BasicNack{DeliveryTag: tag, Multiple: multiple, Requeue: how == queue.Requeue})
			}
		}
	}
	t := rc.ch.c.batch
	t.lock(&rc.r.out) // marks the output to be flushed with the batch
	t.unlock()
}

// note records that the tags in r are settled. REQUIRES output.mu.
func (rc *relayChannel) note(r store.Range) {
	if r.From == rc.settled+1 && len(rc.early) == 0 {
		rc.settled = r.To
		return
	}
	i, _ := slices.BinarySearchFunc(rc.early, r.From, func(e store.Range, from uint64) int { return cmp.Compare(e.From, from) })
	if i > 0 && rc.early[i-1].To+1 == r.From {
		i--
		rc.early[i].To = r.To
	} else {
		rc.early = slices.Insert(rc.early, i, r)
	}
	if i+1 < len(rc.early) && rc.early[i].To+1 == rc.early[i+1].From {
		rc.early[i].To = rc.early[i+1].To
		rc.early = slices.Delete(rc.early, i+1, i+2)
	}
	if rc.early[0].From == rc.settled+1 {
		rc.settled = rc.early[0].To
		rc.early = slices.Delete(rc.early, 0, 1)
	}
}

// take handles a method from the other node. REQUIRES output.mu.
func (rc *relayChannel) take(m *relayedMethod) (err error) {
	asked := rc.pending
	switch m.id {
	case amqp.MethodBasicDeliver:
		return rc.deliver(m)
	case amqp.MethodBasicCancel:
		return rc.cancelled(m.args)
	case amqp.MethodChannelClose:
		return rc.closed(m.args)
	case amqp.MethodBasicCreditDrained:
		return rc.echo(m)
	case amqp.MethodBasicGetOk:
		err = rc.getOk(m)
	default:
		if asked != nil && asked.echo && !rc.ch.ended {
			err = rc.echo(m)
		}
	}
	if asked != nil && err == nil {
		rc.pending = nil
		asked.done <- relayReply{id: m.id, args: slices.Clone(m.args)}
	}
	return err
}

// tagAndFlag is the size in bytes of the delivery tag and the redelivered flag, which precede the
// envelope in basic.deliver and basic.get-ok.
const tagAndFlag = 8 + 1

// The channel counters for a message with manual and with automatic acknowledgement.
var (
	deliverCounters = [2]Counter{Deliver, DeliverNoAck}
	getCounters     = [2]Counter{Get, GetNoAck}
)

// deliver passes a basic.deliver on to the client. It reads the arguments in place, because
// amqp.BasicDeliver.Parse allocates. REQUIRES output.mu.
func (rc *relayChannel) deliver(m *relayedMethod) error {
	if len(m.args) == 0 || len(m.args) < 1+int(m.args[0])+tagAndFlag {
		return errBadReply
	}
	tagEnd := 1 + int(m.args[0])
	k := rc.consumers[string(m.args[1:tagEnd])]
	if k == nil || rc.ch.ended {
		return nil // the consumer is ending, and the other node requeues the message
	}
	rc.r.delivery.Consumer, rc.r.delivery.Left = k.consume.ConsumerTag, 0
	rc.pass(&k.source, m, m.args[tagEnd:], k.consume.NoAck, deliverCounters)
	return nil
}

// getOk passes a basic.get-ok on to the client. REQUIRES output.mu.
func (rc *relayChannel) getOk(m *relayedMethod) error {
	countAt := len(m.args) - 4
	if countAt < tagAndFlag {
		return errBadReply
	}
	if !rc.ch.ended {
		rc.r.delivery.Consumer, rc.r.delivery.Left = "", binary.BigEndian.Uint32(m.args[countAt:])
		rc.pass(&rc.source, m, m.args[:countAt], rc.getNoAck, getCounters)
	}
	return nil
}

// pass completes relay.delivery with a delivery tag of the client's channel and writes it. args
// holds the other node's delivery tag, the redelivered flag and the envelope. REQUIRES output.mu.
func (rc *relayChannel) pass(src *source, m *relayedMethod, args []byte, noAck bool, as [2]Counter) {
	ch, d := rc.ch, &rc.r.delivery
	theirs := binary.BigEndian.Uint64(args)
	if noAck {
		rc.note(store.Range{From: theirs, To: theirs})
		d.Tag = ch.unacked.tag()
		ch.counts[as[1]]++
	} else {
		d.Tag = ch.unacked.push(outstanding{src: src, seq: theirs})
		ch.counts[as[0]]++
	}
	if d.Redelivered = args[8]&1 != 0; d.Redelivered {
		ch.counts[Redeliver]++
	}
	d.Envelope, d.Header, d.Body = args[tagAndFlag:], m.header, m.body
	ch.writeDelivery(d)
}

// echo passes a method without content on to the client. REQUIRES output.mu.
func (rc *relayChannel) echo(m *relayedMethod) error {
	parsed := amqp.NewMethod(m.id)
	if parsed == nil {
		return errBadReply
	}
	if err := parsed.Parse(m.args); err != nil {
		return err
	}
	rc.ch.c.writeMethod(rc.ch.id, parsed)
	return nil
}

// cancelled handles basic.cancel from the other node, which means that the queue was deleted or has
// moved. REQUIRES output.mu.
func (rc *relayChannel) cancelled(args []byte) error {
	var m amqp.BasicCancel
	if err := m.Parse(args); err != nil {
		return err
	}
	k := rc.consumers[m.ConsumerTag]
	if k == nil || rc.ch.ended {
		return nil
	}
	delete(rc.consumers, m.ConsumerTag)
	if k.q.replicated.Load() { // it may only have a new leader
		rc.ch.c.post(func() {
			_ = rc.ch.c.b.catchUp()
			rc.ch.failOver(m.ConsumerTag, rc, k)
		})
		return nil
	}
	if rc.ch.c.caps.cancelNotify {
		rc.ch.c.writeMethod(rc.ch.id, &m)
	}
	rc.ch.c.post(func() {
		delete(rc.ch.remote, m.ConsumerTag)
		rc.ch.updateView()
	})
	return nil
}

// The functions below run a client's methods on queues of other nodes, through its relay.

// consumeRemote starts a consumer on another node.
func (ch *channel) consumeRemote(q *queueRef, m *amqp.BasicConsume, prefetch uint16) error {
	rc, err := ch.relayTo(amqp.MethodBasicConsume, q)
	if err != nil {
		return err
	}
	rc.syncPrefetch(prefetch)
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

// cancelRemote cancels a consumer on another node. Deliveries already in flight still reach the
// client.
func (ch *channel) cancelRemote(m *amqp.BasicCancel) error {
	rc := ch.remote[m.ConsumerTag]
	_, err := rc.call(&amqp.BasicCancel{ConsumerTag: m.ConsumerTag}, !m.NoWait)
	rc.forget(m.ConsumerTag)
	return err
}

// forget unlists a remote consumer.
func (rc *relayChannel) forget(tag string) {
	o := &rc.ch.c.out
	o.mu.Lock()
	delete(rc.consumers, tag)
	o.mu.Unlock()
	delete(rc.ch.remote, tag)
}

// getRemote runs basic.get on another node.
func (ch *channel) getRemote(q *queueRef, noAck bool) error {
	rc, err := ch.relayTo(amqp.MethodBasicGet, q)
	if err != nil {
		return err
	}
	rc.syncPrefetch(rc.prefetch)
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

// deleteRemote deletes a queue on another node, or one whose last node is gone for good.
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
	// Consumers on this channel get their basic.cancel after delete-ok.
	_, err = rc.call(&amqp.QueueDelete{Queue: q.name, IfUnused: m.IfUnused, IfEmpty: m.IfEmpty}, !m.NoWait)
	return err
}

// counters returns the counts for declare-ok of a local or remote queue, and restarts its x-expires
// countdown. alive is false if the queue was deleted.
func (ch *channel) counters(q *queueRef) (ready, consumers uint32, alive bool, err error) {
	if here := ch.find(q); here != nil {
		ready, consumers, alive := here.declared(ch.c.batch.now)
		if !alive && here.deposed() {
			return ch.counters(q)
		}
		return uint32(ready), uint32(consumers), alive, nil
	}
	args, err := ch.askRemote(amqp.MethodQueueDeclare, q, &amqp.QueueDeclare{Queue: q.name, Passive: true})
	if err == errRelayLost {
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

// settleRemote sends the gathered settlements for remote queues, and removes them from ch.acks. A node
// that was lost has already requeued its deliveries.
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
