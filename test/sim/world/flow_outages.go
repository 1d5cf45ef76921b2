package world

import (
	"math/rand/v2"
	"net"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The clients of these flows keep trying through every outage, so their queues and sessions have no reason to end.

const (
	// wantedExpiry is the x-expires of a queue that has a client for each node. That is several of their attempts.
	wantedExpiry = 10 * time.Second
	// sessionExpiry gives one client the time to pass two nodes that do not answer, twice.
	sessionExpiry = 20 * time.Second
	// shortTimeout is how long these clients wait for an answer.
	shortTimeout = 3 * time.Second
)

// wanting has a queue with x-expires, and a worker for each node, so the queue is in use whenever any node serves it.
// The workers either consume or poll.
func wanting(t *traffic) {
	w := t.w
	w.declare(t.name, t.kind, t.arguments)
	w.settle()
	take := func(d amqp.Delivery) error {
		t.accept(t.deliver(d.Body, d.Redelivered))
		return d.Ack(false)
	}
	work, timeout := func(ch *amqp.Channel) error { return receive(ch, t.name, nil, take) }, time.Hour
	if t.choice%2 == 0 {
		work, timeout = t.getAll, shortTimeout
	}
	for _, n := range w.nodes {
		go func() {
			for {
				if noSuchQueue(n.try("a worker of "+t.name, timeout, byAMQP091(work)).err) {
					w.violate("an outage is not idle time", "%s has expired", t.name)
				}
				time.Sleep(time.Second + rand.N(2*time.Second))
			}
		}()
	}
	t.publishMandatory()
}

// getAll empties the flow's queue with basic.get. While the consumers are stalled, it returns the first message instead.
func (t *traffic) getAll(ch *amqp.Channel) error {
	for {
		d, found, err := ch.Get(t.name, false)
		if !found {
			return err
		}
		if t.w.stalls > 0 {
			return d.Reject(true)
		}
		t.accept(t.inspect(d.Body, d.Redelivered))
		if err := d.Ack(false); err != nil {
			return err
		}
	}
}

// resuming adds a device with a short MQTT session to an ordinary flow. It tries one node after another.
func resuming(t *traffic) {
	w, login := t.w, mqttLogin{id: t.name, flags: mqttResume, expiry: sessionExpiry}
	w.must(w.anyNode().visit(portMQTT, time.Minute, func(socket net.Conn) error {
		c := login.connect(socket)
		c.subscribe(t.name, mqttQoS1)
		c.next()
		return c.err
	}))
	resume := errand{portMQTT, func(socket net.Conn) error {
		c := login.connect(socket)
		if c.err == nil && (!c.resumed || !isBound(t.name)(w.definitions())) {
			w.violate("an outage is not idle time", "the session of %s has expired", t.name)
		}
		c.next() // until the connection ends
		return c.err
	}}
	go func() {
		for n := w.anyNode(); ; n = n.next() {
			n.try("the device of "+t.name, shortTimeout, resume)
			time.Sleep(rand.N(time.Second))
		}
	}()
	consumers(1)(t)
}

// redeclaring has an application that starts again and again. It declares its auto-delete queue, publishes, and
// subscribes only when it has fetched those messages. The end of its previous consumer must not take them.
func redeclaring(t *traffic) {
	w := t.w
	var unanswered []*attempt // a subscription that is still on its way may begin and end later
	publish := errand{portAMQP, w.onChannelOfNode(func(n *node, ch *amqp.Channel) error {
		unanswered = slices.DeleteFunc(unanswered, func(a *attempt) bool { return w.recoveredBetween(a.ended, w.now()) })
		return t.declareAndPublish(n, ch, len(unanswered) == 0)
	})}
	go func() {
		for !w.ending {
			w.persist("the publisher of "+t.name, publish)
			time.Sleep(rand.N(3 * time.Second))
			t.fetchOwed()
			asked, subscribed := false, false
			a := w.anyNode().try("the consumer of "+t.name, time.Second+rand.N(6*time.Second), byAMQP091(func(ch *amqp.Channel) error {
				asked = true
				deliveries, err := ch.Consume(t.name, "consumer", true, false, false, false, nil)
				if err != nil {
					return err
				}
				subscribed = true
				for d := range deliveries {
					t.accept(t.inspect(d.Body, d.Redelivered))
				}
				return nil
			}))
			if asked && !subscribed && !noSuchQueue(a.err) {
				unanswered = append(unanswered, a)
			}
			time.Sleep(rand.N(600 * time.Millisecond))
		}
	}()
}

// declareAndPublish sends a message that the queue owes, unless the declare has counted a consumer whose end is yet to come.
func (t *traffic) declareAndPublish(n *node, ch *amqp.Channel, noneOnItsWay bool) error {
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	if err := ch.Confirm(false); err != nil {
		return err
	}
	q, err := ch.QueueDeclare(t.name, true, true, false, false, t.w.queueArguments(t.kind, nil))
	if err != nil {
		return err
	}
	m := t.newMessage("")
	m.mayBeLost = q.Consumers > 0 || !noneOnItsWay || !n.knowsLeader(t.name)
	err = t.publishAndWait(ch, t.publishing(m))
	t.answer(m, err == nil && len(returned) == 0)
	return err
}

// fetchOwed empties the queue until all confirmed messages have arrived.
func (t *traffic) fetchOwed() {
	for n := t.w.anyNode(); ; n = n.next() {
		a := n.try("the fetcher of "+t.name, anyTimeout(), byAMQP091(t.getAll))
		i := slices.IndexFunc(t.messages, func(m *message) bool { return m.confirmed != 0 && !m.arrived && !m.mayBeLost })
		if i < 0 {
			return
		}
		if noSuchQueue(a.err) && !n.mayBeStale() && t.w.remembers(t.messages[i].sent) {
			t.w.violate("a declared queue is not deleted for an older reason", "it had %v", t.messages[i])
		}
		time.Sleep(rand.N(600 * time.Millisecond))
	}
}
