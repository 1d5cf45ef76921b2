package mqtt

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/must"
)

func TestSessionOutlastsConnectionAndCrash(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	h := hello{id: strings.Repeat("long\n", 100), resume: true, expiry: 600}
	s := dial(t, address, h).subscribe("a/+", 1, 0x0B, 7).subscribe("b/*", 0)
	same(t, "present at first", s.present, false)
	s.conn.Close()
	p := dial(t, address, hello{id: "p"})
	p.publish(message{topic: "a/x", qos: 1, payload: "kept"})
	n.Kill()
	n.Restart()
	address = addressOf(t, n, "mqtt")

	s = dial(t, address, h)
	same(t, "present", s.present, true)
	same(t, "identifier", string(s.receive("kept").got), "\x0B\x07")
	s.bye()
	p = dial(t, address, hello{id: "p"})
	p.publish(message{topic: "b/x", payload: "no match"})
	p.publish(message{topic: "b/*", payload: "waits"})
	s = dial(t, address, h)
	s.receive("waits")
	s.unsubscribe("a/+")
	same(t, "reason", p.publish(message{topic: "a/x", qos: 1}), 0x10)

	h.resume = false
	same(t, "present after a clean start", dial(t, address, h).present, false)
	same(t, "reason", p.publish(message{topic: "b/*", qos: 1}), 0x10)
}

func TestSessionExpiry(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	const queue = "mqtt-subscription-sqos1"
	expires := func() float64 {
		var q struct{ Arguments map[string]any }
		get(t, n, "/api/queues/%2F/"+queue, &q)
		ms, _ := q.Arguments["x-expires"].(float64)
		return ms
	}
	dial(t, address, hello{id: "s", version: 4, resume: true}).subscribe("t", 1).bye()
	same(t, "version 3.1.1", expires(), 86400e3)
	s := dial(t, address, hello{id: "s", resume: true, expiry: 500})
	same(t, "resumed", expires(), 500e3)
	s.send(packet(disconnect, 0, props{0x11, uint32(1)}))
	must.Eventually(t, "the expiry", func() bool { return !queueExists(n, queue) })
	same(t, "present after the expiry", dial(t, address, hello{id: "s", resume: true}).present, false)

	dial(t, address, hello{id: "s", expiry: 500}).bye()
	s = dial(t, address, hello{id: "s", resume: true}).subscribe("t", 1)
	same(t, "present without a subscription", s.present, true)
	s.bye()
	same(t, "queue after an expiry of 0", queueExists(n, queue), false)

	s = dial(t, address, hello{id: "s", resume: true})
	same(t, "present after an expiry of 0", s.present, false)
	s.send(packet(disconnect, 0, props{0x11, uint32(1)}))
	s.ends(0x82)
}

// A client whose queue is deleted learns that it has to subscribe again.
func TestDeletedQueue(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	h := hello{id: "s", resume: true, expiry: 600}
	s := dial(t, address, h).subscribe("t", 1)
	n.Ask(http.MethodDelete, "/api/queues/%2F/mqtt-subscription-sqos1", "")
	s.ends(0x80)
	same(t, "present", dial(t, address, h).present, false)
}

// Both directions of QoS 2 go on where they were, after a lost connection and after a crash.
func TestQoS2AtEveryStep(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	for _, crash := range []bool{false, true} {
		p := dial(t, address, hello{id: "p", resume: true, expiry: 600})
		s := dial(t, address, hello{id: "s", resume: true, expiry: 600}).subscribe("t", 2)
		interrupt := func() {
			if crash {
				n.Kill()
				n.Restart()
				address = addressOf(t, n, "mqtt")
			}
			p, s = dial(t, address, p.hello), dial(t, address, s.hello)
		}
		m := message{topic: "t", qos: 2, id: 5, payload: "once"}
		p.send(p.packetOf(m))
		p.expect(pubrec, m.id)
		id := s.peek("once").id

		interrupt()
		m.dup = true
		for range 3 {
			p.send(p.packetOf(m))
			p.expect(pubrec, m.id)
		}
		p.send(packet(pubrel, m.id))
		p.expect(pubcomp, m.id)
		again := s.peek("once")
		same(t, "packet ID and DUP", fmt.Sprint(again.id, again.dup), fmt.Sprint(id, true))
		for range 2 {
			s.send(packet(pubrec, id))
			s.expect(pubrel, id)
		}

		interrupt()
		s.expect(pubrel, id)
		s.send(packet(pubcomp, id))
		p.publish(message{topic: "t", qos: 2, id: 5, payload: "the ID is free"})
		s.receive("the ID is free")
		p.send(packet(pubrel, uint16(77)))
		p.expect(pubcomp, uint16(77), 0x92)
		s.bye()
		p.bye()
	}
}

func TestWill(t *testing.T) {
	t.Parallel()
	_, address := start(t)
	s := dial(t, address, hello{id: "s"}).subscribe("will", 1)
	device := func(payload string, keepAlive uint16) *client {
		return dial(t, address, hello{id: "d", keepAlive: keepAlive, will: &message{topic: "will", qos: 1, payload: payload, retain: true}})
	}
	device("normal", 0).bye()
	device("lost", 0).conn.Close()
	s.receive("lost")
	device("asked", 0).send(packet(disconnect, 4))
	s.receive("asked")
	device("malformed", 0).send(packet(0x00))
	s.receive("malformed")
	first := device("taken over", 0)
	began := time.Now()
	second := device("silent", 1)
	first.ends(0x8E)
	s.receive("taken over")
	second.ends(0x8D)
	if took := time.Since(began); took < 1500*time.Millisecond {
		t.Errorf("a keep-alive of a second ended the connection after %v", took)
	}
	s.receive("silent")
	same(t, "retained", dial(t, address, hello{id: "late"}).subscribe("will", 0).receive("silent").retain, true)
}

func TestDelayedWill(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	watcher := hello{id: "s", resume: true, expiry: 600}
	s := dial(t, address, watcher).subscribe("will", 1)
	lose := func(payload string, delay uint32) {
		c := dial(t, address, hello{id: "d", resume: true, expiry: 600, will: &message{topic: "will", qos: 1, payload: payload, props: props{0x18, delay}}})
		c.send(packet(disconnect, 4))
		c.ends(0)
	}
	lose("cancelled by the next connection", 500)
	lose("the session ends", 500)
	s.quiet()
	dial(t, address, hello{id: "d"}).bye()
	s.receive("the session ends")
	s.bye()
	lose("due", 1)
	n.Stop()
	n.Restart()
	dial(t, addressOf(t, n, "mqtt"), watcher).receive("due")
}

func TestSharedSubscription(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	const filter, queue = "$share/g/t/+", "mqtt-subscription-$share%2Fg%2Ft%2F+-shared"
	p := dial(t, address, hello{id: "p"})
	p.publish(message{topic: "t/old", qos: 1, retain: true, payload: "not for groups"})
	h := hello{id: "a", version: 4, resume: true}
	a, b := dial(t, address, h).subscribe(filter, 1), dial(t, address, hello{id: "b"})
	same(t, "granted QoS", b.ask(filter, 2, 0x0B, 3), 1)
	other := dial(t, address, hello{id: "c"}).subscribe("$share/other/t/+", 0)
	for i := range 4 {
		p.publish(message{topic: "t/x", qos: 1, payload: fmt.Sprint(i)})
		other.receive(fmt.Sprint(i))
	}
	a.receive("0")
	same(t, "identifier", string(b.receive("1").got), "\x0B\x03")
	a.receive("2")
	b.peek("3")
	b.bye()
	a.receive("3")

	a.bye()
	p.publish(message{topic: "t/x", qos: 1, payload: "waits for the persistent member"})
	a = dial(t, address, h)
	a.receive("waits for the persistent member")
	b = dial(t, address, hello{id: "b"}).subscribe(filter, 1)
	a.unsubscribe(filter)
	p.publish(message{topic: "t/x", qos: 1, payload: "for the rest"})
	b.receive("for the rest")
	same(t, "queue with a member", queueExists(n, queue), true)
	b.bye()
	same(t, "queue without members", queueExists(n, queue), false)
}

func TestRetained(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	p := dial(t, address, hello{id: "p"})
	for _, m := range []message{
		{topic: "r", payload: "0"}, {topic: "r/a", qos: 1, payload: "old"}, {topic: "r/a", qos: 2, payload: "1"},
		{topic: "r/b", qos: 1, payload: "deleted"}, {topic: "r/b", qos: 1}, {topic: "r/c/d", qos: 1, payload: "2"},
		{topic: "r/expired", qos: 1, payload: "expired", props: props{0x02, uint32(0)}},
		{topic: "rr", qos: 1, payload: "other"}, {topic: "$r", qos: 1, payload: "hidden"}, {topic: "v1.0/x", qos: 1, payload: "dot"},
	} {
		m.retain = true
		p.publish(m)
	}
	n.Kill()
	n.Restart()
	s := dial(t, addressOf(t, n, "mqtt"), hello{id: "s"}).subscribe("r/#", 1)
	for i, qos := range []int{0, 1, 1} {
		m := s.receive(fmt.Sprint(i))
		same(t, "QoS and retain", fmt.Sprint(m.qos, m.retain), fmt.Sprint(qos, true))
	}
	same(t, "QoS", s.subscribe("+/a", 2).receive("1").qos, 2)
	s.subscribe("+/a", 2|0x10).subscribe("r/a", 0x20).subscribe("r/c", 0).quiet()
	same(t, "topic", s.subscribe("v1.0/x", 0).receive("dot").topic, "v1/0/x")
	s.subscribe("+", 0).receive("0")
	s.receive("other")
	s.quiet()
}

// More retained messages than the window and the output hold all arrive, between live ones.
func TestManyRetained(t *testing.T) {
	t.Parallel()
	_, address := start(t)
	const n = 3000
	p, payload := dial(t, address, hello{id: "p"}), strings.Repeat("x", 1000)
	for i := range n {
		p.send(p.packetOf(message{topic: fmt.Sprintf("r/%05d", i), qos: 1, id: uint16(i + 1), retain: true, payload: payload}))
	}
	for i := range n {
		p.expect(puback, uint16(i+1))
	}
	for qos := range 2 {
		s := dial(t, address, hello{id: "s"}).subscribe("r/+", qos)
		p.publish(message{topic: "r/live", qos: 1, payload: "live"})
		for next, live := 0, false; next < n || !live; {
			if m := s.receive(anything); m.payload == "live" {
				live = true
			} else if next++; m.topic != fmt.Sprintf("r/%05d", next-1) {
				t.Fatalf("retained message %d is %s", next-1, m.topic)
			}
		}
		s.bye()
	}
}

func TestSharedSubscriptionEndsWithItsSessions(t *testing.T) {
	t.Parallel()
	nodes, at := startCluster(t)
	exists := func(group string) bool {
		return queueExists(nodes[0], "mqtt-subscription-$share%2F"+group+"%2Ft-shared")
	}
	online := dial(t, at[1], hello{id: "online", expiry: 1}).subscribe("$share/online/t", 1)
	dial(t, at[0], hello{id: "expires", expiry: 1}).subscribe("$share/online/t", 1).subscribe("$share/expires/t", 1).bye()
	extends := dial(t, at[0], hello{id: "extends", expiry: 1}).subscribe("$share/extends/t", 1)
	extends.send(packet(disconnect, 0, props{0x11, uint32(600)}))
	dial(t, at[2], hello{id: "clean"}).subscribe("$share/lost/t", 1)
	dial(t, at[2], hello{id: "brief", expiry: 1}).subscribe("t", 1)
	dial(t, at[2], hello{id: "lasting", expiry: 600}).subscribe("other", 1)
	nodes[2].Kill()
	must.Eventually(t, "the queues of ended sessions to go", func() bool {
		return !exists("expires") && !exists("lost") && !queueExists(nodes[0], "mqtt-subscription-briefqos1")
	})
	var bindings []struct{ Arguments map[string]any }
	get(t, nodes[0], "/api/exchanges/%2F/amq.topic/bindings/source", &bindings)
	members := map[string]bool{}
	for _, b := range bindings {
		if id, is := b.Arguments["x-mqtt-member"].(string); is {
			members[id] = true
		}
	}
	same(t, "members", fmt.Sprint(members), "map[extends:true online:true]")
	same(t, "queue of a lasting session", queueExists(nodes[0], "mqtt-subscription-lastingqos1"), true)
	same(t, "reason", dial(t, at[0], hello{id: "p"}).publish(message{topic: "t", qos: 1, payload: "m"}), 0)
	online.receive("m")
	dial(t, at[1], hello{id: "extends", resume: true}).receive("m")
}

func TestSharedSubscriptionInImportedDefinitions(t *testing.T) {
	t.Parallel()
	from, address := start(t)
	h := hello{id: "s", resume: true, expiry: 600}
	dial(t, address, h).subscribe("own", 1).subscribe("$share/g/t", 1, 0x0B, 7).bye()
	var definitions json.RawMessage
	get(t, from, "/api/definitions", &definitions)
	to, address := start(t)
	to.Ask("POST", "/api/definitions", string(definitions))
	dial(t, address, hello{id: "p"}).publish(message{topic: "t", qos: 1, payload: "m"})
	m := dial(t, address, h).receive("m")
	same(t, "QoS and identifier", fmt.Sprint(m.qos, m.got), "1 [11 7]")
}
