package main

import (
	"cmp"
	"crypto/tls"
	"net"
	"slices"
	"strings"

	"amqpd/cluster/meta"
	"amqpd/protocol"
	"amqpd/protocol/websocket"
	"amqpd/rabbitmq"
)

// protocolPlugin is a protocol for which RabbitMQ has two plugins, rabbitmq_NAME and rabbitmq_web_NAME. It has four
// listeners: TCP and WebSocket, each with and without TLS.
type protocolPlugin struct {
	name  string // in settings, keys and plugins, such as "stomp"
	title string // such as "STOMP"
	// The usual ports.
	port, tlsPort, webPort, webTLSPort string

	field     func(*config) *pluginListeners
	protocol  func(c *config, definitions func() *meta.View) protocol.Protocol
	webSocket func(*config) websocket.Options // without Path and MaxConnections
}

// protocolPlugins lists the protocols of this kind.
var protocolPlugins = []*protocolPlugin{mqttPlugin, stompPlugin}

// pluginListeners are the settings of a protocolPlugin's listeners.
type pluginListeners struct {
	tcp, web       listenerPair
	path           string // of the WebSocket URL
	maxConnections int    // per WebSocket listener; 0 means no limit
	webTLS         tlsSettings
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
		doc:     "user of STOMP and MQTT clients that name none; loopback-users applies to it; none refuses such clients",
		rabbit:  rabbitKeys{keys: "anonymous_login_user"},
		set: into(func(c *config) *string { return &c.anonymous.user }, func(text string) (string, error) {
			if text == "none" {
				return "", nil
			}
			return nonEmpty(text)
		}),
	},
	{
		key: "anonymous-login-pass", kind: "text", def: "guest", secret: true,
		changes: atStart,
		doc:     "password of anonymous-login-user",
		rabbit:  rabbitKeys{keys: "anonymous_login_pass"},
		set:     into(func(c *config) *string { return &c.anonymous.password }, optionalPassword),
	},
}

// credentials are a user's name and password. An empty name means no user.
type credentials struct{ user, password string }

// webTLS returns the TLS settings of the plugin's WebSocket listener.
func (pl *protocolPlugin) webTLS() tlsGroup {
	listen := "web-" + pl.name + "-tls-listen"
	return tlsGroup{
		prefix: "web-" + pl.name + "-tls-", field: func(c *config) *tlsSettings { return &pl.field(c).webTLS }, changes: connections,
		rabbit:  "web_" + pl.name + ".ssl",
		certDoc: "certificate of " + listen + "; empty uses tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with CA certificates; clients of " + listen + " then need a certificate signed by one of them; empty requires no certificate",
		ca:      webClientCA,
	}
}

// rows returns the settings of the plugin's listeners.
func (pl *protocolPlugin) rows() []setting {
	own, web := pl.name+".", "web_"+pl.name+"."
	tcpRows := pairRows(pl.name, pl.title, pl.port, pl.tlsPort, "has the certificates and checks of amqps-listen",
		func(c *config) *listenerPair { return &pl.field(c).tcp },
		rabbitKeys{keys: own + "listeners.tcp " + own + "listeners.tcp.$name", text: listenersOrNone},
		rabbitKeys{keys: own + "listeners.ssl " + own + "listeners.ssl.$name", text: listeners})
	webKeys := func(names string) string { return web + strings.ReplaceAll(names, " ", " "+web) }
	webRows := pairRows("web-"+pl.name, pl.title+" over WebSocket", pl.webPort, pl.webTLSPort, "needs web-"+pl.name+"-tls-cert or tls-cert",
		func(c *config) *listenerPair { return &pl.field(c).web },
		rabbitKeys{keys: webKeys("tcp.listener tcp tcp.port tcp.ip port"), text: func(found []rabbitmq.Entry) (string, bool) {
			text, is := webAddress(pl.webPort)(found)
			return cmp.Or(text, "none"), is
		}},
		rabbitKeys{keys: webKeys("ssl.listener ssl ssl.port ssl.ip ssl.certfile"), text: webAddress(pl.webTLSPort)})
	return slices.Concat(tcpRows, webRows, []setting{
		{
			key: "web-" + pl.name + "-path", kind: "path", def: "/ws",
			changes: atStart,
			doc:     "URL path of " + pl.title + " over WebSocket",
			rabbit:  rabbitKeys{keys: web + "ws_path"},
			set:     into(func(c *config) *string { return &pl.field(c).path }, pathPrefix),
		},
		{
			key: "web-" + pl.name + "-max-connections", kind: "number", def: unlimitedCap,
			changes: atStart,
			doc:     "maximum number of " + pl.title + " connections per WebSocket listener",
			rabbit:  rabbitKeys{keys: web + "max_connections"},
			set:     into(func(c *config) *int { return &pl.field(c).maxConnections }, capValue),
		},
	}, pl.webTLS().rows())
}

// pairRows returns the settings of a listenerPair. Their keys begin with name, like those of RabbitMQ's plugin.
func pairRows(name, title, port, tlsPort, tlsDoc string, field func(*config) *listenerPair, plain, secure rabbitKeys) []setting {
	group := strings.ReplaceAll(name, "-", "_")
	return []setting{
		{
			key: name + "-protocol", kind: "switch", def: "false",
			changes: immediately,
			doc: "serve " + title + " on :" + port + ", or where rabbitmq.conf says; on if RabbitMQ's plugin list has rabbitmq_" + group +
				"; an address in a flag, an AMQPD_ variable or the settings file is served regardless",
			rabbit: byListedPlugin("rabbitmq_"+group, plain.keys+" "+secure.keys),
			set:    into(func(c *config) *bool { return &field(c).on }, yesOrNo),
		},
		{
			key: name + "-listen", kind: "addresses",
			changes: atStart,
			doc:     "host:port list for " + title + ", usually :" + port + "; none keeps the port closed even with " + name + "-protocol",
			rabbit:  plain,
			set: func(c *config, text string) (err error) {
				if field(c).closed = text == "none"; !field(c).closed {
					field(c).listen, err = addresses(text)
				}
				return err
			},
		},
		{
			key: name + "-tls-listen", kind: "addresses",
			changes: atStart,
			doc:     "host:port list for " + title + " with TLS, usually :" + tlsPort + "; " + tlsDoc + "; empty disables it",
			rabbit:  secure,
			set:     into(func(c *config) *[]string { return &field(c).tlsListen }, addresses),
		},
		switchRow(name+"-proxy-protocol", group+".proxy_protocol", func(c *config) *bool { return &field(c).proxied },
			"like proxy-protocol, for "+name+"-listen and "+name+"-tls-listen"),
	}
}

// byListedPlugin is like byOptionalPlugin, but without a list of plugins it takes one of the listeners' keys as the wish for it.
func byListedPlugin(plugin, listenerKeys string) rabbitKeys {
	return rabbitKeys{keys: pluginKeys + " " + listenerKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		if rabbitmq.Enables(enabledPlugins(found), plugin) {
			return "true", true
		}
		listed := slices.ContainsFunc(found, func(e rabbitmq.Entry) bool { return strings.HasPrefix(e.Key, pluginsKey) })
		return "true", !listed && slices.ContainsFunc(found, func(e rabbitmq.Entry) bool { return e.Value != "none" })
	}}
}

// pluginListener is one of the four listeners of a protocolPlugin.
type pluginListener struct {
	name, key  string // name in the ready line; key of the setting
	protocol   string // the protocol name in the management API
	addresses  []string
	on, secure bool
	proxied    bool // connections begin with a PROXY header
	plugin     *protocolPlugin
	web        bool
}

// pluginListeners returns the listeners of all protocolPlugins, as configured in c.
func (c *config) pluginListeners() (all []pluginListener) {
	for _, pl := range protocolPlugins {
		add := func(name string, pair *listenerPair, port, protocol, secureProtocol string) {
			plain := pair.listen
			if len(plain) == 0 && !pair.closed {
				plain = []string{cmp.Or(c.usualListen, ":"+port)}
			}
			for _, kind := range []pluginListener{
				{name: name, addresses: plain, protocol: protocol},
				{name: name + "-tls", addresses: pair.tlsListen, protocol: secureProtocol, secure: true},
			} {
				kind.key, kind.proxied = kind.name+"-listen", pair.proxied
				kind.on = len(kind.addresses) > 0 && (pair.on || c.setHere[kind.key])
				kind.plugin, kind.web = pl, name != pl.name
				all = append(all, kind)
			}
		}
		s, web := pl.field(c), "web-"+pl.name
		add(pl.name, &s.tcp, pl.port, pl.name, pl.name+"/ssl")
		add(web, &s.web, pl.webPort, "http/"+web, "https/"+web)
	}
	return all
}

// served returns the protocol that a listener speaks. definitions returns those of the running node.
func (c *config) served(l pluginListener, definitions func() *meta.View) protocol.Protocol {
	served := l.plugin.protocol(c, definitions)
	if !l.web {
		return served
	}
	o, s := l.plugin.webSocket(c), l.plugin.field(c)
	o.Path, o.MaxConnections = s.path, s.maxConnections
	return websocket.Wrap(served, o)
}

// pluginKinds returns the listeners of all protocolPlugins, ready to be served.
func (p *process) pluginKinds(c *config) (kinds []listenerKind) {
	for _, l := range c.pluginListeners() {
		kind := listenerKind{name: l.name, key: l.key, on: l.on, addresses: l.addresses, protocol: l.protocol, proxied: l.proxied}
		kind.serve = func(open net.Listener) error {
			return p.node.ServeProtocol(named{open, l.protocol}, c.served(l, p.node.Definitions))
		}
		switch {
		case l.secure && l.web:
			kind.tls = func(s *certificates) *tls.Config { return current(s.webSockets[l.plugin]) }
		case l.secure:
			kind.tls = (*certificates).listenerConfig
		}
		kinds = append(kinds, kind)
	}
	return kinds
}

// named is a listener that reports its protocol name.
type named struct {
	net.Listener
	protocol string
}

// Protocol returns RabbitMQ's name for the listener's protocol.
func (n named) Protocol() string { return n.protocol }

// pluginHasTLS reports whether an open listener of a protocolPlugin speaks TLS and satisfies match.
func (c *config) pluginHasTLS(match func(pluginListener) bool) bool {
	return slices.ContainsFunc(c.pluginListeners(), func(l pluginListener) bool { return l.on && l.secure && match(l) })
}
