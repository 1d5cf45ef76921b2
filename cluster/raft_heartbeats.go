package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/tick"
)

// heartbeatPacer places Raft's heartbeats halfway between the leader's ticks, at which quorum sends its own. Raft alone
// would send one to each node after a random 100 to 200 ms. Paced, they are fewer, share a wake-up, and leave shorter gaps.
type heartbeatPacer struct {
	mu  sync.Mutex
	due map[raft.ServerID]time.Time // at most leaderTick after the previous heartbeat, so a slow link gets no delay
}

// await returns when the next heartbeat to a node is due, or ctx ends.
func (p *heartbeatPacer) await(ctx context.Context, id raft.ServerID) {
	p.mu.Lock()
	due := p.due[id]
	p.mu.Unlock()
	sleep(ctx, time.Until(due))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due == nil {
		p.due = map[raft.ServerID]time.Time{}
	}
	p.due[id] = time.Now().Add(untilMidTick())
}

// untilMidTick returns the time until the next moment that is halfway between two ticks.
func untilMidTick() time.Duration {
	pause := tick.Until(leaderTick) - leaderTick/2
	if pause <= 0 {
		return pause + leaderTick
	}
	return pause
}

// isHeartbeat reports whether a request says nothing about the log.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.LeaderCommitIndex == 0
}
