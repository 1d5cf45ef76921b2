package amqp091_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"
)

// client is one channel of a connection. Its methods are the steps that cases are written in. A case's
// client connects at its first step: it logs in as guest to vhost "/" and opens channel 1.
type client struct {
	*conn
	t      testing.TB
	shared *caseState
	ch     uint16
}

// caseState is the state shared by all clients of one case.
type caseState struct {
	prefix   string
	names    int
	channels uint16 // highest channel number handed out by sibling
}

// like is an expected value given as a regular expression, which is matched against the printed value.
type like string

// absent is the expected value of a property that must not be set.
type absent struct{}

// name returns a unique name for a queue, an exchange or a consumer tag.
func (c *client) name() string {
	c.shared.names++
	name := fmt.Sprintf("%s.%d", c.shared.prefix, c.shared.names)
	usedNames.add(name)
	return name
}

// use returns the client's connection, and opens it on first use.
func (c *client) use() *conn {
	if c.conn == nil {
		first := c.login(login{})
		c.conn, c.ch = first.conn, first.ch
	}
	return c.conn
}

// arguments turns a spec like "queue.declare durable" and alternating names and values into a method and its values.
func arguments(spec string, kv []any) (*method, map[string]any) {
	words := strings.Fields(spec)
	values := map[string]any{}
	for _, bit := range words[1:] {
		values[bit] = true
	}
	for i := 0; i+1 < len(kv); i += 2 {
		values[kv[i].(string)] = kv[i+1]
	}
	m := lookup(words[0])
	for name := range values {
		if !knows(m, name) {
			panic("BUG: " + m.name + " has no argument " + name)
		}
	}
	return m, values
}

func knows(m *method, name string) bool {
	for _, f := range m.fields {
		if f.name == name {
			return true
		}
	}
	if !m.hasContent {
		return false
	}
	for _, p := range properties {
		if p.name == name {
			return true
		}
	}
	return name == "body"
}

// encode returns the frames of a method, including its content if it has any.
func (c *client) encode(spec string, kv ...any) []byte {
	m, values := arguments(spec, kv)
	b := appendFrame(nil, frameMethod, c.ch, encodeMethod(m, values))
	if m.hasContent {
		body, _ := values["body"].(string)
		b = appendFrame(b, frameHeader, c.ch, encodeHeader(uint64(len(body)), values))
		for room := c.frameMax - 8; body != ""; body = body[min(room, len(body)):] {
			b = appendFrame(b, frameBody, c.ch, []byte(body[:min(room, len(body))]))
		}
	}
	return b
}

func encodeMethod(m *method, values map[string]any) []byte {
	head := []byte{byte(m.class >> 8), byte(m.class), byte(m.id >> 8), byte(m.id)}
	return encodeFields(head, m.fields, values)
}

// send sends a method: spec is its name followed by the bits to set, kv its other arguments, properties and body.
func (c *client) send(spec string, kv ...any) {
	c.use()
	c.note("> %d %s %v", c.ch, spec, kv)
	c.write(c.encode(spec, kv...))
}

// sendFrame sends one frame on the client's channel.
func (c *client) sendFrame(kind byte, payload string) {
	c.use()
	c.note("> %d frame type %d %q", c.ch, kind, payload)
	c.write(appendFrame(nil, kind, c.ch, []byte(payload)))
}

// expect waits for a method and checks the arguments, properties and body given in kv.
func (c *client) expect(name string, kv ...any) event {
	c.t.Helper()
	ev, err := c.use().next(c.ch, deadline())
	if err != nil {
		c.fail("wanted %s %v, got %v", name, kv, err)
	}
	c.check(ev, name, kv...)
	return ev
}

// call sends a method and expects its -ok.
func (c *client) call(spec string, kv ...any) event {
	c.t.Helper()
	c.send(spec, kv...)
	return c.expect(strings.Fields(spec)[0] + "-ok")
}

// check compares an event with the expected method name and values.
func (c *client) check(ev event, name string, kv ...any) {
	c.t.Helper()
	if ev.name != name {
		c.fail("wanted %s %v, got %s %v", name, kv, ev.name, ev.values)
	}
	for i := 0; i+1 < len(kv); i += 2 {
		key := kv[i].(string)
		got, present := ev.values[key]
		if _, none := kv[i+1].(absent); none {
			if present {
				c.fail("%s has %s = %v", name, key, got)
			}
			continue
		}
		if !present || !equal(kv[i+1], got) {
			c.fail("%s of %s:\n  got  %v\n  want %v", key, name, got, kv[i+1])
		}
	}
}

// equal reports whether a decoded value matches the expected one. Tables and arrays must be equal byte
// for byte.
func equal(want, got any) bool {
	if rabbit && generation == 4 {
		want, got = normalize4(want), normalize4(got)
	}
	switch want := want.(type) {
	case like:
		return regexp.MustCompile(string(want)).MatchString(fmt.Sprint(got))
	case table:
		got, ok := got.(table)
		return ok && bytes.Equal(appendTable(nil, want), appendTable(nil, got))
	case array:
		got, ok := got.(array)
		return ok && bytes.Equal(appendValue(nil, want), appendValue(nil, got))
	case string, bool, nil:
		return want == got
	case []byte:
		got, ok := got.([]byte)
		return ok && bytes.Equal(want, got)
	}
	switch v := reflect.ValueOf(got); {
	case v.CanInt(), v.CanUint():
		return integer(want) == integer(got)
	}
	return reflect.DeepEqual(want, got)
}

// closeSlack is how late the broker may close a socket. It is long enough for a busy machine, and
// short enough to distinguish a close after silence from one after handshakeTime.
const closeSlack = 6500 * time.Millisecond

// eof waits for the broker to close the socket without sending another method; heartbeats are ignored.
// The socket must be at least least old by then, and must close within least plus closeSlack from now.
func (c *client) eof(least time.Duration) {
	c.t.Helper()
	ev, err := c.use().next(c.ch, time.Now().Add(least+closeSlack))
	if !errors.Is(err, io.EOF) {
		c.fail("wanted the end of the socket, got %s %v, %v", ev.name, ev.values, err)
	}
	if age := time.Since(c.dialedAt); age < least {
		c.fail("socket ended at the age of %v, wanted %v", age.Round(time.Millisecond), least)
	}
}

// drops expects the broker to close the socket promptly, without a close method.
func (c *client) drops() {
	c.t.Helper()
	c.zero().eof(0)
}

// silent checks that nothing arrives on the channel for d.
func (c *client) silent(d time.Duration) {
	c.t.Helper()
	ev, err := c.use().next(c.ch, time.Now().Add(d))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		c.fail("wanted %v of silence, got %s %v, %v", d, ev.name, ev.values, err)
	}
}

// nothing checks that the queue has nothing to deliver on this channel. It makes a round trip to the
// queue and one to the channel, which no delivery may precede, and then listens a little longer.
func (c *client) nothing(queue string) {
	c.t.Helper()
	c.call("queue.declare passive", "queue", queue)
	c.call("channel.flow active")
	c.silent(40 * time.Millisecond)
}

// eventually polls holds until it returns true, and fails the case on timeout.
func (c *client) eventually(what string, holds func() bool) {
	c.t.Helper()
	for end := deadline(); !holds(); {
		if time.Now().After(end) {
			c.fail("timed out waiting for: %s", what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
