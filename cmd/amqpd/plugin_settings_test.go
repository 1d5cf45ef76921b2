package main

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestLoadConfig_PluginPortsAreClosedUnlessAskedFor(t *testing.T) {
	const tcp, web, neither = "[rabbitmq_stomp].", "[rabbitmq_web_stomp].", "[rabbitmq_management]."
	for _, c := range []struct{ file, text, plugins, flags, want string }{
		{"rabbitmq.conf", "stomp.default_vhost = v", "", "", ""},
		{"rabbitmq.conf", "stomp.listeners.tcp = none", "", "", ""},
		{"rabbitmq.conf", "stomp.listeners.tcp.1 = 1\nweb_stomp.ssl.port = 2", neither, "", ""},
		{"rabbitmq.conf", "stomp.listeners.tcp.1 = 1", "", "", "stomp=:1"},
		{"rabbitmq.conf", "", tcp, "", "stomp=:61613"},
		{"rabbitmq.conf", "", web, "", "stomp=:61613 web-stomp=:15674"},
		{"rabbitmq.conf", "stomp.listeners.tcp = none\nstomp.listeners.ssl.1 = 1\nweb_stomp.tcp.ip = 127.0.0.1", web, "", "stomp-tls=:1 web-stomp=127.0.0.1:15674"},
		{"rabbitmq.conf", "web_stomp.tcp.listener = none\nweb_stomp.ssl.certfile = c", web, "", "stomp=:61613 web-stomp-tls=:15673"},
		{"advanced.config", `[{rabbitmq_stomp, [{tcp_listeners, []}]}, {rabbitmq_web_stomp, [{tcp_config, [{ip, "::1"}, {port, 1}]}]}].`, web, "", "web-stomp=[::1]:1"},
		{"rabbitmq.conf", "", neither, "--stomp-tls-listen :1", "stomp-tls=:1"},
		{"rabbitmq.conf", "", neither, "--web-stomp-protocol", "web-stomp=:15674"},
		{"rabbitmq.conf", "", tcp, "--stomp-listen none", ""},
	} {
		files := map[string]string{c.file: c.text}
		if c.plugins != "" {
			files["enabled_plugins"] = c.plugins
		}
		got, err := load(t, "", "", append(strings.Fields(c.flags), "--config", dirOf(t, files))...)
		if err != nil {
			t.Fatal(err)
		}
		var open []string
		for _, l := range got.pluginListeners() {
			if l.on {
				open = append(open, l.name+"="+strings.Join(l.addresses, ","))
			}
		}
		if strings.Join(open, " ") != c.want {
			t.Errorf("%s with %s %s opens %q, want %q", c.text, c.plugins, c.flags, open, c.want)
		}
	}
}

func TestLoadConfig_PluginRefusals(t *testing.T) {
	for _, c := range [][3]string{
		{"r.conf", "stomp.listeners.ssl.1 = 1", "stomp-tls-listen needs a certificate"},
		{"r.conf", "web_stomp.ssl.port = 1", "web-stomp-tls-listen needs a certificate"},
		{"r.conf", "web_stomp.port = 15672", "web-stomp-listen has :15672, but http-listen"},
		{"r.conf", "web_stomp.ssl.crl_check = peer", "needs lists"},
		{"r.config", "[{rabbitmq_stomp, [{tcp_listen_options, [{ip, {127,0,0,1}}]}]}].", "restricts access"},
		{"r.config", "[{rabbitmq_web_stomp, [{ssl_config, [{verify_fun, {m, f}}]}]}].", "restricts access"},
	} {
		got, err := load(t, c[0], c[1])
		if err == nil {
			err = got.check()
		}
		if err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s: got %v, want %s", c[1], err, c[2])
		}
	}
}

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
		"ssl_options.certfile = " + files.tls.cert, "ssl_options.keyfile = " + files.tls.key, "ssl_options.cacertfile = " + files.tls.ca,
		"ssl_options.verify = verify_peer", "ssl_options.fail_if_no_peer_cert = false", "ssl_cert_login_from = common_name",
		"stomp.listeners.tcp.1 = 127.0.0.1:0", "stomp.listeners.ssl.1 = 127.0.0.1:0", "stomp.proxy_protocol = true", "stomp.ssl_cert_login = true",
		"web_stomp.tcp.listener = none", "web_stomp.ssl.ip = 127.0.0.1", "web_stomp.ssl.port = 0", "web_stomp.proxy_protocol = true", "web_stomp.ws_path = /stomp",
		"web_stomp.ssl.certfile = " + own.tls.cert, "web_stomp.ssl.keyfile = " + own.tls.key,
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
	n.expect(guest, "GET http /api/health/checks/certificate-expiration/100/years", "", http.StatusServiceUnavailable, own.tls.cert)
	n.command("rabbitmq-plugins", "set", "rabbitmq_management", "rabbitmq_web_stomp")
	n.command("rabbitmq-plugins", "disable", "rabbitmq_stomp")
	if c, err := net.Dial("tcp", n.address("web-stomp-tls")); err == nil {
		c.Close()
		t.Error("the port is still open")
	}
	n.command("rabbitmq-plugins", "enable", "rabbitmq_web_stomp")
	n.expect(guest, check, "", http.StatusOK, "")
}

func TestLoadConfig_MQTTPrefetch(t *testing.T) {
	for _, c := range []struct {
		text, plugins string
		want          uint16
	}{{"", "[].", 20}, {"", "[rabbitmq_web_mqtt].", 10}, {"mqtt.prefetch = 7", "[rabbitmq_mqtt].", 7}} {
		got, err := load(t, "", "", "--config", dirOf(t, map[string]string{"rabbitmq.conf": c.text, "enabled_plugins": c.plugins}))
		if err != nil {
			t.Fatal(err)
		}
		if got.mqtt.server.Prefetch != c.want {
			t.Errorf("%q with %s gives %d, want %d", c.text, c.plugins, got.mqtt.server.Prefetch, c.want)
		}
	}
}
