package stomp

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

var listen = []string{"--stomp-listen", "127.0.0.1:0", "--web-stomp-listen", "127.0.0.1:0", "--password-hashing", "rabbit_password_hashing_sha256"}

func start(t *testing.T, flags ...string) *node.Node {
	t.Helper()
	return amqpd.Start(t, append(flags, listen...)...)
}

func get[T any](t *testing.T, n *node.Node, path string) (v T) {
	t.Helper()
	if err := json.Unmarshal(n.Ask(http.MethodGet, path, ""), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// addressOf returns a node's listener for a protocol.
func addressOf(t *testing.T, n *node.Node, protocol string) string {
	t.Helper()
	overview := get[struct {
		Node      string
		Listeners []struct {
			Node, Protocol string
			Port           int
		}
	}](t, n, "/api/overview")
	for _, l := range overview.Listeners {
		if l.Protocol == protocol && l.Node == overview.Node {
			return fmt.Sprint("127.0.0.1:", l.Port)
		}
	}
	t.Fatalf("no listener for %s in %+v", protocol, overview)
	return ""
}

func hasQueue(n *node.Node, name string) bool {
	status, _ := n.Request(http.MethodGet, "/api/queues/%2F/"+name, "")
	return status == http.StatusOK
}

// client is one connection. One goroutine may read while another writes.
type client struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

// frame is a server's frame. Its headers are as on the wire.
type frame struct {
	command, body string
	headers       map[string]string
}

func dial(t *testing.T, address string) *client {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(must.Timeout))
	return &client{t, conn, bufio.NewReader(conn)}
}

// connect opens a connection with STOMP 1.2.
func connect(t *testing.T, n *node.Node, headers ...string) *client {
	t.Helper()
	c := dial(t, addressOf(t, n, "stomp"))
	c.send("CONNECT", append(headers, "accept-version:1.2")...)
	c.expect("CONNECTED")
	return c
}

// encode returns a frame. A part that begins with = is its body.
func encode(command string, parts ...string) string {
	body := ""
	for _, part := range parts {
		if text, is := strings.CutPrefix(part, "="); is {
			body = text
		} else {
			command += "\n" + part
		}
	}
	return command + "\n\n" + body + "\x00"
}

// write ignores errors, which the next read shows.
func (c *client) write(text string) {
	_ = c.conn.SetWriteDeadline(time.Now().Add(must.Timeout))
	_, _ = io.WriteString(c.conn, text)
}

func (c *client) send(command string, parts ...string) { c.write(encode(command, parts...)) }

// call sends a frame and expects its receipt as the next one.
func (c *client) call(command string, parts ...string) {
	c.t.Helper()
	c.send(command, append(parts, "receipt:call")...)
	c.expect("RECEIPT", "receipt-id:call")
}

func (c *client) read() (f frame, err error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(must.Timeout))
	for f.command == "" {
		if f.command, err = c.in.ReadString('\n'); err != nil {
			return f, err
		}
		f.command = strings.TrimSpace(f.command)
	}
	for f.headers = map[string]string{}; ; {
		line, err := c.in.ReadString('\n')
		name, value, found := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		if _, repeated := f.headers[name]; err != nil || repeated {
			return f, fmt.Errorf("header %q: %w", line, err)
		} else if !found {
			break
		}
		f.headers[name] = value
	}
	size, _ := strconv.Atoi(f.headers["content-length"])
	body := make([]byte, size+1)
	if _, err = io.ReadFull(c.in, body); err == nil && body[size] != 0 {
		err = errors.New("the frame does not end in NUL")
	}
	f.body = string(body[:size])
	return f, err
}

// expect reads a frame and checks the parts that are given, as in encode. A bare name must not be among its headers.
func (c *client) expect(command string, parts ...string) frame {
	c.t.Helper()
	f, err := c.read()
	matches := err == nil && f.command == command
	for _, part := range parts {
		name, want, present := strings.Cut(part, ":")
		if body, is := strings.CutPrefix(part, "="); is {
			matches = matches && f.body == body
		} else {
			got, has := f.headers[name]
			matches = matches && has == present && got == want
		}
	}
	if !matches {
		c.t.Fatalf("got %.500q, %v; want %s %.200q", f, err, command, parts)
	}
	return f
}

// expectEnd checks that nothing follows, not even the answer to another frame.
func (c *client) expectEnd() {
	c.t.Helper()
	c.send("BEGIN", "transaction:end", "receipt:end")
	_ = c.conn.(*net.TCPConn).CloseWrite()
	if f, err := c.read(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("the connection goes on: %q, %v", f, err)
	}
}

// idle checks that the connection works and that no frame was on its way.
func (c *client) idle() { c.t.Helper(); c.call("SEND", "destination:/topic/nobody") }
