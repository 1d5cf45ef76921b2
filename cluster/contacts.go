package cluster

import (
	"net"
	"sync"
)

// contacts is what this node has learned about the addresses of others. The address that a node claims may be of
// no use here: a container behind published ports knows only its private one. So every address that could lead to
// a node is a candidate, and the handshake tells which one does.
type contacts struct {
	mu   sync.Mutex
	byID map[string]contact
}

// contact has the addresses of one node, each host:port of its Config.Listen, or "".
type contact struct {
	claimed string // by the node itself, when it was last met
	reached string // where a connection from here succeeded
	found   string // another such address, of Config.Join, say
	seen    string // the host that its last connection came from, with the claimed port
	hinted  string // where a third node reaches it
}

// direct reports whether the node was reached at the address that it claims.
func (c contact) direct() bool { return c.reached == c.claimed && c.reached != "" }

// detour returns the address to use in place of the claimed one, "" if none is known.
func (c contact) detour() string {
	if c.direct() {
		return ""
	}
	return c.reached
}

// candidates returns the addresses to try, the likeliest first. Some may be empty or equal.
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

// meeting is how a connection came about.
type meeting struct {
	remote  net.Addr
	dialled string // the address that this node used; "" if the other one connected
	sought  bool   // this node tried all candidates of the other, and dialled was the quickest
}

// met notes a completed handshake, and reports whether the node's detour has changed.
func (s *contacts) met(peer introduction, m meeting) (changed bool) {
	s.update(peer.ID, func(c *contact) {
		before := c.detour()
		if c.direct() && c.claimed != peer.Address { // it has moved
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
		default: // or the detour would alternate between the addresses of a name
			c.found = m.dialled
		}
		changed = c.detour() != before
	})
	return changed
}

// detours returns the addresses that other nodes cannot learn from their owners, by ID.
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

// hint takes the detours of another node.
func (s *contacts) hint(detours map[string]string) {
	for id, address := range detours {
		s.update(id, func(c *contact) { c.hinted = address })
	}
}
