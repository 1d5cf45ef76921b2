package cluster

import (
	"encoding/json"
	"errors"
	"time"
)

// keepRegistered registers this process, and again after each fence.
func (n *Node) keepRegistered() {
	if n.checkFound() != nil {
		return
	}
	opened := false
	registered := time.Now()
	for n.ctx.Err() == nil && !n.closing.Load() {
		changed := n.changes.next()
		self, _ := n.fsm.memberState(n.config.ID)
		switch {
		case self.Process > n.process:
			n.fatal(errors.New("another process has registered as this node: two of them run on copies of one data directory"))
			return
		case self.Process == n.process && self.Present:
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
		if err := n.register(); err != nil && n.ctx.Err() == nil {
			n.log.Debug("not registered", "err", err)
			n.pause(discoveryPause)
		}
		registered = time.Now()
	}
}

func (n *Node) register() error {
	about, err := json.Marshal(registration{
		Name: n.config.Name, Address: n.gossipAddress(), Witness: n.config.Witness,
		Version: withFeatures(n.config.Version, withZone(n.config.Features, n.config.Zone)),
	})
	if err != nil {
		return err
	}
	err = n.proposals.propose(n.ctx, item{kind: itemRegister, about: about, payload: n.config.Register(n.process)}).err
	return err
}
