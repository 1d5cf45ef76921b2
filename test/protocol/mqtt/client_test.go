package mqtt

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

var listen = []string{"--mqtt-listen", "127.0.0.1:0"}

// start starts a node and returns it with its MQTT address.
func start(t *testing.T, flags ...string) (*node.Node, string) {
	n := amqpd.Start(t, slices.Concat(listen, flags)...)
	return n, addressOf(t, n, "mqtt")
}

func startCluster(t *testing.T, flags ...string) (nodes []*node.Node, addresses []string) {
	nodes = amqpd.StartCluster(t, 3, slices.Concat(listen, flags)...).Nodes
	for _, n := range nodes {
		addresses = append(addresses, addressOf(t, n, "mqtt"))
	}
	return nodes, addresses
}

func addressOf(t *testing.T, n *node.Node, protocol string) (address string) {
	t.Helper()
	must.Eventually(t, "the listener", func() bool {
		var overview struct {
			Node      string
			Listeners []struct {
				Node, Protocol string
				Port           int
			}
		}
		get(t, n, "/api/overview", &overview)
		for _, l := range overview.Listeners {
			if l.Node == overview.Node && l.Protocol == protocol {
				address = "127.0.0.1:" + strconv.Itoa(l.Port)
			}
		}
		return address != ""
	})
	return address
}

func get(t *testing.T, n *node.Node, path string, into any) {
	t.Helper()
	decode(t, n.Ask(http.MethodGet, path, ""), into)
}

func decode(t *testing.T, text []byte, into any) {
	t.Helper()
	if err := json.Unmarshal(text, into); err != nil {
		t.Fatal(err)
	}
}

func queueExists(n *node.Node, name string) bool {
	status, _ := n.Request(http.MethodGet, "/api/queues/%2F/"+name, "")
	return status == http.StatusOK
}

// First bytes of packets.
const (
	connect     = 0x10
	connack     = 0x20
	publish     = 0x30
	puback      = 0x40
	pubrec      = 0x50
	pubrel      = 0x62
	pubcomp     = 0x70
	subscribe   = 0x82
	suback      = 0x90
	unsubscribe = 0xA2
	unsuback    = 0xB0
	pingreq     = 0xC0
	pingresp    = 0xD0
	disconnect  = 0xE0
)

// props is a list of properties, with the fields that encode takes.
type props []any

// encode joins fields. An int is one byte, and a string has a length.
func encode(fields ...any) (b []byte) {
	for _, f := range fields {
		switch f := f.(type) {
		case int:
			b = append(b, byte(f))
		case uint16:
			b = binary.BigEndian.AppendUint16(b, f)
		case uint32:
			b = binary.BigEndian.AppendUint32(b, f)
		case string:
			b = append(binary.BigEndian.AppendUint16(b, uint16(len(f))), f...)
		case []byte:
			b = append(b, f...)
		case props:
			list := encode(f...)
			b = append(binary.AppendUvarint(b, uint64(len(list))), list...)
		default:
			panic(fmt.Sprintf("cannot encode %T", f))
		}
	}
	return b
}

func packet(first int, fields ...any) []byte { return encode(first, props(fields)) }

// hello describes a CONNECT.
type hello struct {
	version        int // 0 means 5
	id             string
	resume         bool   // no clean start
	expiry         uint32 // for version 5
	keepAlive      uint16
	user, password string
	props          props
	will           *message
}

func (h hello) packet() []byte {
	fields, flags := []any{h.id}, 2
	if h.resume {
		flags = 0
	}
	if w := h.will; w != nil {
		if flags |= 4 | w.qos<<3; w.retain {
			flags |= 0x20
		}
		fields = append(fields, h.list(w.props), w.topic, w.payload)
	}
	if h.user != "" {
		fields, flags = append(fields, h.user, h.password), flags|0xC0
	}
	if h.expiry > 0 {
		h.props = append(props{0x11, h.expiry}, h.props...)
	}
	name, level := "MQTT", h.version
	if level == 0 {
		level = 5
	} else if level == 3 {
		name = "MQIsdp"
	}
	return packet(connect, name, level, flags, h.keepAlive, h.list(h.props), encode(fields...))
}

// list encodes properties if the version has them.
func (h hello) list(p props) []byte {
	if h.version != 0 {
		return nil
	}
	return encode(p)
}

// message is a PUBLISH.
type message struct {
	topic, payload string
	qos            int
	retain, dup    bool
	id             uint16
	props          props  // to send
	got            []byte // received properties
}

// wire is a connection whose methods return errors, for tests in which it is expected to fail.
type wire struct {
	hello
	conn   net.Conn
	in     *bufio.Reader
	buffer []byte
}

func open(address string, h hello) (*wire, error) {
	conn, err := net.DialTimeout("tcp", address, node.Patience)
	if err != nil {
		return nil, err
	}
	return &wire{hello: h, conn: conn, in: bufio.NewReaderSize(conn, 1024)}, nil
}

// greet opens a connection and reports whether its session was present.
func greet(address string, h hello) (w *wire, present bool, err error) {
	if w, err = open(address, h); err != nil {
		return nil, false, err
	}
	_ = w.write(h.packet()) // an error shows in the read
	first, body, err := w.read()
	if err == nil && (first != connack || body[1] != 0) {
		err = fmt.Errorf("refused: %q", body)
	}
	if err != nil {
		w.conn.Close()
		return nil, false, err
	}
	return w, body[0] == 1, nil
}

func (w *wire) write(packets ...[]byte) error {
	_, err := w.conn.Write(slices.Concat(packets...))
	return err
}

// read returns a packet, which is valid until the next call.
func (w *wire) read() (first int, body []byte, err error) {
	if w.in.Buffered() == 0 {
		_ = w.conn.SetReadDeadline(time.Now().Add(node.Patience))
	}
	b, err := w.in.ReadByte()
	if err != nil {
		return 0, nil, err
	}
	size, err := binary.ReadUvarint(w.in)
	if err != nil {
		return 0, nil, err
	}
	w.buffer = slices.Grow(w.buffer[:0], int(size))[:size]
	_, err = io.ReadFull(w.in, w.buffer)
	return int(b), w.buffer, err
}

func (w *wire) packetOf(m message) []byte {
	first, id := publish|m.qos<<1, []byte(nil)
	if m.retain {
		first |= 1
	}
	if m.dup {
		first |= 8
	}
	if m.qos > 0 {
		id = encode(max(m.id, 1))
	}
	return packet(first, m.topic, id, w.list(m.props), []byte(m.payload))
}

func (w *wire) parse(first int, b []byte) message {
	m := message{qos: first >> 1 & 3, retain: first&1 != 0, dup: first&8 != 0}
	end := 2 + int(binary.BigEndian.Uint16(b))
	if m.topic, b = string(b[2:end]), b[end:]; m.qos > 0 {
		m.id, b = binary.BigEndian.Uint16(b), b[2:]
	}
	if w.version == 0 {
		size, n := binary.Uvarint(b)
		m.got, b = slices.Clone(b[n:][:size]), b[n:][size:]
	}
	m.payload = string(b)
	return m
}

// client is a connection whose methods fail the test.
type client struct {
	*wire
	t       *testing.T
	present bool
}

func dial(t *testing.T, address string, h hello) *client {
	t.Helper()
	w, present, err := greet(address, h)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.conn.Close() })
	return &client{w, t, present}
}

// dialRaw is dial without the CONNECT.
func dialRaw(t *testing.T, address string) *client {
	t.Helper()
	w, err := open(address, hello{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.conn.Close() })
	return &client{wire: w, t: t}
}

// refusal returns the code of the CONNACK that h gets.
func refusal(t *testing.T, address string, h hello) int {
	t.Helper()
	c := dialRaw(t, address)
	c.send(h.packet())
	return int(c.expect(connack)[1])
}

func (c *client) send(packets ...[]byte) {
	c.t.Helper()
	if err := c.write(packets...); err != nil {
		c.t.Fatal(err)
	}
}

// expect reads a packet of that type, which must begin with the fields.
func (c *client) expect(first int, fields ...any) []byte {
	c.t.Helper()
	got, body, err := c.read()
	if want := encode(fields...); err != nil || got != first || len(body) < len(want) || !slices.Equal(body[:len(want)], want) {
		c.t.Fatalf("got %#x %q, %v; want %#x %q", got, body, err, first, want)
	}
	return body
}

// ends expects the end of the connection, which version 5 announces with a reason unless that is 0.
func (c *client) ends(reason int) {
	c.t.Helper()
	if c.version == 0 && reason != 0 {
		c.expect(disconnect, reason)
	}
	if first, body, err := c.read(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("got %#x %q, %v; want the end of the connection", first, body, err)
	}
}

// bye disconnects normally, and waits until the broker has ended the connection.
func (c *client) bye() {
	c.t.Helper()
	c.send(packet(disconnect))
	c.ends(0)
}

// quiet checks that nothing has arrived by the reply to a ping.
func (c *client) quiet() {
	c.t.Helper()
	c.send(packet(pingreq))
	c.expect(pingresp)
}

// ask subscribes and returns the reason code.
func (c *client) ask(filter string, options int, p ...any) int {
	c.t.Helper()
	c.send(packet(subscribe, uint16(9), c.list(p), filter, options))
	body := c.expect(suback, uint16(9))
	return int(body[len(body)-1])
}

func (c *client) subscribe(filter string, options int, p ...any) *client {
	c.t.Helper()
	if got := c.ask(filter, options, p...); got != options&3 {
		c.t.Fatalf("subscription to %s: reason %#x", filter, got)
	}
	return c
}

func (c *client) unsubscribe(filter string) []byte {
	c.t.Helper()
	c.send(packet(unsubscribe, uint16(9), c.list(nil), filter))
	return c.expect(unsuback, uint16(9))
}

// publish sends a message and completes its exchange. It returns the PUBACK's reason.
func (c *client) publish(m message) (reason int) {
	c.t.Helper()
	c.send(c.packetOf(m))
	switch id := max(m.id, 1); m.qos {
	case 0:
		c.quiet()
	case 1:
		if body := c.expect(puback, id); len(body) > 2 {
			return int(body[2])
		}
	case 2:
		c.expect(pubrec, id)
		c.send(packet(pubrel, id))
		c.expect(pubcomp, id)
	}
	return 0
}

// peek reads a message without acknowledging it.
func (c *client) peek(payload string) message {
	c.t.Helper()
	first, body, err := c.read()
	if err != nil || first&0xF0 != publish {
		c.t.Fatalf("got %#x %q, %v; want the message %q", first, body, err, payload)
	}
	m := c.parse(first, body)
	if payload != anything && m.payload != payload {
		c.t.Fatalf("got %.100q on %.100s; want %.100q", m.payload, m.topic, payload)
	}
	return m
}

const anything = "\x00anything"

// receive reads a message and completes its exchange.
func (c *client) receive(payload string) message {
	c.t.Helper()
	m := c.peek(payload)
	switch m.qos {
	case 1:
		c.send(packet(puback, m.id))
	case 2:
		c.send(packet(pubrec, m.id))
		c.expect(pubrel, m.id)
		c.send(packet(pubcomp, m.id))
	}
	return m
}

func same[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %#v, want %#v", what, got, want)
	}
}
