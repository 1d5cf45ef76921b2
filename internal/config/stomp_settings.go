package config

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/config/parse"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/stomp"
	"amqpd/internal/protocol/websocket"
)

// stompSettings configure STOMP.
type stompSettings struct {
	pluginListeners
	options      stomp.Options // its User and Password may be empty, which means those of anonymous logins
	maxFrameSize uint32        // bytes
	trailingLF   bool
	textFrames   bool
}

var stompPlugin = &ProtocolPlugin{
	Name: "stomp", title: "STOMP", port: "61613", tlsPort: "61614", webPort: "15674", webTLSPort: "15673",
	field: func(c *Config) *pluginListeners { return &c.stomp.pluginListeners },
	protocol: func(c *Config, _ func() *meta.View) protocol.Protocol {
		o := c.stomp.options
		o.User, o.Password = cmp.Or(o.User, c.anonymous.user), cmp.Or(o.Password, c.anonymous.password)
		o.MaxFrameSize, o.NoLineBreak = int(c.stomp.maxFrameSize), !c.stomp.trailingLF
		return stomp.Protocol(o)
	},
	webSocket: func(c *Config) websocket.Options {
		return websocket.Options{Subprotocols: []string{"v12.stomp", "v11.stomp", "v10.stomp"}, Text: c.stomp.textFrames, Split: stomp.Split}
	},
}

var stompRows = slices.Concat([]setting{
	{
		key: "stomp-default-user", kind: "name",
		changes: atStart,
		doc:     "user of STOMP clients that name none; empty means anonymous-login-user",
		rabbit:  rabbitKeys{keys: "stomp.default_user"},
		set:     into(func(c *Config) *string { return &c.stomp.options.User }, parse.Text),
	},
	{
		key: "stomp-default-pass", kind: "text", secret: true,
		changes: atStart,
		doc:     "password of stomp-default-user; empty means anonymous-login-pass",
		rabbit:  rabbitKeys{keys: "stomp.default_pass"},
		set:     into(func(c *Config) *string { return &c.stomp.options.Password }, parse.OptionalPassword),
	},
	{
		key: "stomp-default-vhost", kind: "name", def: "/",
		changes: atStart,
		doc:     "virtual host of STOMP clients that send no host header",
		rabbit:  rabbitKeys{keys: "stomp.default_vhost"},
		set:     into(func(c *Config) *string { return &c.stomp.options.Vhost }, parse.NonEmpty),
	},
	{
		key: "stomp-topic-exchange", kind: "name", def: stomp.DefaultTopicExchange,
		changes: atStart,
		doc:     "exchange behind the STOMP destinations that begin with /topic/",
		rabbit:  rabbitKeys{keys: "stomp.default_topic_exchange"},
		set:     into(func(c *Config) *string { return &c.stomp.options.TopicExchange }, exchangeName),
	},
	{
		key: "stomp-nack-requeue", kind: "switch", def: "true",
		changes: atStart,
		doc:     "requeue a message after a NACK without the header requeue; otherwise it is dead-lettered or dropped",
		rabbit:  rabbitKeys{keys: "stomp.default_nack_requeue"},
		set:     into(func(c *Config) *bool { return &c.stomp.options.NackRequeue }, parse.Bool),
	},
	{
		key: "stomp-max-frame-size", kind: "size", def: strconv.Itoa(stomp.DefaultMaxFrameSize), unit: "bytes",
		changes: atStart,
		doc:     "maximum size of a STOMP client's frame, with its headers and body; max-message-size applies too",
		rabbit:  rabbitKeys{keys: "stomp.max_frame_size"},
		set:     into(func(c *Config) *uint32 { return &c.stomp.maxFrameSize }, parse.Narrow(parse.Size(1, 1<<30))),
	},
	{
		key: "stomp-trailing-lf", kind: "switch", def: "true",
		changes: atStart,
		doc:     "send a line break after each STOMP frame, which some clients need and some old ones cannot skip",
		rabbit:  rabbitKeys{keys: "stomp.trailing_lf"},
		set:     into(func(c *Config) *bool { return &c.stomp.trailingLF }, parse.Bool),
	},
	switchRow("stomp-implicit-connect", "stomp.implicit_connect", func(c *Config) *bool { return &c.stomp.options.ImplicitConnect },
		"treat a STOMP client that leaves out CONNECT like one that sends it without headers"),
	switchRow("stomp-hide-server-info", "stomp.hide_server_info", func(c *Config) *bool { return &c.stomp.options.HideServer },
		"leave the product and its version out of CONNECTED"),
	switchRow("stomp-ssl-cert-login", "stomp.ssl_cert_login", func(c *Config) *bool { return &c.stomp.options.CertificateLogin },
		"log in a STOMP client that names no user by its verified certificate; see ssl-cert-login-from"),
}, stompPlugin.rows(), []setting{
	{
		key: "web-stomp-frame", kind: "text|binary", def: "text",
		changes: atStart,
		doc:     "type of the WebSocket messages that STOMP clients get; a frame that is not UTF-8 is always binary",
		rabbit:  rabbitKeys{keys: "web_stomp.ws_frame"},
		set:     into(func(c *Config) *bool { return &c.stomp.textFrames }, parse.OneOf([]parse.Choice[bool]{parse.Means("text", true), parse.Means("binary", false)})),
	},
	switchRow("web-stomp-http-auth", "web_stomp.use_http_auth", func(c *Config) *bool { return &c.stomp.options.HTTPLogin },
		"ignore the login in CONNECT over WebSocket, and use the HTTP request's basic authentication or else stomp-default-user"),
})

func exchangeName(text string) (string, error) {
	if text == "" || len(text) > amqp.MaxShortString {
		return "", errors.New("is not the name of an exchange")
	}
	return text, nil
}
