package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/protocol"
)

// channel is one channel of a connection. The connection's reader owns every
// field but those said to be guarded by the connection's output.mu, which
// publishers that deliver to the channel use.
type channel struct {
	c  *conn
	id uint16
	// closing: channel.close was sent, channel.close-ok is awaited; everything
	// else is dropped.
	closing bool

	lastTraits traitCache
	lastQueue  string // most recently declared; what an empty queue name means

	confirms  confirms
	published publishCounts
	shown     shownState
	tx        *transaction // nil unless tx.select was done

	consumers map[string]*consumer
	remote    map[string]*relayChannel // consumers of queues of other nodes, by tag
	stranded  map[string]*stranded     // consumers whose queues have no leader at the moment, by tag
	line      []*consumer              // consumers in the order in which they are asked when the channel-wide limit has room
	prefetch  uint16                   // limit for consumers that start from now on
	limit     atomic.Int64             // channel-wide limit of basic.qos global=true; 0 none
	counted   atomic.Int64             // deliveries outstanding that count against limit

	unacked unacked  // guarded by output.mu
	counts  Counters // guarded by output.mu; what publishing counts is in published
	noted   Counters // guarded by output.mu: what the ledgers have
	// notedConfirm is the same of publishes in confirm mode; guarded by output.mu.
	notedConfirm uint64
	// activeAt is when it was last seen to have done something, unix ms; guarded by
	// output.mu.
	activeAt int64
	mark     ackMark // guarded by output.mu
	ended    bool    // guarded by output.mu: see fallSilent

	reply *replyConsumer // direct reply-to consumer, nil without one
	acks  []settled      // working memory of settlements

	got *source // of the last basic.get
}

// ackMark is a sample of delivery progress for the consumer timeout: when the
// oldest outstanding tag was first seen.
type ackMark struct {
	tag uint64
	at  time.Time
}

func newChannel(c *conn, id uint16) *channel {
	ch := &channel{c: c, id: id, unacked: newUnacked()}
	ch.activeAt = c.b.clock()
	return ch
}

// send appends a method on this channel.
func (ch *channel) send(m protocol.Method) { ch.c.Send(ch.id, m) }

// closeWith closes the channel for an error that no method of the client caused.
func (ch *channel) closeWith(e *amqp.Error) { ch.c.codec.CloseChannel(ch.id, e) }

// dropChannel forgets a channel; its number may be used again.
func (c *conn) dropChannel(ch *channel) {
	if c.channels[ch.id] != ch {
		return
	}
	delete(c.channels, ch.id)
	c.b.dismissChannels(c, 1)
	c.out.mu.Lock()
	ch.noteLocked(c.vhost)
	c.open = slices.DeleteFunc(c.open, func(o *channel) bool { return o == ch })
	c.out.mu.Unlock()
}

// handler handles one method on an open channel. It is called with the
// connection's batch ticked and empty.
type handler func(ch *channel, m amqp.Method) error

// on adapts a function that takes one method type to a handler.
func on[M amqp.Method](f func(*channel, M) error) handler {
	return func(ch *channel, m amqp.Method) error { return f(ch, m.(M)) }
}

// handlers lists the methods that protocol.Channel.Do accepts, in the order of the specification.
var handlers map[amqp.MethodID]handler

func init() {
	handlers = map[amqp.MethodID]handler{
		amqp.MethodExchangeDeclare: informed(on((*channel).exchangeDeclare)),
		amqp.MethodExchangeDelete:  informed(on((*channel).exchangeDelete)),
		amqp.MethodExchangeBind:    informed(on((*channel).exchangeBind)),
		amqp.MethodExchangeUnbind:  informed(on((*channel).exchangeUnbind)),

		amqp.MethodQueueDeclare: informed(on((*channel).queueDeclare)),
		amqp.MethodQueueBind:    informed(on((*channel).queueBind)),
		amqp.MethodQueuePurge:   answered(on((*channel).queuePurge)),
		amqp.MethodQueueDelete:  informed(answered(on((*channel).queueDelete))),
		amqp.MethodQueueUnbind:  informed(on((*channel).queueUnbind)),

		amqp.MethodBasicQos:          on((*channel).basicQos),
		amqp.MethodBasicConsume:      answered(on((*channel).basicConsume)),
		amqp.MethodBasicCancel:       answered(on((*channel).basicCancel)),
		amqp.MethodBasicGet:          answered(on((*channel).basicGet)),
		amqp.MethodBasicRecoverAsync: on((*channel).basicRecoverAsync),
		amqp.MethodBasicRecover:      on((*channel).basicRecover),
		amqp.MethodBasicCredit:       on((*channel).basicCredit),

		amqp.MethodConfirmSelect: on((*channel).confirmSelect),

		amqp.MethodTxSelect:   on((*channel).txSelect),
		amqp.MethodTxCommit:   on((*channel).txCommit),
		amqp.MethodTxRollback: on((*channel).txRollback),
	}
}

// answer sends the reply of a method unless the client does not want it, once the
// definitions that it was found by are durable.
func (ch *channel) answer(noWait bool, ok protocol.Method) error {
	if !noWait {
		ch.c.b.awaitDurable(ch.c.b.definedAt())
		ch.send(ok)
	}
	return nil
}

// stripLines removes CR and LF, which RabbitMQ drops from names
// (amqp-behaviour §3.2).
func stripLines(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return strings.NewReplacer("\r", "", "\n", "").Replace(name)
}

// errQueueGone: the queue was deleted between its look-up and its use.
var errQueueGone = errors.New("queue is gone")

// resource names a queue or exchange as error texts do.
func resource(kind, vhost, name string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", kind, name, vhost)
}

// noQueue is 404 for a queue that is not there.
func (c *conn) noQueue(id amqp.MethodID, name string) *amqp.Error {
	return amqp.NotFound(id, "no %s", resource("queue", c.vhost.name, name))
}

// noExchange is 404 for an exchange that is not there.
func (c *conn) noExchange(id amqp.MethodID, name string) *amqp.Error {
	return amqp.NotFound(id, "no %s", resource("exchange", c.vhost.name, name))
}

// vhostDeleted is 320 for a connection whose virtual host is gone (amqp-behaviour §1.8).
func vhostDeleted(name string) *amqp.Error {
	return amqp.ConnectionForced("vhost '%s' is deleted", name)
}

// queueLimit is 406 for a queue that would be one too many (amqp-behaviour §4.1).
func queueLimit(id amqp.MethodID, vhost, name string, limit int64) *amqp.Error {
	return amqp.PreconditionFailed(id, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name, vhost, limit)
}

// refused turns an error of the definitions into what the client sees. A handler
// looks before it changes something, but another client may have been faster; the
// answer is the one that looking would have given. Other errors stay as they are.
func refused(id amqp.MethodID, err error) error {
	var e *meta.Error
	if !errors.As(err, &e) {
		return err
	}
	switch e.Err {
	case meta.ErrNotFound:
		if e.Kind == "vhost" { // the connection is about to be told the same
			return vhostDeleted(e.Name)
		}
		return amqp.NotFound(id, "no %s", e.Object())
	case meta.ErrExists:
		return amqp.PreconditionFailed(id, "%s already exists", e.Object())
	case meta.ErrInUse:
		return amqp.PreconditionFailed(id, "%s in use", e.Object())
	case meta.ErrLimit:
		return queueLimit(id, e.Vhost, e.Name, e.Limit)
	case meta.ErrReserved:
		return amqp.AccessRefused(id, "operation not permitted on %s", e.Object())
	case meta.ErrChanged:
		return amqp.PreconditionFailed(id, "%s was changed by somebody else meanwhile", e.Object())
	case meta.ErrInvalid: // such as arguments that nest too deep
		return amqp.PreconditionFailed(id, "%s", e.Error())
	}
	return err
}

// locked is 405 for another connection's exclusive queue (amqp-behaviour §4.6).
func locked(id amqp.MethodID, q *queueRef) *amqp.Error {
	return amqp.ResourceLocked(id, "cannot obtain exclusive access to locked %s. It could be originally declared on "+
		"another connection or the exclusive property value does not match that of the original declaration.", q.resource())
}

// argumentError is what the client sees of a bad argument.
func argumentError(id amqp.MethodID, ae *policy.ArgumentError, resource string) *amqp.Error {
	if ae.Code == amqp.CodeInternalError {
		return amqp.InternalError()
	}
	return amqp.NewError(ae.Code, id, "%s", ae.Text(resource))
}

// undecided is why the cluster did not decide on a change, nil if err says something else.
func undecided(err error) error {
	for _, why := range []error{cluster.ErrNoLeader, cluster.ErrUnknown} {
		if errors.Is(err, why) {
			return why
		}
	}
	return nil
}

// publishCounts count what a channel published. Its connection's reader writes
// them, once per batch; anybody reads.
type publishCounts struct {
	all, confirm, returned, dropped atomic.Uint64
}

// add notes n publishes, whether to be confirmed or not, of which some found no
// queue.
func (p *publishCounts) add(n, returned, dropped uint64, confirm bool) {
	p.all.Store(p.all.Load() + n)
	if confirm {
		p.confirm.Store(p.confirm.Load() + n)
	}
	if returned > 0 {
		p.returned.Store(p.returned.Load() + returned)
	}
	if dropped > 0 {
		p.dropped.Store(p.dropped.Load() + dropped)
	}
}

// tally is what a batch routed from one exchange and did not tell it yet.
type tally struct {
	into    *exchangeCounter
	in, out uint64
}

// countRouted notes a publish to an exchange that leads to so many queues.
func (t *batch) countRouted(into *exchangeCounter, queues int) {
	if t.tally.into != into {
		t.tellExchange()
		t.tally.into = into
	}
	t.tally.in++
	t.tally.out += uint64(queues)
}

// tellExchange adds the tally to its exchange.
func (t *batch) tellExchange() {
	y := &t.tally
	if y.in == 0 {
		return
	}
	y.into.in.Add(y.in)
	if y.out > 0 {
		y.into.out.Add(y.out)
	}
	y.in, y.out = 0, 0
}

// countPublished tells the exchange, and the publishers' channels what the batch
// has published, once for each stretch of messages of one channel.
func (t *batch) countPublished() {
	t.tellExchange()
	for i := 0; i < len(t.msgs); {
		ch, first := t.msgs[i].ch, i
		var returned, dropped uint64
		for ; i < len(t.msgs) && t.msgs[i].ch == ch; i++ {
			switch m := &t.msgs[i]; {
			case m.routed:
			case m.mandatory:
				returned++
			default:
				dropped++
			}
		}
		if ch != nil {
			ch.published.add(uint64(i-first), returned, dropped, t.msgs[first].tag > 0)
		}
	}
}

// countsLocked is what the channel has counted since it was opened. REQUIRES
// output.mu.
func (ch *channel) countsLocked() Counters {
	c, p := ch.counts, &ch.published
	c[Publish], c[ReturnUnroutable], c[DropUnroutable] = p.all.Load(), p.returned.Load(), p.dropped.Load()
	c[Confirm] = ch.confirms.acked
	c.sum()
	return c
}

// countEmpty counts a basic.get that found nothing.
func (ch *channel) countEmpty() {
	o := &ch.c.out
	o.mu.Lock()
	ch.counts[GetEmpty]++
	o.mu.Unlock()
}

// shownState is what views see of the fields that the connection's reader owns,
// in two words that are written only when they change.
type shownState struct {
	modes       atomic.Uint64 // consumers<<32 | prefetch<<8 | flags
	uncommitted atomic.Uint64 // messages<<32 | settlements
}

// The flags of shownState.modes.
const (
	shownConfirm = 1 << iota
	shownTx
	shownClosing
)

// show lets views see what a method changed. The reader calls it.
func (ch *channel) show() {
	modes := uint64(len(ch.consumers)+len(ch.remote)+len(ch.stranded))<<32 | uint64(ch.prefetch)<<8
	var uncommitted uint64
	if ch.confirms.selected {
		modes |= shownConfirm
	}
	if ch.tx != nil {
		modes |= shownTx
		uncommitted = uint64(len(ch.tx.messages))<<32 | uint64(len(ch.tx.settled))
	}
	if ch.closing {
		modes |= shownClosing
	}
	if s := &ch.shown; s.modes.Load() != modes {
		s.modes.Store(modes)
	}
	if s := &ch.shown; s.uncommitted.Load() != uncommitted {
		s.uncommitted.Store(uncommitted)
	}
}

// fill copies what is shown to v.
func (s *shownState) fill(v *ChannelView) {
	modes, uncommitted := s.modes.Load(), s.uncommitted.Load()
	v.Confirm, v.Transactional = modes&shownConfirm != 0, modes&shownTx != 0
	v.Consumers, v.Prefetch = int(modes>>32), int(modes>>8&0xffff)
	v.UncommittedMessages, v.UncommittedAcks = int(uncommitted>>32), int(uint32(uncommitted))
	if modes&shownClosing != 0 {
		v.State = "closing"
	}
}
