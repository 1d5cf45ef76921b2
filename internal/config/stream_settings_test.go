package config

import (
	"strings"
	"testing"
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
		if open := strings.Join(got.StreamAddresses(), ","); open != c.want {
			t.Errorf("%s with %s opens %q, want %q", c.text, c.plugins, open, c.want)
		}
	}
	if c, err := load(t, "", ""); err != nil || len(c.StreamAddresses()) > 0 {
		t.Errorf("by default: %v, %v", c.Stream, err)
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
