package cluster

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// A restored node has forgotten entries that it helped to commit. With its vote, a candidate that lacks them too could become
// the leader, and the history would fork (fork.go).
//
// So a candidate sends each voter that voter's latest mark (restored.go). A voter that finds itself restored asks all other
// voters where their logs end. Until it has caught up, it supports only a candidate whose log reaches as far, and none while
// an answer is missing. If a voter is gone for good, and the others have no majority, the way out is ForceBoot.

var errRestored = errors.New("this node was restored, and a voter may have entries that the candidate lacks")

// survey is what a starting process knows about the votes that it may give.
type survey struct {
	restored atomic.Bool            // a mark has shown that the Raft log is an old copy
	furthest atomic.Pointer[logEnd] // of the other voters' logs; nil until all have answered
	caughtUp atomic.Bool            // the log has every committed entry
}

// logEnd is the last entry of a Raft log.
type logEnd struct{ term, index uint64 }

// compare orders logs as Raft's elections do.
func (e logEnd) compare(other logEnd) int {
	return cmp.Or(cmp.Compare(e.term, other.term), cmp.Compare(e.index, other.index))
}

// loggedMark is a node's mark, and the index of the entry that has it.
type loggedMark struct{ mark, index uint64 }

// latestMark returns a member's last mark. A node that has started without a majority has applied only its snapshot, so the
// log is searched first, back to the entry that follows the index after.
func (n *Node) latestMark(id string, after uint64) loggedMark {
	after = max(after, n.fsm.index())
	last, _ := n.raftLog.LastIndex()
	var entry raft.Log
	for index := last; index > after && n.raftLog.GetLog(index, &entry) == nil; index-- {
		if mark, has := markIn(&entry, id); has {
			return loggedMark{mark, index}
		}
	}
	state, _ := n.fsm.memberState(id)
	return loggedMark{state.Mark, state.Marked}
}

// markIn returns a member's last mark in an entry, and whether there is one.
func markIn(entry *raft.Log, id string) (uint64, bool) {
	if entry.Type != raft.LogCommand {
		return 0, false
	}
	b, err := readBundle(entry.Data)
	if err != nil || b.node != id {
		return 0, false
	}
	for _, item := range slices.Backward(b.items) {
		if mark, is := item.mark(); is {
			return mark, true
		}
	}
	return 0, false
}

// markedProgress returns the encoded progress for a request for a node's vote.
func (n *Node) markedProgress(voter raft.ServerID) []byte {
	b := slices.Clip(n.branch.encoded())
	if len(b) == 0 {
		b = []byte{progressTag, 0, 0} // index and era
	}
	latest := n.latestMark(string(voter), 0)
	b = appendCount(b, markKey, itemCount{serial: latest.mark})
	return appendCount(b, markIndexKey, itemCount{serial: latest.index})
}

// sentMark returns the mark that markedProgress has added. Releases up to 0.6.0 add none.
func sentMark(r *raft.RequestVoteRequest) loggedMark {
	counts := decodeProgress(r.Candidate).members //nolint:staticcheck // see progressTag
	return loggedMark{counts[markKey].serial, counts[markIndexKey].serial}
}

// noteMark compares one of this node's marks with the disk that it has started with. If the Raft log had the mark, only the
// caller's files have lost data, as they may in a power cut.
func (n *Node) noteMark(m loggedMark) {
	if m.mark > n.found && m.index > n.foundLog {
		n.survey.restored.Store(true)
	}
}

// vetCandidate returns errRestored if this node must not help to elect a node whose log ends at end, itself included.
func (n *Node) vetCandidate(end logEnd) error {
	if n.survey.caughtUp.Load() {
		return nil
	}
	n.noteMark(n.latestMark(n.config.ID, n.foundLog)) // a leader may have sent a part of the missing entries
	furthest := n.survey.furthest.Load()
	if n.survey.restored.Load() && (furthest == nil || end.compare(*furthest) < 0) {
		return errRestored
	}
	return nil
}

// surveyVoters sets n.survey.furthest, if the node turns out to be restored before it has caught up.
func (n *Node) surveyVoters() {
	var furthest logEnd
	answered := map[string]bool{}
	missing := func() []string {
		return slices.DeleteFunc(n.otherVoters(""), func(id string) bool { return answered[id] })
	}
	for sleep(n.ctx, discoveryPause) && !n.survey.caughtUp.Load() {
		if !n.survey.restored.Load() {
			continue
		}
		for _, o := range n.opinions(n.ctx, missing(), inquiry{LogEnd: true}, 0) {
			answered[o.id] = true
			if end := (logEnd{o.LastTerm, o.Last}); end.compare(furthest) > 0 {
				furthest = end
			}
		}
		ids := missing()
		if len(ids) == 0 {
			n.survey.furthest.Store(&furthest)
			return
		}
		n.logMissingVoters(ids)
	}
}

// logMissingVoters tells the operator why there is no leader.
func (n *Node) logMissingVoters(ids []string) {
	var names []string
	for _, id := range ids {
		name := n.name(id)
		if addresses := n.addressesOf(id); name == id && len(addresses) > 0 { // its registration is not applied yet
			name = addresses[0]
		}
		names = append(names, name)
	}
	n.formation.logWaiting("has an old data directory, as after a restore, and votes only once all other voters have answered: start them; "+
		"if one is lost permanently, run 'rabbitmqctl force_boot' on the node with the newest data and restart it", "missing", strings.Join(names, ", "))
}

// termAt returns the term of an entry of the running Raft instance, or 0 if the entry has just been replaced.
func (n *Node) termAt(index uint64) uint64 {
	n.mu.Lock()
	store := n.raftStore
	n.mu.Unlock()
	var entry raft.Log
	if store.GetLog(index, &entry) != nil {
		return 0
	}
	return entry.Term
}
