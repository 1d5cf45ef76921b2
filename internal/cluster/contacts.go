package cluster

import (
	"net"
	"sync"
)

// contacts records what this node has learned about other nodes' addresses. The address that a node
// advertises may be unusable from here: a container behind published ports knows only its private
// address. Every address that might lead to a node is therefore a candidate, and the handshake shows
// which one does.
type contacts struct {
	mu   sync.Mutex
	byID map[string]contact
}

// contact holds the candidate addresses of one node. Each is a host:port for the node's Config.Listen,
// or "".
type contact struct {
	claimed string // advertised by the node in its last handshake
	reached string // successfully dialled from this node
	found   string // another address that worked, for example from Config.Join
	seen    string // source host of its last connection, with the advertised port
	hinted  string // used by a third node
}

// direct reports whether the node was reached at its advertised address.
func (c contact) direct() bool { return c.reached == c.claimed && c.reached != "" }

// detour returns the address to use instead of the advertised one, or "" if there is none.
func (c contact) detour() string {
	if c.direct() {
		return ""
	}
	return c.reached
}

// candidates returns the addresses to try, the most likely first. Some may be empty or duplicates.
func (c contact) candidates() []string {
	if c.direct() {
		return []string{c.claimed}
	}
	return []string{c.reached, c.claimed, c.found, c.seen, c.hinted}
}

func (s *contacts) of(id string) contact {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id]
}

func (s *contacts) update(id string, change func(*contact)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = map[string]contact{}
	}
	c := s.byID[id]
	change(&c)
	s.byID[id] = c
}

// meeting describes how a connection was established.
type meeting struct {
	remote  net.Addr
	dialled string // the address that this node dialled; "" for an incoming connection
	sought  bool   // all of the peer's candidates were tried, and dialled was the fastest
}

// met records a completed handshake and reports whether the node's detour has changed.
func (s *contacts) met(peer introduction, m meeting) (changed bool) {
	s.update(peer.ID, func(c *contact) {
		before := c.detour()
		if c.direct() && c.claimed != peer.Address { // the node has moved
			*c = contact{}
		}
		c.claimed = peer.Address
		switch {
		case m.dialled == "":
			host, _, _ := net.SplitHostPort(m.remote.String())
			_, port, _ := net.SplitHostPort(peer.Address)
			c.seen = net.JoinHostPort(host, port)
		case c.direct():
		case m.sought || c.reached == "" || m.dialled == c.claimed:
			c.reached = m.dialled
		default: // keep reached, or the detour would alternate between a name's addresses
			c.found = m.dialled
		}
		changed = c.detour() != before
	})
	return changed
}

// detours returns, by node ID, the working addresses that differ from the advertised ones.
func (s *contacts) detours() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]string{}
	for id, c := range s.byID {
		if address := c.detour(); address != "" {
			all[id] = address
		}
	}
	return all
}

// hint records the detours reported by another node.
func (s *contacts) hint(detours map[string]string) {
	for id, address := range detours {
		s.update(id, func(c *contact) { c.hinted = address })
	}
}
