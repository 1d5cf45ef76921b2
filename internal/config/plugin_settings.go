package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/websocket"
	"amqpd/internal/rabbitmq"
)

// ProtocolPlugin is a protocol for which RabbitMQ has two plugins, rabbitmq_NAME and rabbitmq_web_NAME. It has four
// listeners: TCP and WebSocket, each with and without TLS.
type ProtocolPlugin struct {
	Name  string // in settings, keys and plugins, such as "stomp"
	title string // such as "STOMP"
	// The usual ports. Without the first two it has only the listeners for WebSocket.
	port, tlsPort, webPort, webTLSPort string

	field     func(*Config) *pluginListeners
	protocol  func(c *Config, definitions func() *meta.View) protocol.Protocol
	webSocket func(*Config) websocket.Options // without what pluginListeners has
}

// ProtocolPlugins lists the protocols of this kind.
var ProtocolPlugins = []*ProtocolPlugin{mqttPlugin, stompPlugin, amqp10Plugin}

// pluginListeners are the settings of a ProtocolPlugin's listeners.
type pluginListeners struct {
	tcp, web       listenerPair
	path           string   // of the WebSocket URL
	maxConnections int      // per WebSocket listener; 0 means no limit
	origins        []string // see websocket.Options
	hsts           string
	webTLS         TLSSettings
}

// listenerPair holds the settings of one RabbitMQ plugin's listeners.
type listenerPair struct {
	on                bool
	closed            bool // listen is "none"
	listen, tlsListen []string
	proxied           bool
}

// anonymousRows say who a client is that names no user.
var anonymousRows = []setting{
	{
		key: "anonymous-login-user", kind: "name", def: "guest",
		changes: atStart,
		doc:     "user of AMQP 1.0, stream, STOMP and MQTT clients that name none; loopback-users applies to it; none refuses such clients",
		rabbit:  rabbitKeys{keys: "anonymous_login_user"},
		set: into(func(c *Config) *string { return &c.anonymous.user }, func(text string) (string, error) {
			if text == "none" {
				return "", nil
			}
			return parse.NonEmpty(text)
		}),
	},
	{
		key: "anonymous-login-pass", kind: "text", def: "guest", secret: true,
		changes: atStart,
		doc:     "password of anonymous-login-user",
		rabbit:  rabbitKeys{keys: "anonymous_login_pass"},
		set:     into(func(c *Config) *string { return &c.anonymous.password }, parse.OptionalPassword),
	},
}

// credentials are a user's name and password. An empty name means no user.
type credentials struct{ user, password string }

// WebTLS returns the TLS settings of the plugin's WebSocket listener.
func (pl *ProtocolPlugin) WebTLS() TLSGroup {
	listen := "web-" + pl.Name + "-tls-listen"
	return TLSGroup{
		Prefix: "web-" + pl.Name + "-tls-", Field: func(c *Config) *TLSSettings { return &pl.field(c).webTLS }, changes: connections,
		rabbit:  "web_" + pl.Name + ".ssl",
		certDoc: "certificate of " + listen + "; empty uses tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with CA certificates; clients of " + listen + " then need a certificate signed by one of them; empty requires no certificate",
		ca:      rabbitconf.WebClientCA,
	}
}

// rows returns the settings of the plugin's listeners.
func (pl *ProtocolPlugin) rows() []setting {
	own, web := pl.Name+".", "web_"+pl.Name+"."
	tcpRows := pairRows(pl.Name, pl.title, pl.port, pl.tlsPort, "has the certificates and checks of amqps-listen",
		func(c *Config) *listenerPair { return &pl.field(c).tcp },
		rabbitKeys{keys: own + "listeners.tcp " + own + "listeners.tcp.$name", text: rabbitconf.ListenersOrNone},
		rabbitKeys{keys: own + "listeners.ssl " + own + "listeners.ssl.$name", text: rabbitconf.Listeners})
	if pl.port == "" {
		tcpRows = nil
	}
	webKeys := func(names string) string { return web + strings.ReplaceAll(names, " ", " "+web) }
	webRows := pairRows("web-"+pl.Name, pl.title+" over WebSocket", pl.webPort, pl.webTLSPort, "needs web-"+pl.Name+"-tls-cert or tls-cert",
		func(c *Config) *listenerPair { return &pl.field(c).web },
		rabbitKeys{keys: webKeys("tcp.listener tcp tcp.port tcp.ip port"), text: func(found []rabbitmq.Entry) (string, bool) {
			text, is := rabbitconf.WebAddress(pl.webPort)(found)
			return cmp.Or(text, "none"), is
		}},
		rabbitKeys{keys: webKeys("ssl.listener ssl ssl.port ssl.ip ssl.certfile"), text: rabbitconf.WebAddress(pl.webTLSPort)})
	return slices.Concat(tcpRows, webRows, []setting{
		{
			key: "web-" + pl.Name + "-path", kind: "path", def: "/ws",
			changes: atStart,
			doc:     "URL path of " + pl.title + " over WebSocket",
			rabbit:  rabbitKeys{keys: web + "ws_path"},
			set:     into(func(c *Config) *string { return &pl.field(c).path }, parse.PathPrefix),
		},
		{
			key: "web-" + pl.Name + "-max-connections", kind: "number", def: parse.UnlimitedCap,
			changes: atStart,
			doc:     "maximum number of " + pl.title + " connections per WebSocket listener",
			rabbit:  rabbitKeys{keys: webKeys("max_connections tcp.max_connections")},
			set:     into(func(c *Config) *int { return &pl.field(c).maxConnections }, parse.CapValue),
		},
		{
			key: "web-" + pl.Name + "-origins", kind: "list",
			changes: atStart,
			doc:     "origins of the web pages that may use " + pl.title + " over WebSocket, such as https://app.example; empty or * means all; a client that names no origin is no browser, and passes",
			rabbit:  rabbitKeys{keys: webKeys("allow_origins allow_origins.$name"), text: rabbitconf.Origins},
			set: into(func(c *Config) *[]string { return &pl.field(c).origins }, func(text string) ([]string, error) {
				return strings.Fields(strings.ReplaceAll(text, ",", " ")), nil
			}),
		},
		{
			key: "web-" + pl.Name + "-hsts", kind: "text",
			changes: atStart,
			doc:     "like http-hsts, for " + pl.title + " over WebSocket",
			rabbit:  rabbitKeys{keys: webKeys("hsts.policy strict_transport_security")},
			set:     into(func(c *Config) *string { return &pl.field(c).hsts }, parse.Text),
		},
	}, pl.WebTLS().rows())
}

// pairRows returns the settings of a listenerPair. Their keys begin with name, like those of RabbitMQ's plugin.
func pairRows(name, title, port, tlsPort, tlsDoc string, field func(*Config) *listenerPair, plain, secure rabbitKeys) []setting {
	group := strings.ReplaceAll(name, "-", "_")
	return []setting{
		{
			key: name + "-protocol", kind: "switch", def: "false",
			changes: immediately,
			doc: "serve " + title + " on :" + port + ", or where rabbitmq.conf says; on if RabbitMQ's plugin list has rabbitmq_" + group +
				"; an address in a flag, an AMQPD_ variable or the settings file is served regardless",
			rabbit: byListedPlugin("rabbitmq_"+group, plain.keys+" "+secure.keys),
			set:    into(func(c *Config) *bool { return &field(c).on }, parse.Bool),
		},
		{
			key: name + "-listen", kind: "addresses",
			changes: atStart,
			doc:     "host:port list for " + title + ", usually :" + port + "; none keeps the port closed even with " + name + "-protocol",
			rabbit:  plain,
			set: func(c *Config, text string) (err error) {
				if field(c).closed = text == "none"; !field(c).closed {
					field(c).listen, err = parse.Addresses(text)
				}
				return err
			},
		},
		{
			key: name + "-tls-listen", kind: "addresses",
			changes: atStart,
			doc:     "host:port list for " + title + " with TLS, usually :" + tlsPort + "; " + tlsDoc + "; empty disables it",
			rabbit:  secure,
			set:     into(func(c *Config) *[]string { return &field(c).tlsListen }, parse.Addresses),
		},
		switchRow(name+"-proxy-protocol", group+".proxy_protocol", func(c *Config) *bool { return &field(c).proxied },
			"like proxy-protocol, for "+name+"-listen and "+name+"-tls-listen"),
	}
}

// byListedPlugin is like byOptionalPlugin, but without a list of plugins it takes one of the listeners' keys as the wish for it.
func byListedPlugin(plugin, listenerKeys string) rabbitKeys {
	return rabbitKeys{keys: rabbitconf.PluginKeys + " " + listenerKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		if rabbitmq.Enables(rabbitconf.EnabledPlugins(found), plugin) {
			return "true", true
		}
		listed := slices.ContainsFunc(found, func(e rabbitmq.Entry) bool { return strings.HasPrefix(e.Key, rabbitconf.PluginsKey) })
		return "true", !listed && slices.ContainsFunc(found, func(e rabbitmq.Entry) bool { return e.Value != "none" })
	}}
}

// PluginListener is one of the four listeners of a ProtocolPlugin.
type PluginListener struct {
	Name, Key  string // name in the ready line; key of the setting
	Protocol   string // the protocol name in the management API
	Addresses  []string
	On, Secure bool
	Proxied    bool // connections begin with a PROXY header
	Plugin     *ProtocolPlugin
	Web        bool
	Open       *atomic.Int64 // for websocket.Options; may be nil
}

// PluginListeners returns the listeners of all ProtocolPlugins, as configured in c.
func (c *Config) PluginListeners() (all []PluginListener) {
	for _, pl := range ProtocolPlugins {
		add := func(name string, pair *listenerPair, port, protocol, secureProtocol string) {
			plain := pair.listen
			if len(plain) == 0 && !pair.closed {
				plain = []string{cmp.Or(c.usualListen, ":"+port)}
			}
			for _, kind := range []PluginListener{
				{Name: name, Addresses: plain, Protocol: protocol},
				{Name: name + "-tls", Addresses: pair.tlsListen, Protocol: secureProtocol, Secure: true},
			} {
				kind.Key, kind.Proxied = kind.Name+"-listen", pair.proxied
				kind.On = len(kind.Addresses) > 0 && (pair.on || c.setHere[kind.Key])
				kind.Plugin, kind.Web = pl, name != pl.Name
				all = append(all, kind)
			}
		}
		s, web := pl.field(c), "web-"+pl.Name
		if pl.port != "" {
			add(pl.Name, &s.tcp, pl.port, pl.Name, pl.Name+"/ssl")
		}
		add(web, &s.web, pl.webPort, "http/"+web, "https/"+web)
	}
	return all
}

// Served returns the protocol that a listener speaks. definitions returns those of the running node.
func (c *Config) Served(l PluginListener, definitions func() *meta.View) protocol.Protocol {
	served := l.Plugin.protocol(c, definitions)
	if !l.Web {
		return served
	}
	o, s := l.Plugin.webSocket(c), l.Plugin.field(c)
	o.Path, o.MaxConnections, o.Origins, o.HSTS = s.path, s.maxConnections, s.origins, s.hsts
	o.Open = l.Open
	return websocket.Wrap(served, o)
}

// ConnectionLimit returns the setting that limits a listener's connections, and its value. 0 means no limit.
func (c *Config) ConnectionLimit(l PluginListener) (key string, most int) {
	if !l.Web {
		return "", 0
	}
	return "web-" + l.Plugin.Name + "-max-connections", l.Plugin.field(c).maxConnections
}

// PluginHasTLS reports whether an open listener of a ProtocolPlugin speaks TLS and satisfies match.
func (c *Config) PluginHasTLS(match func(PluginListener) bool) bool {
	return slices.ContainsFunc(c.PluginListeners(), func(l PluginListener) bool { return l.On && l.Secure && match(l) })
}

// byPlugin maps a RabbitMQ plugin's enabled state to a boolean setting.
func byPlugin(plugin string) rabbitKeys {
	return rabbitKeys{keys: rabbitconf.PluginKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		return strconv.FormatBool(rabbitconf.PluginEnabled(found, plugin)), true
	}}
}

// byOptionalPlugin is like byPlugin for a plugin that is off unless a list enables it.
func byOptionalPlugin(plugin string) rabbitKeys {
	return rabbitKeys{keys: rabbitconf.PluginKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		return "true", rabbitmq.Enables(rabbitconf.EnabledPlugins(found), plugin)
	}}
}
