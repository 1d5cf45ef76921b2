package cluster

import (
	"slices"

	"github.com/hashicorp/raft"
)

// The progress (fork.go) proves a fork only once the node has applied a proposal of its own on the lost branch, and has
// stored that fact, which it does with a later entry or after a fence. Marks bring that about within two seconds. Until then
// only the log shows what the node may have acted on:
//
//   - If a leader has another entry in place of a committed one, or another of the same term, the node has forked.
//   - If it replaces any other entry, or the whole log by a snapshot, the node is in doubt (fork_doubt.go).

// vetRequest compares a leader's request with the log before Raft changes that, and returns an error to refuse it.
func (n *Node) vetRequest(request any) error {
	term, _ := n.raftLog.GetUint64([]byte(keyTerm))
	switch r := request.(type) {
	case *raft.InstallSnapshotRequest:
		if r.Term >= term {
			last, _ := n.raftLog.LastIndex()
			return n.noteDoubt(last)
		}
	case *raft.AppendEntriesRequest:
		if r.Term >= term {
			return n.vetEntries(r)
		}
	}
	return nil
}

// vetEntries looks for the first of a leader's entries that differs from this node's.
func (n *Node) vetEntries(r *raft.AppendEntriesRequest) error {
	known := n.branch.encoded() // before the log is read, because an entry that Raft is replacing is applied next
	var own raft.Log
	if stamp := previousStamp(r); stamp != 0 && n.raftLog.GetLog(r.PrevLogEntry, &own) == nil {
		if own.Term == r.PrevLogTerm && stampOf(&own) != stamp {
			return n.branch.conflict(r)
		}
	}
	for _, entry := range r.Entries {
		if n.raftLog.GetLog(entry.Index, &own) != nil || own.Term == entry.Term && stampOf(&own) == stampOf(entry) {
			continue
		}
		if own.Term != entry.Term && entry.Index > decodeProgress(known).index {
			return n.noteDoubt(entry.Index)
		}
		return n.branch.conflict(r)
	}
	return nil
}

// conflict refuses a leader whose entries are of another branch. As in admit, the branch with the newest process goes on.
// The other has won an election with its higher term, so its heartbeats and candidates are refused from now on.
func (b *branch) conflict(r *raft.AppendEntriesRequest) error {
	sender := decodeProgress(r.Leader).newest() //nolint:staticcheck // see progressTag
	if sender == 0 || sender >= decodeProgress(b.encoded()).newest() {
		b.abandon()
		return errOtherBranch
	}
	b.refused.Store(sender)
	return errOtherBranch
}

// stampOf returns the time at which its leader has appended an entry, or 0. That tells apart two leaders of one term.
func stampOf(entry *raft.Log) uint64 {
	if entry.AppendedAt.IsZero() {
		return 0
	}
	return uint64(entry.AppendedAt.UnixNano())
}

// stampKey is the memberKey under which a request's progress has the stamp of its previous entry. No member has the empty
// ID, so earlier releases ignore it.
const stampKey = 0

// stampedProgress returns the encoded progress for a request of this leader.
func (n *Node) stampedProgress(r *raft.AppendEntriesRequest) []byte {
	known := n.branch.encoded()
	var previous raft.Log
	if len(known) == 0 || n.raftLog.GetLog(r.PrevLogEntry, &previous) != nil || previous.Term != r.PrevLogTerm {
		return known
	}
	return appendCount(slices.Clip(known), stampKey, itemCount{serial: stampOf(&previous)})
}

// previousStamp returns the stamp that stampedProgress has added, or 0.
func previousStamp(r *raft.AppendEntriesRequest) uint64 {
	return decodeProgress(r.Leader).members[stampKey].serial //nolint:staticcheck // see progressTag
}
