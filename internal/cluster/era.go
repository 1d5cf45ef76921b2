package cluster

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// Each force boot begins an era, whose terms and indexes are above those of all earlier eras. A node of an earlier era
// therefore gets a snapshot, which says where the force-booted node's log had ended:
//
//	era 0    ─────────┬───── a node that got this far has forked (fork.go)
//	era 1             └─────────►
//
// A node whose log is no newer would have voted for the force-booted node. Nothing that it knows is lost, so it just follows.
//
// Nodes of an earlier era may also elect a leader of their own, even in a term that they have learned from the later era. Its
// requests are refused, which tells it that it has forked. Its followers then ask to rejoin.

// errEarlierEra refuses a Raft request. Raft's transport carries only the text, so that must never change.
var errEarlierEra = errors.New("the request is from before a force boot")

// noteRefusal acts on the error of a leader's request.
func (b *branch) noteRefusal(err error) {
	if err != nil && err.Error() == errEarlierEra.Error() {
		b.abandon()
	}
}

// eraOfTerm returns the era of the latest force boot that a node with this term has heard of.
func eraOfTerm(term uint64) uint64 { return term / forceBootLead }

// eraOfEntry returns the era of the history that an entry belongs to. The term says which era that is. The index cannot say it,
// because a busy cluster passes forceBootLead entries within a year. The index only unmasks a leader of an earlier era that has
// borrowed the later era's term, since every force boot raises the index too.
func eraOfEntry(index, term uint64) uint64 { return min(eraOfTerm(term), index/forceBootLead) }

// eraEnd is the last entry that a force boot has kept.
type eraEnd struct {
	Index, Term uint64
	Progress    []byte // encoded
}

// covers reports whether the force boot has kept all that a node has applied, and its log up to last.
func (e eraEnd) covers(applied progress, last *raft.Log) bool {
	newer := last.Term > e.Term || (last.Term == e.Term && last.Index > e.Index)
	return !newer && applied.index <= e.Index && !applied.contradicts(decodeProgress(e.Progress))
}

// checkEra returns ErrForked if a snapshot is of a later era that lacks changes which this node has. Snapshots
// that 0.6.0 or earlier has stored lack the ends of eras, and so count as lacking some.
func (n *Node) checkEra(snapshot *snapshotHeader) error {
	var last raft.Log
	index, err := n.raftLog.LastIndex()
	if err == nil {
		err = n.raftLog.GetLog(index, &last)
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	applied := decodeProgress(n.branch.encoded())
	empty := applied.index == 0 && last.Index == 0
	own := max(applied.era, eraOfEntry(last.Index, last.Term))
	if empty || own >= snapshot.era {
		return nil
	}
	kept := func(e eraEnd) bool { return eraOfEntry(e.Index, e.Term) == own && e.covers(applied, &last) }
	if slices.ContainsFunc(snapshot.EraEnds, kept) {
		return nil
	}
	n.branch.abandon()
	return ErrForked
}

// endEra records that a force boot continues from the entry last, which has just been applied.
func (f *fsm) endEra(last *raft.Log) {
	end := eraEnd{Index: last.Index, Term: last.Term, Progress: f.progress(last.Index, last.Term)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.eraEnds = append(f.eraEnds, end)
}
