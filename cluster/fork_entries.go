package cluster

import (
	"slices"

	"github.com/hashicorp/raft"
)

// The progress (fork.go) proves a fork only once the node has applied a proposal of its own on the lost branch, and has
// stored that fact, which it does with a later entry or after a fence. Marks bring that about within two seconds. Until then
// only the log shows it: a leader has another entry in place of a committed one, or another of the same term.

// vetEntries returns an error if a leader's entries prove a fork. It is called before Raft changes the log.
func (n *Node) vetEntries(r *raft.AppendEntriesRequest) error {
	if term, _ := n.raftLog.GetUint64([]byte(keyTerm)); r.Term < term { // Raft tells a deposed leader
		return nil
	}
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
			return nil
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
