package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// raftAgreement is the agreement of a cluster member: every node applies the same commands in the same
// order. It implements cluster.Machine.
type raftAgreement struct {
	b *Broker
	// process is a random number that tells this process's entries from those of other nodes and
	// earlier runs.
	process uint64

	// started is set once queues and exchanges run on this node. Until then commands only update the
	// state. Guarded by Broker.definitions.
	started bool

	mu      sync.Mutex
	serial  uint64
	waiting map[uint64]*pendingProposal // guarded by mu: this node's open proposals, by serial
}

// pendingProposal is a proposal of this node whose caller is waiting for the result.
type pendingProposal struct {
	proposal
	endWait context.CancelFunc
	decided bool
	todo    followUp
	err     error
}

func (a *raftAgreement) propose(p proposal) (followUp, error) {
	ctx, cancel := context.WithTimeout(context.Background(), peer.CommitTimeout)
	defer cancel()
	w := &pendingProposal{proposal: p, endWait: cancel}
	a.mu.Lock()
	a.serial++
	e := defs.Entry{Process: a.process, Serial: a.serial, Command: p.command}
	a.waiting[e.Serial] = w
	a.mu.Unlock()
	if p.caller != nil {
		watch := time.AfterFunc(callerPoll, func() { a.watchCaller(ctx, w) })
		defer watch.Stop()
	}
	_, err := a.b.cluster.Propose(ctx, e.Encode())
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, e.Serial)
	if w.decided { // possibly just as the timeout expired
		return w.todo, w.err
	}
	return followUp{}, err
}

// watchCaller withdraws a proposal when its caller gives up, until ctx ends.
func (a *raftAgreement) watchCaller(ctx context.Context, w *pendingProposal) {
	for {
		a.mu.Lock()
		w.withdrawIfAbandoned()
		a.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-time.After(callerPoll):
		}
	}
}

// withdrawIfAbandoned ends the wait if the caller has given up. REQUIRES raftAgreement.mu.
func (w *pendingProposal) withdrawIfAbandoned() {
	if !w.decided && w.caller.check() != nil {
		w.endWait()
	}
}

// noteFence acts on a change that has marked this node as down. The node registers again next, and would then resend the
// proposals that wait. REQUIRES definitions.
func (a *raftAgreement) noteFence(before *meta.View) {
	self := a.b.node.ID()
	if !peer.IsUp(before, self) || peer.IsUp(a.b.state.View(), self) {
		return
	}
	a.b.peers.fencedAt.Store(new(time.Now()))
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.waiting {
		w.withdrawIfAbandoned()
	}
}

// Apply implements cluster.Machine. Its result is the error with which the command was refused, or nil.
func (a *raftAgreement) Apply(index uint64, data []byte) any {
	e, err := defs.DecodeEntry(data)
	if err != nil {
		return fmt.Errorf("%w: %w", err, cluster.ErrLaterRelease)
	}
	b := a.b
	b.definitions.Lock()
	defer b.definitions.Unlock()
	before := b.state.View()
	result, err := b.state.Apply(e.Command)
	b.definitions.declared.Note(index, &result)
	b.notePredecessor(e.Command, before)
	var todo followUp
	if err == nil && a.started {
		a.noteFence(before)
		b.logMoves(e.Command, before, &result)
		todo = b.follow(a.applied(&e, before), &result, 0)
	}
	if p := a.answer(&e, todo, err); p == nil {
		a.finishInBackground(todo)
	} else if err == nil {
		b.auditChange(p.who, p.command, before, &result, &todo)
		b.changeEvents(p.who, p.command, before, &result)
	}
	return err
}

// find returns the local proposal that waits for e, or nil. REQUIRES mu.
func (a *raftAgreement) find(e *defs.Entry) *pendingProposal {
	if e.Process != a.process {
		return nil
	}
	return a.waiting[e.Serial]
}

// applied describes e for Broker.follow, with what the local proposal knows if one waits for e.
func (a *raftAgreement) applied(e *defs.Entry, before *meta.View) *applied {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := &applied{command: e.Command, before: before}
	if w := a.find(e); w != nil {
		c.who, c.owner = w.proposal.who, w.proposal.owner
	}
	return c
}

// answer stores the result for the caller that waits for e, and returns its proposal. It returns nil
// if no caller waits on this node.
func (a *raftAgreement) answer(e *defs.Entry, todo followUp, err error) *proposal {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.find(e)
	if w == nil {
		return nil
	}
	if w.decided, w.todo, w.err = true, todo, err; w.internal {
		w.endWait()
	}
	return &w.proposal
}

// finishInBackground does the follow-up work of a change that has no caller on this node. Histories
// are replayed only by the proposer.
func (a *raftAgreement) finishInBackground(todo followUp) {
	for _, v := range todo.policiesOf { // may be slow, so it has its own worker
		a.b.workers.policies.Add(func(t *batch) {
			v.applyPolicies(t)
		})
	}
	for _, d := range todo.unbound {
		a.b.workers.deletions.Add(d.endIfUnbound)
	}
	todo.bound, todo.policiesOf, todo.unbound = nil, nil, nil
	if len(todo.queues)+len(todo.retired)+len(todo.replicas)+len(todo.vhostFills)+len(todo.late.Queues)+len(todo.late.Exchanges) > 0 {
		a.b.workers.emptying.Add(func(t *batch) {
			a.b.finish(t, todo, nil)
		})
	}
}

// Snapshot implements cluster.Machine.
func (a *raftAgreement) Snapshot() func(io.Writer) error {
	view := a.b.state.View()
	return func(w io.Writer) error { return defs.WriteSnapshot(w, view) }
}

// Restore implements cluster.Machine. If the node is already running, it has fallen behind, and the
// difference to the snapshot is applied like any other change.
func (a *raftAgreement) Restore(r io.Reader) error {
	b := a.b
	b.definitions.Lock()
	defer b.definitions.Unlock()
	if a.started {
		snapshot, err := io.ReadAll(r)
		if err == nil {
			err = a.checkSnapshot(snapshot)
		}
		if err != nil {
			return err
		}
		r = bytes.NewReader(snapshot)
	}
	b.definitions.declared.NoteSnapshot()
	old, now, err := b.state.Replace(defs.ReadSnapshot(r))
	if err != nil || !a.started {
		return explainUndecodable(err)
	}
	a.noteFence(old)
	result := meta.Diff(old, now)
	a.finishInBackground(b.follow(&applied{before: old}, &result, 0))
	return nil
}

// checkSnapshot stops a running node if a snapshot would make it delete messages that no client has deleted. Raft
// has stored the snapshot, so the next start begins with it. REQUIRES definitions.
func (a *raftAgreement) checkSnapshot(snapshot []byte) error {
	_, now, err := meta.New().Replace(defs.ReadSnapshot(bytes.NewReader(snapshot)))
	if err != nil {
		return explainUndecodable(err)
	}
	if err = a.b.checkDefined(now); err != nil && a.b.initial.Fatal != nil {
		a.b.initial.Fatal(err)
	}
	return err
}

// explainUndecodable adds the cause and the remedy to an error about a record that passed its checksum but cannot be decoded.
func explainUndecodable(err error) error {
	if errors.Is(err, meta.ErrDecode) {
		return fmt.Errorf("%w: %w", err, cluster.ErrLaterRelease)
	}
	return err
}
