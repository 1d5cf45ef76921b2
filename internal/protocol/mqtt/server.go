package mqtt

import (
	"crypto/x509"
	"math"

	"amqpd/internal/protocol"
)

// Never is the session expiry interval of a session that does not expire.
const Never = math.MaxUint32

// MaxPacket is the size in bytes of the largest packet that MQTT can express.
const MaxPacket = maxVarint + 5

// Server holds the settings of MQTT listeners. It must not be changed after Protocol is called.
type Server struct {
	Vhost, Exchange string
	// VhostOf, if set, returns the virtual host for a client whose user name has none, or "" for Vhost.
	// certificate is nil unless the client logs in with it.
	VhostOf func(port int, certificate *x509.Certificate) string

	// AnonymousUser logs in a client without credentials. If it is "", that client is refused.
	AnonymousUser, AnonymousPassword string
	// IgnoreColons takes a user name whole, and not as vhost:user.
	IgnoreColons bool
	// CertificateLogin logs in a client without credentials by its verified certificate.
	CertificateLogin bool
	// ClientIDOf, if set, returns the only client ID that a client with this certificate may use.
	ClientIDOf func(*x509.Certificate) string
	// KeepUnauthorized keeps a connection open after a publish or subscription was refused.
	KeepUnauthorized bool

	// StampClientID gives each message a header with its publisher's client ID.
	StampClientID bool

	ExactTopics bool // a dot in a topic is not a separator
	Sparkplug   bool // the dot in Sparkplug's namespace is not a separator

	QueueType        string // of durable queues; "" means the virtual host's default
	MaxSessionExpiry uint32 // seconds, or Never
	Prefetch         uint16 // unacknowledged deliveries per client; 0 means as many as it allows
	MaxTopicAliases  uint16

	// MaxSubscriptions limits a session's subscriptions, and MaxFilterLevels the levels of each; 0 means no limit. A
	// session keeps those that it already has.
	MaxSubscriptions, MaxFilterLevels int

	MaxConnectSize, MaxPacketSize int // bytes, before and after the login
}

// Protocol returns the protocol for Broker.ServeProtocol.
func (s *Server) Protocol() protocol.Protocol {
	return protocol.Protocol{Name: "mqtt", OwnLogins: true, NewCodec: func(broker protocol.Conn) protocol.Codec {
		return &conn{broker: broker, server: s, maxIn: s.MaxConnectSize}
	}}
}
