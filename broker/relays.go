package broker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"amqpd/cluster/meta"
)

// relays are those of all clients of this node.
type relays struct {
	mu    sync.Mutex
	to    map[string]map[*relay]struct{} // guarded by mu: by the ID of the other node
	there map[string]presence            // guarded by mu: the same
}

// presence is the time until a node counts as away.
type presence struct {
	context.Context
	end context.CancelFunc
}

// whileThere ends when a node counts as away. A client that connects to one that has fallen silent goes on
// then, to its queue's next leader.
func (s *relays) whileThere(b *Broker, node string) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, known := s.there[node]
	if known {
		return p
	}
	p.Context, p.end = context.WithCancel(b.ending)
	if !isThere(b.state.View(), node) {
		p.end()
		return p
	}
	if s.there == nil {
		s.there = map[string]presence{}
	}
	s.there[node] = p
	return p
}

func (s *relays) add(r *relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.to == nil {
		s.to = map[string]map[*relay]struct{}{}
	}
	if s.to[r.node] == nil {
		s.to[r.node] = map[*relay]struct{}{}
	}
	s.to[r.node][r] = struct{}{}
}

func (s *relays) remove(r *relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.to[r.node], r); len(s.to[r.node]) == 0 {
		delete(s.to, r.node)
	}
}

// nodes are the IDs of those that relays lead to.
func (s *relays) nodes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.to))
}

// leave ends those to nodes that are away, as the cluster knows. Their clients go on elsewhere.
func (s *relays) leave(view *meta.View) {
	s.mu.Lock()
	for node, p := range s.there {
		if !isThere(view, node) {
			p.end()
			delete(s.there, node)
		}
	}
	s.mu.Unlock()
	for _, node := range s.nodes() {
		if !isThere(view, node) {
			s.end(node)
		}
	}
}

// leaveSilent ends those to nodes that do not answer. A node that is cut off does not learn who is away, and a
// connection on which nothing comes back stays open for long.
func (s *relays) leaveSilent(b *Broker) {
	for _, node := range s.nodes() {
		ctx, cancel := context.WithTimeout(b.ending, silentPatience)
		nc, err := b.cluster.Dial(ctx, node, serviceCopies)
		cancel()
		if err != nil {
			s.end(node)
			continue
		}
		_ = nc.Close()
	}
}

// silentPatience is how long a node may take to answer one that is cut off.
const silentPatience = 3 * time.Second

// end ends those to a node.
func (s *relays) end(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.to[node] {
		_ = r.nc.SetReadDeadline(time.Unix(1, 0)) // to close it could take long
	}
}
