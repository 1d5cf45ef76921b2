package stomp

import (
	"slices"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// Limits of a connection's open transactions. Their messages are limited by the memory alarm.
const (
	maxTransactions = 1024
	maxSettlements  = 1 << 20
)

// messageOverhead is what a message in a transaction takes besides its bytes.
const messageOverhead = 80

// settlementSize is the memory of an ACK or NACK in a transaction, in bytes.
const settlementSize = 24

// transaction holds the frames between BEGIN and COMMIT.
type transaction struct {
	messages    []txMessage
	settlements []settlement
	queues      map[string]*amqp.QueueDeclare // to declare again if they are gone at the commit
	bytes       int
}

type txMessage struct{ envelope, header, body []byte }

// transactions holds a connection's open transactions.
type transactions struct {
	open        map[string]*transaction
	bytes       int
	settlements int
}

// of returns the transaction that a frame names, or nil if it names none.
func (t *transactions) of(f *frame) (*transaction, error) {
	name := f.get("transaction")
	if tx := t.open[string(name)]; name == nil {
		return nil, nil
	} else if tx != nil {
		return tx, nil
	}
	return nil, fail("Bad transaction", "Invalid transaction identifier: %q", name)
}

func missingTransaction(f *frame) error {
	return fail("Missing transaction", "%q must include a 'transaction' header", f.command)
}

// begin handles BEGIN.
func (c *codec) begin(f *frame) error {
	t, name := &c.transactions, f.get("transaction")
	switch {
	case name == nil:
		return missingTransaction(f)
	case t.open[string(name)] != nil:
		return fail("Bad transaction", "Transaction %q has already begun", name)
	case len(t.open) == maxTransactions:
		return fail("Bad transaction", "a connection may have at most %d open transactions", maxTransactions)
	case t.open == nil:
		t.open = map[string]*transaction{}
	}
	t.open[string(name)] = &transaction{bytes: len(name)}
	t.bytes += len(name)
	return nil
}

// addMessage copies a SEND into tx.
func (t *transactions) addMessage(tx *transaction, f *frame, d *destination, header []byte) (err error) {
	all := slices.Concat(d.envelope, header, f.body)
	envelope, rest := all[:len(d.envelope)], all[len(d.envelope):]
	tx.messages = append(tx.messages, txMessage{envelope, rest[:len(header)], rest[len(header):]})
	tx.bytes, t.bytes = tx.bytes+len(all)+messageOverhead, t.bytes+len(all)+messageOverhead
	if d.kind == declaredQueue && tx.queues[string(d.key)] == nil {
		if tx.queues == nil {
			tx.queues = map[string]*amqp.QueueDeclare{}
		}
		tx.queues[string(d.key)], err = declaration(f, d)
	}
	return err
}

// addSettlement adds an ACK or a NACK to tx.
func (t *transactions) addSettlement(tx *transaction, s settlement) error {
	if t.settlements == maxSettlements {
		return fail("Bad transaction", "open transactions may have at most %d acknowledgements", maxSettlements)
	}
	tx.settlements = append(tx.settlements, s)
	t.settlements++
	tx.bytes, t.bytes = tx.bytes+settlementSize, t.bytes+settlementSize
	s.sub.pending++
	return nil
}

// endTransaction handles COMMIT and ABORT.
func (c *codec) endTransaction(f *frame) error {
	t := &c.transactions
	tx, err := t.of(f)
	if err != nil {
		return err
	} else if tx == nil {
		return missingTransaction(f)
	}
	delete(t.open, string(f.get("transaction")))
	t.bytes, t.settlements = t.bytes-tx.bytes, t.settlements-len(tx.settlements)
	if string(f.command) == "COMMIT" {
		err = c.commit(tx)
	}
	for _, s := range tx.settlements {
		s.sub.pending--
		c.closeChannel(s.sub)
	}
	return err
}

// commit returns when a transaction is safe. One without messages passes alarms and quotas.
func (c *codec) commit(tx *transaction) error {
	for name, declare := range tx.queues {
		if !c.broker.HasQueue([]byte(name)) {
			if err := c.do(c.main, declare); err != nil {
				return err
			}
		}
	}
	var channels []protocol.Channel
	for i, s := range tx.settlements {
		if i == 0 || s.sub != tx.settlements[i-1].sub {
			channels = append(channels, s.sub.channel)
		}
	}
	return c.unlessClosed(c.main.CommitWith(channels, func() error { return c.prepare(tx) }))
}

// prepare passes a transaction's work to the channels.
func (c *codec) prepare(tx *transaction) error {
	p := &c.work.publish
	for i, m := range tx.messages {
		if err := c.admit(m.envelope, m.header, m.body); err != nil {
			return err
		}
		p.Envelope, tx.messages[i] = m.envelope, txMessage{} // the broker makes its own copy
		p.Exchange, p.RoutingKey, _ = amqp.SplitEnvelope(m.envelope)
		if err := c.unlessClosed(c.main.Publish(p, m.header, m.body)); err != nil {
			return err
		}
	}
	for _, s := range tx.settlements {
		if err := c.settle(s); err != nil {
			return err
		}
	}
	return nil
}
