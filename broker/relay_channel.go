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

// relayChannel is a channel of a client as another node serves it.
type relayChannel struct {
	r  *relay
	ch *channel

	prefetch      uint16 // what the other node was told
	limit         int64
	transactional bool // tx.select was done
	getNoAck      bool // guarded by output.mu: of the basic.get that is waited for

	source source // of deliveries without a consumer; of those with one it is the consumer's

	consumers map[string]*remoteConsumer // guarded by output.mu
	asked     *relayCall                 // guarded by output.mu: what is waited for
	settled   uint64                     // guarded by output.mu: all tags up to it are settled
	early     []store.Range              // guarded by output.mu: those behind that are
	// ended: the other node has closed it. The next counterpart has the same number and begins with the
	// same tags, so nothing may be sent for this one any more. Guarded by output.mu.
	ended bool
}

// remoteConsumer is a consumer of a queue of another node.
type remoteConsumer struct {
	source
	subscription
}

// relayCall is a method that is waited for.
type relayCall struct {
	echo bool        // the client gets the answer as it comes
	done chan answer // has room for one
}

// answer is the answer to a call: a method, or the error that closed the channel.
type answer struct {
	id   amqp.MethodID
	args []byte
	err  error
}

// relayTo returns the channel's counterpart on the node that has the queue, and connects
// if need be. The error is RabbitMQ's for a queue whose node is away.
func (ch *channel) relayTo(id amqp.MethodID, q *queueRef) (*relayChannel, error) {
	c := ch.c
	at := q.home()
	r := c.relays[at.node]
	if r == nil || r.over() {
		err := errNodeAway // all know that; a node that stands still would let the client wait
		if at.led {
			r, err = c.connectRelay(at.node)
		}
		if err != nil {
			c.log.Warn("the node of a queue cannot be reached", slog.String("queue", q.name),
				slog.String("node", c.b.nodeNamed(at.node)), slog.Any("error", err))
			return nil, amqp.NotFound(id, "home node '%s' of durable %s is down or inaccessible", c.b.nodeNamed(at.node), q.resource())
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

// channel is the counterpart of a client's channel, nil if there is none.
func (r *relay) channel(ch *channel) *relayChannel {
	r.c.out.mu.Lock()
	defer r.c.out.mu.Unlock()
	if rc := r.channels[ch.id]; rc != nil && rc.ch == ch {
		return rc
	}
	return nil
}

// relayChannels are the channel's counterparts on other nodes.
func (ch *channel) relayChannels() iter.Seq[*relayChannel] {
	return func(yield func(*relayChannel) bool) {
		for _, r := range ch.c.relays {
			if rc := r.channel(ch); rc != nil && !yield(rc) {
				return
			}
		}
	}
}

// over tells whether the other node has taken back all that it delivered here.
func (rc *relayChannel) over() bool { return rc.r.over() || rc.r.channel(rc.ch) != rc }

// transact makes the channel transactional on the other node, as the client's is.
func (rc *relayChannel) transact() error {
	if rc.transactional {
		return nil
	}
	rc.transactional = true
	_, err := rc.call(&amqp.TxSelect{}, false)
	return err
}

// call sends a method and waits for its answer; with echo the client gets that too, in
// its order with deliveries.
func (rc *relayChannel) call(m protocol.Method, echo bool) (answer, error) {
	asked := &relayCall{echo: echo, done: make(chan answer, 1)}
	o := &rc.ch.c.out
	o.mu.Lock()
	rc.asked = asked
	ended := rc.ended
	o.mu.Unlock()
	if ended {
		return answer{}, errUnanswered
	}
	rc.r.followPublishes()
	rc.send(m)
	rc.r.out.flush()
	rc.ch.c.out.flush()
	select {
	case a := <-asked.done:
		return a, a.err
	case <-rc.r.gone:
		select {
		case a := <-asked.done: // its last word
			return a, a.err
		default:
			return answer{}, errUnanswered
		}
	case <-rc.ch.c.gone:
		return answer{}, protocol.ErrHangUp
	}
}

// errUnanswered is the error of a call whose node went away first.
var errUnanswered = amqp.NotFound(0, "the node of a queue went away")

// answered is a handler of a method about a queue, which is asked again where its node went away
// first: another one leads the queue by now, or it is refused because none does.
func answered(h handler) handler {
	return func(ch *channel, m amqp.Method) error {
		err := h(ch, m)
		for err == errUnanswered {
			ch.c.batch.tick()
			err = h(ch, m)
		}
		return err
	}
}

// send appends a method on the channel; the end of the client's batch flushes it.
func (rc *relayChannel) send(m protocol.Method) {
	rc.r.out.append(methodRoom, func(b []byte) []byte { return m.Append(b, rc.ch.id) })
}

// tellLimits has the other node go by the limits of deliveries that hold from now on: prefetch for the next
// consumer, and the channel's own.
func (rc *relayChannel) tellLimits(prefetch uint16) {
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

// settle brings a settlement to the other node.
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
	t.lock(&rc.r.out) // so that it is flushed with the batch
	t.unlock()
}

// note remembers what is settled. REQUIRES output.mu.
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
	asked := rc.asked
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
		rc.asked = nil
		asked.done <- answer{id: m.id, args: slices.Clone(m.args)}
	}
	return err
}

// tagAndFlag is the size in bytes of the delivery tag and the redelivered flag, which precede the
// envelope in basic.deliver and basic.get-ok.
const tagAndFlag = 8 + 1

// The counters of a channel that a message raises, by whether it needs no
// acknowledgement.
var (
	deliverCounters = [2]Counter{Deliver, DeliverNoAck}
	getCounters     = [2]Counter{Get, GetNoAck}
)

// deliver passes a basic.deliver on to the client. It reads the arguments in place, because
// amqp.BasicDeliver.Parse allocates. REQUIRES output.mu.
func (rc *relayChannel) deliver(m *relayedMethod) error {
	if len(m.args) == 0 || len(m.args) < 1+int(m.args[0])+tagAndFlag {
		return errAnswer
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
		return errAnswer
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
		return errAnswer
	}
	if err := parsed.Parse(m.args); err != nil {
		return err
	}
	rc.ch.c.writeMethod(rc.ch.id, parsed)
	return nil
}

// cancelled handles the end of a consumer by the other node: its queue is gone.
// REQUIRES output.mu.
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
	if k.q.copied.Load() { // perhaps the queue is only led by another node now
		rc.ch.c.tell(func() {
			_ = rc.ch.c.b.catchUp()
			rc.ch.part(m.ConsumerTag, rc, k)
		})
		return nil
	}
	if rc.ch.c.caps.cancelNotify {
		rc.ch.c.writeMethod(rc.ch.id, &m)
	}
	rc.ch.c.tell(func() {
		delete(rc.ch.remote, m.ConsumerTag)
		rc.ch.show()
	})
	return nil
}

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
