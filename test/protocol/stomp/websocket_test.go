package stomp

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"unicode/utf8"

	"amqpd/test/node"
)

// messages is a WebSocket connection on which each Write is a message in fragments.
type messages struct {
	net.Conn
	in      *bufio.Reader
	rest    []byte
	opcodes []byte // of the messages read
}

func (m *messages) Write(b []byte) (int, error) {
	var wire []byte
	opcode := byte(1) // text
	if !utf8.Valid(b) {
		opcode = 2
	}
	for first, rest := opcode, b; len(rest) > 0; first = 0 {
		n := min(len(rest), 50_000)
		if n == len(rest) {
			first |= 0x80
		}
		wire = append(binary.BigEndian.AppendUint16(append(wire, first, 0xfe), uint16(n)), "mask"...)
		for i, c := range rest[:n] {
			wire = append(wire, c^"mask"[i%4])
		}
		rest = rest[n:]
	}
	_, err := m.Conn.Write(wire)
	return len(b), err
}

// Read fails unless each message is one frame.
func (m *messages) Read(b []byte) (int, error) {
	if len(m.rest) == 0 {
		var head [2]byte
		if _, err := io.ReadFull(m.in, head[:]); err != nil || head[0] == 0x88 {
			return 0, io.EOF
		}
		size := [8]byte{7: head[1]}
		_, _ = io.ReadFull(m.in, size[8-map[byte]int{126: 2, 127: 8}[head[1]]:])
		m.rest, m.opcodes = make([]byte, binary.BigEndian.Uint64(size[:])), append(m.opcodes, head[0]&0xf)
		if _, err := io.ReadFull(m.in, m.rest); err != nil || bytes.IndexByte(m.rest, 0) != len(m.rest)-2 {
			return 0, fmt.Errorf("not one frame: %.100q, %w", m.rest, err)
		}
	}
	n := copy(b, m.rest)
	m.rest = m.rest[n:]
	return n, nil
}

func dialWebSocket(t *testing.T, n *node.Node, headers ...string) *client {
	t.Helper()
	c := dial(t, addressOf(t, n, "http/web-stomp"))
	c.write("GET /ws HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n" +
		strings.Join(append(headers, "Sec-WebSocket-Key: k"), "\r\n") + "\r\n\r\n")
	r, err := http.ReadResponse(c.in, nil)
	if err != nil || r.StatusCode != http.StatusSwitchingProtocols {
		t.Fatal(r, err)
	}
	r.Body.Close()
	m := &messages{Conn: c.conn, in: c.in}
	return &client{t, m, bufio.NewReader(m)}
}

func webSocket(t *testing.T, n *node.Node) {
	c := dialWebSocket(t, n)
	c.send("CONNECT", "accept-version:1.2")
	c.expect("CONNECTED")
	c.call("SUBSCRIBE", "id:1", "destination:/topic/web")
	for _, body := range []string{"=\xff", "=" + strings.Repeat("0123456789", 250_000)} {
		c.send("SEND", "destination:/topic/web", body)
		c.expect("MESSAGE", body)
	}
	c.write(strings.Repeat(encode("SEND", "destination:web", "persistent:true", "receipt:r"), 3))
	for range 3 {
		c.expect("RECEIPT")
	}
	c.send("SEND", "destination:/topic/web", "="+strings.Repeat("x", 5<<20))
	c.expect("ERROR", "message:Frame too large")
	if got := fmt.Sprint(c.conn.(*messages).opcodes); got != "[1 1 2 1 1 1 1 1]" {
		t.Errorf("the opcodes are %s", got)
	}
}

func TestWebSocketSettings(t *testing.T) {
	t.Parallel()
	n := start(t, "--web-stomp-http-auth", "--web-stomp-frame", "binary", "--anonymous-login-user", "none", "--web-stomp-max-connections", "1")
	const guest = "Authorization: Basic Z3Vlc3Q6Z3Vlc3Q="
	for _, s := range [][3]string{{"X: y", "guest", "ERROR"}, {guest, "ignored", "CONNECTED"}, {guest, "beyond the limit", "ERROR"}} {
		c := dialWebSocket(t, n, s[0])
		c.send("CONNECT", "login:guest", "passcode:"+s[1])
		if c.expect(s[2]); c.conn.(*messages).opcodes[0] != 2 {
			t.Error("the message is not binary")
		}
	}
}
