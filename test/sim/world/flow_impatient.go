package world

import (
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol/amqp10/frame"
)

// The clients of these flows give up on a node that does not answer, and repeat their request through the next.

func byAMQP091(work func(*amqp.Channel) error) errand { return errand{portAMQP, onChannel(work)} }

// rest waits for up to the given time, or until a fault begins.
func (t *traffic) rest(longest time.Duration) {
	select {
	case <-time.After(rand.N(longest)):
	case <-t.hurried:
		time.Sleep(rand.N(5 * time.Millisecond))
	}
}

// mayBePurged reports whether a leader has purged the queue since m was sent. requests.go checks each purge.
func (t *traffic) mayBePurged(m *message) bool { return m.sent <= t.purged }

// purgedBefore notes the answer to a purge, which must have removed for good what was confirmed before it began.
func (t *traffic) purgedBefore(began time.Duration) {
	for _, m := range t.messages {
		m.withdrawn = m.withdrawn || (m.confirmed != 0 && m.confirmed < began && !m.seen)
	}
}

func (t *traffic) purge(ch *amqp.Channel) error {
	_, err := ch.QueuePurge(t.name, false)
	return err
}

// purging has a backlog that a client purges now and then.
func purging(t *traffic) {
	w := t.w
	t.mayRemove = t.mayBePurged
	consumers(1)(t)
	go func() {
		for time.Sleep(3 * time.Second); !w.ending; t.rest(anyOf(time.Second, 4*time.Second, 40*time.Second)) {
			began := w.now()
			w.persist("the purger", byAMQP091(t.purge), deleteByAMQP10("/queues/"+t.name+"/messages"), byHTTP("DELETE", queuePath(t.name)+"/contents", nil))
			t.purgedBefore(began)
		}
	}()
}

// discarding has a backlog whose messages an operator counts now and then, and deletes a little later.
func discarding(t *traffic) {
	t.mayRemove = t.mayBePurged
	consumers(1)(t)
	go func() {
		for time.Sleep(3 * time.Second); !t.w.ending; t.rest(anyOf(time.Second, 4*time.Second, 40*time.Second)) {
			err := t.discard(t.w.anyNode())
			t.w.logf("  operator: deletes the counted messages of %s: %v", t.name, err)
		}
	}()
}

// discard does what amqpd queue discard does. No message that was sent after the count may be lost, and a deletion that is
// reported as done must have removed for good what was confirmed before the count.
func (t *traffic) discard(n *node) error {
	route, request := queuePath(t.name)+"/transfers", object{"action": "delete", "filter": object{}}
	var preview struct {
		LastPosition uint64 `json:"last_position"`
	}
	began := t.w.now()
	if err := n.request("POST", "preview/"+route, request, &preview); err != nil || preview.LastPosition == 0 {
		return err
	}
	t.purged = t.w.now()
	time.Sleep(rand.N(2 * time.Second)) // the question is open
	request["last_position"] = preview.LastPosition
	var transfer struct{ ID, State string }
	err := n.request("POST", route, request, &transfer)
	for err == nil && transfer.State == "running" {
		time.Sleep(20 * time.Millisecond)
		err = n.request("GET", "transfers/"+transfer.ID, nil, &transfer)
	}
	if transfer.State == "done" {
		t.purgedBefore(began)
		t.w.logf("  operator: the deletion from %s is done", t.name)
	}
	return err
}

// renewal is something that a client removes and restores, again and again.
type renewal struct {
	name            string
	remove, restore []errand
	intact          func(*meta.View) bool

	restored time.Duration // when the client began its last restore, if that has succeeded; otherwise 0
	failed   []*attempt    // to remove it
}

// renewing adds clients to an ordinary flow. What one has restored stays, unless a failed removal was on its way.
func renewing(kinds ...func(*traffic) *renewal) func(*traffic) {
	return func(t *traffic) {
		var all []*renewal
		for _, kind := range kinds {
			r := kind(t)
			all = append(all, r)
			go r.run(t)
		}
		t.afterRound = func() error {
			for _, r := range all {
				r.check(t.w)
			}
			return nil
		}
		consumers(1)(t)
	}
}

func (r *renewal) run(t *traffic) {
	w := t.w
	for {
		began := w.now()
		attempts := w.persist("the restorer of "+r.name, r.restore...)
		if !attempts[len(attempts)-1].node.mayBeStale() {
			r.restored = began
		}
		t.rest(12 * time.Second)
		if w.ending {
			return
		}
		r.restored = 0
		attempts = w.persist("the remover of "+r.name, r.remove...)
		r.failed = append(r.failed, attempts[:len(attempts)-1]...)
	}
}

func (r *renewal) check(w *World) {
	inDoubt := slices.ContainsFunc(r.failed, func(a *attempt) bool { return a.lastStep != 0 && !w.recoveredBetween(a.lastStep, r.restored) })
	intact := slices.ContainsFunc(w.nodes, func(n *node) bool { return n.broker == nil || r.intact(n.broker.Definitions()) })
	if r.restored != 0 && !intact && !inDoubt && w.remembers(r.restored) {
		w.violate("what a client has restored stays", "not %s, from %.3f s", r.name, r.restored.Seconds())
	}
}

// recoveredBetween reports whether a round and its aftermath have ended between two times.
func (w *World) recoveredBetween(from, to time.Duration) bool {
	return slices.ContainsFunc(w.plan.rounds, func(r *round) bool { return from+aftermath < r.ended && r.ended+aftermath < to })
}

// isBound returns whether amq.topic has a binding with the key.
func isBound(key string) func(*meta.View) bool {
	return func(v *meta.View) bool {
		return slices.ContainsFunc(slices.Collect(v.BindingsFrom("/", "amq.topic")), func(b *meta.Binding) bool { return b.Key == key })
	}
}

func renewedQueue(t *traffic) *renewal {
	name := "queue-" + t.name
	remove := func(ch *amqp.Channel) error {
		_, err := ch.QueueDelete(name, false, false, false)
		return err
	}
	declare := func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, nil)
		return err
	}
	return &renewal{
		name:    name,
		remove:  []errand{byAMQP091(remove), deleteByAMQP10("/queues/" + name), byHTTP("DELETE", queuePath(name), nil, http.StatusNotFound)},
		restore: []errand{byAMQP091(declare), byHTTP("PUT", queuePath(name), object{"durable": true})},
		intact: func(v *meta.View) bool {
			_, exists := v.Queue("/", name)
			return exists
		},
	}
}

func renewedBinding(t *traffic) *renewal {
	const key = "binding"
	path := "bindings/%2F/e/amq.topic/q/" + t.name
	return &renewal{
		name: key, intact: isBound(key),
		remove: []errand{
			byAMQP091(func(ch *amqp.Channel) error { return ch.QueueUnbind(t.name, key, "amq.topic", nil) }),
			deleteByAMQP10("/bindings/src=amq.topic;dstq=" + t.name + ";key=" + key + ";args="),
			byHTTP("DELETE", path+"/"+key, nil, http.StatusNotFound),
		},
		restore: []errand{
			byAMQP091(func(ch *amqp.Channel) error { return ch.QueueBind(t.name, key, "amq.topic", false, nil) }),
			byHTTP("POST", path, object{"routing_key": key}),
		},
	}
}

// renewedPolicy is a generous limit, which the operator lowers or deletes for a moment.
func renewedPolicy(t *traffic) *renewal {
	name := "queue-" + t.name
	path := "policies/%2F/" + name
	return &renewal{
		name:    "policy",
		remove:  []errand{byHTTP("PUT", path, lengthPolicy(name, 0)), byHTTP("DELETE", path, nil, http.StatusNotFound)},
		restore: []errand{byHTTP("PUT", path, with(lengthPolicy(name, 1000), object{"priority": 1}))},
		intact: func(v *meta.View) bool {
			p, exists := v.Policy("/", name)
			return exists && p.Priority == 1
		},
	}
}

func renewedMQTT(*traffic) *renewal {
	const name = "renewed-mqtt"
	resume := func(request func(*mqttConn)) errand {
		return errand{portMQTT, func(socket net.Conn) error {
			c := mqttLogin{id: name, flags: mqttResume, old: rand.N(2) == 0}.connect(socket)
			request(c)
			c.next()
			return c.err
		}}
	}
	return &renewal{
		name: name, intact: isBound(name),
		remove: []errand{
			resume(func(c *mqttConn) { c.send(mqttUnsubscribe, packetID(0)+c.properties+prefixed(name)) }),
			{portMQTT, func(socket net.Conn) error {
				return mqttLogin{id: name, flags: mqttClean, old: rand.N(2) == 0}.connect(socket).err
			}},
		},
		restore: []errand{resume(func(c *mqttConn) { c.subscribe(name, mqttQoS1) })},
	}
}

func renewedSTOMP(*traffic) *renewal {
	const name = "renewed-stomp"
	send := func(commands ...string) []errand {
		return []errand{{portSTOMP, func(socket net.Conn) error {
			c := connectSTOMP(socket, "/")
			for _, command := range commands {
				c.send("%s\nid:1\ndestination:/topic/%s\ndurable:true\nauto-delete:false\nreceipt:1\n\n", command, name)
				c.await("RECEIPT")
				time.Sleep(rand.N(300 * time.Millisecond))
			}
			return c.err
		}}}
	}
	return &renewal{name: name, intact: isBound(name), remove: send("SUBSCRIBE", "UNSUBSCRIBE"), restore: send("SUBSCRIBE")}
}

func renewedJMS(*traffic) *renewal {
	const name = "renewed-jms"
	attach := func(closes bool) []errand {
		return []errand{{portAMQP, func(socket net.Conn) error {
			c, err := openAMQP10(socket, name)
			if err != nil {
				return err
			}
			l, err := c.session.Attach("link", durableTopic(name), false)
			if err != nil || !closes {
				return err
			}
			time.Sleep(rand.N(300 * time.Millisecond))
			return l.Close()
		}}}
	}
	return &renewal{name: name, intact: isBound(name), remove: attach(true), restore: attach(false)}
}

// resending has a publisher that repeats each message until a node confirms it, and a consumer that never stays for long.
func resending(t *traffic) {
	w := t.w
	w.bind(t.exchange, t.name, t.name)
	go func() {
		for m := range t.outgoing() {
			e, tried := anyOf(t.waysToSend(m)...), false
			w.persist("the publisher of "+t.name, errand{e.port, func(socket net.Conn) error {
				m.resent, tried = tried, true
				return e.work(socket)
			}})
			t.answer(m, true)
		}
	}()
	consume := byAMQP091(func(ch *amqp.Channel) error {
		defer t.interrupt()
		return receive(ch, t.name, nil, func(d amqp.Delivery) error {
			t.accept(t.deliver(d.Body, d.Redelivered))
			return d.Ack(false)
		})
	})
	go func() {
		for {
			w.persist("the consumer of "+t.name, consume)
		}
	}()
}

// waysToSend returns an errand for each protocol, which succeeds if m is confirmed. The flow's exchange must be amq.topic.
func (t *traffic) waysToSend(m *message) []errand {
	return []errand{
		{portAMQP, confirming(func(ch *amqp.Channel) error { return t.publishAndWait(ch, t.publishing(m)) })},
		byHTTP("POST", "exchanges/%2F/"+t.exchange+"/publish", t.httpMessage(m)),
		{portMQTT, func(socket net.Conn) error {
			c := mqttLogin{id: t.name, flags: mqttClean, old: true}.connect(socket)
			c.publish(mqttQoS1, t.name, packetID(0), m.body())
			c.next()
			return c.err
		}},
		{portSTOMP, func(socket net.Conn) error {
			c := connectSTOMP(socket, "/")
			c.send("SEND\ndestination:/topic/%s\npersistent:true\nreceipt:1\n\n%s", t.name, m.body())
			c.await("RECEIPT")
			return c.err
		}},
		{portAMQP, func(socket net.Conn) error {
			c, err := openAMQP10(socket, "")
			if err != nil {
				return err
			}
			l, err := c.session.Attach("link", frame.Terminus{Kind: frame.KindTarget, Address: "/topic/" + t.name}, false)
			if err != nil {
				return err
			}
			return c.sendAndWait(l, t.encodeAMQP10(m), frame.KindAccepted)
		}},
	}
}

// predecessorWait is how long a query of the sequence waits for the messages that other nodes have forwarded.
const predecessorWait = 2500 * time.Millisecond

// succeeding has a named producer that keeps no state. Each of its processes asks for the last publishing ID, and goes on
// from there with new messages. None that is confirmed may be dropped as a repeat of its predecessor's, unless
// those are on their way for longer than the query waits.
func succeeding(t *traffic) {
	const name = "producer"
	w := t.w
	t.readTwice()
	produce := errand{portStream, func(socket net.Conn) error {
		c, asksFirst := connectStream(socket), rand.N(2) == 0
		if !asksFirst {
			c.call(streamDeclarePublisher, streamOnlyID, name, t.name)
		}
		asked, contested := w.now(), uint64(0)
		sequence := c.call(streamQuerySequence, name, t.name)
		for _, m := range t.messages {
			if m.confirmed == 0 && w.now()-asked >= predecessorWait {
				contested = max(contested, m.publishingID)
			}
		}
		if asksFirst {
			c.call(streamDeclarePublisher, streamOnlyID, name, t.name)
		}
		if c.err != nil {
			return c.err
		}
		w.logf("  the producer of %s continues after %d, with message %d", t.name, sequence, len(t.messages))
		return t.producePipelined(c, sequence, contested)
	}}
	go w.persist("the producer of "+t.name, produce)
}

// producePipelined publishes from the ID after sequence on, without waiting for confirms. When those first stall, it sends a
// burst, so that it is far ahead of its successor. Messages up to the ID contested may be dropped.
func (t *traffic) producePipelined(c *streamConn, sequence, contested uint64) error {
	unconfirmed, stalled := map[uint64]*message{}, false
	go func() {
		for m := range t.outgoing() {
			if last := unconfirmed[sequence]; last != nil && !stalled && m.sent > last.sent+100*time.Millisecond {
				t.burst, stalled = 40, true
			}
			sequence++
			m.publishingID, m.mayBeLost = sequence, sequence <= contested
			unconfirmed[sequence] = m
			c.publish([]streamEntry{{m}})
			if c.err != nil {
				t.burst = 0
				return
			}
		}
	}()
	for {
		fields := c.expect(streamConfirm)
		if c.err != nil {
			for _, m := range unconfirmed {
				m.waiting = false
			}
			return c.err
		}
		for id := range slices.Chunk(fields[5:], 8) {
			m := unconfirmed[bigEndian.Uint64(id)]
			if m == nil {
				t.w.violate("an answer is to a request", "%s gets a confirm for %x", t.name, id)
			}
			delete(unconfirmed, m.publishingID)
			t.answer(m, true)
		}
	}
}
