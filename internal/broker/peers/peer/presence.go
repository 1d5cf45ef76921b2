package peer

import (
	"context"
	"sync"

	"amqpd/internal/cluster/meta"
)

// Presences has a context for each node, which ends when the cluster declares that node down. A client that is dialling a
// dead node then moves on to its queue's next leader.
type Presences struct {
	mu sync.Mutex
	up map[string]presence // guarded by mu: by node ID
}

type presence struct {
	context.Context
	end context.CancelFunc
}

// While returns the context for a node. It has ended if that node is down.
func (s *Presences) While(from *Node, node string) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, known := s.up[node]
	if known {
		return p
	}
	p.Context, p.end = context.WithCancel(from.Context())
	if !IsUp(from.View(), node) {
		p.end()
		return p
	}
	if s.up == nil {
		s.up = map[string]presence{}
	}
	s.up[node] = p
	return p
}

// EndDown ends the contexts of the nodes that are down in view.
func (s *Presences) EndDown(view *meta.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, p := range s.up {
		if !IsUp(view, node) {
			p.end()
			delete(s.up, node)
		}
	}
}
