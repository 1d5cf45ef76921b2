package cluster

import (
	"encoding/binary"
	"math"
	"time"
)

// A disk may look whole and lack what its node has promised: it was restored from a backup, the newest files
// were deleted, or it has lied about a sync. Only the others can tell. So each node has all agree on its mark,
// which says how far its disk has got (Config.Durable). A process that starts with less has lost something.

// markInterval is how often a mark rises at most. A loss of less goes unnoticed.
const markInterval = time.Second

// checked is what keyFound has once a process is registered.
const checked = math.MaxUint64

// noteFound remembers how far the disk was at the start, until the process is registered. Starts that reach nobody
// write to the disk too, and must not make up for what it lacks.
func (n *Node) noteFound() (record []byte) {
	n.found = n.config.Found
	if before, err := n.raftLog.GetUint64([]byte(keyFound)); err == nil {
		n.found = min(n.found, before)
	}
	return binary.LittleEndian.AppendUint64(nil, n.found)
}

// checkFound tells the caller if the disk has less than the cluster knows of. It fails only when the node is closed.
func (n *Node) checkFound() error {
	if err := n.Barrier(n.ctx); err != nil {
		return err
	}
	if self, _ := n.fsm.memberState(n.config.ID); self.Mark > n.found {
		n.log.Warn("this node's data directory is older than the cluster knows it, as a backup is: its copies of queues count " +
			"again when they have caught up, and queues without copies lack what came since")
		n.config.Restored()
	}
	return nil
}

// raiseMark has the cluster know how far the disk is. An idle node proposes nothing, and neither does one whose disk
// is full.
func (n *Node) raiseMark() {
	if n.found != checked && n.raftLog.remember(keyFound, binary.LittleEndian.AppendUint64(nil, checked)) != nil {
		return
	}
	n.found = checked
	if members, mark := n.fsm.memberStates(), n.config.Durable(); len(members) > 1 && members[n.config.ID].Mark != mark {
		n.proposals.propose(n.ctx, markItem(mark))
	}
}

// keepMark raises the mark in intervals.
func (n *Node) keepMark() {
	for n.pause(markInterval); n.ctx.Err() == nil; n.pause(markInterval) {
		n.raiseMark()
	}
}
