package broker

import (
	"encoding/binary"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/task"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/protocol"
	"amqpd/queue"
	"amqpd/store"
)

// relayChannel is the counterpart of a client's channel on another node.
type relayChannel struct {
	r  *relay
	ch *channel

	prefetch      uint16 // prefetch and limit as last sent to the other node
	limit         int64
	transactional bool       // tx.select was sent
	consumed      bool       // it has been used for deliveries
	getNoAck      bool       // guarded by out.Mu: no-ack of the pending basic.get
	paused        bool       // guarded by out.Mu: relaywire.RequestPause was sent
	failures      uint32     // guarded by out.Mu: of the next delivery
	cause         amqp.Cause // guarded by out.Mu: of the error that closes the channel

	getSource *source // guarded by out.Mu: for the pending basic.get
	share     share

	consumers map[string]*remoteConsumer // guarded by out.Mu
	pending   *relayCall                 // guarded by out.Mu: the call that awaits its reply, or nil
	// moved has the IDs of queues that have left the other node, with true once they are detached there.
	// Guarded by out.Mu.
	moved map[uint64]bool
	// ended means that the other node has closed the channel. Its successor reuses the number and the
	// tags, so nothing more may be sent for this one. Guarded by out.Mu.
	ended bool
}

// remoteConsumer is a consumer of a queue on another node.
type remoteConsumer struct {
	source
	subscription
	deleted bool // guarded by out.Mu: the queue is deleted, and the client knows
}

// relayCall is a method that awaits its reply. It implements task.Request.
type relayCall struct {
	r        *relay
	echo     bool          // pass the reply on to the client
	once     bool          // see callOnce
	reply    relayReply    // guarded by out.Mu; errRelayLost until it has come
	done     chan struct{} // guarded by out.Mu: closed by the reply; nil unless Await has had to block
	answered task.Signal
	result   relayReply // of Await
}

func (a *relayCall) Send() *task.Signal {
	a.r.out.Flush()
	a.r.c.out.Flush()
	return &a.answered
}

func (a *relayCall) Await() {
	if a.collect() {
		return
	}
	var poll <-chan time.Time
	if a.once {
		poll = time.Tick(callerPoll)
	}
	for {
		select {
		case <-a.done:
		case <-a.r.gone: // the reply may have come just before
		case <-a.r.c.life.gone:
			a.abandon(protocol.ErrHangUp)
			return
		case <-poll:
			err := a.r.c.who.caller.check()
			if err == nil {
				continue
			}
			a.abandon(err)
			return
		}
		a.collect()
		return
	}
}

// abandon ends a call whose client has gone. The relay ends with the client's connection, which tells the other node. But if
// the link is cut, TCP still has the method, and the other node would take it for a new one when the link heals.
func (a *relayCall) abandon(err error) {
	a.result.err = err
	if a.once {
		a.r.c.b.node.DropStalled(a.r.node)
	}
}

// collect sets result, and reports whether the reply has come. If not, done can be waited for.
func (a *relayCall) collect() bool {
	o := &a.r.c.out
	o.Mu.Lock()
	defer o.Mu.Unlock()
	a.result = a.reply
	if a.reply.err == errRelayLost {
		a.done = make(chan struct{})
	}
	return a.reply.err != errRelayLost
}

// answer completes the pending call. REQUIRES out.Mu.
func (rc *relayChannel) answer(reply relayReply) {
	asked := rc.pending
	asked.reply, rc.pending = reply, nil
	if asked.done != nil {
		close(asked.done)
	}
	asked.answered.Fire()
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
	if c.origin.relayed { // the client's node finds the leader itself
		return nil, errNotLeader
	}
	at := q.home()
	r, err := c.relayAt(at)
	if err != nil {
		c.Log().Warn("a queue's node is unreachable", slog.String("queue", q.name),
			slog.String("node", c.b.node.NameOf(at.node)), slog.Any("error", err))
		return nil, q.errHomeDown(id, at.node)
	}
	return r.open(ch)
}

// relayAt returns the client's relay to a node, and connects if needed.
func (c *conn) relayAt(at place) (*relay, error) {
	r := c.remote.relays[at.node]
	switch {
	case r != nil && !r.lost():
		return r, nil
	case !at.led: // do not dial a node that is known to be down
		return nil, errNodeDown
	}
	return c.connectRelay(at.node)
}

// open returns the relay channel for ch, and opens it if needed.
func (r *relay) open(ch *channel) (*relayChannel, error) {
	c := r.c
	if rc := r.channel(ch); rc != nil {
		return rc, nil
	}
	rc := &relayChannel{r: r, ch: ch, consumers: make(map[string]*remoteConsumer)}
	c.out.Mu.Lock()
	r.channels[ch.id] = rc
	c.out.Mu.Unlock()
	if _, err := rc.call(&amqp.ChannelOpen{}, false); err != nil {
		return nil, err
	}
	return rc, nil
}

// channel returns the relay channel for ch, or nil.
func (r *relay) channel(ch *channel) *relayChannel {
	r.c.out.Mu.Lock()
	defer r.c.out.Mu.Unlock()
	if rc := r.channels[ch.id]; rc != nil && rc.ch == ch {
		return rc
	}
	return nil
}

// relayChannels iterates over the relay channels that ch has used for deliveries. The others hold
// nothing, so no method needs to wait for their nodes.
func (ch *channel) relayChannels() iter.Seq[*relayChannel] {
	return func(yield func(*relayChannel) bool) {
		for _, r := range ch.c.remote.relays {
			if rc := r.channel(ch); rc != nil && rc.consumed && !yield(rc) {
				return
			}
		}
	}
}

// lost reports whether the relay channel has ended, in which case the other node has requeued its
// deliveries.
func (rc *relayChannel) lost() bool { return rc.r.lost() || rc.r.channel(rc.ch) != rc }

// isLost is like lost, for a client's channel that is still open. REQUIRES out.Mu.
func (rc *relayChannel) isLost() bool { return rc.ended || rc.r.lost() }

// newSource returns a source for deliveries from q on the other node.
func (rc *relayChannel) newSource(q *queueRef, counted bool) *source {
	return &source{ref: q, remote: rc, counted: counted, claimable: true}
}

// noteMoved records that the queue with the given ID has left the other node. REQUIRES out.Mu.
func (rc *relayChannel) noteMoved(id uint64) {
	if rc.moved == nil {
		rc.moved = map[uint64]bool{}
	}
	rc.moved[id] = false
}

// detachMoved makes the other node let go of the queues that have left it. Their last deliveries
// precede its reply, so they reach the client and are claimed with the others.
func (rc *relayChannel) detachMoved() {
	o := &rc.ch.c.out
	o.Mu.Lock()
	ids := slices.Collect(maps.Keys(rc.moved))
	o.Mu.Unlock()
	if len(ids) == 0 {
		return
	}
	rc.r.hurry()
	_, _ = rc.call(relaywire.Request{Kind: relaywire.RequestDetach, Body: relaywire.ToJSON(ids)}, false) // a lost relay has let go of everything
	rc.r.urgent.Store(false)
	o.Mu.Lock()
	for _, id := range ids {
		rc.moved[id] = true
	}
	o.Mu.Unlock()
}

// transact puts the relay channel into transaction mode if the client's channel is, once.
func (rc *relayChannel) transact() error {
	if rc.transactional || rc.ch.tx == nil || rc.ch.tx.ofCodec {
		return nil
	}
	rc.transactional = true
	_, err := rc.call(&amqp.TxSelect{}, false)
	return err
}

// call sends a method and waits for the reply. With echo the client also gets the reply, in order with
// its deliveries.
func (rc *relayChannel) call(m protocol.Method, echo bool) (relayReply, error) {
	return rc.ask(m, &relayCall{echo: echo})
}

// callOnce is call for a method that must not run twice, nor after its client has given up. The error is errNoReply if the
// method may have run, and errRelayLost only if it has not.
func (rc *relayChannel) callOnce(m protocol.Method, echo bool) (relayReply, error) {
	if err := rc.ch.c.who.caller.check(); err != nil {
		return relayReply{}, err
	}
	return rc.ask(m, &relayCall{echo: echo, once: true})
}

func (rc *relayChannel) ask(m protocol.Method, asked *relayCall) (relayReply, error) {
	asked.r, asked.reply.err = rc.r, errRelayLost
	o := &rc.ch.c.out
	o.Mu.Lock()
	rc.pending = asked
	ended := rc.ended
	o.Mu.Unlock()
	if ended {
		return relayReply{}, errRelayLost
	}
	rc.r.orderAfterPublishes()
	rc.send(m)
	rc.ch.c.batch.expect(asked)
	a := asked.result
	switch {
	case asked.once && a.err == errRelayLost:
		return a, errNoReply
	case a.id != relaywire.NoticeNotLeader:
		return a, a.err
	case rc.r.lost():
		return a, errRelayLost
	}
	return a, rc.findLeader(relaywire.IsSentBack(a.args))
}

// findLeader learns where a queue is that the other node no longer leads, and returns the error that
// makes the caller try again. A method that was only sent back is repeated even if this node is cut off.
func (rc *relayChannel) findLeader(sentBack bool) error {
	c := rc.ch.c
	moves := c.b.peers.moves.Load()
	if c.catchUp() != nil && !sentBack {
		return amqp.NotFound(0, "the queue has left node '%s', and its new node is unknown", c.b.node.NameOf(rc.r.node)).Because(amqp.CauseUnavailable)
	}
	if moves == c.remote.movesSeen && moves == c.b.peers.moves.Load() && !c.pause() { // the other node is not ready yet
		return protocol.ErrHangUp
	}
	c.remote.movesSeen-- // makes find reattach, which that node may be waiting for
	return errRelayLost
}

// errRelayLost is the error of a call whose node went down before it replied.
var errRelayLost = amqp.NotFound(0, "the queue's node went down").Because(amqp.CauseUnavailable)

// errNoReply takes the place of errRelayLost for a method that is not repeated.
var errNoReply = errors.New("the queue's node went down before it replied")

// retryOnNodeLoss wraps a handler so that it runs again after errRelayLost.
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
	rc.r.out.Append(methodRoom, func(b []byte) []byte { return m.Append(b, rc.ch.id) })
}

// prepare readies the other node for deliveries. It sends the transaction mode, the prefetch for the
// next consumer and the channel-wide limit, if they have changed.
func (rc *relayChannel) prepare(prefetch uint16) {
	rc.consumed, rc.r.consumed = true, true
	_ = rc.transact() // after an error the next call fails too
	if rc.prefetch != prefetch {
		rc.prefetch = prefetch
		_, _ = rc.call(&amqp.BasicQos{PrefetchCount: prefetch}, false)
		rc.limit = 0
	}
	if limit := rc.ch.limit.Load(); rc.limit != limit {
		rc.limit = limit
		_, _ = rc.call(&amqp.BasicQos{PrefetchCount: uint16(limit), Global: true}, false)
	}
	rc.ch.shareLimit(false)
}

// settle sends a settlement for the other node's tags in ranges.
func (rc *relayChannel) settle(ranges []store.Range, how queue.Settlement) {
	defer rc.flushWithBatch()
	o := &rc.ch.c.out
	o.Mu.Lock()
	ended := rc.ended
	o.Mu.Unlock()
	if !ended {
		rc.r.out.Append(methodRoom, func(b []byte) []byte { return relaywire.AppendSettle(b, rc.ch.id, ranges, how) })
	}
}

// flushWithBatch marks the relay's output to be flushed with the client's batch.
func (rc *relayChannel) flushWithBatch() {
	t := rc.ch.c.batch
	t.lock(&rc.r.out)
	t.unlock()
}

// take handles a method from the other node. REQUIRES out.Mu.
func (rc *relayChannel) take(m *relaywire.Method) (err error) {
	asked := rc.pending
	switch m.ID {
	case amqp.MethodBasicDeliver:
		return rc.deliver(m)
	case amqp.MethodBasicCancel:
		return rc.cancelled(m.Args)
	case amqp.MethodChannelClose:
		return rc.closed(m.Args)
	case amqp.MethodBasicCreditDrained:
		return rc.echo(m)
	case relaywire.NoticeMoved:
		return rc.takeMoved(m.Args)
	case relaywire.NoticeAllowance:
		return rc.allowed(m.Args)
	case relaywire.NoticeReport:
		rc.report(relaywire.ParseReport(m.Args))
		return nil
	case relaywire.NoticeConsumer:
		rc.takeNotice(relaywire.ParseConsumerNotice(m.Args))
		return nil
	case relaywire.NoticeFailures:
		rc.failures = relaywire.ParseFailures(m.Args)
		return nil
	case relaywire.NoticeCause:
		rc.cause = amqp.Cause(m.Args)
		return nil
	case relaywire.NoticeRefused:
		rc.fail(relaywire.Refusal(m.Args))
		return nil
	case relaywire.NoticeNotLeader:
	case amqp.MethodBasicGetOk:
		err = rc.getOk(m)
	default:
		if asked != nil && asked.echo && !rc.ch.ended {
			err = rc.echo(m)
		}
	}
	if asked != nil && err == nil {
		rc.answer(relayReply{id: m.ID, args: slices.Clone(m.Args)})
	}
	return err
}

// takeMoved handles a relaywire.NoticeMoved. REQUIRES out.Mu.
func (rc *relayChannel) takeMoved(body []byte) error {
	if len(body) != 8 {
		return peer.ErrBadReply
	}
	rc.noteMoved(binary.BigEndian.Uint64(body))
	rc.ch.c.followMovesSoon()
	return nil
}

// The channel counters for a message with manual and with automatic acknowledgement.
var (
	deliverCounters = [2]Counter{Deliver, DeliverNoAck}
	getCounters     = [2]Counter{Get, GetNoAck}
)

// deliver passes a basic.deliver on to the client. It reads the arguments in place, because
// amqp.BasicDeliver.Parse allocates. REQUIRES out.Mu.
func (rc *relayChannel) deliver(m *relaywire.Method) error {
	tag, ok := m.ConsumerTag()
	if !ok {
		return peer.ErrBadReply
	}
	// Otherwise the consumer is ending, and the other node requeues the message.
	if k := rc.consumers[string(tag)]; k != nil && !rc.ch.ended {
		rc.r.receiving, rc.r.consumer = rc, k
		rc.deliverTo(k, m)
	}
	rc.failures = 0
	return nil
}

// deliverTo passes on a valid basic.deliver for k. REQUIRES out.Mu.
func (rc *relayChannel) deliverTo(k *remoteConsumer, m *relaywire.Method) {
	rc.r.delivery.Consumer, rc.r.delivery.Left, rc.r.delivery.Failures = k.consume.ConsumerTag, 0, rc.failures
	seq := rc.pass(&k.source, m, m.Args[1+int(m.Args[0]):], k.consume.NoAck, deliverCounters)
	if k.position != nil {
		k.position.Add(seq)
	}
	if k.credit != nil {
		rc.spend(k)
	}
}

// getOk passes a basic.get-ok on to the client. REQUIRES out.Mu.
func (rc *relayChannel) getOk(m *relaywire.Method) error {
	countAt := len(m.Args) - 4
	if countAt < relaywire.TagAndFlag+relaywire.SeqSize || rc.getSource == nil {
		return peer.ErrBadReply
	}
	if !rc.ch.ended {
		rc.r.delivery.Consumer, rc.r.delivery.Left = "", binary.BigEndian.Uint32(m.Args[countAt:])
		rc.pass(rc.getSource, m, m.Args[:countAt], rc.getNoAck, getCounters)
	}
	return nil
}

// pass completes relay.delivery with a delivery tag of the client's channel and writes it. args
// holds the other node's delivery tag, the redelivered flag and the envelope. It returns the
// delivery's sequence number, or 0. REQUIRES out.Mu.
func (rc *relayChannel) pass(src *source, m *relaywire.Method, args []byte, noAck bool, as [2]Counter) uint64 {
	ch, d := rc.ch, &rc.r.delivery
	end := len(args) - relaywire.SeqSize
	theirs, seq := binary.BigEndian.Uint64(args), binary.BigEndian.Uint64(args[end:])
	if src.served = true; !noAck {
		ch.unacked.setTime(rc.r.readAt)
		d.Tag = ch.unacked.push(src, seq, theirs)
		ch.counts[as[0]]++
		rc.count(src)
	} else {
		d.Tag = ch.unacked.tag()
		ch.counts[as[1]]++
		if seq != 0 && seq&relaywire.CopyMark == 0 { // 0 was never an entry of the queue
			ch.forgetOld(rc.r.now)
			ch.remember(src, seq, queue.Ack)
		}
	}
	if d.Redelivered = args[8]&1 != 0; d.Redelivered {
		ch.counts[Redeliver]++
	}
	d.Envelope, d.Header, d.Body = args[relaywire.TagAndFlag:end], m.Header, m.Body
	ch.lendDelivery(d, rc.r.in.Block())
	return seq
}

// echo passes a method without content on to the client. REQUIRES out.Mu.
func (rc *relayChannel) echo(m *relaywire.Method) error {
	parsed := amqp.NewMethod(m.ID)
	if parsed == nil {
		return peer.ErrBadReply
	}
	if err := parsed.Parse(m.Args); err != nil {
		return err
	}
	rc.ch.c.writeMethod(rc.ch.id, parsed)
	return nil
}

// cancelled handles basic.cancel from the other node, which means that the queue was deleted. REQUIRES out.Mu.
func (rc *relayChannel) cancelled(args []byte) error {
	var m amqp.BasicCancel
	if err := m.Parse(args); err != nil {
		return err
	}
	ch, k := rc.ch, rc.consumers[m.ConsumerTag]
	if k == nil || ch.ended {
		return nil
	}
	delete(rc.consumers, m.ConsumerTag)
	if k.deleted = true; ch.c.caps.cancelNotify {
		ch.c.writeMethod(ch.id, &m)
	}
	ch.c.post(func() {
		if ch.remote[m.ConsumerTag] == k {
			rc.forget(m.ConsumerTag)
			ch.updateView()
		}
	})
	return nil
}
