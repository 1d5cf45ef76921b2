package broker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/broker/xdeath"
	"amqpd/exchange"
	"amqpd/message"
	"amqpd/store"
)

// run moves messages until there are no more, step by step.
func (x *transfer) run() {
	about := x.ask.describe(x.view.ID)
	x.audit("transfer.begin", about, "")
	x.told = TransferRunning
	x.tell("created")
	for x.await() {
		x.step()
	}
	x.octets, x.picks = nil, nil
	v, refused := x.shown(), ""
	if v.State == TransferFailed {
		refused = v.Error
	}
	about += fmt.Sprintf(" state=%s moved=%d failed=%d examined=%d", v.State, v.Moved, v.Failed, v.Examined)
	x.audit("transfer.end", about, refused)
	x.table.ended(x)
	x.tell("changed")
}

// audit tells the audit log.
func (x *transfer) audit(action, about, refused string) {
	x.agent.b.Audit(AuditEvent{
		Actor: x.agent.who, Action: action, Vhost: x.agent.vhost.name, Object: x.ask.Queue, Detail: about, Refused: refused,
	})
}

// describe says in words what is asked for.
func (r *TransferRequest) describe(id string) string {
	return fmt.Sprintf("id=%s action=%s to=%s", id, r.Action, r.target())
}

// target says in words where messages go.
func (r *TransferRequest) target() string {
	switch {
	case r.ToQueue != nil:
		return "queue:" + *r.ToQueue
	case r.ToExchange != nil && r.RoutingKey != nil:
		return "exchange:" + *r.ToExchange + " key:" + *r.RoutingKey
	case r.ToExchange != nil:
		return "exchange:" + *r.ToExchange
	case r.RedriveToQueue:
		return "queue-of-first-death"
	}
	return "exchange-of-first-death"
}

// await waits until it is time for a step: while the transfer is paused, while
// an alarm is on, while bindings may lack that others made, and as its rate demands.
// false: it is over.
func (x *transfer) await() bool {
	for {
		state := x.shown().State
		if state != TransferRunning && state != TransferPaused {
			return false
		}
		if state != x.told {
			x.told = state
			x.tell("changed")
		}
		if state == TransferPaused {
			<-x.wake
			continue
		}
		if _, cleared, on := x.agent.b.alarms.wait(); on {
			select {
			case <-cleared:
			case <-x.wake:
			}
			continue
		}
		early := time.Until(x.next)
		if x.agent.b.uninformed() {
			early = time.Second / stepsPerSecond
		}
		if early <= 0 {
			return true
		}
		timer := time.NewTimer(early)
		select {
		case <-timer.C:
		case <-x.wake:
			timer.Stop()
		}
	}
}

// step moves some messages: it notes the places of some, chooses without the
// queue's lock, withholds what it chose, publishes it, waits until it is durable,
// and ends it in its queue.
func (x *transfer) step() {
	b := x.agent.b
	b.store.Throttle()
	begin := time.Now()
	moved := 0
	err := x.agent.on(func(ch *channel) error {
		if err := x.mayGoOn(ch); err != nil {
			return err
		}
		t := ch.c.batch
		examined := x.choose(t)
		if x.ask.Action != TransferCopy {
			x.withhold(t)
		}
		x.send(ch)
		moved = x.end(t, examined)
		x.release(t)
		return nil
	})
	if x.ask.MaxRate > 0 && moved > 0 {
		if x.next.Before(begin) {
			x.next = begin
		}
		x.next = x.next.Add(time.Duration(moved) * time.Second / time.Duration(x.ask.MaxRate))
	}
	if err != nil {
		x.fail(err)
	}
}

// mayGoOn checks what may have changed since the last step: permissions, and
// that queue and destination are still there.
func (x *transfer) mayGoOn(ch *channel) error {
	const id = amqp.MethodBasicGet
	q, err := ch.readable(id, x.ask.Queue)
	if err != nil {
		return err
	}
	if q.here() != x.q {
		return amqp.NotFound(id, "%s was deleted", x.q.resource())
	}
	if x.ask.Action == TransferRedrive {
		return nil
	}
	return ch.mayTransfer(&x.ask)
}

// room is how many messages a step may move.
func (x *transfer) room() int {
	n := glanceMost
	if x.ask.MaxRate > 0 {
		n = min(n, max(1, x.ask.MaxRate/stepsPerSecond))
	}
	if x.ask.Limit > 0 {
		n = int(min(int64(n), x.ask.Limit-x.view.Moved))
	}
	return n
}

// choose picks the messages of this step and returns how many it looked at.
func (x *transfer) choose(t *batch) (examined int) {
	room := x.room()
	list := x.q.glance(&x.at, glanceMost)
	for len(list) > examined && len(x.picks) < room && len(x.octets) < transferOctets {
		if p, chosen := x.look(t, &list[examined]); chosen {
			p.nth = examined
			x.picks = append(x.picks, p)
			t.b.store.Retain(p.Pos, 1)
		}
		examined++
	}
	if examined < len(list) {
		x.at.from = list[examined].Seq
	}
	for i := range list {
		t.b.store.Release(list[i].Pos)
	}
	return examined
}

// look decides about one message; the bytes of one that is chosen are kept.
func (x *transfer) look(t *batch, e *glance) (p pick, chosen bool) {
	if !e.ready || e.Expiry != 0 && e.Expiry <= t.now || !x.match.entry(e) {
		return p, false
	}
	p = pick{glance: *e, at: -1}
	payload, err := x.q.read(t.reader, e.Seq, e.Pos)
	switch {
	case err != nil:
		p.err = errDamaged
		return p, x.match.index
	case !x.match.payload(payload):
		return p, false
	}
	from := len(x.octets)
	x.octets = append(x.octets, payload...)
	p.payload = x.octets[from:len(x.octets):len(x.octets)]
	return p, true
}

// withhold keeps the picks from consumers, and drops those that one has by now.
func (x *transfer) withhold(t *batch) {
	t.tick()
	x.picks = x.q.withhold(t, x.picks)
	n := len(x.picks)
	known := n == 0 || x.q.departs(t, x.picks[n-1].Seq)
	for i := range x.picks {
		p := &x.picks[i]
		p.again = p.again || !known || x.doubt[p.Seq]
	}
}

// send publishes the picks and waits until what has to be on disk is.
func (x *transfer) send(ch *channel) {
	t := ch.c.batch
	for i := range x.picks {
		if p := &x.picks[i]; p.err == nil {
			p.err = x.address(ch, p)
		}
	}
	t.tick()
	t.tellQueues()
	t.awaitOthers(false)
	logged := false
	for i := range x.picks {
		p := &x.picks[i]
		if p.at < 0 {
			continue
		}
		m := &t.msgs[p.at]
		logged = logged || m.logged
		p.doubt = (m.refused || m.absent) && (m.shared || m.again)
		switch {
		case m.absent:
			p.err = errAbsent
		case m.refused:
			p.err = errFull
		case !m.routed && m.holds == 0:
			p.err = errNoQueue
		default:
			p.arrived = true
		}
	}
	t.outcomes()
	t.reset()
	t.publishLetters()
	if logged {
		t.b.awaitDurable(t.b.store.End())
	}
}

// release gives up what a step held.
func (x *transfer) release(t *batch) {
	for i := range x.picks {
		t.b.store.Release(x.picks[i].Pos)
	}
	clear(x.picks)
	x.picks, x.octets = x.picks[:0], x.octets[:0]
	if cap(x.octets) > 2*transferOctets {
		x.octets = nil
	}
}

// Why a message stays where it is.
var (
	errDamaged = errors.New("its octets are damaged")
	errNoQueue = errors.New("no queue takes it")
	errFull    = errors.New("the destination is full")
	errAbsent  = errors.New("the node of the destination is away")
)

// end settles what arrived in the queue that it came from, puts the rest back,
// and counts. It returns how many arrived.
func (x *transfer) end(t *batch, examined int) (moved int) {
	var gone, back, marked []store.Range
	var trouble *pick // the last that failed, or the first that has to wait
	full, failed := false, 0
	for i := range x.picks {
		p := &x.picks[i]
		if p.arrived {
			gone = appendSeq(gone, p.Seq)
			moved++
			x.inARow = 0
			continue
		}
		back = appendSeq(back, p.Seq)
		if p.doubt && x.ask.Action != TransferCopy {
			marked = appendSeq(marked, p.Seq)
			x.noteDoubt(p.Seq)
		}
		switch {
		case full:
		case p.waits():
			full, trouble = true, p
			x.at.from, examined = p.Seq, p.nth
		default:
			trouble = p
			failed++
			x.inARow++
		}
	}
	if x.ask.Action != TransferCopy {
		t.tick()
		x.q.endWithheld(t, gone, back, marked)
	}
	x.count(examined, moved, failed, trouble)
	x.table.count(x.ask.Action, moved, failed)
	if over := x.at.from == 0 || x.ask.Limit > 0 && x.view.Moved >= x.ask.Limit; over {
		x.turn(TransferDone, TransferRunning, TransferPaused)
	}
	return moved
}

// noteDoubt has a message that some queues have go to them with the mark next time.
func (x *transfer) noteDoubt(seq uint64) {
	if x.doubt == nil {
		x.doubt = map[uint64]bool{}
	}
	x.doubt[seq] = true
}

// waits tells whether the destination may take the message later.
func (p *pick) waits() bool { return p.err == errFull || p.err == errAbsent }

// count notes what a step did. A message that has to wait pauses the transfer, too many
// failures one behind the other end it.
func (x *transfer) count(examined, moved, failed int, trouble *pick) {
	x.mu.Lock()
	defer x.mu.Unlock()
	v := &x.view
	v.Examined += int64(examined)
	v.Moved += int64(moved)
	v.Failed += int64(failed)
	x.pace.note(time.Now(), v.Moved)
	if trouble == nil {
		return
	}
	v.Error = fmt.Sprintf("message %d: %v", trouble.Seq, trouble.err)
	if v.State != TransferRunning {
		return
	}
	switch {
	case trouble.waits():
		v.State = TransferPaused
	case x.inARow >= transferFailures:
		v.State = TransferFailed
		v.Error = fmt.Sprintf("%d messages one behind the other could not be moved, the last: %s", x.inARow, v.Error)
	}
}

// fail ends the transfer for an error.
func (x *transfer) fail(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.view.Error = err.Error()
	if x.view.State == TransferRunning || x.view.State == TransferPaused {
		x.view.State = TransferFailed
	}
}

// pace tells how fast a number grows.
type pace struct {
	at   time.Time // when the number was sum
	sum  int64
	rate float64 // between the last two marks, a second
}

// paceEvery is how far apart marks are.
const paceEvery = time.Second

// note tells the number as it is now.
func (p *pace) note(now time.Time, sum int64) {
	if since := now.Sub(p.at); since >= paceEvery {
		p.rate = float64(sum-p.sum) / since.Seconds()
		p.at, p.sum = now, sum
	}
}

// now is the rate at a moment: of the last second, if there was one, or since
// the last mark, if that was long ago.
func (p *pace) now(now time.Time, sum int64) float64 {
	since := now.Sub(p.at)
	if since < 2*paceEvery && (p.rate > 0 || since <= 0) {
		return p.rate
	}
	return float64(sum-p.sum) / since.Seconds()
}

// address gathers a message for where it goes. The error says why it goes
// nowhere.
func (x *transfer) address(ch *channel, p *pick) error {
	t, v := ch.c.batch, ch.c.vhost
	env, header, body, secret := message.SplitWithBCC(p.payload)
	m := batchMessage{env: env, header: header, body: body, ttl: -1, elsewhere: true, again: p.again}
	m.header = xdeath.Republished(header, m.properties().Headers)
	switch {
	case secret && x.ask.ToQueue != nil:
		m.hideBCC()
	case secret:
		m.header = message.WithoutHeader(m.header, "BCC")
	}
	var queues []*queueRef
	var err error
	switch {
	case x.ask.ToQueue != nil:
		queues = t.into(&m, v.queue(*x.ask.ToQueue))
	case x.ask.ToExchange != nil:
		queues, err = x.publishTo(ch, &m)
	default:
		queues, err = x.redrive(ch, &m)
	}
	if err != nil {
		return err
	}
	if x.ask.Action != TransferCopy {
		queues = slices.DeleteFunc(queues, func(q *queueRef) bool { return q == x.q.queueRef })
	}
	if len(queues) == 0 && m.holds == 0 {
		return errNoQueue
	}
	p.at = len(t.msgs)
	t.add(&m, queues)
	return nil
}

// into is the way of a message into one queue, which may be nil.
func (t *batch) into(m *batchMessage, q *queueRef) []*queueRef {
	m.takeTraits()
	if t.targets = t.targets[:0]; q != nil {
		t.targets = append(t.targets, q)
	}
	return t.targets
}

// publishTo routes a message from the transfer's exchange, with its own keys or
// another one.
func (x *transfer) publishTo(ch *channel, m *batchMessage) ([]*queueRef, error) {
	_, own, err := amqp.SplitEnvelope(m.env)
	if err != nil {
		return nil, err
	}
	key := string(own)
	if x.ask.RoutingKey != nil {
		key = *x.ask.RoutingKey
	}
	to, ok := ch.c.vhost.router.Exchange(*x.ask.ToExchange)
	if !ok {
		return nil, errNoQueue
	}
	return ch.routeFrom(to, key, m, x.ask.RoutingKey == nil)
}

// routeFrom publishes a message anew to an exchange that may be written to.
func (ch *channel) routeFrom(to exchange.Exchange, key string, m *batchMessage, senderKeys bool) ([]*queueRef, error) {
	if e := ch.c.authorizeTopic(amqp.MethodBasicPublish, write, to, key); e != nil {
		return nil, e
	}
	if senderKeys {
		cc, bcc, _ := exchange.SenderKeys(m.properties().Headers) // routeBy ignores malformed ones
		if err := ch.c.authorizeSenderKeys(to, cc, bcc); err != nil {
			return nil, err
		}
	}
	env, err := amqp.AppendEnvelope(nil, to.Name, key)
	if err != nil {
		return nil, err
	}
	m.env = env
	t, v := ch.c.batch, ch.c.vhost
	queues, err := t.routeBy(v, to.Name, m, senderKeys)
	if err == nil {
		t.countRouted(v.exchangeCounter(to.Name, true), len(queues))
	}
	return queues, err
}

// redrive brings a message back to where it first died, as if it had never been
// dead: to the exchange that it had been published to or, where that is gone,
// into the queue.
func (x *transfer) redrive(ch *channel, m *batchMessage) ([]*queueRef, error) {
	first, revived, err := xdeath.Revive(m.header)
	if err != nil {
		return nil, err
	}
	m.header = revived
	if !x.ask.RedriveToQueue {
		to, err := ch.c.writable(first.Exchange)
		var refused *amqp.Error
		switch {
		case err == nil:
			return ch.routeFrom(to, first.Key, m, true)
		case errors.As(err, &refused) && refused.Code != amqp.CodeNotFound:
			return nil, err
		}
	}
	if e := ch.c.authorize(amqp.MethodBasicPublish, write, "exchange", ""); e != nil {
		return nil, e
	}
	if m.env, err = amqp.AppendEnvelope(nil, first.Exchange, first.Key); err != nil {
		return nil, err
	}
	return ch.c.batch.into(m, ch.c.vhost.queue(first.Queue)), nil
}
