package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// commitNotifier sends a new commit index to the followers immediately. The Raft library sends it only
// with the next entries or after a timeout, which would delay every declaration made on a follower.
// The notification is an empty AppendEntries request, which a leader may send at any time: it names an
// entry of the current term and says that the entry is committed. If it gets lost, leadership.repeatCommit sends it again.
type commitNotifier struct {
	id        string
	transport *raftTransport
	toNotify  chan raft.ServerID // unbuffered; hands a node to an idle sendAll

	mu      sync.Mutex
	latest  raft.AppendEntriesRequest
	sending map[raft.ServerID]bool
}

// notifyTries is the number of attempts to notify a node that does not have the entry yet.
const notifyTries = 5

// announce notifies the members of r that index is committed, if this node is the leader in term.
func (n *commitNotifier) announce(r *raft.Raft, index, term uint64) {
	// This node leads in term only if the term is the same before and after the state is read.
	if r.CurrentTerm() != term || r.State() != raft.Leader || r.CurrentTerm() != term {
		return
	}
	servers := r.GetConfiguration().Configuration().Servers
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latest = raft.AppendEntriesRequest{
		RPCHeader: raftHeader(n.id),
		Term:      term, PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index,
	}
	for _, server := range servers {
		if id := server.ID; id != raft.ServerID(n.id) {
			n.start(id)
		}
	}
}

// announceConfiguration announces a change of the members or voters, whose term Raft does not pass to the fsm.
func (n *Node) announceConfiguration(index uint64) {
	var entry raft.Log
	r := n.consensus()
	if r != nil && n.raftLog.GetLog(index, &entry) == nil {
		n.commits.announce(r, index, entry.Term)
	}
}

// repeat sends the latest announcement to one node again.
func (n *commitNotifier) repeat(id raft.ServerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.start(id)
}

// start runs send for a node, unless it is running. The caller holds mu.
func (n *commitNotifier) start(id raft.ServerID) {
	if n.sending[id] {
		return
	}
	n.sending[id] = true
	select {
	case n.toNotify <- id:
	default:
		go n.sendAll(id)
	}
}

// sendAll notifies one node, and then those from toNotify until the transport is closed. A new goroutine for each commit
// would have to grow its stack again.
func (n *commitNotifier) sendAll(id raft.ServerID) {
	for {
		n.send(id)
		select {
		case id = <-n.toNotify:
		case <-n.transport.closed.Done():
			return
		}
	}
}

// send sends the latest commit index to one node, and repeats while newer ones arrive.
func (n *commitNotifier) send(id raft.ServerID) {
	told, tries := uint64(0), 0
	for {
		n.mu.Lock()
		request := n.latest
		if request.PrevLogEntry == told || tries == notifyTries {
			n.sending[id] = false
			n.mu.Unlock()
			return
		}
		n.mu.Unlock()
		sent := n.transport.notify(id, request)
		if sent {
			told, tries = request.PrevLogEntry, 0
			continue
		}
		time.Sleep(time.Millisecond << tries) // the node is about to receive the entry, or is down
		tries++
	}
}
