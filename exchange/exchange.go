package exchange

import (
	"strings"

	"amqpd/amqp"
)

// Kind is the name of an exchange type, as sent in exchange.declare.
type Kind string

// The exchange types. The table in types.go says what each does.
const (
	Direct         = "direct"
	Fanout         = "fanout"
	Topic          = "topic"
	Headers        = "headers"
	ConsistentHash = "x-consistent-hash"
	Random         = "x-random"
	JMSTopic       = "x-jms-topic"
	LocalRandom    = "x-local-random"
	ModulusHash    = "x-modulus-hash"
	RecentHistory  = "x-recent-history"
	DelayedMessage = "x-delayed-message"

	FederationUpstream = "x-federation-upstream"
)

// Exchange is the definition of an exchange.
type Exchange struct {
	// Name is at most 255 bytes; "" is the default exchange.
	Name string
	// Type is the name of a type listed in types.go. An exchange of an unknown type can be stored but
	// routes nothing.
	Type string
	// Durable exchanges survive a broker restart.
	Durable bool
	// AutoDelete exchanges are deleted when their last outgoing binding is removed.
	AutoDelete bool
	// Internal exchanges are reached through bindings only, not by publishing.
	Internal bool
	// Arguments is the table from the declaration. The router shares it without copying, so it must
	// not be modified.
	Arguments amqp.Table
	// Alternate names the exchange that receives the messages that this one cannot route, or is "".
	// The caller resolves it from the alternate-exchange argument or a policy. The named exchange need
	// not exist.
	Alternate string
}

// reservedPrefix marks the names that only the broker may declare.
const reservedPrefix = "amq."

// Reserved reports whether name is reserved for the broker's own exchanges, which a client may neither
// create nor delete (amqp-behaviour §3.2, §3.3).
func Reserved(name string) bool { return strings.HasPrefix(name, reservedPrefix) }
