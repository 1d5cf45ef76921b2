package main

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"amqpd/protocol"
)

func TestLoadConfig_StreamPortIsClosedUnlessAskedFor(t *testing.T) {
	const plugin = "[rabbitmq_stream]."
	for _, c := range []struct{ file, text, plugins, want string }{
		{"rabbitmq.conf", "stream.advertised_host = a", "[rabbitmq_management].", ""},
		{"rabbitmq.conf", "stream.listeners.ssl.1 = 5551", "", ""},
		{"rabbitmq.conf", "", plugin, ":5552"},
		{"rabbitmq.conf", "", "[rabbitmq_stream_management].", ":5552"},
		{"rabbitmq.conf", "stream.listeners.tcp = none", plugin, ""},
		{"rabbitmq.conf", "stream.listeners.tcp.1 = 127.0.0.1:1", "", "127.0.0.1:1"},
		{"advanced.config", `[{rabbitmq_stream, [{tcp_listeners, [{"127.0.0.1", 1}]}]}].`, plugin, "127.0.0.1:1"},
		{"advanced.config", "[{rabbitmq_stream, [{tcp_listeners, []}]}].", plugin, ""},
	} {
		got, err := load(t, "", "", "--config", dirOf(t, map[string]string{c.file: c.text, "enabled_plugins": c.plugins}))
		if err != nil {
			t.Fatal(err)
		}
		if open := strings.Join(got.streamAddresses(), ","); open != c.want {
			t.Errorf("%s with %s opens %q, want %q", c.text, c.plugins, open, c.want)
		}
	}
	if c, err := load(t, "", ""); err != nil || len(c.streamAddresses()) > 0 {
		t.Errorf("by default: %v, %v", c.stream, err)
	}
	c, err := load(t, "r.conf", "queue_types.stream.enabled = false")
	wantTexts(t, c, err, "queue-types=classic,quorum")
}

func TestLoadConfig_StreamRefusals(t *testing.T) {
	for args, want := range map[string]string{
		"--stream-tls-listen :5551":             "stream-tls-listen needs a certificate",
		"--stream-protocol --amqp-listen :5552": "stream-listen has :5552, but amqp-listen has :5552 already",
		"--stream-advertised-host a:5552":       "without a port",
	} {
		c, err := load(t, "", "", strings.Fields(args)...)
		if err == nil {
			err = c.check()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", args, err, want)
		}
	}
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
		"--tls-cert", files.tls.cert, "--tls-key", files.tls.key, "--tls-ca", files.tls.ca, "--default-user", "client", "--default-pass", "secret")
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
