package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// quorum proves that this node still leads, which every lease and read index rests on. A proof is a
// majority of voters that accept a Raft request sent after the proof was asked for.
//
// Raft.VerifyLeader is no such proof. It counts non-voters, and responses to earlier requests, which a
// leader that was frozen finds in its sockets after it has been replaced. It also never returns if the
// nodes that it waits for are removed.
type quorum struct {
	changed notifier // notified when accepted or asking changes

	mu       sync.Mutex
	round    uint64                       // the number of proofs asked for
	accepted map[raft.ServerID]acceptance // the latest request that each node has accepted
	asking   map[raft.ServerID]bool       // askVoter is running; once at most, so that a dead node collects no requests
}

// acceptance identifies a request by its term, and by the round that was current before it was sent.
type acceptance struct{ term, round uint64 }

func newQuorum() *quorum {
	return &quorum{accepted: map[raft.ServerID]acceptance{}, asking: map[raft.ServerID]bool{}}
}

// appendOnce makes one request, and shows the response to the quorum.
func (t *raftTransport) appendOnce(pool *raft.NetworkTransport, id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	q := t.quorum
	q.mu.Lock()
	sent := acceptance{args.Term, q.round}
	q.mu.Unlock()
	request := *args
	request.Leader = t.stampedProgress(args) //nolint:staticcheck // see progressTag
	err := pool.AppendEntries(id, raft.ServerAddress(id), &request, resp)
	t.branch.noteRefusal(err)
	if err == nil && resp.Term == sent.term {
		q.accept(id, sent)
	}
	return err
}

// accept records that a node has accepted a request.
func (q *quorum) accept(id raft.ServerID, sent acceptance) {
	q.mu.Lock()
	defer q.mu.Unlock()
	last := q.accepted[id]
	if sent.term > last.term || sent.term == last.term && sent.round > last.round {
		q.accepted[id] = sent
		q.changed.notify()
	}
}

// verify reports whether this node was the leader, in its term, at some moment during the call.
func (l *leadership) verify(ctx context.Context) bool {
	q := l.node.transport.quorum
	q.mu.Lock()
	q.round++
	round := q.round
	q.mu.Unlock()
	for {
		changed := q.changed.next()
		accepted := l.pollVoters(ctx, q, round)
		if l.raft.State() != raft.Leader || l.raft.CurrentTerm() != l.term {
			return false
		}
		if accepted {
			return true
		}
		select {
		case <-changed:
		case <-time.After(leaderTick): // the voters may have changed
		case <-ctx.Done():
			return false
		}
	}
}

// pollVoters reports whether a majority has accepted the round, and asks the voters that have not.
func (l *leadership) pollVoters(ctx context.Context, q *quorum, round uint64) bool {
	servers := l.raft.GetConfiguration().Configuration().Servers
	q.mu.Lock()
	defer q.mu.Unlock()
	voters, votes := 0, 0
	for _, server := range servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		switch id, last := server.ID, q.accepted[server.ID]; {
		case id == raft.ServerID(l.id) || last.term == l.term && last.round >= round:
			votes++
		case !q.asking[id]:
			q.asking[id] = true
			select {
			case l.toAsk <- id:
			default:
				l.wait.Go(func() { l.askVoters(ctx, q, id) })
			}
		}
	}
	return votes > voters/2
}

// askVoters asks one voter, and then those from toAsk until ctx ends. A new goroutine for each request would spend a
// quarter of its time on growing its stack.
func (l *leadership) askVoters(ctx context.Context, q *quorum, id raft.ServerID) {
	for {
		l.askVoter(ctx, q, id)
		select {
		case id = <-l.toAsk:
		case <-ctx.Done():
			return
		}
	}
}

// askVoter sends one Raft heartbeat, which a follower answers without using its disk.
func (l *leadership) askVoter(ctx context.Context, q *quorum, id raft.ServerID) {
	t := l.node.transport
	var response raft.AppendEntriesResponse
	err := pastDeadConnections(func() error {
		request := raft.AppendEntriesRequest{RPCHeader: raftHeader(l.id), Term: l.term}
		return t.appendOnce(t.NetworkTransport, id, &request, &response)
	})
	if err != nil || response.Term != l.term {
		sleep(ctx, leaderTick) // paces the requests to a node that is down
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.asking, id)
	q.changed.notify()
}
