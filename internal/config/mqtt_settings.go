package config

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/mqtt"
	"amqpd/internal/protocol/websocket"
	"amqpd/internal/rabbitmq"
)

// mqttSettings configure MQTT.
type mqttSettings struct {
	pluginListeners
	server mqtt.Server // without what the other fields say

	allowAnonymous, disconnectUnauthorized bool
	anonymous                              credentials // empty parts mean those of anonymous logins
	clientID                               auth.CertificateName
	maxConnect, maxPacket                  uint32 // bytes
}

var mqttPlugin = &ProtocolPlugin{
	Name: "mqtt", title: "MQTT", port: "1883", tlsPort: "8883", webPort: "15675", webTLSPort: "15676",
	field:    func(c *Config) *pluginListeners { return &c.mqtt.pluginListeners },
	protocol: mqttProtocol,
	webSocket: func(*Config) websocket.Options {
		return websocket.Options{Subprotocols: []string{"mqtt", "mqttv3.1"}, RequireSubprotocol: true}
	},
}

func mqttProtocol(c *Config, definitions func() *meta.View) protocol.Protocol {
	m := &c.mqtt
	s := m.server
	if m.allowAnonymous {
		s.AnonymousUser, s.AnonymousPassword = cmp.Or(m.anonymous.user, c.anonymous.user), cmp.Or(m.anonymous.password, c.anonymous.password)
	}
	if m.clientID.From != "" {
		s.ClientIDOf = m.clientID.Of
	}
	s.KeepUnauthorized, s.MaxConnectSize, s.MaxPacketSize = !m.disconnectUnauthorized, int(m.maxConnect), int(m.maxPacket)
	byCertificate, byPort := vhostMapping(definitions, "mqtt_default_vhosts"), vhostMapping(definitions, "mqtt_port_to_vhost_mapping")
	s.VhostOf = func(port int, certificate *x509.Certificate) (vhost string) {
		if certificate != nil {
			vhost = byCertificate(auth.DistinguishedName(certificate.RawSubject))
		}
		return cmp.Or(vhost, byPort(strconv.Itoa(port)))
	}
	return s.Protocol()
}

// vhostMapping returns a lookup in a global parameter that maps names to virtual hosts. The parameter may
// list every device, so it is parsed once per change and not at each login.
func vhostMapping(definitions func() *meta.View, parameter string) func(name string) string {
	var mu sync.Mutex
	var parsed []byte
	var vhosts map[string]string
	return func(name string) string {
		p, set := definitions().GlobalParameter(parameter)
		if !set {
			return ""
		}
		mu.Lock()
		defer mu.Unlock()
		if !bytes.Equal(p.Value, parsed) {
			parsed, vhosts = p.Value, nil
			_ = json.Unmarshal(parsed, &vhosts) // what is not a name maps nothing
		}
		return vhosts[name]
	}
}

var mqttRows = slices.Concat([]setting{
	{
		key: "mqtt-vhost", kind: "name", def: "/",
		changes: atStart,
		doc:     "virtual host of MQTT clients, unless their user name, certificate or port names another",
		rabbit:  rabbitKeys{keys: "mqtt.vhost"},
		set:     into(func(c *Config) *string { return &c.mqtt.server.Vhost }, parse.NonEmpty),
	},
	{
		key: "mqtt-exchange", kind: "name", def: "amq.topic",
		changes: atStart,
		doc:     "topic exchange of MQTT; it must exist in each virtual host that MQTT clients use",
		rabbit:  rabbitKeys{keys: "mqtt.exchange"},
		set:     into(func(c *Config) *string { return &c.mqtt.server.Exchange }, exchangeName),
	},
	{
		key: "mqtt-allow-anonymous", kind: "switch", def: "true",
		changes: atStart,
		doc:     "log in an MQTT client without credentials as mqtt-default-user",
		rabbit:  rabbitKeys{keys: "mqtt.allow_anonymous"},
		set:     into(func(c *Config) *bool { return &c.mqtt.allowAnonymous }, parse.Bool),
	},
	{
		key: "mqtt-default-user", kind: "name",
		changes: atStart,
		doc:     "user of MQTT clients that name none; empty means anonymous-login-user",
		rabbit:  rabbitKeys{keys: "mqtt.default_user"},
		set:     into(func(c *Config) *string { return &c.mqtt.anonymous.user }, parse.Text),
	},
	{
		key: "mqtt-default-pass", kind: "text", secret: true,
		changes: atStart,
		doc:     "password of mqtt-default-user; empty means anonymous-login-pass",
		rabbit:  rabbitKeys{keys: "mqtt.default_pass"},
		set:     into(func(c *Config) *string { return &c.mqtt.anonymous.password }, parse.OptionalPassword),
	},
	switchRow("mqtt-ssl-cert-login", "mqtt.ssl_cert_login", func(c *Config) *bool { return &c.mqtt.server.CertificateLogin },
		"log in an MQTT client without credentials by its verified certificate; see ssl-cert-login-from"),
	{
		key: "mqtt-ssl-cert-client-id-from", kind: "none|distinguished_name|subject_alternative_name", def: "none",
		changes: atStart,
		doc:     "name in its certificate that an MQTT client must use as its client ID",
		rabbit:  rabbitKeys{keys: "mqtt.ssl_cert_client_id_from"},
		set: into(func(c *Config) *string { return &c.mqtt.clientID.From }, parse.OneOf([]parse.Choice[string]{
			parse.Means("none", ""), parse.Means("distinguished_name", "distinguished_name"), parse.Means("subject_alternative_name", "subject_alternative_name"),
		})),
	},
	{
		key: "mqtt-ssl-cert-san-type", kind: strings.Join(auth.SANTypes, "|"), def: "dns",
		changes: atStart,
		doc:     "type of the subject alternative name that is the client ID",
		rabbit:  rabbitKeys{keys: "mqtt.ssl_cert_login_san_type"},
		set:     into(func(c *Config) *string { return &c.mqtt.clientID.SANType }, parse.OneOf(parse.Words(auth.SANTypes))),
	},
	{
		key: "mqtt-ssl-cert-san-index", kind: "number", def: "0",
		changes: atStart,
		doc:     "which name of that type is the client ID, from 0",
		rabbit:  rabbitKeys{keys: "mqtt.ssl_cert_login_san_index"},
		set:     into(func(c *Config) *uint16 { return &c.mqtt.clientID.SANIndex }, parse.Number[uint16](0, math.MaxUint16)),
	},
	{
		key: "mqtt-disconnect-on-unauthorized", kind: "switch", def: "true",
		changes: atStart,
		doc:     "close an MQTT connection whose publish or subscription is refused; otherwise a version before 5 gets an ordinary PUBACK for the dropped message",
		rabbit:  rabbitKeys{keys: "mqtt.disconnect_on_unauthorized"},
		set:     into(func(c *Config) *bool { return &c.mqtt.disconnectUnauthorized }, parse.Bool),
	},
	switchRow("mqtt-client-id-header", "mqtt.message_interceptors.incoming.set_client_id_annotation.enabled",
		func(c *Config) *bool { return &c.mqtt.server.StampClientID }, "give each message from MQTT the header x-opt-mqtt-client-id"),
	{
		key: "mqtt-exact-topics", kind: "switch", def: "false",
		changes: atStart,
		doc:     "keep the dots in MQTT topics, which become slashes in routing keys; set it alike on all nodes, before the first client",
		set:     into(func(c *Config) *bool { return &c.mqtt.server.ExactTopics }, parse.Bool),
	},
	switchRow("mqtt-ignore-colons", "mqtt.ignore_colons_in_username", func(c *Config) *bool { return &c.mqtt.server.IgnoreColons },
		"take a user name with a colon whole, and not as vhost:user"),
	switchRow("mqtt-sparkplug", "mqtt.sparkplug", func(c *Config) *bool { return &c.mqtt.server.Sparkplug },
		"keep the dot in topics that begin like spBv1.0, which is spBv1___0 in routing keys"),
	{
		key: "mqtt-queue-type", kind: "default|classic|quorum", def: "default",
		changes: atStart,
		doc:     "type of the new queues of persistent MQTT sessions and shared subscriptions; default means that of the virtual host",
		rabbit:  rabbitKeys{keys: "mqtt.durable_queue_type"},
		set: into(func(c *Config) *string { return &c.mqtt.server.QueueType },
			parse.OneOf([]parse.Choice[string]{parse.Means("default", ""), parse.Means("classic", "classic"), parse.Means("quorum", "quorum")})),
	},
	{
		key: "mqtt-max-session-expiry", kind: "number", def: "86400", unit: "seconds",
		changes: atStart,
		doc:     "longest time that an MQTT session outlasts its connection, or infinity; persistent sessions before version 5 last this long",
		rabbit:  rabbitKeys{keys: "mqtt.max_session_expiry_interval_seconds mqtt.subscription_ttl", text: sessionExpiry},
		set: into(func(c *Config) *uint32 { return &c.mqtt.server.MaxSessionExpiry }, func(text string) (uint32, error) {
			if text == parse.UnlimitedCap {
				return mqtt.Never, nil
			}
			return parse.Number[uint32](0, math.MaxUint32)(text)
		}),
	},
	{
		key: "mqtt-prefetch", kind: "number", def: "20",
		changes: atStart,
		doc:     "maximum number of an MQTT client's unacknowledged deliveries; 0 leaves it to the client's Receive Maximum; 10 as in RabbitMQ if its plugin list enables MQTT",
		rabbit:  rabbitKeys{keys: "mqtt.prefetch " + rabbitconf.PluginKeys, text: mqttPrefetch},
		set:     into(func(c *Config) *uint16 { return &c.mqtt.server.Prefetch }, parse.Number[uint16](0, math.MaxUint16)),
	},
	{
		key: "mqtt-max-topic-aliases", kind: "number", def: "16",
		changes: atStart,
		doc:     "number of topic aliases that a client of MQTT 5 may use",
		rabbit:  rabbitKeys{keys: "mqtt.topic_alias_maximum"},
		set:     into(func(c *Config) *uint16 { return &c.mqtt.server.MaxTopicAliases }, parse.Number[uint16](0, math.MaxUint16)),
	},
	{
		key: "mqtt-max-subscriptions", kind: "number", def: "100000",
		changes: atStart,
		doc:     "maximum number of an MQTT session's subscriptions, or infinity",
		set:     into(func(c *Config) *int { return &c.mqtt.server.MaxSubscriptions }, parse.CapValue),
	},
	{
		key: "mqtt-max-filter-levels", kind: "number", def: "256",
		changes: atStart,
		doc:     "maximum number of levels in the filter of a new MQTT subscription, or infinity",
		set:     into(func(c *Config) *int { return &c.mqtt.server.MaxFilterLevels }, parse.CapValue),
	},
	{
		key: "mqtt-max-connect-size", kind: "size", def: "65536", unit: "bytes",
		changes: atStart,
		doc:     "maximum size of an MQTT client's CONNECT packet",
		rabbit:  rabbitKeys{keys: "mqtt.max_packet_size_unauthenticated"},
		set:     into(func(c *Config) *uint32 { return &c.mqtt.maxConnect }, parse.Narrow(parse.Size(1, mqtt.MaxPacket))),
	},
	{
		key: "mqtt-max-packet-size", kind: "size", def: "16777216", unit: "bytes",
		changes: atStart,
		doc:     "maximum size of an MQTT client's later packets; max-message-size applies too",
		rabbit:  rabbitKeys{keys: "mqtt.max_packet_size_authenticated"},
		set:     into(func(c *Config) *uint32 { return &c.mqtt.maxPacket }, parse.Narrow(parse.Size(1, mqtt.MaxPacket))),
	},
}, mqttPlugin.rows())

// sessionExpiry reads the key in seconds, or else the one in milliseconds that RabbitMQ had before 3.13.
func sessionExpiry(found []rabbitmq.Entry) (text string, is bool) {
	for _, e := range found {
		if e.Key != "mqtt.subscription_ttl" {
			return e.Value, true
		}
		text, is = e.Value, true
	}
	if ms, err := strconv.ParseUint(text, 10, 63); err == nil {
		return strconv.FormatUint((ms+999)/1000, 10), true
	} else if text == "undefined" {
		return parse.UnlimitedCap, true
	}
	return text, is
}

// mqttPrefetch returns the key's value, or else RabbitMQ's default for a node that takes over its MQTT clients.
func mqttPrefetch(found []rabbitmq.Entry) (text string, is bool) {
	if i := slices.IndexFunc(found, func(e rabbitmq.Entry) bool { return e.Key == "mqtt.prefetch" }); i >= 0 {
		return found[i].Value, true
	}
	return "10", rabbitmq.Enables(rabbitconf.EnabledPlugins(found), "rabbitmq_mqtt")
}
