package refusal

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"

	"amqpd/internal/plumbing/admission"
)

// Host returns an address without its port.
func Host(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// Greeting is the protocol that a client's first bytes belong to. The zero value is an unknown one.
type Greeting uint8

var greetings = [...]struct{ prefix, name string }{
	{}, {"\x16\x03", "TLS"}, {"AMQP", "AMQP"}, {"\x10", "MQTT"}, {"CONNECT\n", "STOMP"}, {"CONNECT\r", "STOMP"}, {"STOMP", "STOMP"},
	{"GET ", "HTTP"}, {"HEAD ", "HTTP"}, {"POST ", "HTTP"}, {"PUT ", "HTTP"}, {"PROXY", "a PROXY header"}, {"\r\n\r\n\x00", "a PROXY header"},
}

// GreetingOf recognises the first bytes of a connection.
func GreetingOf(first []byte) Greeting {
	for i := 1; i < len(greetings); i++ {
		if bytes.HasPrefix(first, []byte(greetings[i].prefix)) {
			return Greeting(i)
		}
	}
	return 0
}

// Explain returns r, unless the greeting shows that the client has chosen the wrong port, which serves protocol.
func (g Greeting) Explain(r Refusal, protocol string) Refusal {
	name := greetings[g].name
	expected := strings.HasPrefix(protocol, strings.ToLower(name))
	if r.Reason == WebSocket {
		expected = name == "" || name == "HTTP"
	}
	if expected || r.Reason.Traits().Class == Blameless {
		return r
	}
	return Refusal{Reason: WrongProtocol, Text: "the client began with " + name + ", which this port does not expect"}
}

// departures are the errors of a handshake whose client has left or stays silent, as a load balancer's probe does.
var departures = []error{io.EOF, net.ErrClosed, os.ErrDeadlineExceeded, syscall.ECONNRESET, syscall.EPIPE, admission.ErrLeft}

// AddHandshake counts a TLS handshake that has ended with err, if that is a refusal.
func (t *Table) AddHandshake(protocol string, peer net.Addr, err error) {
	if err == nil || slices.ContainsFunc(departures, func(e error) bool { return errors.Is(err, e) }) {
		return
	}
	r := Refusal{Reason: TLS, Text: err.Error()}
	header, isHeader := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case errors.Is(err, admission.ErrFull):
		r.Reason = Busy
	case isHeader && header.Conn != nil: // of the first record
		r = Refusal{Reason: WrongProtocol, Text: "this port expects TLS, and the client began without it"}
		if g := GreetingOf(header.RecordHeader[:]); g != 0 {
			r.Text += ", with " + greetings[g].name
		}
	}
	t.Add(Client{Protocol: protocol, Address: Host(peer.String())}, r)
}

// WatchHTTP is an http.Server's ConnState that counts failed TLS handshakes.
func (t *Table) WatchHTTP(conn net.Conn, state http.ConnState) {
	if secure, is := conn.(*tls.Conn); is && state == http.StateClosed {
		t.AddHandshake("http", conn.RemoteAddr(), secure.Handshake()) // a second call repeats the result
	}
}
