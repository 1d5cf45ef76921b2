package powercut

import (
	"fmt"
	"sync"
)

// moment is a time on the ledger's logical clock, which ticks with every event. 0 means that the event
// has not happened.
type moment int64

// by reports whether the event happened at or before at.
func (m moment) by(at moment) bool { return m != 0 && m <= at }

// message is what the clients know about one message. The time of a request (sent, asked, askedGone)
// is recorded before it is sent, and the other times after the broker's reply.
type message struct {
	id        string
	publisher string
	number    int // sequence number within its publisher
	priority  uint8
	sent      moment
	confirmed moment
	tx        *transaction // the transaction that publishes it, or nil
	moving    *transaction // the latest transaction that moves it from inbox to outbox
	order     *order       // nil unless it is published to orders
	copies    []*queueCopy // one for each queue that it was published to
}

// queueCopy is a message's state in one of the queues that it was published to.
type queueCopy struct {
	root      string
	delivered moment // first delivery to a client
	askedGone moment // a client sent an ack, a purge or a queue deletion
	gone      moment // the removal is known to be durable
}

// transaction is what a client knows about one transaction.
type transaction struct {
	asked, committed moment
	messages         []*message
}

// ledger records what all clients know. Its lock guards everything reachable from it.
type ledger struct {
	mu         sync.Mutex
	clock      moment
	byID       map[string]*message
	publishers map[string][]*message // in publish order
	registers  map[string]*register
	values     map[string]string // register values at the start of this run
}

func newLedger() *ledger {
	return &ledger{byID: map[string]*message{}, publishers: map[string][]*message{}, registers: map[string]*register{}}
}

// now advances the clock and returns the new time.
func (l *ledger) now() moment {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nowLocked()
}

func (l *ledger) nowLocked() moment {
	l.clock++
	return l.clock
}

// note calls change under the lock, with a new time.
func (l *ledger) note(change func(now moment)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(l.nowLocked())
}

// sending records a message that is about to be published to the given queues.
func (l *ledger) sending(publisher string, tx *transaction, roots ...string) *message {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &message{publisher: publisher, number: len(l.publishers[publisher]), sent: l.nowLocked(), tx: tx}
	m.id = fmt.Sprintf("%s/%d", publisher, m.number)
	for _, root := range roots {
		m.copies = append(m.copies, &queueCopy{root: root})
	}
	l.byID[m.id] = m
	l.publishers[publisher] = append(l.publishers[publisher], m)
	if tx != nil {
		tx.messages = append(tx.messages, m)
	}
	return m
}

// copyIn returns the message's copy in the queue root, or nil if it was not published to that queue.
func (m *message) copyIn(root string) *queueCopy {
	for _, c := range m.copies {
		if c.root == root {
			return c
		}
	}
	return nil
}

// copiesIn lists the copies of all messages that were ever published to a queue.
func (l *ledger) copiesIn(root string) (all []*queueCopy) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.byID {
		if c := m.copyIn(root); c != nil {
			all = append(all, c)
		}
	}
	return all
}

// delivered records that a client received a message from queue. It returns the message's copy in that
// queue, or nil if the message was dead-lettered into it.
func (l *ledger) delivered(id, queue string) (c *queueCopy) {
	l.note(func(now moment) {
		if m := l.byID[id]; m != nil {
			m.noteDelivery()
			if c = m.copyIn(queue); c != nil && c.delivered == 0 {
				c.delivered = now
			}
		}
	})
	return c
}

// removing records that a client is about to ask the broker to remove copies.
func (l *ledger) removing(copies ...*queueCopy) {
	l.note(func(now moment) {
		for _, c := range copies {
			if c != nil && c.askedGone == 0 {
				c.askedGone = now
			}
		}
	})
}

// removed records that the removal of copies is durable.
func (l *ledger) removed(copies ...*queueCopy) {
	l.note(func(now moment) {
		for _, c := range copies {
			if c != nil && c.gone == 0 {
				c.gone = now
			}
		}
	})
}

// noteConfirm records a confirm.
func (l *ledger) noteConfirm(m *message) {
	l.note(func(now moment) { m.confirmed = now })
}

// register is the history of one definition: the values that clients asked for, and when. Changes may
// be concurrent.
type register struct {
	name    string
	changes []*change
}

// change is one write to a register.
type change struct {
	value           string
	asked, answered moment
}

// absent is the register value of a definition that does not exist.
const absent = ""

// changing records that a register is about to be set. The caller calls done after the broker's reply.
func (l *ledger) changing(name, value string) (done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.registers[name]
	if r == nil {
		r = &register{name: name, changes: []*change{{l.values[name], 1, 1}}}
		l.registers[name] = r
	}
	c := &change{value: value, asked: l.nowLocked()}
	r.changes = append(r.changes, c)
	return func() { l.note(func(now moment) { c.answered = now }) }
}

// allows reports whether the register may have value in an image. The value must come from a change
// that had been requested, and that no later, answered change had overwritten.
func (r *register) allows(value string, in span) bool {
	for _, c := range r.changes {
		if c.value == value && c.asked <= in.to && !r.overtaken(c, in) {
			return true
		}
	}
	return false
}

func (r *register) overtaken(c *change, in span) bool {
	for _, later := range r.changes {
		if c.answered != 0 && later.asked > c.answered && later.answered.by(in.from) {
			return true
		}
	}
	return false
}

// span is the interval of ledger time during which an image was taken.
type span struct{ from, to moment }
