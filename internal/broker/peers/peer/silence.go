package peer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"amqpd/internal/broker/timer"
	"amqpd/internal/cluster"
)

// A node is silent if it is down but may only be paused or cut off: its port does not refuse
// connections, and it has been down for less than NetTickTime. Consumers and auto-delete queues that
// depend on such a node wait for it.

// silenceProbePause is the time between two probes of a node that is down.
const silenceProbePause = 250 * time.Millisecond

// silence holds what this node has found out about the nodes that are down.
type silence struct {
	probes timer.Worker[timer.NoBatch]

	mu      sync.Mutex
	probing map[string]bool      // guarded by mu: by node ID
	refused map[string]time.Time // guarded by mu: by node ID, the Member.Since of the outage in which it refused
}

// IsSilent reports whether a member is silent. It does not block: it probes in the background, so a
// later call has the result.
func (n *Node) IsSilent(m cluster.Member) bool {
	if m.Present || m.Unchanged() >= n.options.NetTickTime {
		return false
	}
	s := &n.silence
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refused[m.ID].Equal(m.Since) {
		return false
	}
	if s.probing == nil {
		s.probing, s.refused = map[string]bool{}, map[string]time.Time{}
	}
	if !s.probing[m.ID] {
		s.probing[m.ID] = true
		s.probes.Add(func(timer.NoBatch) { n.probeSilent(m) })
	}
	return true
}

// probeSilent records whether a member's port refuses connections.
func (n *Node) probeSilent(m cluster.Member) {
	ctx, cancel := context.WithTimeout(n.ending, servingTimeout)
	defer cancel()
	conn, err := n.cluster.Dial(ctx, m.ID, serviceServing)
	if err == nil {
		_ = conn.Close()
	}
	refused := errors.Is(err, syscall.ECONNREFUSED)
	if !refused {
		n.Sleep(silenceProbePause)
	}
	s := &n.silence
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.probing, m.ID)
	if refused {
		s.refused[m.ID] = m.Since
	}
}

// AnyNodeSilent reports whether another node is silent, or this one is isolated.
func (n *Node) AnyNodeSilent() bool {
	return n.cluster != nil && (n.Isolated() || slices.ContainsFunc(n.cluster.Members(), n.IsSilent))
}
