// Package native sends and receives single messages over AMQP 1.0, for tests that are about something else.
package native

import (
	"net"
	"slices"
	"testing"
	"time"

	"amqpd/internal/amqpclient/client10"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
)

// Section encodes a section of a message.
func Section(code byte, v any) []byte { return amqp10.Append(amqp10.AppendDescriptor(nil, code), v) }

// Bare returns a bare message with a footer that a conversion to 0-9-1 would change. The property "size" is that of text.
func Bare(text string) []byte {
	return slices.Concat(
		Section(amqp10.SectionProperties, amqp10.List{uint64(7), nil, "to", "subject"}),
		Section(amqp10.SectionApplication, amqp10.Map{"size", uint32(len(text)), "kind", amqp10.Symbol("symbol")}),
		Section(amqp10.SectionValue, text), Section(amqp10.SectionFooter, amqp10.Map{amqp10.Symbol("x-sum"), uint8(1)}))
}

// Selector returns the filter of a source with a JMS selector.
func Selector(text string) amqp10.Encoded {
	descriptor := amqp10.Append([]byte{amqp10.CodeDescribed}, amqp10.Symbol("apache.org:selector-filter:string"))
	return amqp10.Append(nil, amqp10.Map{amqp10.Symbol("selector"), amqp10.Encoded(amqp10.Append(descriptor, text))})
}

// Attach connects as guest, with the container ID "test", and attaches the link "link". The caller closes the connection.
func Attach(addr string, terminus frame.Terminus) (nc net.Conn, s *client10.Session, l *client10.Link, err error) {
	if nc, err = net.Dial("tcp", addr); err != nil {
		return nil, nil, nil, err
	}
	_ = nc.SetDeadline(time.Now().Add(must.Timeout))
	if s, err = client10.Open(nc, client10.Options{User: "guest", Password: "guest", Container: "test"}); err == nil {
		l, err = s.Attach("link", terminus, false)
	}
	if err != nil {
		_ = nc.Close()
	}
	return nc, s, l, err
}

// Send sends a durable message over a new connection, and returns its outcome.
func Send(addr, target string, bare []byte) (outcome frame.Kind, err error) {
	nc, s, l, err := Attach(addr, frame.Terminus{Kind: frame.KindTarget, Address: target})
	if err != nil {
		return frame.None, err
	}
	defer hangUp(nc, s)
	s.Answered = func(_, _ uint64, k frame.Kind, _ *frame.Error) { outcome = k }
	if err = l.Send(append(Section(amqp10.SectionHeader, amqp10.List{true}), bare...)); err == nil {
		err = s.Flush()
	}
	for err == nil && outcome == frame.None {
		err = s.Wait()
	}
	return outcome, err
}

// Put is Send for a message that must be accepted.
func Put(t testing.TB, addr, target string, bare []byte) {
	t.Helper()
	if outcome, err := Send(addr, target, bare); outcome != frame.KindAccepted {
		t.Fatalf("a message for %s has the outcome %#x: %v", target, outcome, err)
	}
}

// Take waits for a message from an address, and accepts it.
func Take(t testing.TB, addr, source string) []byte {
	t.Helper()
	return Receive(t, addr, frame.Terminus{Kind: frame.KindSource, Address: source}, 1)[0]
}

// Receive waits for n messages from a source, and accepts them.
func Receive(t testing.TB, addr string, source frame.Terminus, n int) (messages [][]byte) {
	t.Helper()
	nc, s, l, err := Attach(addr, source)
	must.OK(t, err)
	defer hangUp(nc, s)
	s.Delivered = func(_ *client10.Link, id uint32, m []byte) error {
		messages = append(messages, slices.Clone(m))
		return s.Write(client10.AppendAccepted(nil, id, id))
	}
	must.OK(t, s.Write(l.AppendGrant(nil, uint64(n))))
	for len(messages) < n {
		must.OK(t, s.Wait())
	}
	return messages
}

// hangUp closes the connection, and waits for the broker's answer.
func hangUp(nc net.Conn, s *client10.Session) {
	for err := s.Write(frame.Append(nil, 0, frame.KindClose)); err == nil; {
		err = s.Wait()
	}
	_ = nc.Close()
}
