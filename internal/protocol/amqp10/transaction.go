package amqp10

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// maxTransactions limits the open transactions of a session.
const maxTransactions = 256

// transaction holds work until its discharge. The broker sees none of it before. Any session of the connection may add to it.
type transaction struct {
	id          string
	coordinator *inLink
	accepted    amqp10.Encoded // the answer to its messages
	messages    []txMessage
	settlements []txSettlement
	bytes       int
	failure     *frame.Error // of one of its messages, which rules out the commit
}

type txMessage struct {
	publish      amqp.Publish
	header, body []byte
}

type txSettlement struct {
	s      *session
	tags   []protocol.TagRange
	how    protocol.Settlement
	answer *frame.Disposition // nil if the client has settled
}

var (
	errDistributed = frame.Errorf(frame.NotImplemented, "distributed transactions (XA) are not supported")
	errDetached    = frame.Errorf(frame.IllegalState, "the link of one of the transaction's messages was detached")
	errRequeued    = frame.Errorf(frame.IllegalState, "one of the transaction's deliveries went back to its queue when its link or session ended")
	errNoRoom      = frame.Errorf(frame.LimitExceeded, "there is no room for the transaction's messages")
	errIncomplete  = frame.Errorf(frame.IllegalState, "one of the transaction's messages is incomplete")
)

// rollbackCondition returns the condition that tells a client with these properties that its commit has rolled back. Qpid JMS
// reports the standard one as a transaction in doubt, and every other as a rollback.
func rollbackCondition(properties amqp.Table) string {
	v, _ := properties.Get("product")
	if product, _ := v.Str(); product == "QpidJMS" {
		return frame.PreconditionFailed
	}
	return frame.RolledBack
}

func (l *inLink) openCoordinator(t *frame.Terminus) error {
	const local = "amqp:local-transactions"
	if has(t, "amqp:distributed-transactions") && !has(t, local) {
		return errDistributed
	}
	l.role, t.Capabilities = coordinator, amqp10.Symbols{local, "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"}
	return nil
}

// coordinate handles a declare or a discharge.
func (l *inLink) coordinate(m *amqp10.Message) error {
	var f frame.Fields
	f.Reset(m.EncodedValue())
	switch id := f.Value(); {
	case f.Kind == frame.KindDeclare && !id.Absent():
		return errDistributed
	case f.Kind == frame.KindDeclare:
		return l.declare()
	case f.Kind == frame.KindDischarge:
		fail := f.Bool()
		if f.Err() == nil {
			return l.discharge(id.Data, fail)
		}
	}
	return frame.Errorf(frame.DecodeError, "a message to the coordinator must be a declare or a discharge")
}

func (l *inLink) declare() error {
	s, c := l.s, l.s.c
	if s.openTxs >= maxTransactions {
		return frame.Errorf(frame.LimitExceeded, "a session can have %d open transactions", maxTransactions)
	}
	s.openTxs++
	c.lastTx++
	id := fmt.Appendf(nil, "%d.%d", s.channel, c.lastTx)
	if c.txs == nil {
		c.txs = map[string]*transaction{}
	}
	c.txs[string(id)] = &transaction{id: string(id), coordinator: l, accepted: frame.Encode(frame.KindTransactional, id, frame.Accepted)}
	l.answer(frame.Encode(frame.KindDeclared, id))
	return nil
}

func (l *inLink) discharge(id []byte, fail bool) error {
	tx, err := l.s.c.transaction(id)
	switch {
	case err != nil:
	case tx.coordinator.s != l.s:
		err = frame.Errorf(frame.UnknownTransaction, "another session has declared the transaction %q", id)
	case !fail && tx.publishes():
		err = l.s.admit(0)
	}
	if err != nil {
		return err
	}
	end := tx.commit
	if fail {
		end = tx.rollBack
	}
	return l.request(func() error {
		err := l.s.check(end())
		if errors.Is(err, protocol.ErrInDoubt) { // clients take any rejection for a rollback
			const text = "the outcome of the commit is unknown: some queues may have its messages"
			return l.fail(&frame.Error{Condition: frame.InternalError, Description: text, Origin: err})
		}
		if err == nil {
			l.answer(frame.Accepted)
		}
		return err
	})
}

func (c *conn) transaction(id []byte) (*transaction, error) {
	if tx := c.txs[string(id)]; tx != nil {
		return tx, nil
	}
	return nil, frame.Errorf(frame.UnknownTransaction, "this connection has no transaction %.32q", id)
}

// transactionOf returns the transaction that a delivery state names, if any, and the state without it.
func (c *conn) transactionOf(state amqp10.Encoded) (*transaction, amqp10.Encoded, error) {
	var f frame.Fields
	f.Reset(state)
	if f.Kind != frame.KindTransactional {
		return nil, state, nil
	}
	tx, err := c.transaction(f.Value().Data)
	return tx, f.Encoded(), err
}

// failTransaction rules out the commit of the transaction that a dropped message belongs to, if any. A client need not
// wait for outcomes before it commits, and would otherwise settle its input without the output.
func (s *session) failTransaction(state amqp10.Encoded, e *frame.Error) {
	if tx, _, _ := s.c.transactionOf(state); tx != nil && tx.failure == nil {
		tx.failure = e
	}
}

// has reports whether a message belongs to the transaction.
func (tx *transaction) has(m *incoming) bool {
	of, _, _ := tx.coordinator.s.c.transactionOf(m.state)
	return of == tx
}

// awaitsFrames reports whether a message of the transaction has only partly arrived.
func (tx *transaction) awaitsFrames() bool {
	c := tx.coordinator.s.c
	for _, s := range c.sessions {
		if s == nil || c.partial == 0 {
			continue
		}
		for _, l := range s.links {
			if l.in != nil && l.in.partial != nil && tx.has(&l.in.current) {
				return true
			}
		}
	}
	return false
}

// add keeps a copy of l's current message.
func (tx *transaction) add(l *inLink, header, body []byte) error {
	c := l.s.c
	if err := c.links.CheckTarget(&l.publish); err != nil {
		return err
	}
	both := slices.Concat(header, body)
	tx.messages = append(tx.messages, txMessage{l.publish, both[:len(header):len(header)], both[len(header):]})
	tx.bytes += len(both) + deliveryOverhead
	c.inTx += len(both) + deliveryOverhead
	l.answer(tx.accepted)
	return nil
}

// maxRequeued limits the ranges in a requeued.
const maxRequeued = 256

// requeued lists the IDs of deliveries that were taken back from the client. Its oldest ranges are merged, so it may
// include others.
type requeued []idRange

type idRange struct{ first, last int64 }

func (r *requeued) add(id int64) {
	list := *r
	if n := len(list); n > 0 && list[n-1].last+1 == id {
		list[n-1].last = id
		return
	}
	if len(list) == maxRequeued {
		list[1].first, list[1].last = min(list[0].first, list[1].first), max(list[0].last, list[1].last)
		list = list[1:]
	}
	*r = append(list, idRange{id, id})
}

// lost reports whether a range of IDs has a delivery that was taken back.
func (u *unsettled) lost(first, last uint32) bool {
	from := u.next + int64(int32(first-uint32(u.next)))
	to := from + int64(last-first)
	missing := to - from + 1
	for _, d := range u.span(first, last) {
		if d.link != nil {
			missing--
		}
	}
	return missing > 0 && slices.ContainsFunc(u.requeued, func(r idRange) bool { return r.first <= to && r.last >= from })
}

// settle takes over deliveries of s. They outlast their link from now on. It is too late to remove one whose link is gone.
func (tx *transaction) settle(s *session, d *frame.Disposition, state amqp10.Encoded, how protocol.Settlement) {
	s.c.mu.Lock()
	lost := s.unsettled.lost(d.First, d.Last)
	s.c.mu.Unlock()
	if lost && (how == protocol.Ack || how == protocol.Discard) {
		tx.failure = cmp.Or(tx.failure, errRequeued)
	}
	taken := txSettlement{s: s, tags: s.take(nil, d.First, d.Last), how: how}
	if !d.Settled {
		taken.answer = &frame.Disposition{First: d.First, Last: d.Last, Settled: true, State: slices.Clone(state)}
	}
	if len(taken.tags) > 0 {
		tx.settlements = append(tx.settlements, taken)
	}
}

// publishes reports whether the transaction has messages. One that only settles passes every alarm and quota.
func (tx *transaction) publishes() bool {
	return len(tx.messages) > 0 || slices.ContainsFunc(tx.coordinator.s.c.parked, func(m parked) bool { return tx.has(&m.current) })
}

// commit returns protocol.ErrInDoubt, or an error for the client after a rollback.
func (tx *transaction) commit() error {
	s := tx.coordinator.s
	if tx.publishes() && !s.awaitUnparked() {
		tx.failure = cmp.Or(tx.failure, errNoRoom)
	}
	if tx.awaitsFrames() {
		tx.failure = cmp.Or(tx.failure, errIncomplete)
	}
	tx.forget()
	var others []protocol.Channel
	for _, d := range tx.settlements {
		if d.s != s && !d.s.ended && !slices.Contains(others, protocol.Channel(d.s.ch)) {
			others = append(others, d.s.ch)
		}
	}
	err := s.ch.CommitWith(others, tx.prepare)
	if err != nil {
		err = cmp.Or(tx.rollBack(), err)
		if isFatal(err) || errors.Is(err, protocol.ErrInDoubt) {
			return err
		}
		return restate(s.c.rolledBack, err)
	}
	for _, d := range tx.settlements {
		if d.answer != nil {
			d.s.send(d.answer)
		}
	}
	return nil
}

// prepare passes a transaction's work to the channels.
func (tx *transaction) prepare() error {
	s := tx.coordinator.s
	if tx.failure != nil {
		return tx.failure
	}
	for i := range tx.messages {
		m := &tx.messages[i]
		if key := m.publish.RoutingKey; len(m.publish.Exchange) == 0 && !s.c.broker.HasQueue(key) && !strings.HasPrefix(string(key), replyPrefix) {
			return frame.Errorf(frame.NotFound, "there is no queue '%s'", key)
		}
		if err := s.check(s.ch.Publish(&m.publish, m.header, m.body)); err != nil {
			return err
		}
	}
	tx.messages = nil // the broker has its own copies
	for _, d := range tx.settlements {
		if d.s.ended {
			return errRequeued
		}
		if err := d.s.settle(d.tags, d.how); err != nil {
			return err
		}
	}
	return nil
}

// rollBack redelivers what a transaction has settled, as failed. Those of one session return together, to keep their order.
func (tx *transaction) rollBack() error {
	tx.forget()
	tags := map[*session][]protocol.TagRange{}
	for _, d := range tx.settlements {
		tags[d.s] = append(tags[d.s], d.tags...)
	}
	for s, some := range tags {
		if err := s.settle(some, protocol.Fail); err != nil && err != errEnded {
			return err
		}
	}
	return nil
}

// rollBackAll rolls back the transactions that were declared on l.
func (l *inLink) rollBackAll() (err error) {
	for _, tx := range l.s.c.txs {
		if tx.coordinator == l && err == nil {
			err = tx.rollBack()
		}
	}
	return err
}

// endTransactions rolls back the transactions of a session that has ended. They may hold deliveries of other sessions.
func (s *session) endTransactions() {
	for _, tx := range s.c.txs {
		if tx.coordinator.s == s {
			_ = tx.rollBack() // the reader notices a closed socket itself
		}
	}
}

// forget unlists the transaction, and drops its messages that wait for a quota. It may be called twice.
func (tx *transaction) forget() {
	s, c := tx.coordinator.s, tx.coordinator.s.c
	if c.txs[tx.id] == nil {
		return
	}
	c.parked = slices.DeleteFunc(c.parked, func(m parked) bool {
		if !tx.has(&m.current) {
			return false
		}
		c.parkedBytes -= len(m.payload)
		if id := m.current.id; !m.current.settled && !m.link.detached {
			m.link.s.send(&frame.Disposition{Receiver: true, First: id, Last: id, Settled: true, State: tx.accepted})
		}
		return true
	})
	delete(c.txs, tx.id)
	s.openTxs--
	c.inTx -= tx.bytes
}
