package clientid

import (
	"slices"
	"time"

	"amqpd/broker/internal/peer"
)

const (
	// serviceConnected returns which of some clients are connected to a node.
	serviceConnected = "connected-clients"
	// connectedTimeout limits a request to it.
	connectedTimeout = 2 * time.Second
)

// clientList names clients in a request to another node.
type clientList struct {
	Vhost string
	IDs   []string
}

// connectedAmong returns those of the clients that are connected to this node.
func (s *Registry) connectedAmong(clients clientList) (ids []string) {
	s.ids.mu.Lock()
	defer s.ids.mu.Unlock()
	for _, id := range clients.IDs {
		if len(s.ids.claims[clientID{clients.Vhost, id}]) > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

// Connected returns the set of those clients that are connected to a live node.
func (s *Registry) Connected(vhost string, ids []string) (_ map[string]bool, err error) {
	clients := clientList{vhost, ids}
	var others [][]string
	if s.node.Enabled(peer.FeatureHoldings) {
		others, err = peer.AskOthers[[]string](s.node, serviceConnected, connectedTimeout, clients)
	}
	connected := map[string]bool{}
	for _, id := range append(slices.Concat(others...), s.connectedAmong(clients)...) {
		connected[id] = true
	}
	return connected, err
}
