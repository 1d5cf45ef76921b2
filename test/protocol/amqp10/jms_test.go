package amqp10

import (
	"encoding/binary"
	"time"

	types "amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
)

// These tests send what Qpid JMS sends.

func (c *client) coordinator() *link {
	return c.attach(frame.Attach{Target: (&frame.Terminus{Kind: frame.KindCoordinator}).Encode()})
}

func (l *link) declare() (id []byte) {
	return l.send(nil, section(types.SectionValue, frame.Encode(frame.KindDeclare))).Value().Data
}

func discharge(id []byte, fail bool) []byte {
	return section(types.SectionValue, frame.Encode(frame.KindDischarge, id, fail))
}

func transactions(s setup) {
	c, in, out := s.dial(), s.queue(), s.queue()
	coordinator := c.coordinator()
	c.sender(in).put("a", "b")
	source, target, result := c.receiver(in), c.sender(out), dial(s.T, s.home).receiver(out)
	move := func(body string, failures uint32) []byte {
		s.Helper()
		id, d := coordinator.declare(), source.get()
		same(s.T, d.body, body)
		same(s.T, d.failures, failures)
		c.settle(d, frame.Encode(frame.KindTransactional, id, frame.Accepted))
		same(s.T, target.send(frame.Encode(frame.KindTransactional, id), text(d.body)).Kind, frame.KindTransactional)
		return id
	}
	a, b := move("a", 0), move("b", 0)
	target.put("outside")
	result.drains("outside")
	coordinator.accepted(discharge(b, false))
	coordinator.accepted(discharge(a, true))
	coordinator.rejected(frame.UnknownTransaction, discharge(a, false))
	result.drains("b")

	a = move("a", 1)
	c.attach(to("")).send(frame.Encode(frame.KindTransactional, a), addressedTo("/queues/none"))
	coordinator.rejected(frame.RolledBack, discharge(a, false))
	move("a", 2)
	coordinator.detach(true)
	source.drains("a")
	source.detach(true)
	c.receiver(in).drains()
	result.drains()
}

// A transaction that lacks one of its messages must not consume its input.
func incompleteTransactions(s setup) {
	c, in, out := s.dial(), s.queue(), s.queue()
	c.sender(in).put("a")
	coordinator, source := c.coordinator(), c.receiver(in)
	for _, lose := range []func(*link, types.Encoded){
		func(l *link, tx types.Encoded) {
			for range 40 {
				l.transfer(frame.Transfer{More: true, State: tx}, make([]byte, 60_000))
				tx = nil // only the first frame needs it
			}
			c.ends(frame.KindDetach, frame.MessageTooLarge)
		},
		func(l *link, tx types.Encoded) {
			l.transfer(frame.Transfer{Settled: true}, []byte("malformed"))
			l.transfer(frame.Transfer{State: tx}, text("crosses the detach"))
			c.ends(frame.KindDetach, frame.DecodeError)
		},
		func(l *link, tx types.Encoded) { l.transfer(frame.Transfer{More: true, State: tx}, durable) },
	} {
		id := coordinator.declare()
		c.settle(source.get(), frame.Encode(frame.KindTransactional, id, frame.Accepted))
		lose(c.sender(out), frame.Encode(frame.KindTransactional, id))
		coordinator.rejected(frame.RolledBack, discharge(id, false))
	}
	source.drains("a")
}

func selectors(s setup) {
	c, q := s.dial(), s.queue()
	c.sender(q).put("a", "b", "c")
	c.attach(from(frame.Terminus{Address: q, Filter: selector("text = ")}))
	c.ends(frame.KindDetach, frame.InvalidField)
	c.attach(settled(from(frame.Terminus{Address: q, Distribution: "copy", Filter: selector("text <> 'b'")}))).drains("a", "c")
	l := c.attach(from(frame.Terminus{Address: q, Filter: selector("text = 'c'")}))
	same(s.T, string(l.terminus.Filter), string(selector("text = 'c'")))
	l.drains("c")
	c.attach(from(frame.Terminus{Address: q, Filter: filter(uint64(0x174), types.Map{"text", "&p:b"})})).drains("b")
	l = c.attach(from(frame.Terminus{Address: q, Filter: filter(uint64(99), "unknown")}))
	same(s.T, len(l.terminus.Filter), 0)
	same(s.T, l.get().first, true)
}

func topic(name, filter string, capabilities ...string) frame.Terminus {
	return frame.Terminus{Address: name, Filter: selector(filter), Capabilities: append(capabilities, "topic")}
}

func lasting(t frame.Terminus) frame.Terminus {
	t.Durable, t.Expiry, t.Distribution = 2, "never", "copy"
	return t
}

func subscriptions(s setup) {
	name := newName()
	c, publisher := dialAs(s.T, s.front, "", frame.Open{Container: name}), dial(s.T, s.home).attach(to(name, "topic")).put("to nobody")
	noLocal := topic(name, "")
	noLocal.Filter = filter(uint64(0x468C_0000_0003), "NoLocalFilter{}")
	all, foreign := c.attach(from(topic(name, ""))), c.attach(from(noLocal))
	c.attach(named("s", from(lasting(topic(name, "text <> 'b'"))))).detach(false)
	publisher.put("a", "b")
	c.attach(to(name, "topic")).put("own")
	all.drains("a", "b", "own")
	foreign.drains("a", "b")

	c.attach(named("s", from(lasting(topic(name, "text <>")))))
	c.ends(frame.KindDetach, frame.InvalidField)
	found := c.attach(frame.Attach{Name: "s", Receiver: true})
	same(s.T, found.terminus.Address, name)
	found.drains("a", "own")
	c.attach(named("s", from(lasting(topic(name, "text <> 'b'")))))
	c.ends(frame.KindDetach, frame.Locked)
	found.detach(false)
	publisher.put("replaced")
	l := c.attach(named("s", from(lasting(topic(name, "text <> 'c'")))))
	publisher.put("b", "c")
	l.drains("b")
	l.detach(true)
	c.attach(frame.Attach{Name: "s", Receiver: true})
	c.ends(frame.KindDetach, frame.NotFound)
	s.awaitGone("/api/exchanges/%2F/jms.durable." + name + ".s")
}

func sharedSubscriptions(s setup) {
	name := newName()
	c, other, source := s.dial(), dialAs(s.T, s.home, "", frame.Open{Container: "other"}), topic(name, "", "shared", "global")
	a, b := other.attach(named(name+"|global-volatile1", from(source))), c.attach(named(name+"|global-volatile2", from(source)))
	x, y := other.attach(named(name+"|global", from(lasting(source)))), c.attach(named(name+"|global2", from(lasting(source))))
	c.attach(to(name, "topic")).put("a", "b")
	same(s.T, a.get().body+b.get().body+y.get().body+x.get().body, "abab")
	a.detach(true)
	b.drains("a")
	b.detach(true)
	s.awaitGone("/api/queues/%2F/jms.shared." + name)
	c.write((&frame.Detach{Handle: y.handle, Closed: true}).Append(nil, 0))
	c.ends(frame.KindDetach, frame.Locked)
	x.detach(true)
	s.awaitGone("/api/queues/%2F/jms.durable." + name)
}

func refusedSubscription(s setup) {
	c, name := s.dial(), newName()
	good := named(name, from(topic(name, "", "shared", "global")))
	bad := good
	bad.Properties = types.Append(nil, types.Map{types.Symbol("rabbitmq:priority"), "high"})
	c.attach(bad)
	c.ends(frame.KindDetach, frame.InvalidField)
	manager(c)("GET", "/queues/jms.shared."+name, nil, "404")

	l := dial(s.T, s.home).attach(good)
	c.attach(bad)
	c.ends(frame.KindDetach, frame.InvalidField)
	c.attach(to(name, "topic")).put("a")
	l.drains("a")
}

func deliveryTime(s setup) {
	c, q := s.dial(), newName()
	at := func(t time.Time) []byte {
		due := types.Encoded(binary.BigEndian.AppendUint64([]byte{types.CodeTimestamp}, uint64(t.UnixMilli())))
		return section(types.SectionAnnotations, types.Map{types.Symbol("x-opt-delivery-time"), due, types.Symbol("x-opt-jms-dest"), uint8(0)})
	}
	l, soon := c.attach(to("")), time.Now().Add(200*time.Millisecond)
	l.rejected(frame.PreconditionFailed, at(soon.Add(time.Hour)), addressedTo(s.queue()))
	l.accepted(at(soon.Add(time.Hour)), addressedTo(q))
	l.accepted(at(soon), addressedTo(q))
	same(s.T, c.receiver(q).get().Annotation("x-opt-delivery-time").Signed(), soon.UnixMilli())
}

func soleContainer(s setup) {
	o := frame.Open{Container: newName(), Desired: []string{"sole-connection-for-container"}}
	first := dialAs(s.T, s.home, "", o)
	leave := func(c *client) {
		c.write(frame.Append(nil, 0, frame.KindClose))
		c.ends(frame.KindClose, "")
	}
	for _, o := range []frame.Open{o, {Container: o.Container}} {
		// A newcomer gets in if the other node is too slow to answer.
		must.Eventually(s, "a second connection is refused", func() bool {
			c := beginOpen(s.T, s.front, "", o)
			f := c.expect(frame.KindBegin, frame.KindClose)
			if f.Kind == frame.KindBegin {
				leave(c)
				return false
			}
			same(s.T, f.Cause().Condition, frame.InvalidField)
			if o.Desired != nil {
				must.OK(s, c.open.Read(&c.expect(frame.KindOpen).Fields))
				same(s.T, c.open.Properties.Value().Get("amqp:connection-establishment-failed").IsTrue(), true)
			}
			return true
		})
	}
	leave(first)
	dialAs(s.T, s.front, "", o).expect(frame.KindBegin)
}
