package amqp10

import (
	"fmt"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/amqp10"
	"amqpd/internal/amqp10/frame"
	"amqpd/protocol"
)

// maxTransactions limits the open transactions of a session.
const maxTransactions = 256

// transaction holds work until its discharge. The broker sees none of it before.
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
	tags   []protocol.TagRange
	how    protocol.Settlement
	answer *frame.Disposition // nil if the client has settled
}

var (
	errDistributed = frame.Errorf(frame.NotImplemented, "distributed transactions (XA) are not supported")
	errDetached    = frame.Errorf(frame.IllegalState, "the link of one of the transaction's messages was detached")
	errIncomplete  = frame.Errorf(frame.IllegalState, "one of the transaction's messages is incomplete")
)

func (l *inLink) openCoordinator(t *frame.Terminus) error {
	const local = "amqp:local-transactions"
	if has(t, "amqp:distributed-transactions") && !has(t, local) {
		return errDistributed
	}
	l.role, t.Capabilities = coordinator, amqp10.Symbols{local, "amqp:multi-txns-per-ssn"}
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
	s := l.s
	if len(s.txs) >= maxTransactions {
		return frame.Errorf(frame.LimitExceeded, "a session can have %d open transactions", maxTransactions)
	}
	s.numbers++
	id := fmt.Appendf(nil, "%d.%d", s.channel, s.numbers)
	if s.txs == nil {
		s.txs = map[string]*transaction{}
	}
	s.txs[string(id)] = &transaction{id: string(id), coordinator: l, accepted: frame.Encode(frame.KindTransactional, id, frame.Accepted)}
	l.answer(frame.Encode(frame.KindDeclared, id))
	return nil
}

func (l *inLink) discharge(id []byte, fail bool) error {
	tx, err := l.s.transaction(id)
	switch {
	case err != nil:
	case fail:
		err = l.s.rollBack(tx)
	default:
		err = l.s.commit(tx)
	}
	if err == nil {
		l.answer(frame.Accepted)
	}
	return err
}

func (s *session) transaction(id []byte) (*transaction, error) {
	if tx := s.txs[string(id)]; tx != nil {
		return tx, nil
	}
	return nil, frame.Errorf(frame.UnknownTransaction, "this session has no transaction %.32q, and none can span sessions", id)
}

// transactionOf returns the transaction that a delivery state names, if any, and the state without it.
func (s *session) transactionOf(state amqp10.Encoded) (*transaction, amqp10.Encoded, error) {
	var f frame.Fields
	f.Reset(state)
	if f.Kind != frame.KindTransactional {
		return nil, state, nil
	}
	tx, err := s.transaction(f.Value().Data)
	return tx, f.Encoded(), err
}

// failTransaction rules out the commit of the transaction that a dropped message belongs to, if any. A client need not
// wait for outcomes before it commits, and would otherwise settle its input without the output.
func (s *session) failTransaction(state amqp10.Encoded, e *frame.Error) {
	if tx, _, _ := s.transactionOf(state); tx != nil && tx.failure == nil {
		tx.failure = e
	}
}

// awaitsFrames reports whether a message of the transaction has only partly arrived.
func (tx *transaction) awaitsFrames() bool {
	s := tx.coordinator.s
	for _, l := range s.links {
		if l.in != nil && l.in.partial != nil {
			if of, _, _ := s.transactionOf(l.in.current.state); of == tx {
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

// settle takes over deliveries. They outlast their link from now on.
func (tx *transaction) settle(d *frame.Disposition, state amqp10.Encoded, how protocol.Settlement) {
	taken := txSettlement{tags: tx.coordinator.s.take(nil, d.First, d.Last), how: how}
	if !d.Settled {
		taken.answer = &frame.Disposition{First: d.First, Last: d.Last, Settled: true, State: slices.Clone(state)}
	}
	if len(taken.tags) > 0 {
		tx.settlements = append(tx.settlements, taken)
	}
}

func (s *session) commit(tx *transaction) error {
	if len(tx.messages) > 0 {
		err := s.admit(0)
		if err == nil && s.c.overQuota {
			err = s.check(s.c.unpark(s.c.broker.Admit))
		}
		if err != nil {
			return err
		}
	}
	prepared := false
	err := s.check(s.ch.Commit(func() error {
		err := s.prepare(tx)
		prepared = err == nil
		return err
	}))
	if err != nil {
		if e := s.rollBack(tx); e != nil || isFatal(err) {
			return errEnded
		}
		if prepared {
			return frame.Errorf(frame.InternalError, "the commit has failed, and some queues may have its messages: %s", errorOf(err).Description)
		}
		return frame.Errorf(frame.RolledBack, "%s", errorOf(err).Description)
	}
	s.forget(tx)
	for _, d := range tx.settlements {
		if d.answer != nil {
			s.send(d.answer)
		}
	}
	return nil
}

// prepare passes a transaction's work to the channel.
func (s *session) prepare(tx *transaction) error {
	if tx.failure != nil {
		return tx.failure
	}
	if tx.awaitsFrames() {
		return errIncomplete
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
	for _, d := range tx.settlements {
		if err := s.settle(d.tags, d.how); err != nil {
			return err
		}
	}
	return nil
}

// rollBack redelivers what a transaction has settled, as failed.
func (s *session) rollBack(tx *transaction) error {
	s.forget(tx)
	var tags []protocol.TagRange
	for _, d := range tx.settlements {
		tags = append(tags, d.tags...)
	}
	return s.settle(tags, protocol.Fail)
}

// rollBackAll rolls back the transactions that were declared on l.
func (l *inLink) rollBackAll() (err error) {
	for _, tx := range l.s.txs {
		if tx.coordinator == l && err == nil {
			err = l.s.rollBack(tx)
		}
	}
	return err
}

func (s *session) forget(tx *transaction) {
	delete(s.txs, tx.id)
	s.c.inTx, tx.bytes = s.c.inTx-tx.bytes, 0
}
