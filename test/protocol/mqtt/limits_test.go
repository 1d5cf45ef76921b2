package mqtt

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestSubscriptionLimits(t *testing.T) {
	t.Parallel()
	_, address := start(t, "--mqtt-max-subscriptions=2", "--mqtt-max-filter-levels=3")
	s := dial(t, address, hello{id: "s"})
	s.send(packet(subscribe, uint16(1), props{}, "a/b/c/d", 0, "a/b/c", 1, "$share/g/a/b/c", 1, "third", 0, "a/b/c", 0))
	s.expect(suback, uint16(1), 0, 0x8F, 1, 1, 0x97, 0)
	s.unsubscribe("a/b/c")
	s.subscribe("third", 0)
}

func TestFilterRepeatedInOnePacket(t *testing.T) {
	t.Parallel()
	_, address := start(t)
	for _, h := range []hello{{id: "clean"}, {id: "persistent", expiry: 60}} {
		s := dial(t, address, h)
		s.send(packet(subscribe, uint16(1), props{}, "t", 1, "t", 0, "t", 2, "t", 0, "t", 2, "t", 1))
		s.expect(suback, uint16(1), 0, 1, 0, 2, 0, 2, 1)
		dial(t, address, hello{id: "p"}).publish(message{topic: "t", qos: 2, payload: "m"})
		same(t, "QoS", s.receive("m").qos, 1)
		s.quiet()
	}
}

// A member that does not acknowledge holds one window of messages, however many subscriptions it has.
func TestSharedSubscriptionsShareTheWindow(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"classic", "quorum"} {
		_, address := start(t, "--mqtt-prefetch=1", "--mqtt-queue-type="+kind)
		hangs := dial(t, address, hello{id: "hangs", expiry: 60}).subscribe("$share/g/a", 1).subscribe("$share/g/b", 1).subscribe("own", 1)
		p := dial(t, address, hello{id: "p"})
		p.publish(message{topic: "a", qos: 1, payload: "held"})
		hangs.peek("held")
		p.publish(message{topic: "b", qos: 1, payload: "free"})
		other := dial(t, address, hello{id: "other"})
		other.send(packet(subscribe, uint16(1), props{}, "$share/g/b", 1))
		other.peek("free")
	}
}

func TestRetainedMessageFollowsTheBacklog(t *testing.T) {
	t.Parallel()
	_, address := start(t, "--mqtt-prefetch=1")
	p := dial(t, address, hello{id: "p"})
	for topic, again := range map[string]string{"same": "same", "wider": "wider/#"} {
		s := dial(t, address, hello{id: "s", expiry: 60}).subscribe(topic, 1)
		for i := range 3 {
			p.publish(message{topic: topic, qos: 1, retain: true, payload: fmt.Sprint(i)})
		}
		first := s.peek("0")
		s.subscribe(again, 1).send(packet(puback, first.id))
		s.receive("1")
		same(t, "retain", s.receive("2").retain, false)
		same(t, "retain", s.receive("2").retain, true)
	}
}

func TestRefusalsThatEndTheConnection(t *testing.T) {
	t.Parallel()
	_, address := start(t)
	s, p := dial(t, address, hello{id: "s"}).subscribe("t", 2), dial(t, address, hello{id: "p"})
	p.publish(message{topic: "t", qos: 2, payload: "m"})
	s.send(packet(puback, s.peek("m").id))
	s.ends(0x82)

	long := strings.Repeat("x", 50000)
	p.send(p.packetOf(message{topic: "t", props: props{0x26, "a", long, 0x26, "b", long, 0x26, "c", long}}))
	p.ends(0x95)

	tiny := dialRaw(t, address)
	tiny.send(hello{id: "tiny", props: props{0x27, uint32(2)}}.packet())
	_, _, err := tiny.read()
	same(t, "answer to a Maximum Packet Size of 2", err, io.EOF)
}

func TestStatusTopics(t *testing.T) {
	t.Parallel()
	_, address := start(t)
	s := dial(t, address, hello{id: "s"}).subscribe("#", 0).subscribe("$SYS/#", 1)
	s.expect(publish|1, "$SYS/broker/uptime")
	s.expect(publish|1, "$SYS/broker/version", 0, []byte("amqpd "))
	s.quiet()
}

func TestMemoryQuotas(t *testing.T) {
	t.Parallel()
	_, address := start(t, "--max-definitions-memory=500KB", "--max-subscriptions-memory=500KB", "--max-retained-memory=20KB")
	for qos := range 2 {
		fields := []any{uint16(1), props{}}
		for i := range 2000 {
			fields = append(fields, fmt.Sprint("reply/", i), qos)
		}
		leaky := dial(t, address, hello{id: "leaky"})
		leaky.send(packet(subscribe, fields...))
		reasons := leaky.expect(suback, uint16(1), 0, qos)
		same(t, "last reason", reasons[len(reasons)-1], 0x97)
		dial(t, address, hello{id: "other"}).subscribe("t", qos)
	}
	p := dial(t, address, hello{id: "p"})
	for i := range 300 {
		p.send(p.packetOf(message{topic: fmt.Sprint("r/", i%2, "/", i), retain: true, payload: fmt.Sprint(i)}))
	}
	same(t, "a new topic", p.publish(message{topic: "r/new/topic", qos: 1, retain: true, payload: "m"}), 0x97)
	p.publish(message{topic: "r/1/99", qos: 1, retain: true, payload: "replaced"})
	p.subscribe("r/+/99", 0).receive("replaced")
}
