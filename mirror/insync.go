package mirror

import "amqpd/internal/cluster/meta"

// The controller decides the in-sync set and the leader. A leader proposes removing a mirror that is
// much slower than the others (slow.go), and adding a mirror that has caught up. From the moment a
// mirror becomes a candidate until the controller has decided, the leader confirms nothing without it.

// consider checks whether there is a change to propose to the controller.
func (l *Leader) consider(now int64, fx *Effects) {
	l.checked, l.recheckAt = now, 0
	l.updateHeld(now)
	l.stalled = l.held != 0 && (l.stalled || now-l.held >= horizonTimeout)
	switch {
	case l.moving != 0:
		l.askMove(now, fx)
	case l.proposed != 0:
		if now-l.asked >= proposalRetry {
			l.ask(now, fx)
		}
	case l.shrink(now, fx):
	case l.candidate != 0:
		if l.follower(l.candidate).has.covers(l.goal) {
			l.added = l.follower(l.candidate).process
			l.proposed, l.candidate = l.placement.InSync|meta.Nodes(l.candidate), 0
			l.ask(now, fx)
		}
	case l.nominate(now, fx):
		l.consider(now, fx) // on an idle queue, it has already reached its goal
	case l.leaveCutOff(now, fx):
	case !l.placement.Target.Has(l.self):
		l.moveAway(now, fx)
	default:
		l.leaveSlowDisk(now, fx)
	}
}

// horizonUnacked reports whether an awaited mirror has not acknowledged the horizon.
func (l *Leader) horizonUnacked() bool { return l.awaited() != 0 && l.floor().Horizon < l.horizon }

// decided handles the outcome of a proposal. A refused proposal is not repeated immediately.
func (l *Leader) decided(now int64, p *meta.Placement) {
	if l.moving != 0 {
		l.stay = now + mirrorTimeout
	}
	for node := range (l.proposed &^ p.InSync).All() {
		if f := l.follower(node); f != nil {
			f.later = now + mirrorTimeout
		}
	}
}

// endCandidacy drops a candidate that has disconnected, is no longer a target, or is too slow.
func (l *Leader) endCandidacy(now int64) {
	if l.candidate == 0 {
		return
	}
	f := l.follower(l.candidate)
	switch {
	case f == nil || !l.placement.Target.Has(l.candidate) || l.moving != 0:
		l.candidate = 0
	case l.probe(f.node).slow:
		l.candidate = 0
	case now-l.since >= mirrorTimeout+lateFactor*l.probe(f.node).took && !f.has.covers(l.goal):
		f.later = now + mirrorTimeout
		l.candidate = 0
	}
}

// nominate makes a nearly caught-up target mirror the candidate for the in-sync set.
func (l *Leader) nominate(now int64, fx *Effects) bool {
	for i := range l.followers {
		f := &l.followers[i]
		// Manual sync does not hold back a mirror that is in sync: confirms wait for it, and Min may keep it in the set.
		if f.gap.end != 0 && f.later != 0 && now >= f.later && (!l.staysBehind(f.node) || l.placement.InSync.Has(f.node)) {
			f.retried = true
			l.fillGap(f)
			l.wake(fx)
		}
		if l.placement.InSync.Has(f.node) || !l.nearlyCaughtUp(f) || now < f.later || !l.mayReturn(now, f) {
			continue
		}
		l.candidate, l.since = f.node, now
		if l.core.Delivered() > l.horizon {
			l.announce(now, l.core.Delivered(), fx)
		}
		l.goal = Place{l.log.NextSeq(), l.changes, l.horizon}
		return true
	}
	return false
}

// nearlyCaughtUp reports whether a target mirror has been sent all but the latest entries.
func (l *Leader) nearlyCaughtUp(f *follower) bool {
	return l.placement.Target.Has(f.node) && !f.rebuilding && !l.heldBack(f) && f.greeted &&
		f.sent.Next+uint64(maxLag) >= l.log.NextSeq() && l.log.Since(f.sent.Next) <= maxLag
}

// shrink proposes removing the mirrors that are no longer targets or that are slow, as long as Min
// members remain.
func (l *Leader) shrink(now int64, fx *Effects) bool {
	less := l.placement.InSync
	for node := range (l.placement.InSync &^ meta.Nodes(l.self)).All() {
		without := less &^ meta.Nodes(node)
		if without.Len() >= int(l.placement.Min) && (l.replaced(node, without) || l.probe(node).slow) {
			less = without
		}
	}
	if less == l.placement.InSync {
		return false
	}
	l.proposed = less
	l.ask(now, fx)
	return true
}

// replaced reports whether a node is no longer a target, and the given in-sync set is large enough without it. Every
// move therefore adds a replica before it removes one.
func (l *Leader) replaced(node uint8, inSync meta.NodeSet) bool {
	p := &l.placement
	return !p.Target.Has(node) && p.Incoming == 0 && inSync.Len() >= p.Target.Len()
}

// moveAwaits reports whether node is a target, while a replica that is none waits to be removed.
func (l *Leader) moveAwaits(node uint8) bool {
	p := &l.placement
	return p.Target.Has(node) && p.InSync&^p.Target != 0
}

// moveAway transfers leadership to a target node, because this node is no longer one.
func (l *Leader) moveAway(now int64, fx *Effects) {
	if !l.enoughInSync() || now < l.stay {
		return
	}
	for i := range l.followers {
		if f := &l.followers[i]; (l.placement.InSync & l.placement.Target).Has(f.node) && f.greeted {
			l.Move(now, f.node, fx)
			return
		}
	}
}

// Move transfers leadership to the in-sync node to. The queue is Closed until the controller has
// decided. First all waiters are answered and the new leader receives the settlements, so that settled
// messages are not redelivered. If that takes too long, the move is abandoned.
func (l *Leader) Move(now int64, to uint8, fx *Effects) {
	if l.pins > 0 {
		l.heir = to
		return
	}
	l.moving, l.since, l.asked, l.candidate = to, now, 0, 0
	l.goal = Place{Changes: l.changes}
	if f := l.follower(to); f != nil && f.sent.Changes < l.changes {
		f.wake(true, fx)
	}
	fx.Urgent |= meta.Nodes(to) // it may have the settlements from a lazy part
	l.askMove(now, fx)
}

// Pin postpones any Move until Unpin, for an operation of several steps that a handover would have to finish at once. The
// queue stays open meanwhile.
func (l *Leader) Pin() { l.pins++ }

// Unpin undoes one call of Pin. The last begins the postponed move, if its node is still in sync.
func (l *Leader) Unpin(now int64, fx *Effects) {
	to := l.heir
	l.pins, l.heir = l.pins-1, 0
	if to != 0 && !l.Closed() && l.placement.InSync.Has(to) {
		l.Move(now, to, fx)
	}
}

func (l *Leader) askMove(now int64, fx *Effects) {
	switch {
	case l.asked != 0:
		if now-l.asked >= proposalRetry {
			l.proposeMove(now, fx)
		}
	case len(l.published)+len(l.changed) == 0 && l.hasSettlements(l.moving):
		l.proposeMove(now, fx)
	case now-l.since >= mirrorTimeout:
		l.moving, l.stay = 0, now+mirrorTimeout
	}
}

func (l *Leader) proposeMove(now int64, fx *Effects) {
	l.asked = now
	fx.Moves = append(fx.Moves, meta.LeadMove{Queue: l.placement.Queue, Epoch: l.placement.Epoch, Version: l.placement.Version, To: l.moving})
}

// hasSettlements reports whether a node has acknowledged the settlements made before it was chosen as
// the next leader.
func (l *Leader) hasSettlements(node uint8) bool {
	f := l.follower(node)
	return f != nil && f.has.Changes >= l.goal.Changes
}

// ask proposes the new in-sync set to the controller.
func (l *Leader) ask(now int64, fx *Effects) {
	at := &l.placement
	l.asked = now
	change := meta.InSyncChange{Queue: at.Queue, Epoch: at.Epoch, Version: at.Version, InSync: l.proposed}
	if l.proposed&^at.InSync != 0 {
		change.Added = l.added
	}
	fx.InSync = append(fx.InSync, change)
}

// Tick handles timeouts. Call it at the time returned by Deadline.
func (l *Leader) Tick(now int64, fx *Effects) { l.update(now, fx) }

// Deadline returns when Tick must next be called, or 0 if no timeout is pending.
func (l *Leader) Deadline() int64 {
	due := int64(0)
	at := func(when int64) {
		if when <= l.checked { // the last check could not act on this timeout
			when = l.checked + recheckDelay
		}
		if due == 0 || when < due {
			due = when
		}
	}
	for _, list := range [][]waiting{l.published, l.changed} {
		if len(list) > 0 {
			at(list[0].at + mirrorTimeout)
		}
	}
	if l.unsafe.need != 0 {
		at(l.unsafe.at + mirrorTimeout)
	}
	switch {
	case l.proposed != 0 || l.moving != 0 && l.asked != 0:
		at(l.asked + proposalRetry)
	case l.candidate != 0 || l.moving != 0:
		at(l.since + mirrorTimeout)
	}
	if l.held != 0 && !l.stalled {
		at(l.held + horizonTimeout)
	}
	for i := range l.followers {
		if f := &l.followers[i]; f.later > l.checked && !l.placement.InSync.Has(f.node) {
			at(f.later)
		}
	}
	if l.stay > l.checked { // also after an abandoned move, which has kept candidates waiting
		at(l.stay)
	}
	for i := range l.probes {
		if p := &l.probes[i]; p.due != 0 {
			at(p.due)
		}
	}
	if l.held != 0 && l.held+lateMargin > l.checked { // its probe begins with the next check
		at(l.held + lateMargin)
	}
	if l.recheckAt != 0 {
		at(l.recheckAt)
	}
	return due
}

// Closed reports whether a leadership transfer is in progress. Until it is decided, the queue accepts
// and delivers nothing.
func (l *Leader) Closed() bool { return l.moving != 0 }
