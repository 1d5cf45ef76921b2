package badclients

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/policy"
	"amqpd/test/node"
)

// argument is a method argument, with its type as written in amqp/protocol.txt.
type argument struct{ name, kind string }

// clientMethod is a method that a client may send.
type clientMethod struct {
	name      string
	id        uint32
	content   bool
	arguments []argument
}

// clientMethods reads the client's methods from amqp/protocol.txt.
func clientMethods(t *testing.T) (all []clientMethod) {
	t.Helper()
	table, err := os.ReadFile("../../../amqp/protocol.txt")
	if err != nil {
		t.Fatal(err)
	}
	class, number := "", uint32(0)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) < 3 {
			continue
		}
		var id uint32
		fmt.Sscan(f[1], &id)
		switch {
		case f[0] == "class":
			class, number = f[2], id
		case f[0] == "method" && f[3] != "server":
			m := clientMethod{name: class + "." + f[2], id: number<<16 | id, content: f[4] == "content"}
			for _, a := range f[5:] {
				name, kind, _ := strings.Cut(a, ":")
				m.arguments = append(m.arguments, argument{name, kind})
			}
			all = append(all, m)
		}
	}
	return all
}

// defaultArguments holds valid values for the arguments that are not under test.
var defaultArguments = map[string]string{
	"exchange": "amq.topic", "source": "amq.topic", "destination": "amq.fanout", "queue": "n", "type": "topic",
	"mechanism": "PLAIN", "response": "\x00guest\x00guest", "locale": "en_US", "virtual-host": "/",
}

// encode encodes the method's arguments, using v for the argument named tried.
func (m *clientMethod) encode(tried, v string) (b []byte) {
	bits := 0
	for _, a := range m.arguments {
		text := defaultArguments[a.name]
		if a.name == tried {
			text = v
		}
		if a.kind != "b" {
			bits = 0
		}
		switch a.kind {
		case "b": // declare durable queues and exchanges, so that they are exported
			if bits%8 == 0 {
				b = append(b, 0)
			}
			if a.name == "durable" {
				b[len(b)-1] |= 1 << (bits % 8)
			}
			bits++
		case "s":
			b = short(b, text)
		case "S", "F":
			b = long(b, text)
		default:
			b = append(b, make([]byte, map[string]int{"o": 1, "h": 2, "l": 4, "L": 8}[a.kind])...)
		}
	}
	return b
}

// boundaryValues returns test values for an argument type: just below, at and past each limit that the
// type can express, and invalid UTF-8.
func boundaryValues(kind string) (all []string) {
	switch kind {
	case "s":
		return []string{strings.Repeat("n", policy.MaxName-1), strings.Repeat("n", policy.MaxName), "\xff\xfe"}
	case "S":
		return []string{strings.Repeat("n", policy.MaxName+1), strings.Repeat("n", frameMax/2)}
	case "F":
		for _, depth := range []int{policy.MaxDepth - 1, policy.MaxDepth, policy.MaxDepth + 1, 15_000} {
			all = append(all, nested(depth))
		}
	}
	return all
}

// Sends boundary values in every string and table argument of every method. Each method must be
// answered, or close its channel or connection.
func TestLimits_EveryMethod(t *testing.T) {
	t.Parallel()
	v, a := startCapped(t)
	tried := 0
	for _, m := range clientMethods(t) {
		for _, argument := range m.arguments {
			for _, text := range boundaryValues(argument.kind) {
				a.ready()
				tried++
				begin := time.Now()
				if !m.answered(t, v, argument.name, text) {
					t.Errorf("%s with %s of %d bytes: no answer", m.name, argument.name, len(text))
				}
				if took := time.Since(begin); took > replyTimeout {
					t.Errorf("%s with %s of %d bytes took %v", m.name, argument.name, len(text), took)
				}
			}
		}
		a.readBack(m.name)
	}
	t.Logf("%d methods, %d MB at most", tried, v.Peak()/node.MB)
	v.alive(t)
}

// answered sends the method at the right point of a session, followed by a queue.declare. It reports
// whether the broker replies or disconnects before the timeout.
func (m *clientMethod) answered(t *testing.T, v *victim, argument, text string) bool {
	c := dial(t, v.Node)
	defer c.hangUp(true)
	channel := uint16(1)
	if m.id>>16 == connectionStart>>16 {
		channel = 0
	}
	sent := method(nil, channel, m.id, m.encode(argument, text))
	steps := [][]byte{[]byte(protocolHeader), startOk(), tuneOk(), openVhost(), method(nil, 1, channelOpen, []byte{0})}
	ids := []uint32{0, connectionStartOk, connectionTuneOk, connectionOpen, channelOpen}
	if at := slices.Index(ids, m.id); at > 0 {
		steps = append(steps[:at], sent)
	} else {
		steps = append(steps, sent)
	}
	if m.content {
		steps = append(steps, header(nil, 1, 0, noProperties))
	}
	steps = append(steps, declare(nil, 1, "", 4, ""))
	for _, step := range steps {
		if c.send(step) != nil {
			break
		}
	}
	for {
		e, err := c.next()
		if err != nil {
			return !isTimeout(err)
		}
		if e.id == connectionClose || e.id == channelClose || e.id == queueDeclareOk || e.id == connectionCloseOk || e.id == channelCloseOk {
			return true
		}
	}
}
