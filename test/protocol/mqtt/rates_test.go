package mqtt

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/test/node"
)

// measured is a broker whose process is on this machine.
type measured struct {
	name, address string
	pid           int
}

// TestRates measures CPU time and memory with clean sessions of version 3.1.1. MQTT_SECONDS is the length of each
// measurement. MQTT_OTHERS adds running brokers, as "name,host:port,pid" separated by spaces.
func TestRates(t *testing.T) {
	span := time.Duration(node.Setting(t, "MQTT_SECONDS", 0)) * time.Second
	if span == 0 {
		t.Skip("a measurement: make mqtt-rates")
	}
	var others []measured
	for other := range strings.FieldsSeq(os.Getenv("MQTT_OTHERS")) {
		parts := strings.Split(other, ",")
		pid, err := strconv.Atoi(parts[len(parts)-1])
		if err != nil || len(parts) != 3 {
			t.Fatalf("%q is not name,host:port,pid", other)
		}
		others = append(others, measured{parts[0], parts[1], pid})
	}
	for name, measure := range map[string]func(*testing.T, measured, int, time.Duration){"messages": oneToOne, "subscribers": manySubscribers} {
		for qos := range 2 {
			t.Run(fmt.Sprint(name, "/qos", qos), func(t *testing.T) {
				n, address := start(t)
				own := []measured{{"amqpd", address, n.Pid()}}
				if name == "messages" && qos == 1 { // also with the window that RabbitMQ has
					n, address = start(t, "--mqtt-prefetch", "10")
					own = append(own, measured{"amqpd-prefetch-10", address, n.Pid()})
				}
				for _, b := range append(own, others...) {
					t.Run(b.name, func(t *testing.T) { measure(t, b, qos, span) })
				}
			})
		}
	}
}

// oneToOne sends bursts of 50 messages of 16 bytes, each when the subscriber has the one before.
func oneToOne(t *testing.T, b measured, qos int, span time.Duration) {
	const size = 50
	p := dial(t, b.address, hello{version: 4, id: "rates-p"})
	s := dial(t, b.address, hello{version: 4, id: "rates-s"}).subscribe("rates/one", qos)
	s.in = bufio.NewReaderSize(s.conn, 64<<10)
	var burst, acks []byte
	for i := range size {
		burst = append(burst, p.packetOf(message{topic: "rates/one", qos: qos, id: uint16(i + 1), payload: "0123456789abcdef"})...)
	}
	count, before := 0, node.ProcessorTime(t, b.pid)
	for began := time.Now(); time.Since(began) < span; count += size {
		p.send(burst)
		for range size {
			first, body, err := s.read()
			if err != nil || first != publish|qos<<1 {
				t.Fatalf("got %#x, %v", first, err)
			}
			if qos == 1 {
				if acks = append(append(acks, puback, 2), body[2+len("rates/one"):][:2]...); s.in.Buffered() == 0 {
					s.send(acks)
					acks = acks[:0]
				}
			}
		}
		for range size * qos {
			if first, _, err := p.read(); err != nil || first != puback {
				t.Fatalf("got %#x, %v", first, err)
			}
		}
	}
	t.Logf("%v of CPU time per message, %.0f messages/s", (node.ProcessorTime(t, b.pid)-before)/time.Duration(count), float64(count)/span.Seconds())
}

func manySubscribers(t *testing.T, b measured, qos int, span time.Duration) {
	const count = 5000
	const idle = 15 * time.Second // several rounds of the console's sampling
	dial(t, b.address, hello{version: 4, id: "rates-first"}).subscribe("rates/first", qos)
	memory, before := resident(t, b.pid), node.ProcessorTime(t, b.pid)
	var all []*client
	for i := range count {
		all = append(all, dial(t, b.address, hello{version: 4, id: fmt.Sprint("rates-", qos, "-", i), keepAlive: 60}).subscribe("rates/all", qos))
	}
	t.Logf("%v of CPU time to connect and subscribe", (node.ProcessorTime(t, b.pid)-before)/count)
	time.Sleep(span) // the measurement starts when the broker is idle
	before = node.ProcessorTime(t, b.pid)
	time.Sleep(idle)
	t.Logf("idle: %.1f KB each, %.1f %% of a core", float64(resident(t, b.pid)-memory)/count/1024,
		100*float64(node.ProcessorTime(t, b.pid)-before)/float64(idle))
	if qos > 0 {
		return
	}
	p := dial(t, b.address, hello{version: 4, id: "rates-p"})
	deliveries, before := 0, node.ProcessorTime(t, b.pid)
	for began := time.Now(); time.Since(began) < span; deliveries += count {
		p.send(p.packetOf(message{topic: "rates/all", payload: "0123456789abcdef"}))
		for _, c := range all {
			c.expect(publish)
		}
	}
	t.Logf("%v of CPU time per delivery, one to %d", (node.ProcessorTime(t, b.pid)-before)/time.Duration(deliveries), count)
}

// resident returns a process's resident memory in bytes.
func resident(t *testing.T, pid int) int {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		t.Fatal(err)
	}
	pages, _ := strconv.Atoi(string(bytes.Fields(statm)[1]))
	return pages * os.Getpagesize()
}
