package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// errRefused means that the machine has refused this process's registration. The process then serves nothing.
var errRefused = errors.New("the cluster refuses it")

// refusalPause is the time until a refused registration is repeated. Each attempt is a Raft entry.
const refusalPause = time.Second

// keepRegistered registers this process, and again after each fence.
func (n *Node) keepRegistered() {
	if n.Barrier(n.ctx) != nil {
		return
	}
	n.releases.caughtUp.Store(true)
	err := cmp.Or(n.dropForceBoot(), n.checkNumber())
	if err != nil {
		n.fail(err)
		return
	}
	n.checkFound()
	opened, refused := false, false
	registered := time.Now()
	for n.ctx.Err() == nil && !n.closing.Load() {
		changed := n.changes.next()
		if err := n.checkPresent(); err != nil {
			n.end(err)
			return
		}
		self, _ := n.fsm.memberState(n.config.ID)
		switch {
		case self.Process > n.process:
			n.fatal(errors.New("another process has registered as this node: two of them run on copies of one data directory"))
			return
		case self.Process == n.process && self.Present && !refused:
			n.proposals.setRegistered(true)
			if !opened && (time.Now().After(n.LeaseUntil()) || n.votersWait(registered)) {
				n.pause(10 * time.Millisecond)
				continue
			}
			if !opened {
				opened = true
				n.advanceMark()
				n.running.Go(n.keepMark)
				close(n.gate)
				if n.branch.abandoned.Load() { // leaveBranch may have found the gate closed
					n.fatal(ErrForked)
				}
				n.changes.notify()
			}
			select {
			case <-changed:
			case <-n.ctx.Done():
			}
			continue
		}
		n.proposals.setRegistered(false)
		err := n.register()
		refused = errors.Is(err, errRefused) || refused && err != nil
		switch {
		case refused:
			n.formation.logWaiting("waits to be registered", "because", err)
			n.pause(refusalPause)
		case err != nil:
			n.log.Debug("not registered", "err", err)
			n.pause(discoveryPause)
		}
		registered = time.Now()
	}
}

func (n *Node) register() error {
	features := n.config.Features
	if n.config.MoreFeatures != nil {
		features = slices.Concat(features, n.config.MoreFeatures(n.Members()))
	}
	about, err := json.Marshal(registration{
		Name: n.config.Name, Address: n.gossipAddress(), Witness: n.config.Witness,
		Version: withFeatures(n.config.Version, withZone(features, n.config.Zone)),
	})
	if err != nil {
		return err
	}
	o := n.proposals.propose(n.ctx, item{kind: itemRegister, about: about, payload: n.config.Register(n.process)})
	refusal, refused := o.result.(error)
	if refused {
		return fmt.Errorf("%w: %w", errRefused, refusal)
	}
	return o.err
}

// loggedRegistrations yields the registrations that follow an index in the Raft log, each with its node's ID, the latest first.
func (n *Node) loggedRegistrations(after uint64) iter.Seq2[string, registration] {
	return func(yield func(string, registration) bool) {
		last, _ := n.raftLog.LastIndex()
		var entry raft.Log
		for index := last; index > after && n.raftLog.GetLog(index, &entry) == nil; index-- {
			if entry.Type != raft.LogCommand {
				continue
			}
			b, err := readBundle(entry.Data)
			if err != nil {
				continue
			}
			for _, item := range b.items {
				var about registration
				if item.kind == itemRegister && json.Unmarshal(item.about, &about) == nil && !yield(b.node, about) {
					return
				}
			}
		}
	}
}
