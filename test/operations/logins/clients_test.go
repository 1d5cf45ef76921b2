package logins

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var be = binary.BigEndian

// everyListener are the flags that turn on all protocols.
var everyListener = []string{
	"--mqtt-listen", "127.0.0.1:0", "--web-mqtt-listen", "127.0.0.1:0", "--stomp-listen", "127.0.0.1:0", "--web-stomp-listen", "127.0.0.1:0",
	"--stream-listen", "127.0.0.1:0",
}

// addresses are a broker's listeners, by RabbitMQ's names of the protocols.
type addresses map[string]string

func addressesOf(t *testing.T, n *node.Node) addresses {
	t.Helper()
	var overview struct {
		Listeners []struct {
			Node, Protocol string
			Port           int
		}
		Node string
	}
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/overview", ""), &overview))
	all := addresses{}
	for _, l := range overview.Listeners {
		if l.Node == overview.Node {
			all[l.Protocol] = net.JoinHostPort("127.0.0.1", strconv.Itoa(l.Port))
		}
	}
	all["amqp"], all["http"] = n.Addr, n.HTTP
	return all
}

// dial connects to a listener, and makes the WebSocket handshake if it has one.
func (a addresses) dial(t *testing.T, protocol string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", a[protocol])
	must.OK(t, err)
	t.Cleanup(func() { _ = c.Close() })
	must.OK(t, c.SetDeadline(time.Now().Add(node.Patience)))
	inner, web := strings.CutPrefix(protocol, "http/web-")
	if !web {
		return c
	}
	fmt.Fprintf(c, "GET /ws HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: %s\r\n\r\n", strings.Replace(inner, "stomp", "v12.stomp", 1))
	in := bufio.NewReader(c)
	r, err := http.ReadResponse(in, nil)
	must.OK(t, err)
	must.OK(t, r.Body.Close())
	return &webSocket{Conn: c, in: in}
}

// webSocket carries bytes in messages of under 64 KiB.
type webSocket struct {
	net.Conn
	in   *bufio.Reader
	left int // bytes of the present message
}

func (w *webSocket) Write(b []byte) (int, error) {
	head := []byte{0x82, 0x80 | byte(len(b))}
	if len(b) >= 126 {
		head = be.AppendUint16([]byte{0x82, 0xfe}, uint16(len(b)))
	}
	_, err := w.Conn.Write(append(append(head, 0, 0, 0, 0), b...)) // the mask is zero
	return len(b), err
}

func (w *webSocket) Read(b []byte) (int, error) {
	if w.left == 0 {
		var head [2]byte
		if _, err := io.ReadFull(w.in, head[:]); err != nil || head[0] == 0x88 {
			return 0, io.EOF
		}
		if w.left = int(head[1]); w.left == 126 {
			_, _ = io.ReadFull(w.in, head[:])
			w.left = int(be.Uint16(head[:]))
		}
	}
	n, err := w.in.Read(b[:min(len(b), w.left)])
	w.left -= n
	return n, err
}

// login is a user name and a password.
type login struct{ user, password string }

// errDenied means that the broker has refused an operation after the login.
var errDenied = errors.New("denied")

// A visit logs in, sends a message to the queue, stream or topic called name, and reads one from there.
type visit func(t *testing.T, a addresses, who login, name string) error

var visits = map[string]visit{
	"amqp": visitAMQP, "http": visitHTTP, "stream": visitStream,
	"mqtt": visitMQTT("mqtt"), "web-mqtt": visitMQTT("http/web-mqtt"), "stomp": visitSTOMP("stomp"), "web-stomp": visitSTOMP("http/web-stomp"),
}

func (a addresses) amqp(who login) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://"+a["amqp"], amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: who.user, Password: who.password}}})
}

func visitAMQP(t *testing.T, a addresses, who login, name string) error {
	c, err := a.amqp(who)
	if err != nil {
		return err
	}
	defer c.Close()
	ch := channel(t, c)
	must.OK(t, ch.Publish("", name, false, false, amqp.Publishing{}))
	must.OK(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume(name, "", false, false, false, false, nil)
	if err != nil {
		wantCode(t, err, amqp.AccessRefused)
		return errDenied
	}
	return receive(t, deliveries).Ack(false)
}

func visitHTTP(t *testing.T, a addresses, who login, name string) error {
	status, text, _ := a.call(t, "POST", "/exchanges/%2F/amq.default/publish",
		`{"properties":{},"routing_key":"`+name+`","payload":"","payload_encoding":"string"}`, basic(who.user, who.password))
	if status != http.StatusOK {
		return fmt.Errorf("%d %s", status, text)
	}
	status, text, _ = a.call(t, "POST", "/queues/%2F/"+name+"/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, basic(who.user, who.password))
	switch {
	case strings.Contains(text, "ACCESS_REFUSED") || strings.Contains(text, "Access refused"):
		return errDenied
	case !strings.Contains(text, "payload"):
		return fmt.Errorf("%d %s", status, text)
	}
	return nil
}

// fields encodes values as MQTT and the stream protocol do. A string gets its length.
func fields(values ...any) (b []byte) {
	for _, v := range values {
		if s, is := v.(string); is {
			b = append(be.AppendUint16(b, uint16(len(s))), s...)
		} else {
			b, _ = binary.Append(b, be, v)
		}
	}
	return b
}

// device is an MQTT 3.1.1 client with the ID d1.
type device struct {
	net.Conn
	in *bufio.Reader
}

func (d device) send(first byte, values ...any) {
	body := fields(values...)
	_, _ = d.Write(append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...))
}

// next returns the type and the last byte of the next packet. The type is 0 if the connection has ended.
func (d device) next() (kind, last byte) {
	first, _ := d.in.ReadByte()
	size, _ := binary.ReadUvarint(d.in)
	body := make([]byte, size)
	if _, err := io.ReadFull(d.in, body); err != nil || size == 0 {
		return 0, 0
	}
	return first >> 4, body[size-1]
}

func (a addresses) device(t *testing.T, protocol string, who login) (device, error) {
	c := a.dial(t, protocol)
	d := device{c, bufio.NewReader(c)}
	d.send(0x10, "MQTT", uint8(4), uint8(0xc2), uint16(0), "d1", who.user, who.password)
	if kind, code := d.next(); kind != 2 || code != 0 {
		return d, fmt.Errorf("packet %d with code %d for a CONNACK", kind, code)
	}
	return d, nil
}

func visitMQTT(protocol string) visit {
	return func(t *testing.T, a addresses, who login, name string) error {
		d, err := a.device(t, protocol, who)
		if err != nil {
			return err
		}
		defer d.Close()
		d.send(0x82, uint16(1), name, uint8(1))
		if kind, code := d.next(); kind == 0 || code == 0x80 {
			return errDenied
		}
		d.send(0x30, name, uint8('m'))
		if kind, body := d.next(); kind != 3 || body != 'm' {
			return fmt.Errorf("packet %d for a PUBLISH", kind)
		}
		d.send(0xe0)
		_, _ = io.Copy(io.Discard, d.in)
		return nil
	}
}

func visitSTOMP(protocol string) visit {
	return func(t *testing.T, a addresses, who login, name string) error {
		c := a.dial(t, protocol)
		defer c.Close()
		in := bufio.NewReader(c)
		answer := func(frame string) string {
			_, _ = io.WriteString(c, frame+"\n\n\x00")
			text, _ := in.ReadString(0)
			return strings.TrimSpace(text)
		}
		if text := answer("CONNECT\naccept-version:1.2\nhost:/\nlogin:" + who.user + "\npasscode:" + who.password); !strings.HasPrefix(text, "CONNECTED") {
			return errors.New(text)
		}
		answer("SEND\nreceipt:1\ndestination:/amq/queue/" + name)
		text := answer("SUBSCRIBE\nid:1\nack:client\nprefetch-count:1\ndestination:/amq/queue/" + name)
		switch {
		case strings.Contains(text, "ACCESS_REFUSED"):
			return errDenied
		case !strings.HasPrefix(text, "MESSAGE"):
			return errors.New(text)
		}
		return nil
	}
}

// visitStream uses the stream with the suffix -stream.
func visitStream(t *testing.T, a addresses, who login, name string) error {
	const declarePublisher, publish, confirm, subscribe, deliver, properties, handshake, authenticate, tune, open = 1, 2, 3, 7, 8, 17, 18, 19, 20, 21
	const ok, accessRefused = 1, 0x10
	c := a.dial(t, "stream")
	defer c.Close()
	send := func(key uint16, values ...any) {
		body := fields(append([]any{key, uint16(1)}, values...)...)
		_, _ = c.Write(append(be.AppendUint32(nil, uint32(len(body))), body...))
	}
	await := func(key uint16) []byte {
		for {
			var size uint32
			must.OK(t, binary.Read(c, be, &size))
			frame := make([]byte, size)
			_, err := io.ReadFull(c, frame)
			must.OK(t, err)
			if be.Uint16(frame) == key {
				return frame[4:]
			}
		}
	}
	request := func(key uint16, values ...any) (code uint16) {
		send(key, append([]any{uint32(1)}, values...)...)
		return be.Uint16(await(key | 0x8000)[4:])
	}
	request(properties, uint32(0))
	request(handshake)
	plain := []byte("\x00" + who.user + "\x00" + who.password)
	if code := request(authenticate, "PLAIN", uint32(len(plain)), plain); code != ok {
		return fmt.Errorf("code %d for the login", code)
	}
	await(tune)
	send(tune, uint32(1<<20), uint32(0))
	request(open, "/")
	if request(declarePublisher, uint8(0), "", name+"-stream") == accessRefused {
		return errDenied
	}
	message := []byte("\x00\x53\x75\xa0\x01m")
	send(publish, uint8(0), uint32(1), uint64(1), uint32(len(message)), message)
	await(confirm)
	send(subscribe, uint32(1), uint8(0), name+"-stream", uint16(1), uint16(1), uint32(0))
	await(deliver)
	return nil
}
