package config

import (
	"slices"
	"strings"
	"testing"

	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/rabbitmq"
)

func TestLoadConfig_MistypedRestrictions(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"r.conf", "mqtt.allow_anonymus = false", "mqtt.allow_anonymous"},
		{"r.conf", "stomp.ssl_cert_logn = true", "stomp.ssl_cert_login"},
		{"r.conf", "management.disable_basic_auht = true", "management.disable_basic_auth"},
		{"r.conf", "prometheus.authentication.enable = true", "authentication.enabled"},
		{"r.conf", "stream.listener.tcp.1 = 127.0.0.1:5552", "stream.listeners"},
		{"r.conf", "runtime_parameters.limits.shovle = 1", "shovle"},
		{"r.conf", "tcp_listen_options.ifadr = 127.0.0.1", "ifaddr"},
		{"r.conf", "ssl_options.verify = verify_per", "verify_peer"},
		{"r.config", "[{rabbitmq_mqtt, [{allow_anonymus, false}]}].", "mqtt.allow_anonymous"},
		{"r.config", `[{rabbit, [{loopback_user, [<<"a">>]}]}].`, "loopback_users"},
		{"r.config", "[{rabbit, [{ssl_option, [{verify, verify_peer}]}]}].", "ssl_options.verify"},
		{"r.config", "[{amqp_client, [{ssl_options, [{verify_fun, x}]}]}].", "verify_fun"},
	} {
		if err := loadChecked(t, c.file, c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want an error with %s", c.text, err, c.want)
		}
	}
}

func TestKeys_ErlangNamesAreNoTypos(t *testing.T) {
	for _, row := range keyRows(t) {
		application, name, _ := strings.Cut(row[1], ".")
		entries, _ := rabbitmq.Arguments("-"+application+" '"+name+"' other", "test")
		for _, e := range entries {
			if classOf(e) == "refused" && row[2] == "no effect" {
				t.Errorf("%s is %s", row[1], classOf(e))
			}
		}
	}
}

func TestLoadConfig_Syntax(t *testing.T) {
	loopback := func(c *Config) bool { return slices.Contains(c.LoopbackUsers, "a.b") }
	for _, row := range []struct {
		file, text string
		holds      func(*Config) bool
	}{
		{"r.conf", `loopback_users.a\.b = true`, loopback},
		{"r.config", `[{rabbit, [{loopback_users, [<<"a" ".", "b">>]}]}].`, loopback},
		{"r.config", "[{rabbit, [{loopback_users, [\"a.\" % wrapped\n \"b\"]}]}].", loopback},
		{"r.config", `[{rabbit, [{runtime_parameters, [{limits, [{<<"shovel">>, 2}]}]}]}].`, func(c *Config) bool { return c.parameterLimits["shovel"] == 2 }},
		{"a.yaml", `auth-ldap: {"servers.1": "h", "port": 636, other_bind.password: 0123}`, func(c *Config) bool {
			return rabbitconf.JSONText(c.backends.Options["auth-ldap"]) == `{"other_bind.password":"0123","port":"636","servers.1":"h"}`
		}},
		{"a.yaml", "prometheus: false\nhttp-listen: ':15692'", func(c *Config) bool { return c.check() == nil }},
	} {
		if c, err := load(t, row.file, row.text); err != nil || !row.holds(c) {
			t.Errorf("%s is misread: %v", row.text, err)
		}
	}
}
