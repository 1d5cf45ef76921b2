package powercut

import (
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// orders is the queue with keys, delays and prepared messages. It is a quorum queue, so that its consumer's
// requeues move keys to new entries.
const orders = "orders"

const hour = 3_600_000 // ms; outlasts the test

var ordersArguments = amqp.Table{
	"x-queue-type": "quorum", "x-message-deduplication": true, "x-cache-ttl": hour, "x-delayed-delivery": true, "x-prepared-messages": true,
	"x-delayed-retry-min": 5, "x-delayed-retry-type": "failed",
}

// order is what the clients know about a message in orders, beyond what they know about any message.
type order struct {
	header    string    // has the message's id as its key or ID
	decision  string    // the header of the only decision that it is meant to get; "" if it needs none
	notBefore time.Time // the end of its delay
	decided   moment    // the decision was confirmed
	void      bool      // a power cut may have removed it before it was confirmed
	early     bool      // a consumer got it before notBefore
}

const commit, rollback = "x-commit", "x-rollback"

// newOrder returns an order of a random kind.
func (w *worker) newOrder() *order {
	o := []order{
		{header: "x-deduplication-header"},
		{header: "x-prepare", decision: commit},
		{header: "x-prepare", decision: rollback},
		{header: "x-cancellable", decision: rollback, notBefore: time.Now().Add(hour * time.Millisecond)},
	}[w.random.IntN(4)]
	if o.notBefore.IsZero() && w.random.IntN(2) == 0 {
		o.notBefore = time.UnixMilli(time.Now().UnixMilli() + w.random.Int64N(50))
	}
	return &o
}

// publishOrder publishes a transient message to orders, with id in the given header.
func publishOrder(ch *amqp.Channel, header, id string, notBefore time.Time, body []byte) (*amqp.DeferredConfirmation, error) {
	headers := amqp.Table{header: id}
	if !notBefore.IsZero() {
		headers["x-opt-delivery-time"] = notBefore.UnixMilli()
	}
	return ch.PublishWithDeferredConfirm("", orders, false, false, amqp.Publishing{Headers: headers, Body: body})
}

// orderer publishes each order twice, and goes by the confirm of the duplicate. It leaves some undecided.
func orderer(w *worker) {
	for err := w.ch.Confirm(false); err == nil && w.running(); w.pause(3) {
		m, o := w.ledger.sending(w.name, nil, orders), w.newOrder()
		if w.ledger.note(func(moment) { m.order = o }); o.decision == rollback {
			w.ledger.removing(m.copies...)
		}
		var c *amqp.DeferredConfirmation
		for range 2 {
			c, err = publishOrder(w.ch, o.header, m.id, o.notBefore, body(m.id))
		}
		if w.window = append(w.window, pending{message: m, confirm: c}); o.decision == "" || w.random.IntN(3) == 0 {
			continue
		}
		w.settle()
		if c, err = publishOrder(w.ch, o.decision, m.id, time.Time{}, nil); err == nil && c.Wait() {
			w.ledger.note(func(now moment) { o.decided = now })
		}
	}
}

// probe is a publish whose outcome shows what orders knows about a message.
type probe struct {
	header, id string
	ack, nack  bool // the outcomes that are allowed
}

// promised reports whether a client had learned, before the image was taken, that the order is safe.
func (a *audit) promised(m *message) bool {
	return m.confirmed.by(a.at.from) || m.copies[0].delivered.by(a.at.from)
}

// probes repeats the keys that must be known, contradicts the decisions that must hold, and makes the others.
func (a *audit) probes() (list []probe) {
	a.ledger.mu.Lock()
	defer a.ledger.mu.Unlock()
	opposite := map[string]string{commit: rollback, rollback: commit}
	for _, m := range a.ledger.byID {
		switch o := m.order; {
		case o == nil || o.void || !m.sent.by(a.at.to):
		case o.decided.by(a.at.from) || o.decision == commit && m.copies[0].delivered.by(a.at.from):
			list = append(list, probe{opposite[o.decision], m.id, false, true})
		case o.decision != "":
			list = append(list, probe{o.decision, m.id, true, o.decision == commit && !a.promised(m)})
		case a.promised(m):
			list = append(list, probe{o.header, m.id, true, false})
		}
	}
	return list
}

// probeOrders sends the probes. The audit finds one that is queued, because no client has published its body.
func (a *audit) probeOrders(ch *amqp.Channel) {
	list := a.probes()
	confirms := make([]*amqp.DeferredConfirmation, len(list))
	err := ch.Confirm(false)
	for i := 0; i < len(list) && err == nil; i++ {
		confirms[i], err = publishOrder(ch, list[i].header, list[i].id, time.Time{}, []byte("a repeat of "+list[i].id))
	}
	if err != nil {
		a.errorf("probes: %v", err)
		return
	}
	for i, p := range list {
		if acked := confirms[i].Wait(); acked && !p.ack || !acked && !p.nack {
			a.errorf("forgotten: %s for %s has the confirm %t", p.header, p.id, acked)
		}
	}
}

// noteDelivery records a delivery of m, if it is an order. The caller holds the ledger's lock.
func (m *message) noteDelivery() {
	if o := m.order; o != nil && time.Now().Before(o.notBefore) {
		o.early = true
	}
}

// order checks that m was not delivered early or without a commit. The caller holds the ledger's lock.
func (a *audit) order(m *message) {
	switch o := m.order; {
	case o == nil:
	case o.early:
		a.errorf("early: %s was delivered before its time", m.id)
	case o.decision == rollback && (a.found[orders][m] > 0 || m.copies[0].delivered != 0):
		a.errorf("uncommitted: %s was delivered", m.id)
	}
}

// carryOrder is the part of carryOver for an order. The audit's probes have made all decisions.
func (a *audit) carryOrder(m *message, now moment) {
	if o := m.order; o != nil {
		o.void = (o.void || !a.promised(m)) && a.found[orders][m] == 0
		if o.decision != "" {
			o.decided = now
		}
	}
}
