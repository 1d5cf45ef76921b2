package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/tick"
)

// The leader sends each voter a heartbeat at every tick, for the quorum. The Raft library sends the same request 100 to
// 200 ms after its previous one. To halve the traffic of an idle cluster, the library's heartbeat takes the response to the
// quorum's, and is sent only if that is late.

// heartbeatHold is the longest time for which the library's heartbeat is held, counted from the previous one's release. A slow
// link therefore gets no further delay.
const heartbeatHold = leaderTick + 50*time.Millisecond

// alignHeartbeats makes the library begin its next heartbeats at every tick, until ctx ends. Its own timers would wake an
// idle leader twice as often as the ticks do. The result of VerifyLeader proves nothing; see quorum.
func (l *leadership) alignHeartbeats(ctx context.Context) {
	for sleep(ctx, tick.Until(leaderTick)) {
		if l.isQuiet() {
			l.raft.VerifyLeader()
		}
	}
}

// isQuiet reports whether the links are fast, and the library waits for neither the disk nor the fsm. Otherwise calls of
// VerifyLeader would pile up in it, or add heartbeats to a slow link.
func (l *leadership) isQuiet() bool {
	_, trip := l.trips.bounds()
	return trip < nearbyTrip && !l.node.raftLog.writing.held() && l.fsm.index() >= l.raft.CommitIndex()
}

// heartbeat answers a heartbeat of the library. If all pooled connections are in use, a request makes a new one, and on
// a slow link that takes longer than Raft lets a leader go without a response. So the responses to other requests count
// while the heartbeat is under way, and a late heartbeat is sent a second time, on a connection that may be free by then.
func (t *raftTransport) heartbeat(id raft.ServerID, target raft.ServerAddress, args raft.AppendEntriesRequest) (raft.AppendEntriesResponse, error) {
	accepted := raft.AppendEntriesResponse{Term: args.Term, Success: true}
	if t.quorum.holdHeartbeat(t.closed, id, args.Term) {
		return accepted, nil
	}
	type result struct {
		response raft.AppendEntriesResponse
		err      error
	}
	results := make(chan result, 2)
	unanswered, answered := context.WithCancel(context.Background())
	defer answered()
	send := func() {
		var r result
		r.err = t.appendOnce(id, target, &args, &r.response)
		results <- r
		answered()
	}
	go send()
	again := time.AfterFunc(heartbeatHold, send)
	defer again.Stop()
	if t.quorum.awaitAcceptance(unanswered, id, args.Term) {
		return accepted, nil
	}
	first := <-results
	return first.response, first.err
}

// holdHeartbeat reports whether a node accepts another request of the term before its heartbeat is due, or ctx ends.
func (q *quorum) holdHeartbeat(ctx context.Context, id raft.ServerID, term uint64) (accepted bool) {
	q.mu.Lock()
	due := q.released[id].Add(heartbeatHold)
	q.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, due)
	defer cancel()
	accepted = q.awaitAcceptance(ctx, id, term)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.released[id] = time.Now()
	return accepted
}

// awaitAcceptance reports whether a node accepts a request of the term before ctx ends.
func (q *quorum) awaitAcceptance(ctx context.Context, id raft.ServerID, term uint64) (accepted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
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
	return accepted
}

// isHeartbeat reports whether a request says nothing about the log.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.LeaderCommitIndex == 0
}
