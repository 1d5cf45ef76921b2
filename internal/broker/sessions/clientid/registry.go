package clientid

import (
	"sync"

	"amqpd/exchange"
	"amqpd/internal/broker/peers/peer"
)

// Host is what a Registry needs of the broker.
type Host interface {
	// Tap returns the function that subscribes another node to a key, or unsubscribes it. The host writes the
	// matching messages to the link.
	Tap(to *Conn) func(k exchange.TapKey, on bool)
	// Sink returns a sink for one link.
	Sink() Sink
}

// Sink passes the messages from another node to this node's taps.
type Sink interface {
	// SetRoute sets the route of the messages that follow.
	SetRoute(Route)
	// Add adds a message, which is valid until the next Flush.
	Add(envelope, header, body []byte)
	// Flush delivers the messages. It may wait for slow subscribers if they came with a read of many bytes.
	Flush(read int)
	Close()
}

// Route says which taps a message is matched against. It is immutable.
type Route struct {
	Vhost     string
	Exchanges []string
	Keys      [][]byte // nil if the only key is the one in the message's envelope
}

// Registry holds a node's claims, and its links to the others. It dials from the first claim on, so a cluster without named
// clients has none.
type Registry struct {
	node *peer.Node
	host Host
	ids  clientIDs
	work sync.WaitGroup

	mu     sync.Mutex
	to     map[string]*clientPeer  // guarded by mu: by node ID; nil until the first claim
	keys   map[exchange.TapKey]int // guarded by mu: the number of local taps with each key
	served map[*Conn]struct{}      // guarded by mu: the links that other nodes have dialled
}

// New returns a registry without claims, and so without a goroutine.
func New(node *peer.Node, host Host) *Registry {
	return &Registry{node: node, host: host}
}

// Serve offers the registry's services to the other nodes.
func (s *Registry) Serve() {
	s.node.Handle(serviceClients, s.serveLink)
	peer.Answer(s.node, serviceConnected, connectedTimeout, s.connectedAmong)
}

// Stop waits for the goroutines, which end with the node's context.
func (s *Registry) Stop() {
	s.mu.Lock()
	s.to = nil // orders the wait after the last dialAll
	s.mu.Unlock()
	s.work.Wait()
}
