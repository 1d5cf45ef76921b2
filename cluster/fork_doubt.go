package cluster

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"github.com/hashicorp/raft"
)

// The progress (fork.go) proves a fork only once the node has applied a proposal of its own on the lost branch, and has
// stored that fact with a later entry. Marks bring that about within two seconds. Until then only the log shows what the
// node may have acted on:
//
//   - If a leader replaces an entry that the node knows to be committed, or by another of the same term, the node has forked.
//   - If it replaces any other entry, or the whole log by a snapshot, the node is in doubt. That is usual after a crash,
//     and means nothing unless another member has been restored meanwhile. Then the node leaves its branch too. If that
//     was not needed, it has only set duplicates aside.

// vetRequest compares a leader's request with the log before Raft changes that, and returns an error to refuse it.
func (n *Node) vetRequest(request any) error {
	term, _ := n.raftLog.GetUint64([]byte(keyTerm))
	switch r := request.(type) {
	case *raft.InstallSnapshotRequest:
		if r.Term >= term {
			return n.noteDoubt()
		}
	case *raft.AppendEntriesRequest:
		if r.Term >= term {
			return n.vetEntries(r.Entries)
		}
	}
	return nil
}

// vetEntries looks for the first of a leader's entries that differs from this node's.
func (n *Node) vetEntries(entries []*raft.Log) error {
	known := n.branch.encoded() // before the log is read, because an entry that Raft is replacing is applied next
	for _, entry := range entries {
		var own raft.Log
		if n.raftLog.GetLog(entry.Index, &own) != nil {
			continue
		}
		if own.Term == entry.Term && bytes.Equal(own.Data, entry.Data) {
			continue
		}
		if own.Term != entry.Term && entry.Index > decodeProgress(known).index {
			return n.noteDoubt()
		}
		n.branch.abandon()
		return errOtherBranch
	}
	return nil
}

// noteDoubt stores the progress before Raft replaces entries that may have been committed. The doubt lasts until resolveDoubt.
func (n *Node) noteDoubt() error {
	known := n.branch.encoded()
	if len(known) == 0 || len(n.doubt()) > 0 {
		return nil
	}
	defer n.doubted.notify()
	return n.raftLog.remember(keyDoubt, known)
}

// doubt returns what noteDoubt has stored, or nothing.
func (n *Node) doubt() []byte {
	before, _ := n.raftLog.Get([]byte(keyDoubt))
	return before
}

// leaveIfInDoubt is called for a member that has been restored. It returns ErrForked if that was another member, and its
// process is newer than the doubt. self is this node's state at that point of the cluster's history, or nil.
func (n *Node) leaveIfInDoubt(self *memberState, id string, process uint64) error {
	before := decodeProgress(n.doubt())
	if before.index == 0 || id == n.config.ID || process <= before.members[memberKey(id)].process {
		return nil
	}
	found, _ := n.raftLog.GetUint64([]byte(keyFound))
	if self != nil && self.Mark > found { // the cluster's history reaches beyond this node's own disk
		return nil
	}
	n.log.Warn("another node has been restored, and the cluster may have lost the last changes that this node had", "restored", n.fsm.name(id))
	n.branch.abandon()
	return ErrForked
}

// checkMembers returns ErrForked if the machine must not go on with a registration or snapshot that gives these members.
func (n *Node) checkMembers(members map[string]*memberState) error {
	for id, s := range members {
		if err := n.leaveIfInDoubt(members[n.config.ID], id, s.About.Restored); err != nil {
			return err
		}
	}
	return nil
}

// resolveDoubt ends the doubt, or returns ErrForked. It asks the members, because a restored one votes before it registers.
func (n *Node) resolveDoubt() error {
	if len(n.doubt()) == 0 {
		return nil
	}
	if err := n.Barrier(n.ctx); err != nil {
		return err
	}
	others := n.fsm.memberStates()
	self := others[n.config.ID]
	delete(others, n.config.ID)
	for _, o := range n.opinions(n.ctx, slices.Collect(maps.Keys(others)), inquiry{}, 0) {
		if o.Found == nil || *o.Found >= others[o.id].Mark {
			continue
		}
		if err := n.leaveIfInDoubt(&self, o.id, math.MaxUint64); err != nil {
			return err
		}
	}
	if err := n.Barrier(n.ctx); err != nil { // applies the registrations of those that no longer report what they found
		return err
	}
	return n.raftLog.remember(keyDoubt, nil)
}

// keepResolvingDoubt resolves the doubts of a running node.
func (n *Node) keepResolvingDoubt() {
	for n.ctx.Err() == nil {
		doubted := n.doubted.next()
		if n.resolveDoubt() != nil {
			n.pause(markInterval)
			continue
		}
		select {
		case <-doubted:
		case <-n.ctx.Done():
		}
	}
}
