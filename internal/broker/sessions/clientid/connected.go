package clientid

import (
	"maps"
	"slices"
	"time"

	"amqpd/internal/broker/peers/peer"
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
		key := clientID{clients.Vhost, id}
		if len(s.ids.claims[key]) > 0 || s.ids.waiting[key] {
			ids = append(ids, id)
		}
	}
	return ids
}

// KeepPlace makes a client that is about to leave count as connected until ForgetPlaces, if isSentAway says that the broker
// has ended its connection. A restore ends the clients of its virtual hosts, and must not take them for failed clients.
func (s *Registry) KeepPlace(vhost, id string, isSentAway func() bool) {
	s.ids.mu.Lock()
	defer s.ids.mu.Unlock()
	if !isSentAway() { // asked under the lock, so that ForgetPlaces cannot come in between
		return
	}
	if s.ids.waiting == nil {
		s.ids.waiting = map[clientID]bool{}
	}
	s.ids.waiting[clientID{vhost, id}] = true
}

// ForgetPlaces undoes KeepPlace for the virtual hosts that admit clients again.
func (s *Registry) ForgetPlaces(isOpen func(vhost string) bool) {
	s.ids.mu.Lock()
	defer s.ids.mu.Unlock()
	maps.DeleteFunc(s.ids.waiting, func(key clientID, _ bool) bool { return isOpen(key.vhost) })
}

// Connected returns the set of those clients that are connected to a live node.
func (s *Registry) Connected(vhost string, ids []string) (_ map[string]bool, err error) {
	clients := clientList{vhost, ids}
	var others [][]string
	if !s.node.Single() {
		others, err = peer.AskOthers[[]string](s.node, serviceConnected, connectedTimeout, clients)
	}
	connected := map[string]bool{}
	for _, id := range append(slices.Concat(others...), s.connectedAmong(clients)...) {
		connected[id] = true
	}
	return connected, err
}
