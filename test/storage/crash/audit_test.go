package crash

import (
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// audit checks the contents of all queues after a restart.
type audit struct {
	*harness
	found       map[string]map[*entry]bool // by queue
	clean       bool                       // the node was stopped gracefully, not killed
	ackedBefore map[*entry]bool            // acknowledged before this audit
	copies      map[placedEntry]int        // how often this audit has found each message
}

// placedEntry is a message in a queue.
type placedEntry struct {
	*entry
	in string
}

func (w *harness) newAudit(clean bool) *audit {
	return &audit{
		harness: w, clean: clean,
		found: map[string]map[*entry]bool{}, ackedBefore: map[*entry]bool{}, copies: map[placedEntry]int{},
	}
}

// audit drains every queue and compares the messages with the ledger. It either acknowledges or
// requeues all of them.
func (w *harness) audit(clean bool) {
	w.t.Helper()
	a := w.newAudit(clean)
	for _, e := range w.ledger.byID {
		a.ackedBefore[e] = e.acked
	}
	a.awaitDelayed()
	a.awaitExpired()
	take := w.random.IntN(3) == 0
	for _, q := range append(w.queues(), reborn) {
		a.drain(q, take)
	}
	for p, entries := range w.ledger.publishers {
		a.publisher(p, entries)
	}
	a.transactions()
	for _, e := range w.ledger.byID {
		a.carryOver(e, take)
	}
	a.leaveCopies(take)
}

// countCopy counts one delivery of a message, and reports whether the queue may hold that many copies. Only a crash may
// add a duplicate. A duplicate that an earlier crash has added is an ordinary message, though, and so it is still in its
// queue after a clean stop, unless the previous audit has taken it.
func (a *audit) countCopy(e *entry, queue string) (allowed bool) {
	at := placedEntry{e, queue}
	a.copies[at]++
	if a.copies[at] == 1 {
		return true
	}
	a.ledger.doubled++
	return mayDuplicate(queue) && (!a.clean || a.copies[at] <= a.leftCopies[at])
}

// leaveCopies tells the next audit how many copies of each message have stayed in the queues.
func (a *audit) leaveCopies(taken bool) {
	a.leftCopies = a.copies
	if taken {
		a.leftCopies = nil
	}
}

// carryOver updates e to match what the audit found. If the crash undid an acknowledgement or a move,
// the ledger forgets it too, so the message must not be lost later.
func (a *audit) carryOver(e *entry, taken bool) {
	present := a.somewhere(e)
	e.gone = e.gone || !present
	e.acked = present && taken || !present && e.acked
	if a.found[inbox][e] {
		e.moving = nil
	}
}

// awaitDelayed waits until all delayed messages have been routed. It publishes a probe with the
// maximum delay, which arrives last.
func (a *audit) awaitDelayed() {
	a.t.Helper()
	ch := a.node.Channel()
	defer ch.Close()
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	must.OK(a.t, err)
	must.OK(a.t, ch.QueueBind(q.Name, "probe", later, false, nil))
	deliveries, err := ch.Consume(q.Name, "", true, false, false, false, nil)
	must.OK(a.t, err)
	must.OK(a.t, ch.Publish(later, "probe", false, false, amqp.Publishing{Headers: amqp.Table{"x-delay": int32(delay)}}))
	if _, ok := receive(deliveries); !ok {
		a.t.Errorf("a message that was delayed by %d ms does not come", delay)
	}
}

// awaitExpired waits until all messages with a TTL have expired. A message is briefly in neither queue
// while it is dead-lettered, so the queues must stay empty for a while.
func (a *audit) awaitExpired() {
	a.t.Helper()
	ch := a.node.Channel()
	defer ch.Close()
	empty := 0
	for end := time.Now().Add(node.Patience); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		empty++
		for _, name := range []string{fading, dying} {
			q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
			if err != nil {
				a.t.Fatalf("%s is gone: %v", name, err)
			}
			if q.Messages > 0 {
				empty = 0
			}
		}
		if empty == 20 {
			return
		}
	}
	a.t.Errorf("messages with a TTL of %d ms do not expire", ttl)
}

// drain reads all messages of a queue, and acknowledges them if take is set.
func (a *audit) drain(queue string, take bool) {
	a.t.Helper()
	c, err := a.node.Dial()
	if err != nil {
		a.t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		a.t.Fatal(err)
	}
	found := map[*entry]bool{}
	a.found[queue] = found
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	if err != nil {
		if queue != reborn {
			a.t.Errorf("a durable queue is gone: %v", err)
		}
		return
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		a.t.Fatal(err)
	}
	last := map[string]int{}
	for i := range q.Messages {
		d, ok := receive(deliveries)
		if !ok {
			a.t.Fatalf("%s reports %d messages but delivered %d", queue, q.Messages, i)
		}
		e := a.ledger.received(&d, queue)
		if e == nil {
			continue
		}
		if !a.countCopy(e, queue) {
			a.t.Errorf("twice: %v in %s", e, queue)
		}
		found[e] = true
		if !d.Redelivered || queue != voted { // a quorum queue may reorder requeued messages
			a.inOrder(last, e, queue)
		}
		if take {
			a.ledger.note(acked, e)
			d.Ack(false)
		}
	}
	if q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil); err != nil || q.Messages != 0 {
		a.t.Errorf("%s has %d messages more than it reported: %v", queue, q.Messages, err)
	}
}

// receive waits for a delivery.
func receive(deliveries <-chan amqp.Delivery) (amqp.Delivery, bool) {
	select {
	case d, ok := <-deliveries:
		return d, ok
	case <-time.After(must.Timeout):
		return amqp.Delivery{}, false
	}
}

// inOrder checks that a publisher's messages keep their order in the queue that they were published
// to.
func (a *audit) inOrder(last map[string]int, e *entry, queue string) {
	if e.queue != queue || e.delay > 0 || e.ttl > 0 {
		return // transactions, dead-lettering and delays do not keep the publisher's order
	}
	publisher, number := e.place()
	publisher = fmt.Sprint(publisher, " at ", e.priority)
	if before, ok := last[publisher]; ok && before > number {
		a.t.Errorf("order: %v in %s comes after number %d", e, queue, before)
	}
	last[publisher] = number
}

// place returns the message's publisher and sequence number.
func (e *entry) place() (publisher string, number int) {
	i := strings.LastIndexByte(e.id, '/')
	for _, digit := range e.id[i+1:] {
		number = 10*number + int(digit-'0')
	}
	return e.id[:i], number
}

// somewhere reports whether the message was found in any queue.
func (a *audit) somewhere(e *entry) bool {
	for _, found := range a.found {
		if found[e] {
			return true
		}
	}
	return false
}

// publisher checks one publisher's messages: no confirmed message is lost, no message is missing
// before one that survived, and no acknowledged message returns after a clean stop.
func (a *audit) publisher(name string, entries []*entry) {
	last := len(entries) - 1
	for last >= 0 && !a.somewhere(entries[last]) {
		last--
	}
	lost := 0
	for i, e := range entries {
		present := a.somewhere(e)
		switch {
		case present && a.clean && a.ackedBefore[e]:
			a.t.Errorf("returned: %v is back after a clean stop", e)
		case present || e.gone || a.ackedBefore[e] || e.tx != nil:
		case e.confirmed:
			a.t.Errorf("lost: %v of %s", e, e.queue)
			lost++
		case i < last:
			a.t.Errorf("hole: %v of %s is missing, but number %d is present", e, e.queue, last)
			lost++
		}
		if lost > 10 {
			a.t.Errorf("and more of %s", name)
			return
		}
	}
}

// transactions checks that each transaction is atomic, and that a message moved by a transaction is in
// only one queue.
func (a *audit) transactions() {
	checked := map[*transaction]bool{}
	for _, e := range a.ledger.byID {
		in, out := a.found[inbox][e], a.found[outbox][e]
		switch m := e.moving; {
		case in && out:
			a.t.Errorf("doubled: %v is in %s and in %s", e, inbox, outbox)
		case in && m != nil && m.committed:
			a.t.Errorf("unmoved: %v is in %s", e, inbox)
		case out && (m == nil || !m.asked):
			a.t.Errorf("uncommitted: %v is in %s", e, outbox)
		}
		if e.tx != nil && !checked[e.tx] {
			checked[e.tx] = true
			a.checkAtomic(e.tx)
		}
	}
}

// checkAtomic checks that all or none of a transaction's publishes survived.
func (a *audit) checkAtomic(tx *transaction) {
	present, may := 0, true
	for _, e := range tx.entries {
		if a.found[e.queue][e] {
			present++
		}
		may = may && !a.ackedBefore[e] && !e.gone
	}
	switch first := tx.entries[0]; {
	case present > 0 && !tx.asked:
		a.t.Errorf("uncommitted: %d of %d messages of %v are present", present, len(tx.entries), first)
	case may && present != len(tx.entries) && (tx.committed || present > 0):
		a.t.Errorf("torn: %d of %d messages of %v are present", present, len(tx.entries), first)
	}
}
