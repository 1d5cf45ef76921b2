package config

import (
	"cmp"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/config/parse"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp091"
	"amqpd/internal/protocol/amqp10"
	"amqpd/internal/protocol/websocket"
)

// amqp10Settings configure AMQP 1.0.
type amqp10Settings struct {
	pluginListeners
	options   amqp10.Options
	addressV1 bool
}

var amqp10Plugin = &ProtocolPlugin{
	Name: "amqp", title: "AMQP 1.0", webPort: "15678", webTLSPort: "15677",
	field:    func(c *Config) *pluginListeners { return &c.amqp10.pluginListeners },
	protocol: func(c *Config, _ func() *meta.View) protocol.Protocol { return amqp10.Protocol(c.AMQP10()) },
	webSocket: func(*Config) websocket.Options {
		return websocket.Options{Subprotocols: []string{"amqp", "AMQPWSB10"}, RequireSubprotocol: true} // the second is from the standard's drafts
	},
}

// AMQP returns the protocol of the AMQP listeners, which speak both versions.
func (c *Config) AMQP() protocol.Protocol {
	return amqp10.Beside(amqp091.Protocol(), c.AMQP10())
}

// AMQP10 returns the options of AMQP 1.0.
func (c *Config) AMQP10() amqp10.Options {
	o := c.amqp10.options
	o.Vhost, o.NoAddressV1 = cmp.Or(o.Vhost, c.first.Vhost), !c.amqp10.addressV1
	// RabbitMQ 3 has a user without a password here. It can only narrow who gets in.
	if o.User == "" || o.User == c.anonymous.user {
		o.User, o.Password = c.anonymous.user, c.anonymous.password
	} else {
		o.User = ""
	}
	return o
}

var amqp10Rows = []setting{
	{
		key: "amqp10-default-vhost", kind: "name",
		changes: atStart,
		doc:     "virtual host of AMQP 1.0 clients that name none; empty means default-vhost",
		rabbit:  rabbitKeys{keys: "amqp1_0.default_vhost"},
		set:     into(func(c *Config) *string { return &c.amqp10.options.Vhost }, parse.Text),
	},
	{
		key: "amqp10-default-user", kind: "name",
		changes: atStart,
		doc:     "refuses the mechanism ANONYMOUS if it is none, or another name than anonymous-login-user",
		rabbit:  rabbitKeys{keys: "amqp1_0.default_user"},
		set:     into(func(c *Config) *string { return &c.amqp10.options.User }, parse.Text),
	},
	{
		key: "amqp10-max-sessions", kind: "number", def: "0",
		changes: atStart,
		doc:     "most sessions of an AMQP 1.0 connection; 0 means 64, or 2047 for a JMS client",
		rabbit:  rabbitKeys{keys: "session_max_per_connection"},
		set:     into(func(c *Config) *uint16 { return &c.amqp10.options.MaxSessions }, parse.Number[uint16](0, 65535)),
	},
	{
		key: "amqp10-max-links", kind: "number", def: "0",
		changes: atStart,
		doc:     "most links of an AMQP 1.0 session; 0 means 256, or 65536 for a JMS client",
		rabbit:  rabbitKeys{keys: "link_max_per_session"},
		set:     into(func(c *Config) *uint32 { return &c.amqp10.options.MaxLinks }, parse.Number[uint32](0, 1<<32-1)),
	},
	{
		key: "amqp10-address-v1", kind: "switch", def: "true",
		changes: atStart,
		doc:     "accept the addresses of RabbitMQ 3 and bare names, which JMS clients need",
		rabbit:  rabbitKeys{keys: "deprecated_features.permit.amqp_address_v1"},
		set:     into(func(c *Config) *bool { return &c.amqp10.addressV1 }, parse.Bool),
	},
	{
		key: "amqp10-unwrap-values", kind: "switch", def: "false",
		changes: atStart,
		doc:     "give other protocols' consumers of a queue a string or binary value as the plain body",
		set:     into(func(c *Config) *bool { return &c.amqp10.options.UnwrapValues }, parse.Bool),
	},
}
