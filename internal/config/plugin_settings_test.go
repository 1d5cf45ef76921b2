package config

import (
	"strings"
	"testing"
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
		for _, l := range got.PluginListeners() {
			if l.On {
				open = append(open, l.Name+"="+strings.Join(l.Addresses, ","))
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
