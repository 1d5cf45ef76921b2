package world

import (
	"bufio"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"time"
)

// protocol has the clients that can publish to any flow and consume from any queue. They run until the connection fails.
type protocol struct {
	name    string
	port    int
	publish func(*traffic, net.Conn) error
	consume func(t *traffic, socket net.Conn, queue string) error
}

var (
	overAMQP091 = protocol{"AMQP 0-9-1", portAMQP, (*traffic).publishAMQP091, (*traffic).consumeAMQP091}
	overAMQP10  = protocol{"AMQP 1.0", portAMQP, (*traffic).publishAMQP10, (*traffic).consumeAMQP10}
	overSTOMP   = protocol{"STOMP", portSTOMP, (*traffic).publishSTOMP, (*traffic).consumeSTOMP}

	allProtocols = []protocol{overAMQP091, overAMQP10, overSTOMP}
)

// errLeaves ends a connection without a goodbye.
var errLeaves = errors.New("it leaves")

func anyOf[T any](choices ...T) T { return choices[rand.N(len(choices))] }

// visit runs work on a connection to the node. A timeout other than 0 closes the connection.
func (n *node) visit(port int, timeout time.Duration, work func(net.Conn) error) error {
	c, err := net.DialTimeout("tcp", n.address(port), 2*time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	delete(n.w.attempts, c.LocalAddr().String()) // ports are used again
	if timeout > 0 {
		defer time.AfterFunc(timeout, func() { c.Close() }).Stop()
	}
	return work(c)
}

// client runs work on a random node, and again whenever it returns. It has no timeout, so a client that the broker
// leaves hanging stays so, and an invariant notices.
func (w *World) client(name string, port int, work func(net.Conn) error) {
	go func() {
		for {
			w.session(name, port, work)
		}
	}()
}

// session is one connection of a client, and the pause after it.
func (w *World) session(name string, port int, work func(net.Conn) error) {
	n := w.anyNode()
	_ = n.visit(port, 0, func(c net.Conn) error {
		w.logf("  %s connects to %v from %v", name, n, c.LocalAddr())
		w.logf("  %s ends: %v", name, work(c))
		return nil
	})
	time.Sleep(200*time.Millisecond + rand.N(600*time.Millisecond))
}

// publish starts the flow's publisher.
func (t *traffic) publish() {
	if t.speaks == nil {
		t.w.client("publisher of "+t.name, portAMQP, confirming(t.pipeline))
		return
	}
	go func() {
		for {
			p := anyOf(t.speaks...)
			if t.headers != nil {
				p = overAMQP091
			}
			t.w.session(p.name+" publisher of "+t.name, p.port, func(socket net.Conn) error { return p.publish(t, socket) })
		}
	}()
}

// drain starts a consumer that accepts every message, sooner or later.
func (t *traffic) drain(queue string) {
	if t.speaks == nil {
		t.consume(queue, nil, nil)
		return
	}
	go func() {
		t.awaitOpening()
		for {
			p := anyOf(t.speaks...)
			t.w.session(p.name+" consumer of "+queue, p.port, func(socket net.Conn) error { return p.consume(t, socket, queue) })
		}
	}()
}

// awaitOpening waits until the flow's consumers may begin.
func (t *traffic) awaitOpening() {
	for t.late && (!t.w.ending || !t.w.calmSince(t.w.now())) {
		time.Sleep(time.Second)
	}
	if t.opened == 0 {
		t.opened = t.w.now()
	}
}

// inBatches passes a few messages at a time to send, which waits for their answers, until that fails.
func (t *traffic) inBatches(send func([]*message) error) error {
	for m := range t.outgoing() {
		batch := []*message{m}
		if rand.N(8) == 0 {
			t.burst += 2
		}
		for t.burst > 0 && rand.N(8) > 0 {
			t.burst--
			batch = append(batch, t.newMessage(m.Publisher))
		}
		err := send(batch)
		for _, m := range batch {
			m.waiting = false
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// transact sends a batch in a transaction, which is sometimes rolled back.
func (t *traffic) transact(batch []*message, send func(commit bool) error) error {
	commit := rand.N(5) > 0
	for _, m := range batch {
		m.withdrawn, m.transaction = !commit, batch
	}
	err := send(commit)
	if err != nil {
		return err
	}
	for _, m := range batch {
		t.answer(m, commit)
	}
	return nil
}

// delivery is a message that a consumer holds.
type delivery struct {
	*message
	tag   uint64
	id    string // in STOMP, instead of the tag
	count int    // of its failed deliveries, as the broker tells it
}

// subscription is a consumer in any protocol. Its methods draw from the ways that the protocol has for each step. oldest
// says that the consumer holds no earlier delivery.
type subscription interface {
	// next returns nil after the timeout, unless that is 0.
	next(timeout time.Duration) (*delivery, error)
	accept(some []*delivery, oldest bool) (committed bool, err error)
	// requeue returns the oldest deliveries. counts reports whether that adds to their delivery count.
	requeue(some []*delivery, failed bool) error
	counts(failed bool) bool
	// restart returns all deliveries, also those on their way, and subscribes again.
	restart() error
}

// worker takes a few deliveries at a time, accepts most, and returns the others.
type worker struct {
	*traffic
	subscription subscription
	prefetch     int
	cumulative   bool // it can only accept its oldest deliveries
}

func (t *traffic) anyPrefetch() int {
	if t.refuses { // its queue must fill
		return anyOf(1, 2)
	}
	if t.lingers {
		return anyOf(lingerPrefetch, 20)
	}
	return anyOf(1, 3, 20, 20)
}

func (k worker) run() error {
	defer k.interrupt()
	began := k.w.now()
	for {
		held, err := k.gather()
		if len(held) > k.prefetch && k.w.calmSince(began) {
			k.w.violate("a consumer gets no more than it asks for", "%d messages of %s instead of %d", len(held), k.name, k.prefetch)
		}
		if err == nil {
			err = k.settle(held)
		}
		if err == nil && k.lingers && k.prefetch == lingerPrefetch && !k.cumulative && rand.N(4) == 0 {
			err = k.linger()
		}
		if err != nil {
			return err
		}
	}
}

// lingerPrefetch leaves room for just one message beside that which a worker holds.
const lingerPrefetch = 2

// linger holds one message until three more have passed it.
func (k worker) linger() error {
	held, err := k.subscription.next(0)
	for passed := 0; err == nil && passed < 3 && !k.w.ending; {
		var d *delivery
		d, err = k.subscription.next(time.Second)
		if d != nil {
			passed++
			err = k.acceptAll([]*delivery{d}, false)
		}
	}
	if err != nil {
		return err
	}
	return k.acceptAll([]*delivery{held}, true)
}

func (k worker) gather() (held []*delivery, err error) {
	var timeout time.Duration
	for range 1 + rand.N(6) {
		d, err := k.subscription.next(timeout)
		if d == nil {
			return held, err
		}
		if k.kind == "" && !k.moves && d.count != d.failures && k.undisturbed(d.sent, k.w.now()) {
			k.w.violate("a quorum queue counts failed deliveries", "%v has %d instead of %d", d.message, d.count, d.failures)
		}
		held = append(held, d)
		timeout = time.Millisecond
		if len(held) < k.prefetch && !k.w.ending && rand.N(3) == 0 {
			timeout += rand.N(600 * time.Millisecond)
		}
	}
	return held, nil
}

func (k worker) settle(held []*delivery) error {
	cut := rand.N(len(held))
	older, newer := held[:cut], held[cut:]
	accept := func(some []*delivery, oldest bool) func() error {
		return func() error { return k.acceptAll(some, oldest) }
	}
	requeue := func(some []*delivery) func() error { return func() error { return k.requeueAll(some) } }
	switch n := rand.N(50); {
	case n >= 12, k.w.ending, k.w.round.has(handsOver):
		return k.acceptAll(held, true)
	case n == 0:
		return errors.Join(k.acceptAll(older, true), errLeaves)
	case n <= 2:
		k.interrupt()
		return inTurn(accept(older, true), k.subscription.restart)
	case n <= 5 && !k.cumulative:
		return inTurn(accept(newer, false), requeue(older))
	case n <= 7:
		return inTurn(requeue(older), accept(newer, true))
	}
	return inTurn(accept(older, true), requeue(newer))
}

// inTurn takes the second step if the first succeeds.
func inTurn(first, second func() error) error {
	err := first()
	if err != nil {
		return err
	}
	return second()
}

func (k worker) acceptAll(some []*delivery, oldest bool) error {
	if len(some) == 0 {
		return nil
	}
	for _, d := range some {
		k.accept(d.message)
	}
	committed, err := k.subscription.accept(some, oldest)
	for _, d := range some {
		k.tracef(d.message, "is accepted, in a transaction: %t: %v", committed, err)
		d.committed = committed && err == nil
		if d.committed {
			k.checkCommitted(d.message)
		}
	}
	return err
}

func (k worker) requeueAll(some []*delivery) error {
	if len(some) == 0 {
		return nil
	}
	fails := rand.N(2) == 0
	for _, d := range some {
		k.tracef(d.message, "is requeued")
		if k.subscription.counts(fails) {
			d.failures++
		}
	}
	return k.subscription.requeue(some, fails)
}

// bufferedConn is a socket that can wait for input without reading it.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func buffered(socket net.Conn) bufferedConn { return bufferedConn{socket, bufio.NewReader(socket)} }

// silent reports whether nothing arrives within the timeout. For 0 it returns false at once.
func (c bufferedConn) silent(timeout time.Duration) bool {
	if timeout == 0 {
		return false
	}
	_ = c.SetReadDeadline(time.Now().Add(timeout)) // a simulated socket returns no error
	_, err := c.in.Peek(1)
	_ = c.SetReadDeadline(time.Time{})
	return errors.Is(err, os.ErrDeadlineExceeded)
}
