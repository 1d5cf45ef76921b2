package cluster

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// The progress (fork.go) proves a fork only once the node has applied a proposal of its own on the lost branch. Marks bring
// that about, but only while there is a majority. Until then only the log shows the fork: a leader's entries or snapshot have
// another entry in place of one that the node has applied, or another of the same term.

const (
	// progressDelay is how long the progress after a change waits for the next entry, which stores it without a sync of its own.
	progressDelay = 10 * time.Millisecond
	// keptTerms is how many elections a node may miss, and still compare its log with a snapshot.
	keptTerms = 1000
)

// keepProgress stores the progress after each change, because queues may then confirm messages that depend on it. If that
// fails, the next entry stores it.
func (n *Node) keepProgress() {
	for {
		progressed := n.progressed.next()
		changed := min(n.fsm.lastChange(), decodeProgress(n.branch.encoded()).index) // the machine has an entry before branch does
		n.pause(progressDelay)
		if stored, _ := n.raftLog.Get([]byte(keyProgress)); decodeProgress(stored).index < changed {
			_ = n.raftLog.append(false, func(b []byte) ([]byte, error) { return appendSet(b, keyProgress, n.branch.encoded()), nil })
		}
		select {
		case <-progressed:
		case <-n.ctx.Done():
			return
		}
	}
}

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

// termSpan is the entries of one term that the machine has applied. Raft's own entries never reach the machine, so there are
// gaps between spans.
type termSpan struct {
	Term        uint64
	First, Last uint64 // indexes
	Stamp       uint64 // of the first entry
}

// noteTerm is called for each applied entry.
func (f *fsm) noteTerm(entry *raft.Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.terms) == 0 || f.terms[len(f.terms)-1].Term != entry.Term {
		kept := f.terms[max(0, len(f.terms)-keptTerms+1):]
		f.terms = append(kept, termSpan{Term: entry.Term, First: entry.Index, Stamp: stampOf(entry)})
	}
	f.terms[len(f.terms)-1].Last = entry.Index
}

// checkTerms returns ErrForked if a snapshot is of a history without the last entry that this node has applied. Snapshots
// that 0.6.0 or earlier has stored lack the terms, and so prove nothing.
func (n *Node) checkTerms(snapshot *snapshotHeader) error {
	own := decodeProgress(n.branch.encoded())
	applied := own.index
	covered := len(snapshot.Terms) > 0 && snapshot.Terms[0].First <= applied && applied <= snapshot.Applied
	var last raft.Log
	if !covered || own.era != snapshot.era || n.raftLog.GetLog(applied, &last) != nil {
		return nil
	}
	hasLast := func(s termSpan) bool {
		if s.Term != last.Term || applied < s.First || applied > s.Last {
			return false
		}
		var first raft.Log
		return n.raftLog.GetLog(s.First, &first) != nil || stampOf(&first) == s.Stamp
	}
	if slices.ContainsFunc(snapshot.Terms, hasLast) {
		return nil
	}
	n.branch.abandon()
	return ErrForked
}
