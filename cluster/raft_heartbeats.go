package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// The leader sends each voter a heartbeat at every tick, for the quorum. The Raft library sends the same request 100 to
// 200 ms after its previous one. To halve the traffic of an idle cluster, the library's heartbeat takes the response to the
// quorum's, and is sent only if that is late.

// heartbeatHold is the longest time for which the library's heartbeat is held, counted from the previous one's release. A slow
// link therefore gets no further delay.
const heartbeatHold = leaderTick + 50*time.Millisecond

// holdHeartbeat reports whether a node accepts another request of the term before its heartbeat is due, or ctx ends.
func (q *quorum) holdHeartbeat(ctx context.Context, id raft.ServerID, term uint64) (accepted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, q.released[id].Add(heartbeatHold))
	defer cancel()
	before := q.accepted[id]
	for !accepted && ctx.Err() == nil {
		changed := q.changed.next()
		q.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		q.mu.Lock()
		accepted = q.accepted[id] != before && q.accepted[id].term == term
	}
	q.released[id] = time.Now()
	return accepted
}

// isHeartbeat reports whether a request says nothing about the log.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.LeaderCommitIndex == 0
}
