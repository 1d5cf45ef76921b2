package broker

import (
	"amqpd/broker/internal/match"
	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/timer"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

// A restart or the next leader finds owed and waiting dead letters as ready messages, and its limits and deadlines make
// them dead letters again. If the queue has lost its dead-letter exchange meanwhile, they would drop them instead.
//
// So while a queue has such dead letters, its leader marks its definition with their exchange (meta.OwedTo). A later leader
// cannot tell them from the other messages that it inherits. Until all of those have left, it uses the marked exchange if
// the queue has no other.
//
// At-least-once dead letters get no mark, because removing their exchange is meant to discard them. Nor does a queue get
// one while an upgrade is held, because the previous release would show it as a declared argument and never remove it.

// markPause is the time between two checks of a mark, in milliseconds. A mark is set at once and removed only by a check,
// which limits the changes of definitions that a queue causes whose backlog comes and goes.
const markPause = 5000

// settingsWith is Broker.settingsOf, with the marked exchange if that applies.
func (r *queueRef) settingsWith(d *meta.Queue, f *match.Result) (policy.Settings, appliedPolicies) {
	s, policies := r.vhost.b.settingsOf(d, f)
	to := d.OwedTo()
	if to.Set && !s.DeadLetter && !r.pastMark.Load() {
		s.DeadLetter, s.DeadLetterExchange, s.DeadLetterStrategy = true, to.Exchange, "at-most-once"
		s.HasDeadLetterKey, s.DeadLetterKey = to.HasKey, to.Key
	}
	return s, policies
}

// latestTarget returns the queue's dead-letter settings or, if they are removed, those that its dead letters keep.
// REQUIRES mu.
func (q *localQueue) latestTarget() deadLetterTarget {
	if !q.deadLetterTo.on && q.lastTarget != nil {
		return *q.lastTarget
	}
	return q.deadLetterTo
}

// watchMark starts updateMark if the queue has a mark or may need one. REQUIRES mu, and that its messages are restored.
func (q *localQueue) watchMark() {
	if q.markWatched || q.gone || q.delays != nil {
		return
	}
	owed, _ := q.core.Owed()
	parked, _ := q.core.Parked()
	needed := owed+parked > 0 && !q.deadLetterTo.atLeastOnce && q.outlivesLeader()
	if needed && !q.b.node.Holds(peer.FeatureOwedMarks) || q.def.Load().OwedTo().Set {
		q.markWatched = q.b.workers.marks.Add(q.updateMark)
	}
}

// outlivesLeader reports whether a later leader or process may inherit the queue's messages. Another queue has a mark only
// if its arguments were copied.
func (r *queueRef) outlivesLeader() bool { return r.durable || r.replicated.Load() }

// updateMark sets, changes or removes the mark, and repeats itself for as long as there is one.
func (q *localQueue) updateMark(t *batch) {
	b := q.b
	q.mu.Lock()
	if q.gone || b.ended() {
		q.mu.Unlock()
		return
	}
	d := q.def.Load()
	has := d.OwedTo()
	q.noteRestore()
	inherits := has.Set && !q.pastMark.Load() && q.mayInheritLetters()
	inherited := !q.pastMark.Swap(!inherits) && has.Set
	want := q.wantedMark(inherits)
	q.markWatched = has.Set || want.Set
	q.mu.Unlock()
	if inherited && !inherits {
		q.configure(t)
	}
	if want != has && !b.node.Isolated() {
		if !want.Set { // the Raft log must not lose the mark before this disk has the targets' entries
			b.awaitDurable(b.store.End())
		}
		_, _ = b.definitions.agreement.propose(proposal{who: nodeActor, command: d.SetOwedTo(want), internal: true}) // the next check repeats it
	}
	b.postponed.take(t)
	switch {
	case want.Set || has.Set && q.def.Load().OwedTo().Set:
		b.timers.Set(new(timer.New(func(*batch) { b.workers.marks.Add(q.updateMark) })), b.clock()+markPause)
	case has.Set: // it is removed, and the next backlog may have begun meanwhile
		q.mu.Lock()
		q.markWatched = false
		q.watchMark()
		q.mu.Unlock()
	}
}

// noteRestore counts the messages that a restore may have added since the last call as inherited. REQUIRES mu.
func (q *localQueue) noteRestore() {
	restoring := q.b.state.View().Restoring()
	if restoring || q.sawRestore {
		q.restoredBefore = q.core.NextSeq()
	}
	q.sawRestore = restoring
}

// mayInheritLetters reports whether dead letters of an earlier leader or process may be, or become, messages of the
// queue. REQUIRES mu.
func (q *localQueue) mayInheritLetters() bool {
	oldest := q.oldestEntry().Seq
	return oldest != 0 && oldest < max(q.inheritedBefore, q.restoredBefore) || q.retirement != inService || q.sawRestore
}

// wantedMark returns the mark that the queue should have. REQUIRES mu.
func (q *localQueue) wantedMark(inherits bool) meta.OwedTo {
	if !q.outlivesLeader() || !inherits && !q.hasLetters() {
		return meta.OwedTo{}
	}
	return q.latestTarget().mark()
}

// mark returns the mark for dead letters with this target, if they get one.
func (target deadLetterTarget) mark() meta.OwedTo {
	if !target.on || target.atLeastOnce {
		return meta.OwedTo{}
	}
	to := meta.OwedTo{Set: true, Exchange: target.exchange}
	if target.hasKey {
		to.HasKey, to.Key = true, target.key
	}
	return to
}
