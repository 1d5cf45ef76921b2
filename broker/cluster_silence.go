package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"amqpd/cluster"
)

// A node is silent if it is down but may only be paused or cut off: its port does not refuse
// connections, and it has been down for less than NetTickTime. Consumers and auto-delete queues that
// depend on such a node wait for it.

// silenceProbePause is the time between two probes of a node that is down.
const silenceProbePause = 250 * time.Millisecond

// silence holds what this node has found out about the nodes that are down.
type silence struct {
	mu      sync.Mutex
	probing map[string]bool      // guarded by mu: by node ID
	refused map[string]time.Time // guarded by mu: by node ID, the Member.Since of the outage in which it refused
}

// isSilent reports whether a member is silent. It does not block: it probes in the background, so a
// later call has the result.
func (b *Broker) isSilent(m cluster.Member) bool {
	if m.Present || time.Since(m.Since) >= b.initial.NetTickTime {
		return false
	}
	s := &b.peers.silence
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
		b.workers.probes.Add(func(*batch) { b.probeSilent(m) })
	}
	return true
}

// probeSilent records whether a member's port refuses connections.
func (b *Broker) probeSilent(m cluster.Member) {
	ctx, cancel := context.WithTimeout(b.life.ending, servingTimeout)
	defer cancel()
	conn, err := b.cluster.Dial(ctx, m.ID, serviceServing)
	if err == nil {
		_ = conn.Close()
	}
	refused := errors.Is(err, syscall.ECONNREFUSED)
	if !refused {
		b.sleep(silenceProbePause)
	}
	s := &b.peers.silence
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.probing, m.ID); refused {
		s.refused[m.ID] = m.Since
	}
}

// member returns the member with the given ID, or the zero value.
func (b *Broker) member(id string) cluster.Member {
	members := b.cluster.Members()
	if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == id }); i >= 0 {
		return members[i]
	}
	return cluster.Member{}
}

// anyNodeSilent reports whether another node is silent, or this one is isolated.
func (b *Broker) anyNodeSilent() bool {
	return b.isolated() || slices.ContainsFunc(b.cluster.Members(), b.isSilent)
}
