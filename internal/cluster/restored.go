package cluster

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"amqpd/internal/plumbing/tick"
	"amqpd/internal/plumbing/varint"
)

// A disk can look intact and still lack data that its node has acknowledged: it was restored from a
// backup, its newest files were deleted, or it ignored a sync. Only the other members can detect this.
// Each node therefore commits its mark, the durable position from Config.Durable, through Raft. A
// process that starts with a lower position has lost data. So has one whose disk does not know the last
// registered process. Positions alone would miss that, because an earlier restore has lowered the mark.

// markInterval is the time between mark updates. A loss within the last interval goes
// undetected.
const markInterval = time.Second

// foundChecked is the value of keyFound once a process has found its disk current, or has registered.
const foundChecked = math.MaxUint64

// foundDisk is what a start has found. It is stored until the cluster has checked it: a start that reaches no other member
// also writes to the disk, and must not hide an earlier loss.
type foundDisk struct {
	position uint64 // the lowest Config.Found
	index    uint64 // of the last entry in the Raft log
	process  uint64 // the last that has run on the disk; 0 if the Raft log is new
}

// misses reports whether a process of the node has run since the disk was copied.
func (d foundDisk) misses(process uint64) bool { return d.process != 0 && d.process < process }

// noteFound sets n.found, and appends it to a batch. last is the number of the previous process.
func (n *Node) noteFound(b []byte, last uint64) []byte {
	index, _ := n.raftLog.LastIndex()
	n.found = foundDisk{n.config.Found, index, last}
	if before, err := n.raftLog.GetUint64([]byte(keyFound)); err == nil && before != foundChecked {
		n.found.position = min(n.found.position, before)
		if stored, _ := n.raftLog.Get([]byte(keyFoundLog)); len(stored) > 0 { // releases up to 0.6.0 do not store it
			r := varint.NewReader(stored)
			n.found.index, n.found.process = r.Uvarint(), r.Uvarint()
		}
	}
	b = appendSet(b, keyFound, binary.LittleEndian.AppendUint64(nil, n.found.position))
	return appendSet(b, keyFoundLog, binary.AppendUvarint(binary.AppendUvarint(nil, n.found.index), n.found.process))
}

// resetFound makes the next start judge the disk afresh.
func (n *Node) resetFound() error {
	if n.foundReset {
		return nil
	}
	err := n.raftLog.append(true, func(b []byte) ([]byte, error) {
		b = appendSet(b, keyFound, binary.LittleEndian.AppendUint64(nil, foundChecked))
		return appendSet(b, keyFoundLog, nil), nil
	})
	n.foundReset = err == nil
	return err
}

// checkFound calls Config.Restored if the disk is older than the cluster expects. The node must have caught up.
func (n *Node) checkFound() {
	n.survey.caughtUp.Store(true)
	self, _ := n.fsm.memberState(n.config.ID)
	if self.Mark <= n.found.position && !n.found.misses(self.Process) {
		// Before the registration, or a crash would make the disk seem to miss this process. advanceMark repeats a failed write.
		_ = n.resetFound()
		return
	}
	n.log.Warn("this node's data directory is older than the cluster expects, as after a restore from backup: its replicas count " +
		"again once they have caught up, and unreplicated queues have lost their newer messages")
	n.config.Restored()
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
	if n.resetFound() != nil {
		return
	}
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
