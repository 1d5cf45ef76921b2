package cluster

import (
	"encoding/binary"
	"maps"
	"slices"

	"amqpd/internal/varint"
)

// A node does not know whether its last entries were committed. If a leader replaces them, which is usual after a crash,
// they were not, unless the cluster has passed them with the help of a member whose Raft log was restored.
//
// A node that then suspects a fork starts again, and its caller sets its data aside. Its Raft log is a valid copy of the
// cluster's by then, so it keeps that and its vote.

// doubt is stored under keyDoubt until resolveDoubt ends it.
type doubt struct {
	index  uint64   // the entry that may have been committed; 0 if there is no doubt
	before progress // of the node, when the doubt began
}

func (n *Node) doubt() doubt {
	b, _ := n.raftLog.Get([]byte(keyDoubt))
	r := varint.NewReader(b)
	index := r.Uvarint()
	return doubt{index, decodeProgress(r.Rest())}
}

// noteDoubt is called before Raft replaces the entry at index. A witness has no data to set aside.
func (n *Node) noteDoubt(index uint64) error {
	known := n.branch.encoded()
	if len(known) == 0 || n.config.Witness || n.doubt().index != 0 {
		return nil
	}
	defer n.doubted.notify()
	return n.raftLog.remember(keyDoubt, append(binary.AppendUvarint(nil, index), known...))
}

// checkRestoration returns ErrForked if a member's restoration may have cost the entry that is in doubt.
func (n *Node) checkRestoration(id string, r restoration) error {
	d := n.doubt()
	if id == n.config.ID || d.index <= r.After || r.Process <= d.before.members[memberKey(id)].process {
		return nil
	}
	if n.branch.abandoned.CompareAndSwap(false, true) {
		n.log.Warn("another node has been restored, and the cluster may have lost the last changes that this node had", "restored", n.fsm.name(id))
		n.leaveBranch(keySuspected)
	}
	return ErrForked
}

// checkMembers returns ErrForked if the machine must not go on with a registration or snapshot that gives these members.
func (n *Node) checkMembers(index uint64, members map[string]*memberState) error {
	if index <= n.doubt().before.index { // a start applies old entries again, also those of members that have been removed
		return nil
	}
	for id, s := range members {
		if err := n.checkRestoration(id, s.About.Restored); err != nil {
			return err
		}
	}
	return nil
}

// resolveDoubt ends the doubt, or returns ErrForked. It asks the members, because a restored one votes before it registers.
func (n *Node) resolveDoubt() error {
	if n.doubt().index == 0 {
		return nil
	}
	if err := n.Barrier(n.ctx); err != nil {
		return err
	}
	others := n.fsm.memberStates()
	delete(others, n.config.ID)
	for _, o := range n.opinions(n.ctx, slices.Collect(maps.Keys(others)), inquiry{Restored: true}, 0) {
		if err := n.checkRestoration(o.id, o.Restored); err != nil {
			return err
		}
	}
	if err := n.ctx.Err(); err != nil { // the answers are missing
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

// setDataAside follows a start that has suspected a fork. The caller comes first, so that a crash in between repeats both steps.
func (n *Node) setDataAside() error {
	if n.config.Forked != nil {
		n.config.Forked()
	}
	return n.raftLog.append(true, func(b []byte) ([]byte, error) {
		return appendSet(appendSet(b, keyDoubt, nil), keySuspected, nil), nil
	})
}

// suspectsFork reports whether setDataAside is due.
func (n *Node) suspectsFork() bool {
	b, _ := n.raftLog.Get([]byte(keySuspected))
	return len(b) > 0
}
