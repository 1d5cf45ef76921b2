package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// handovers has what a leader needs to pass its leadership on.
//
// The library's transfer refuses all proposals while it runs, and sends a request to the goroutine that replicates to
// the successor. If the transfer times out, that request may stay in its channel, which has one slot. A second transfer
// would block there, and proposals would be refused until the successor recovers. So the library gets one attempt for
// each successor and term.
type handovers struct {
	running atomic.Bool // transferTo is running
	changed notifier    // notified when stored changes

	mu     sync.Mutex
	stored map[string]storedLog // by node ID
	failed map[string]uint64    // the term of the last failed transfer, by node ID
}

// storedLog says up to which index a member has the log of the leader of a term.
type storedLog struct{ term, index uint64 }

var errNoSuccessor = errors.New("no other voter takes over")

func newHandovers() *handovers {
	return &handovers{stored: map[string]storedLog{}, failed: map[string]uint64{}}
}

// noteStored records that a member has accepted a request.
func (h *handovers) noteStored(id string, r *raft.AppendEntriesRequest) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stored[id] = storedLog{r.Term, r.PrevLogEntry + uint64(len(r.Entries))}
	h.changed.notify()
}

func (h *handovers) noteFailed(id string, term uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failed[id] = term
}

func (h *handovers) hasFailed(id string, term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failed[id] == term
}

// successor returns a candidate that has the wanted log, or "". It prefers one to which no transfer has failed.
func (h *handovers) successor(candidates []string, wanted storedLog) (found string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range candidates {
		has := h.stored[id]
		if has.term != wanted.term || has.index < wanted.index {
			continue
		}
		if h.failed[id] != wanted.term {
			return id
		}
		found = id
	}
	return found
}

// handOver passes leadership to one of the given voters. It first waits briefly until one has the present log, so that
// voters that cannot take over hold up no proposal.
func (n *Node) handOver(candidates ...string) error {
	r, h := n.consensus(), n.transport.handovers
	if r == nil || r.State() != raft.Leader {
		return raft.ErrNotLeader
	}
	if len(candidates) == 0 {
		return errNoSuccessor
	}
	leading, stop := n.whileLeads(n.config.ID)
	defer stop()
	waiting, cancel := context.WithTimeout(leading, electionTimeout)
	defer cancel()
	wanted := storedLog{r.CurrentTerm(), r.LastIndex()}
	for {
		changed := h.changed.next()
		if id := h.successor(candidates, wanted); id != "" {
			return n.transferTo(leading, id)
		}
		select {
		case <-changed:
		case <-waiting.Done():
			return errNoSuccessor
		}
	}
}

// transferTo makes a voter start an election, and waits briefly for that. leading ends with this node's leadership.
func (n *Node) transferTo(leading context.Context, id string) error {
	r, h := n.consensus(), n.transport.handovers
	if !h.running.CompareAndSwap(false, true) {
		return raft.ErrLeadershipTransferInProgress
	}
	defer h.running.Store(false)
	if h.hasFailed(id, r.CurrentTerm()) {
		return n.transferDirectly(leading, id)
	}
	err := r.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id)).Error()
	if err != nil && !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		h.noteFailed(id, r.CurrentTerm())
	}
	return err
}

// transferDirectly is a transfer without the library. Proposals go on meanwhile, so the voter may lose its election.
func (n *Node) transferDirectly(leading context.Context, id string) error {
	if n.consensus().State() != raft.Leader {
		return raft.ErrNotLeader
	}
	go n.startElectionOn(id) // a silent voter must not delay a stop
	if sleep(leading, electionTimeout) {
		return errNoSuccessor
	}
	return nil
}
