package cluster

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/varint"
)

// Raft assumes that no disk goes back in time. A restored node and one that had stopped earlier can form a majority
// that knows nothing of later commits, and reuses their indexes and even their terms. The history has then forked, and
// Raft would overwrite or mix the two branches without a word.
//
// Five checks defend against that. Each finds a case that the other four miss:
//
//	check          compares                            only this check finds
//	branch.admit   the progress, a vector clock that   a node that has applied a proposal which the sender's history
//	               every Raft request carries          lacks, before any entry is sent and whatever the logs still hold
//	vetEntries     the terms of entries, and the       a fork that the progress does not prove yet, also between two
//	               times at which they were appended   leaders that were elected in the same term
//	checkTerms     up to 1,000 terms in a snapshot     the same fork, if the leader sends a snapshot instead of entries
//	checkEra       the ends of force boots (era.go)    a node that knew more than the force-booted node
//	vetCandidate   a survey of all voters              a restored node that is about to elect a leader without the lost
//	               (restored_votes.go)                 entries; this check prevents the fork instead of finding it
//
// Do not add a sixth check. A copy of a disk that no other node has seen overtaken looks current, so more detection can only
// narrow the window. docs/reference/reliability.md states that limit.
//
// After a fork, the branch with the newest process goes on, because that branch has the majority. A node of the other branch
// starts again: its caller sets aside what only this node may have (Config.Forked), and the node rejoins with an empty Raft log.

// ErrForked means that the cluster has gone on without changes that this node knows to be committed. The node must be
// started again.
var ErrForked = errors.New("the cluster has lost changes that this node knows of, as after force_boot, or after another node was restored from a backup: " +
	"start this node again, and it sets its messages aside and rejoins")

var errOtherBranch = errors.New("the request is from another branch of the cluster's history")

// progress is a vector clock of the applied entries. Along one history no member's count falls as the index grows.
type progress struct {
	index   uint64
	era     uint64               // see eraOfEntry; era.go compares different eras
	members map[uint32]itemCount // by memberKey
}

func memberKey(id string) uint32 { return crc32.ChecksumIEEE([]byte(id)) }

// itemCount is a member's latest process, and the serial up to which its proposals are applied.
type itemCount struct{ process, serial uint64 }

// progress returns the encoded progress as of the entry that has just been applied.
func (f *fsm) progress(index, term uint64) []byte {
	f.mu.RLock()
	defer f.mu.RUnlock()
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{progressTag}, index), eraOfTerm(term))
	for id, s := range f.members {
		if s.Process != 0 {
			b = appendCount(b, memberKey(id), itemCount{s.Process, s.Done.UpTo})
		}
	}
	return b
}

// appendCount adds a member to an encoded progress.
func appendCount(b []byte, key uint32, count itemCount) []byte {
	b = binary.LittleEndian.AppendUint32(b, key)
	return binary.AppendUvarint(binary.AppendUvarint(b, count.process), count.serial)
}

// Keys under which a request's progress carries a number that is no member's count. The number is in the serial, and the
// process is 0, so earlier releases ignore it.
const (
	stampKey     = iota // see stampedProgress
	markKey             // see markedProgress
	markIndexKey        // likewise
	processKey          // likewise
)

// progressTag begins an encoded progress. That travels in a field which Raft no longer reads, and in which earlier
// releases send their ID as text.
const progressTag = 0

// decodeProgress returns the zero progress, which contradicts none, if b is not one.
func decodeProgress(b []byte) progress {
	r := varint.NewReader(b)
	r.FailIf(r.Uint8() != progressTag)
	p := progress{index: r.Uvarint(), members: map[uint32]itemCount{}}
	firstTerm := r.Uvarint() * forceBootLead // of the encoded era
	p.era = eraOfEntry(p.index, firstTerm)
	for r.Len() > 0 {
		id := r.Uint32()
		p.members[id] = itemCount{r.Uvarint(), r.Uvarint()}
	}
	if r.Failed() {
		return progress{}
	}
	return p
}

// contradicts reports whether p and other cannot be of one history.
func (p progress) contradicts(other progress) bool {
	return p.era == other.era && (p.lostIn(other) || other.lostIn(p))
}

// lostIn reports whether later has got at least as far as p, and yet lacks a proposal that p has.
func (p progress) lostIn(later progress) bool {
	if later.index < p.index {
		return false
	}
	for id, own := range p.members {
		other, known := later.members[id]
		if known && (other.process < own.process || other.process == own.process && other.serial < own.serial) {
			return true
		}
	}
	return false
}

// newest returns the highest process number, which is the time of that start.
func (p progress) newest() (process uint64) {
	for _, m := range p.members {
		process = max(process, m.process)
	}
	return process
}

// branch is the furthest progress that a node has had, in this process or an earlier one.
type branch struct {
	known     atomic.Pointer[[]byte] // encoded
	refused   atomic.Uint64          // the newest process of a branch that conflict has refused, or 0
	abandoned atomic.Bool
	onAbandon func() // called once

	mu                        sync.Mutex
	refusedSince, refusedLast time.Time // guarded by mu; the latest series of requests from another branch's leader
}

// encoded returns the progress, or nil if there is none.
func (b *branch) encoded() []byte {
	if known := b.known.Load(); known != nil {
		return *known
	}
	return nil
}

func (b *branch) abandon() {
	if b.abandoned.CompareAndSwap(false, true) {
		b.onAbandon()
	}
}

// advance takes the progress after each applied entry, and reports whether the node may apply more.
func (b *branch) advance(encoded []byte) bool {
	switch known, now := decodeProgress(b.encoded()), decodeProgress(encoded); {
	case known.contradicts(now):
		b.abandon()
	case now.index > known.index: // a start applies old entries again
		b.known.Store(&encoded)
	}
	return !b.abandoned.Load()
}

// admit reports whether Raft may handle a request, and answers it if not.
func (b *branch) admit(rpc raft.RPC) bool {
	var sender progress
	fromLeader := true
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		sender = decodeProgress(request.Leader) //nolint:staticcheck // see progressTag
	case *raft.RequestVoteRequest:
		sender = decodeProgress(request.Candidate) //nolint:staticcheck // likewise
		fromLeader = false
	case *raft.InstallSnapshotRequest:
		sender = decodeProgress(request.Leader)
	}
	own := decodeProgress(b.encoded())
	if sender.index != 0 && sender.era < own.era {
		rpc.Respond(nil, errEarlierEra)
		return false
	}
	forked := own.contradicts(sender) || sender.newest() != 0 && sender.newest() <= b.refused.Load()
	if forked && fromLeader && (sender.newest() >= own.newest() || b.otherLeaderLasts()) {
		b.abandon()
	}
	if forked || b.abandoned.Load() {
		rpc.Respond(nil, errOtherBranch)
		return false
	}
	return true
}

// otherLeaderLasts records a request from the leader of another branch, and reports whether those have come for
// longer than a leader without a majority lasts. That decides if a wrong clock has numbered the processes.
func (b *branch) otherLeaderLasts() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if now.Sub(b.refusedLast) > silenceLimit {
		b.refusedSince = now
	}
	b.refusedLast = now
	return now.Sub(b.refusedSince) > 3*silenceLimit
}

// leaveBranch ends this process's membership, so that the next start can set the branch aside.
func (n *Node) leaveBranch() {
	if err := n.raftLog.remember(keyForked, []byte{1}); err != nil {
		n.fatal(errors.Join(ErrForked, err))
		return
	}
	n.fail(ErrForked)
	select {
	case <-n.gate:
		n.fatal(ErrForked)
	default: // Registered returns the error
	}
}

// setBranchAside replaces the Raft log of an abandoned branch with an empty one. The caller comes first, so that a
// crash in between repeats both steps.
//
// The new log keeps the process number. The cluster forgets that of a node which it removes, and if the node rejoined with
// a lower one, the cluster's progress would contradict its own snapshots.
func (n *Node) setBranchAside() error {
	n.log.Warn("setting the Raft log aside, because the cluster has gone on from an earlier state", "dir", n.config.Dir)
	if n.config.Forked != nil {
		n.config.Forked()
	}
	abandoned := n.raftLog
	n.raftLog = nil
	process, _ := abandoned.GetUint64([]byte(keyProcess))
	if err := abandoned.Close(); err != nil {
		return err
	}
	if err := setAside(n.config.FS, n.config.Dir); err != nil {
		return err
	}
	if err := n.openLog(); err != nil {
		return err
	}
	return n.raftLog.remember(keyProcess, binary.LittleEndian.AppendUint64(nil, process))
}
