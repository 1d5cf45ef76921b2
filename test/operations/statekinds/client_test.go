package statekinds

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	withMQTT = "--mqtt-listen=127.0.0.1:0"
	hour     = 3_600_000 // ms
)

// client uses one node on behalf of one test.
type client struct {
	*node.Node
	t  *testing.T
	ch *amqp.Channel
}

func connect(t *testing.T, n *node.Node) *client {
	c := &client{n, t, n.Channel()}
	must.OK(c.t, c.ch.Confirm(false))
	must.OK(c.t, c.ch.Qos(1000, 0, false))
	return c
}

func (c *client) equal(what string, got, want any) {
	c.t.Helper()
	if !reflect.DeepEqual(got, want) {
		c.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// shows waits until a resource of the HTTP API contains a text.
func (c *client) shows(path, text string) {
	c.t.Helper()
	must.Eventually(c.t, path+" shows "+text, func() bool {
		_, body := c.Request(http.MethodGet, "/api/"+path, "")
		return strings.Contains(string(body), text)
	})
}

func (c *client) get(path string, answer any) {
	c.t.Helper()
	must.OK(c.t, json.Unmarshal(c.Ask(http.MethodGet, "/api/"+path, ""), answer))
}

func (c *client) name() string {
	var overview struct{ Node string }
	c.get("overview", &overview)
	return overview.Node
}

// run runs a command against the node, checks its exit code and returns its output.
func (c *client) run(code int, arguments ...string) string {
	c.t.Helper()
	out, got := amqpd.Run(c.t, append(arguments, "--data-dir", c.Data())...)
	c.equal(out+"exit code", got, code)
	return out
}

func (c *client) backup() (file string) {
	file = c.t.TempDir() + "/backup"
	c.run(0, "backup", file)
	return file
}

func (c *client) declare(queue string, arguments amqp.Table) {
	c.t.Helper()
	_, err := c.ch.QueueDeclare(queue, true, false, false, false, arguments)
	must.OK(c.t, err)
}

func (c *client) shovel(name, uri, from, to string) {
	c.Ask(http.MethodPut, "/api/parameters/shovel/%2F/"+name,
		fmt.Sprintf(`{"value":{"src-uri":%q,"src-queue":%q,"dest-uri":"amqp://","dest-queue":%q,"reconnect-delay":0.1}}`, uri, from, to))
	c.shows("shovels/vhost/%2F/"+name, `"state":"running"`)
}

// send publishes a persistent message, and reports whether it is confirmed.
func (c *client) send(exchange, key, body string, headers amqp.Table) bool {
	c.t.Helper()
	confirm, err := c.ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{DeliveryMode: 2, Headers: headers, Body: []byte(body)})
	must.OK(c.t, err)
	return confirm.Wait()
}

func (c *client) put(queue, body string, headers amqp.Table) {
	c.t.Helper()
	c.equal("confirmed", c.send("", queue, body, headers), true)
}

// hold waits for a queue's next message, and does not acknowledge it.
func (c *client) hold(queue string) (d amqp.Delivery) {
	c.t.Helper()
	must.Eventually(c.t, "a message in "+queue, func() (found bool) {
		var err error
		d, found, err = c.ch.Get(queue, false)
		must.OK(c.t, err)
		return found
	})
	return d
}

// take consumes a queue, whose deliverable messages must be exactly those given.
func (c *client) take(queue string, bodies ...string) {
	c.t.Helper()
	for i, want := range append(bodies, "the end") {
		if i == len(bodies) {
			c.put(queue, want, nil)
		}
		d := c.hold(queue)
		must.OK(c.t, d.Ack(false))
		c.equal("the next message of "+queue, string(d.Body), want)
	}
	_, err := c.ch.QueueDeclarePassive(queue, true, false, false, false, nil) // it follows the last ack
	must.OK(c.t, err)
}

// read consumes the next messages of a stream.
func (c *client) read(stream string, arguments amqp.Table, bodies ...string) {
	c.t.Helper()
	ch := connect(c.t, c.Node).ch
	deliveries, err := ch.Consume(stream, "", false, false, false, false, arguments)
	must.OK(c.t, err)
	for _, want := range bodies {
		d := c.next(deliveries)
		c.equal("the next message of "+stream, string(d.Body), want)
		must.OK(c.t, d.Ack(false))
	}
	must.OK(c.t, ch.Close())
}

func (c *client) next(deliveries <-chan amqp.Delivery) (d amqp.Delivery) {
	c.t.Helper()
	select {
	case d = <-deliveries:
	case <-time.After(must.Timeout):
		c.t.Fatal("timeout: a delivery")
	}
	return d
}

// device is a connection of MQTT 5.
type device struct {
	c    *client
	conn net.Conn
	in   *bufio.Reader
}

func field(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

// device connects with a session that lasts two hours. Its will, unless "", goes to the topic "gone" after one.
func (c *client) device(id string, clean bool, will string) *device {
	var overview struct {
		Node      string
		Listeners []struct {
			Node, Protocol string
			Port           int
		}
	}
	c.get("overview", &overview)
	d := &device{c: c}
	for _, l := range overview.Listeners {
		if l.Node == overview.Node && l.Protocol == "mqtt" {
			conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", l.Port))
			must.OK(c.t, err)
			d.conn, d.in = conn, bufio.NewReader(conn)
		}
	}
	c.t.Cleanup(func() { d.conn.Close() })
	flags := []byte{0xc0}
	if clean {
		flags[0] |= 0x02
	}
	if will != "" {
		flags[0], will = flags[0]|0x0c, "\x05\x18\x00\x00\x0e\x10"+field("gone")+field(will)
	}
	d.call(0x10, field("MQTT")+"\x05"+string(flags)+"\x00\x00\x05\x11\x00\x00\x1c\x20"+field(id)+will+field("guest")+field("guest"))
	return d
}

// call sends a packet and waits for the answer.
func (d *device) call(first byte, rest string) {
	must.OK(d.c.t, d.conn.SetDeadline(time.Now().Add(node.Patience)))
	_, err := d.conn.Write(append(binary.AppendUvarint([]byte{first}, uint64(len(rest))), rest...))
	must.OK(d.c.t, err)
	_, err = d.in.ReadByte()
	must.OK(d.c.t, err)
	size, err := binary.ReadUvarint(d.in)
	must.OK(d.c.t, err)
	_, err = io.CopyN(io.Discard, d.in, int64(size))
	must.OK(d.c.t, err)
}
