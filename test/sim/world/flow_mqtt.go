package world

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// mqttSessions has a publisher and subscribers with persistent sessions. Several subscribers share one subscription.
func mqttSessions(qos byte, subscribers int) func(*traffic) {
	return func(t *traffic) {
		filter := t.name + "/+"
		if subscribers > 1 {
			filter = "$share/workers/" + filter
		}
		for i := range subscribers {
			s := &mqttSubscriber{t: t, id: fmt.Sprint(t.name, i), filter: filter, qos: qos, received: map[string]*message{}}
			go s.keepRunning()
		}
		t.w.settle()
		if t.refuses { // the queue fills only while its subscriber is away or behind
			t.surge(40, 30*time.Second)
		}
		p := &mqttPublisher{t: t, qos: qos}
		t.w.client("publisher of "+t.name, portMQTT, p.run)
	}
}

func mqttTopic(m *message) string { return fmt.Sprint(m.Queue, "/", m.Number%3) }

// mqttPublisher continues its unfinished publishes on the next connection.
type mqttPublisher struct {
	t       *traffic
	qos     byte
	flights []*mqttFlight
}

type mqttFlight struct {
	*message
	id string
}

func (p *mqttPublisher) run(socket net.Conn) error {
	c := mqttLogin{id: p.t.name, flags: mqttResume, old: rand.N(2) == 0}.connect(socket)
	for _, f := range p.flights {
		// QoS 2 repeats a message only after a fault.
		f.resent = f.resent || f.confirmed == 0 && (p.qos == mqttQoS1 || !p.t.w.calmSince(f.sent))
	}
	err := p.complete(c, mqttDup)
	if err != nil {
		return err
	}
	return p.t.inBatches(func(batch []*message) error {
		for i, m := range batch {
			p.flights = append(p.flights, &mqttFlight{m, packetID(i)})
		}
		return p.complete(c, 0)
	})
}

// complete sends the next packet of each flight, and goes on until all have ended.
func (p *mqttPublisher) complete(c *mqttConn, dup byte) error {
	for _, f := range p.flights {
		if f.confirmed == 0 {
			c.publish(p.qos|dup, mqttTopic(f.message), f.id, f.body())
		} else {
			c.send(mqttRelease, f.id)
		}
	}
	for len(p.flights) > 0 {
		first, body := c.next()
		if c.err != nil {
			return c.err
		}
		if p.t.leavesNow() {
			return errLeaves
		}
		i := slices.IndexFunc(p.flights, func(f *mqttFlight) bool { return f.id == string(body[:2]) })
		if i < 0 {
			p.t.w.violate("an answer is to a request", "%s gets the packet %#x %q", p.t.name, first, body)
		}
		if first != mqttComplete {
			p.t.answer(p.flights[i].message, true)
		}
		if first == mqttReceived {
			c.send(mqttRelease, p.flights[i].id)
		} else {
			p.flights = slices.Delete(p.flights, i, i+1)
		}
	}
	return c.err
}

// leavesNow reports whether a client loses its connection before the packet that it has just read. That is most
// frequent without faults, when the checks are strictest.
func (t *traffic) leavesNow() bool {
	if t.w.calmSince(t.w.now()) {
		return !t.w.ending && rand.N(12) == 0
	}
	return rand.N(80) == 0
}

// mqttSubscriber subscribes only if it finds no session.
type mqttSubscriber struct {
	t          *traffic
	id, filter string
	qos        byte
	subscribed bool
	received   map[string]*message // by packet ID, until its PUBREL
}

func (s *mqttSubscriber) keepRunning() {
	for {
		s.t.w.session("subscriber "+s.id, portMQTT, s.run)
		s.t.awaitOpening()
	}
}

func (s *mqttSubscriber) run(socket net.Conn) error {
	t := s.t
	if s.qos == mqttQoS1 { // with QoS 2, a lost connection excuses no repeat
		defer t.interrupt()
	}
	login := mqttLogin{id: s.id, flags: mqttResume, old: rand.N(2) == 0}
	if !login.old {
		login.window = anyOf[byte](0, 1, 3)
	}
	c := login.connect(socket)
	if c.err == nil && s.subscribed && !c.resumed && !t.w.cameAfter(losesDisk, 0) {
		t.w.violate("a persistent session stays", "that of %s is gone", s.id)
	}
	if !c.resumed || !s.subscribed || rand.N(4) == 0 {
		c.subscribe(s.filter, s.qos)
	}
	var held []mqttFlight
	for {
		if len(held) > 0 && (rand.N(2) == 0 || c.silent(1+rand.N(200*time.Millisecond))) {
			i := 0
			if s.qos == mqttQoS1 {
				i = rand.N(len(held))
			}
			s.acknowledge(c, held[i])
			held = slices.Delete(held, i, i+1)
			continue
		}
		first, body := c.next()
		s.subscribed = s.subscribed || c.err == nil && first == mqttGranted
		switch {
		case c.err != nil:
			return c.err
		case t.late && !t.w.ending, t.leavesNow():
			return errLeaves
		case first == mqttRelease:
			delete(s.received, string(body[:2]))
			c.send(mqttComplete, string(body[:2]))
		case first&0xf0 == mqttPublish:
			held = append(held, s.take(first, body))
		}
		if login.window != 0 && len(held) > int(login.window) {
			t.w.violate("a consumer gets no more than it asks for", "%d messages of %s instead of %d", len(held), t.name, login.window)
		}
	}
}

// take checks a PUBLISH. With QoS 2 the message counts as processed, and a repeat under the same ID is ignored.
func (s *mqttSubscriber) take(first byte, body []byte) mqttFlight {
	t := s.t
	topic, id := splitPublish(body)
	m := t.w.identify(body)
	if topic != mqttTopic(m) || first&^mqttDup != mqttPublish|s.qos || !bytes.HasSuffix(body, m.body()) {
		t.w.violate("messages arrive as they were sent", "%v is %#x %q", m, first, body)
	}
	if s.received[id] != m {
		t.deliver(body, first&mqttDup != 0)
	}
	if s.qos == mqttQoS2 {
		s.received[id], m.committed = m, true
		t.accept(m)
	}
	return mqttFlight{m, id}
}

func (s *mqttSubscriber) acknowledge(c *mqttConn, f mqttFlight) {
	s.t.accept(f.message)
	if s.qos == mqttQoS1 {
		c.send(mqttAck, f.id)
	} else {
		c.send(mqttReceived, f.id)
	}
}

// mqttRetained retains messages, and replaces or deletes some. In the end a subscriber on any node must get exactly the
// others, except for those of a round that loses a disk: retaining waits for no majority.
func mqttRetained(t *traffic) {
	w := t.w
	w.client("publisher of "+t.name, portMQTT, func(socket net.Conn) error {
		c := mqttLogin{id: "sensor", flags: mqttClean, old: rand.N(2) == 0}.connect(socket)
		var last *message
		var topic string
		retain := func(body []byte) error {
			atRisk := w.round.has(losesDisk)
			err := c.retain(topic, body)
			if last != nil {
				last.mayBeLost, last.withdrawn = true, err == nil && !atRisk && !w.round.has(losesDisk)
			}
			return err
		}
		return t.oneByOne(func(m *message) (bool, error) {
			m.arrived = true // nobody subscribes yet
			if last == nil || rand.N(2) == 0 {
				last, topic = nil, fmt.Sprint(t.name, "/", m.Number)
			}
			err := retain(m.body())
			last, m.mayBeLost = m, w.round.has(losesDisk)
			if err == nil && rand.N(6) == 0 {
				err = retain(nil)
			}
			return true, err
		})
	})
	t.check = func() (err error) {
		for _, n := range w.nodes {
			err = errors.Join(err, n.visit(portMQTT, time.Minute, t.readRetained))
		}
		if err == nil {
			t.check = nil
		}
		return err
	}
}

func (t *traffic) readRetained(socket net.Conn) error {
	c := mqttLogin{id: "display", flags: mqttClean, old: true}.connect(socket)
	c.subscribe(t.name+"/#", 0)
	got := make([]bool, len(t.messages))
	for c.err == nil && !c.silent(300*time.Millisecond) {
		first, body := c.next()
		if c.err == nil && first == mqttPublish|mqttRetain {
			got[t.w.identify(body).Number] = true
		}
	}
	for i, m := range t.messages {
		if got[i] && m.withdrawn || !got[i] && m.confirmed != 0 && !m.mayBeLost {
			return fmt.Errorf("%v is retained on %v: %t", m, socket.RemoteAddr(), got[i])
		}
	}
	return c.err
}

// mqttWills leaves wills on the healthy cluster, which fall due during the faults. Some devices take theirs back.
func mqttWills(t *traffic) {
	w := t.w
	w.bind("amq.topic", t.name, t.name)
	consumers(1)(t)
	var wills []*message
	for i := range 16 {
		m := t.newMessage("")
		m.waiting, m.withdrawn = false, i%4 == 3
		m.delay = time.Duration(5+4*i) * time.Second
		wills = append(wills, m)
		delay := "\x05\x18\x00\x00\x00" + string(byte(m.delay/time.Second))
		login := mqttLogin{id: fmt.Sprint("device", i), flags: mqttResume | mqttWill, will: delay + prefixed(t.name) + prefixed(string(m.body()))}
		connect := func(socket net.Conn) error { return login.connect(socket).err }
		w.must(w.anyNode().visit(portMQTT, time.Minute, connect))
		if m.withdrawn {
			time.Sleep(rand.N(100 * time.Millisecond))
			login.flags, login.will = mqttResume, ""
			w.must(w.anyNode().visit(portMQTT, time.Minute, connect))
		}
	}
	t.check = func() error {
		for _, m := range wills {
			if !m.arrived && !m.withdrawn {
				return errors.New(m.String())
			}
		}
		return nil
	}
}
