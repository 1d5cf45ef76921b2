package server

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/protocol"
)

// stompLogin sends a PROXY header and CONNECT, and returns the reply.
func stompLogin(t *testing.T, address string, secure *tls.Config, web bool, headers string) string {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(c, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 61613\r\n")
	if secure != nil {
		c = tls.Client(c, secure)
	}
	frame := "CONNECT\n" + headers + "\n\x00"
	if web {
		frame = "GET /stomp HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: k\r\n\r\n" +
			string([]byte{0x81, 0x80 + byte(len(frame)), 0, 0, 0, 0}) + frame
	}
	_, _ = io.WriteString(c, frame)
	reply, _ := bufio.NewReader(c).ReadString(0)
	return reply
}

func TestServe_STOMPListeners(t *testing.T) {
	a, files, client := tlsFiles(t)
	other, own, _ := tlsFiles(t)
	n := startConfigured(t, strings.Join([]string{
		"ssl_options.certfile = " + files.TLS.Cert, "ssl_options.keyfile = " + files.TLS.Key, "ssl_options.cacertfile = " + files.TLS.CA,
		"ssl_options.verify = verify_peer", "ssl_options.fail_if_no_peer_cert = false", "ssl_cert_login_from = common_name",
		"stomp.listeners.tcp.1 = 127.0.0.1:0", "stomp.listeners.ssl.1 = 127.0.0.1:0", "stomp.proxy_protocol = true", "stomp.ssl_cert_login = true",
		"web_stomp.tcp.listener = none", "web_stomp.ssl.ip = 127.0.0.1", "web_stomp.ssl.port = 0", "web_stomp.proxy_protocol = true", "web_stomp.ws_path = /stomp",
		"web_stomp.ssl.certfile = " + own.TLS.Cert, "web_stomp.ssl.keyfile = " + own.TLS.Key,
	}, "\n"))
	n.expect(guest, "PUT http /api/users/client", `{"password":"secret","tags":""}`, http.StatusCreated, "")
	n.expect(guest, "PUT http /api/permissions/%2F/client", `{"configure":"","write":"","read":""}`, http.StatusCreated, "")
	const named = "login:client\npasscode:secret\n"
	for i, c := range []struct {
		listener      string
		tls           *tls.Config
		headers, want string
	}{
		{"stomp", nil, named, "CONNECTED"},
		{"stomp", nil, "", "Access refused for user 'guest'"}, // the client is not on this machine
		{"stomp-tls", &tls.Config{RootCAs: a.pool(), Certificates: []tls.Certificate{client}}, "", "CONNECTED"},
		{"stomp-tls", &tls.Config{RootCAs: a.pool(), Certificates: []tls.Certificate{client}}, "login:client\n", "Access refused"},
		{"stomp-tls", &tls.Config{RootCAs: a.pool()}, "", "Access refused"},
		{"web-stomp-tls", &tls.Config{RootCAs: other.pool(), NextProtos: []string{"h2", "http/1.1"}}, named, "CONNECTED"},
	} {
		if c.tls != nil {
			c.tls.ServerName = "127.0.0.1"
		}
		if got := stompLogin(t, n.address(c.listener), c.tls, c.listener == "web-stomp-tls", c.headers); !strings.Contains(got, c.want) {
			t.Errorf("case %d: got %q, want %s", i, got, c.want)
		}
	}
	const check = "GET http /api/health/checks/protocol-listener/stomp,stomps,web-stomp+tls"
	n.expect(guest, check, "", http.StatusOK, "")
	n.expect(guest, "GET http /api/health/checks/certificate-expiration/100/years", "", http.StatusServiceUnavailable, own.TLS.Cert)
	n.command("rabbitmq-plugins", "set", "rabbitmq_management", "rabbitmq_web_stomp")
	n.command("rabbitmq-plugins", "disable", "rabbitmq_stomp")
	if c, err := net.Dial("tcp", n.address("web-stomp-tls")); err == nil {
		c.Close()
		t.Error("the port is still open")
	}
	n.command("rabbitmq-plugins", "enable", "rabbitmq_web_stomp")
	n.expect(guest, check, "", http.StatusOK, "")
}

type boundTo struct{ net.Listener }

func (boundTo) Addr() net.Addr { return &net.TCPAddr{Port: 7} }

func TestStreamAddress(t *testing.T) {
	for address, want := range map[string]string{":0": "host", "[::]:7": "host", "localhost:7": "localhost"} {
		if got := streamAddress(protocol.Address{}, []string{address}, []net.Listener{boundTo{}}, "rabbit@host"); got.Host != want || got.Port != 7 {
			t.Errorf("%s is advertised as %v", address, got)
		}
	}
}

// streamLogin opens a stream connection, and returns what the node has sent until then.
func streamLogin(t *testing.T, c net.Conn, mechanism, response string) (received []byte) {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	for _, frame := range []string{
		"\x00\x13\x00\x01\x00\x00\x00\x01\x00" + string(rune(len(mechanism))) + mechanism + "\x00\x00\x00" + string(rune(len(response))) + response,
		"\x00\x14\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00",
		"\x00\x15\x00\x01\x00\x00\x00\x02\x00\x01/",
	} {
		if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			t.Fatal(err)
		}
		var size uint32
		if err := binary.Read(c, binary.BigEndian, &size); err != nil {
			t.Fatalf("after %q: %v", received, err)
		}
		b, _ := io.ReadAll(io.LimitReader(c, int64(size)))
		received = append(received, b...)
	}
	return received
}

func TestServe_StreamListeners(t *testing.T) {
	a, files, client := tlsFiles(t)
	s := startServing(t, openBroker, "--stream-listen", "127.0.0.1:0", "--stream-tls-listen", "127.0.0.1:0", "--proxy-protocol",
		"--stream-advertised-host", "plain", "--stream-advertised-tls-host", "secure", "--stream-advertised-tls-port", "443", "--stream-heartbeat", "7",
		"--tls-cert", files.TLS.Cert, "--tls-key", files.TLS.Key, "--tls-ca", files.TLS.CA, "--default-user", "client", "--default-pass", "secret")
	match := regexp.MustCompile(`stream=(\S+:(\d+)) stream-tls=(\S+)`).FindStringSubmatch(s.ready)
	if match == nil {
		t.Fatalf("the ready line is %q", s.ready)
	}
	dial := func(address string) net.Conn {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(c, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 5552\r\n")
		return c
	}
	plain := dial(match[1])
	if got := streamLogin(t, plain, "PLAIN", "\x00client\x00secret"); !bytes.Contains(got, []byte("\x00\x10\x00\x00\x00\x00\x00\x07")) ||
		!bytes.Contains(got, []byte("plain")) || !bytes.HasSuffix(got, []byte(match[2])) {
		t.Errorf("without TLS: %q", got)
	}
	secure := tls.Client(dial(match[3]), &tls.Config{RootCAs: a.pool(), ServerName: "127.0.0.1", Certificates: []tls.Certificate{client}})
	if got := streamLogin(t, secure, "EXTERNAL", ""); !bytes.Contains(got, []byte("secure")) || !bytes.HasSuffix(got, []byte("443")) {
		t.Errorf("with a certificate: %q", got)
	}
	defer secure.Close()
	s.signals <- syscall.SIGTERM
	if rest, err := io.ReadAll(plain); err != nil || len(rest) > 0 {
		t.Errorf("the stop sends %q and ends with %v", rest, err)
	}
	plain.Close()
	if err := <-s.result; err != nil {
		t.Error(err)
	}
}

// The port is a fixed one, so the test keeps it closed and looks at the setting.
func TestPlugins_StreamIsSwitchedAtOnce(t *testing.T) {
	n := startConfigured(t, "stream.listeners.tcp = none")
	for _, step := range [][3]string{{"enable", "rabbitmq_stream_management", "true"}, {"disable", "rabbitmq_stream", "false"}} {
		n.command("rabbitmq-plugins", step[0], step[1])
		n.expect(guest, "GET http /api/settings/stream-protocol", "", 200, `"value":"`+step[2]+`"`)
		if on := n.command("rabbitmq-plugins", "list", "-e", "-m"); strings.Contains(on, "rabbitmq_stream\n") != (step[2] == "true") {
			t.Errorf("after %s: %s", step[0], on)
		}
	}
}
