package streamread

import (
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/protocol"
)

// serviceStreamAddress returns the addresses that a node advertises.
const serviceStreamAddress = "stream-address"

// streamAddressTimeout limits one request to serviceStreamAddress.
const streamAddressTimeout = time.Second

// advertised holds the addresses at which clients of the stream protocol reach a node. A port is 0 if
// the node has no such listener.
type advertised struct{ Plain, TLS protocol.Address }

// streamAddresses holds what this node advertises, and caches what the others do.
type streamAddresses struct {
	own    atomic.Pointer[advertised]
	others sync.Map // advertised by issuer
}

// Advertise sets the addresses that the node advertises to clients of the stream protocol,
// without and with TLS.
func (s *Set) Advertise(plain, tls protocol.Address) {
	s.addresses.own.Store(&advertised{plain, tls})
}

// ownAddresses answers serviceStreamAddress.
func (s *Set) ownAddresses(bool) advertised {
	if a := s.addresses.own.Load(); a != nil {
		return *a
	}
	return advertised{}
}

// Address returns the address that a node advertises. ok is false if it has none or does not answer.
func (s *Set) Address(node string, secure bool) (a protocol.Address, ok bool) {
	var both advertised
	key := peer.Process{Node: node, Process: s.node.ProcessOf(node)}
	if cached, is := s.addresses.others.Load(key); is {
		both = cached.(advertised)
	} else if node == s.node.ID() {
		both = s.ownAddresses(true)
	} else if both, _ = peer.AskIfAnswering[advertised](s.node, node, serviceStreamAddress, streamAddressTimeout, true); both != (advertised{}) {
		s.addresses.others.Store(key, both)
	}
	a = both.Plain
	if secure {
		a = both.TLS
	}
	return a, a.Port != 0
}
