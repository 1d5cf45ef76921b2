package cluster

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A restored node has forgotten entries that it helped to commit. With its vote, a candidate that lacks them too could become
// the leader, and the history would fork (fork.go).
//
// So a candidate sends each voter that voter's latest process and mark (restored.go). A voter that finds itself restored asks
// all other voters where their logs end. Until it has caught up, it supports only a candidate whose log reaches as far, and
// none while an answer is missing. If a voter is lost, and the others have no majority, the operator must use ForceBoot.

var errRestored = errors.New("this node was restored, and a voter may have entries that the candidate lacks")

// survey is what a starting process knows about the votes that it may give.
type survey struct {
	restored atomic.Bool            // a report has shown that the Raft log is an old copy
	furthest atomic.Pointer[logEnd] // of the voters' logs; nil until all have answered
	caughtUp atomic.Bool            // the log has every committed entry
}

// logEnd is the last entry of a Raft log.
type logEnd struct{ term, index uint64 }

// compare orders logs as Raft's elections do.
func (e logEnd) compare(other logEnd) int {
	return cmp.Or(cmp.Compare(e.term, other.term), cmp.Compare(e.index, other.index))
}

// report is the latest that a Raft log says about a member's disk.
type report struct {
	process uint64
	mark    uint64
	index   uint64 // of the entry that has the mark
}

// latestReport returns the report on a member. A node that has started without a majority has applied only its snapshot, so
// the log is searched first, back to the entry that follows the index after.
func (n *Node) latestReport(id string, after uint64) (r report) {
	after = max(after, n.fsm.index())
	last, _ := n.raftLog.LastIndex()
	var entry raft.Log
	for index := last; index > after && r.index == 0 && n.raftLog.GetLog(index, &entry) == nil; index-- {
		r.addEarlier(&entry, id)
	}
	state, _ := n.fsm.memberState(id)
	r.process = max(r.process, state.Process)
	if r.index == 0 {
		r.mark, r.index = state.Mark, state.Marked
	}
	return r
}

// addEarlier adds what an entry says about a member, to a report that has no mark yet.
func (r *report) addEarlier(entry *raft.Log, id string) {
	if entry.Type != raft.LogCommand {
		return
	}
	b, err := readBundle(entry.Data)
	if err != nil || b.node != id {
		return
	}
	for _, item := range b.items {
		mark, isMark := item.mark()
		if isMark {
			r.mark, r.index = mark, entry.Index
		}
		if isMark || item.kind == itemRegister {
			r.process = max(r.process, b.process)
		}
	}
}

// markedProgress returns the encoded progress for a request for a node's vote, with the report on that node.
func (n *Node) markedProgress(voter raft.ServerID) []byte {
	b := slices.Clip(n.branch.encoded())
	if len(b) == 0 {
		b = []byte{progressTag, 0, 0} // index and era
	}
	r := n.latestReport(string(voter), 0)
	b = appendCount(b, processKey, itemCount{serial: r.process})
	b = appendCount(b, markKey, itemCount{serial: r.mark})
	return appendCount(b, markIndexKey, itemCount{serial: r.index})
}

// sentReport returns the report that markedProgress has added.
func sentReport(r *raft.RequestVoteRequest) report {
	counts := decodeProgress(r.Candidate).members //nolint:staticcheck // see progressTag
	return report{counts[processKey].serial, counts[markKey].serial, counts[markIndexKey].serial}
}

// noteReport compares a report on this node with the disk that it has started with. If the Raft log had the mark, only the
// caller's files have lost data, as they may in a power cut.
func (n *Node) noteReport(r report) {
	if n.found.misses(r.process) || r.mark > n.found.position && r.index > n.found.index {
		n.survey.restored.Store(true)
	}
}

// vetCandidate returns errRestored if this node must not help to elect a node whose log ends at end, itself included.
func (n *Node) vetCandidate(end logEnd) error {
	if n.survey.caughtUp.Load() {
		return nil
	}
	n.noteReport(n.latestReport(n.config.ID, n.found.index)) // a leader may have sent a part of the missing entries
	furthest := n.survey.furthest.Load()
	if n.survey.restored.Load() && (furthest == nil || end.compare(*furthest) < 0) {
		return errRestored
	}
	return nil
}

// surveyVoters sets n.survey.furthest, if the node turns out to be restored before it has caught up. The voters may have
// changed since the copy, so it also asks those that the answers name.
func (n *Node) surveyVoters() {
	stillBehind := func() bool { return sleep(n.ctx, discoveryPause) && !n.survey.caughtUp.Load() }
	for !n.survey.restored.Load() {
		if !stillBehind() {
			return
		}
	}
	answers := map[string]opinion{n.config.ID: n.withLogEnd(n.ownOpinion())}
	warnAt := time.Now().Add(silenceLimit) // an election usually follows at once
	for behind := true; behind; behind = stillBehind() {
		for _, o := range n.opinions(n.ctx, missingVoters(answers), inquiry{LogEnd: true}, 0) {
			answers[o.id] = o
		}
		missing := missingVoters(answers)
		furthest := slices.MaxFunc(slices.Collect(maps.Values(answers)), func(a, b opinion) int {
			return cmp.Or(a.logEnd().compare(b.logEnd()), cmp.Compare(a.id, b.id))
		})
		if len(missing) == 0 {
			n.survey.furthest.Store(new(furthest.logEnd()))
		}
		if time.Now().After(warnAt) {
			warnAt = time.Now().Add(logRepeatInterval)
			n.log.Warn("this node has an old data directory, as after a restore, so it votes only once all other voters have answered, and only for the newest: "+
				"start the missing nodes; if none is missing, or one was lost, wiped or replaced, run 'rabbitmqctl force_boot' on the node with the newest data and restart it",
				"missing", n.describe(missing), "newest_that_answered", n.describe([]string{furthest.id}))
		}
	}
}

func (o opinion) logEnd() logEnd { return logEnd{o.LastTerm, o.Last} }

// missingVoters returns the voters that an answer names, and that have not answered.
func missingVoters(answers map[string]opinion) (ids []string) {
	for _, o := range answers {
		for _, id := range o.Voters {
			if _, answered := answers[id]; !answered {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// describe lists nodes by name, or by address if their registration is not applied yet.
func (n *Node) describe(ids []string) string {
	var names []string
	for _, id := range ids {
		name := n.name(id)
		if addresses := n.addressesOf(id); name == id && len(addresses) > 0 {
			name = addresses[0]
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// withLogEnd adds to this node's opinion what inquiry.LogEnd asks for.
func (n *Node) withLogEnd(o opinion) opinion {
	n.mu.Lock()
	store := n.raftStore
	n.mu.Unlock()
	var last raft.Log
	_ = store.GetLog(o.Last, &last) // the log may be empty, or a leader may be replacing its end
	o.LastTerm, o.Voters = last.Term, n.voters()
	o.State = n.ownState()
	if leader, _ := n.leaderNow(); leader != "" {
		o.Leader = n.name(leader)
	}
	return o
}
