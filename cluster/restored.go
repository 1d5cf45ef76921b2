package cluster

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"amqpd/internal/tick"
)

// A disk can look intact and still lack data that its node has acknowledged: it was restored from a
// backup, its newest files were deleted, or it ignored a sync. Only the other members can detect this.
// Each node therefore commits its mark, the durable position from Config.Durable, through Raft. A
// process that starts with a lower position has lost data.

// markInterval is the time between mark updates. A loss within the last interval goes
// undetected.
const markInterval = time.Second

// foundChecked is the value of keyFound once a process has registered.
const foundChecked = math.MaxUint64

// noteFound keeps the lowest durable position and the first end of the Raft log seen at startup until a process registers. A
// start that reaches no other member also writes to the disk, and must not hide an earlier loss. It appends both to a batch.
func (n *Node) noteFound(b []byte) []byte {
	n.found = n.config.Found
	n.foundLog, _ = n.raftLog.LastIndex()
	if before, err := n.raftLog.GetUint64([]byte(keyFound)); err == nil && before != foundChecked {
		n.found = min(n.found, before)
		n.foundLog, _ = n.raftLog.GetUint64([]byte(keyFoundLog))
	}
	b = appendSet(b, keyFound, binary.LittleEndian.AppendUint64(nil, n.found))
	return appendSet(b, keyFoundLog, binary.LittleEndian.AppendUint64(nil, n.foundLog))
}

// checkFound calls Config.Restored if the disk is behind the node's committed mark. The node must have caught up.
func (n *Node) checkFound() {
	n.survey.caughtUp.Store(true)
	if self, _ := n.fsm.memberState(n.config.ID); self.Mark > n.found {
		n.log.Warn("this node's data directory is older than the cluster expects, as after a restore from backup: its replicas count " +
			"again once they have caught up, and unreplicated queues have lost their newer messages")
		n.config.Restored()
	}
}

// ErrRenumbered is an error of Registered. The node has served nothing, and must be started again.
var ErrRenumbered = errors.New("an earlier process of this node had a later start time, and the next start will be numbered after it")

// checkNumber returns ErrRenumbered unless this process, which has caught up and not registered, has a higher number than
// its predecessors. The disk and the clock each ensure that, but an old disk may meet a clock that is or was wrong.
func (n *Node) checkNumber() error {
	self, _ := n.fsm.memberState(n.config.ID)
	if self.Process < n.process {
		return nil
	}
	err := n.raftLog.remember(keyProcess, binary.LittleEndian.AppendUint64(nil, self.Process))
	if err != nil {
		return err
	}
	return ErrRenumbered
}

// advanceMark commits the node's current durable position. An idle node proposes nothing, and neither
// does a node with a full disk.
func (n *Node) advanceMark() {
	if !n.foundReset && n.raftLog.remember(keyFound, binary.LittleEndian.AppendUint64(nil, foundChecked)) != nil {
		return
	}
	n.foundReset = true
	if members, mark := n.fsm.memberStates(), n.config.Durable(); len(members) > 1 && members[n.config.ID].Mark != mark {
		n.proposals.propose(n.ctx, markItem(mark))
	}
}

// keepMark calls advanceMark periodically.
func (n *Node) keepMark() {
	for sleep(n.ctx, tick.Until(markInterval)) {
		n.advanceMark()
	}
}
