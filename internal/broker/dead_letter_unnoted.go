package broker

import (
	"cmp"

	"amqpd/internal/broker/declare/match"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/broker/timer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/store"
)

// This file is for dead letters without notes, which look like ready messages. They come from release 0.6.0, from a backup,
// from a full disk, or from a replica that was down when its queue was retired.
// Two arguments of a queue's definition say what is known of them:
//
//   - A bound (meta.Queue.OwedBefore) says that the messages of a retired queue below it are dead letters. Bounds are written
//     only in those cases.
//   - A mark (meta.OwedTo) names their exchange, for a queue that has lost it. Marks are only read and removed.

// noUnnoted is the bound of a retired queue whose dead letters all have notes. No entry is below it.
const noUnnoted = 1

// mayLackNotes reports whether the queue has a mark, which shows that it was stored by a leader that wrote no letter notes.
func (r *queueRef) mayLackNotes() bool {
	return r.def.Load().OwedTo().Set
}

// unnotedBefore returns the sequence number below which ready messages count as dead letters, if the queue ends for the given
// cause. Without a bound, each inherited message that a consumer may have had may have been rejected. REQUIRES mu.
func (q *localQueue) unnotedBefore(why undelivered.Cause) uint64 {
	bound := q.def.Load().OwedBefore()
	delivered := min(q.deliveredBefore, q.inheritedBefore)
	if !q.letters.target.on {
		delivered = 0
	}
	switch {
	case q.endReason == undelivered.Retired: // an earlier leader or a restore has retired it
		return cmp.Or(bound, delivered)
	case why != 0 && q.mayLackNotes():
		return delivered
	}
	return 0
}

// listUnnoted makes one step's dead letters without notes owed, and reports whether some are left. Without a bound, a
// message with a TTL may be a delayed job, and waits for its deadline. REQUIRES mu, and that the queue is retired.
func (q *localQueue) listUnnoted(t *batch) (more bool) {
	return q.core.RejectBefore(t.now, q.unnotedBefore(q.endReason), q.def.Load().OwedBefore() == 0, &t.fx)
}

// boundFor returns meta.QueueEnd.OwedBefore. REQUIRES mu.
func (q *localQueue) boundFor(why undelivered.Cause) uint64 {
	if !q.mayLackNotes() {
		return max(noUnnoted, q.letters.unnotedTo)
	}
	inherited, oldest := q.unnotedBefore(why), q.oldestEntry()
	if why == undelivered.QueueExpired && oldest.Expiry != 0 && oldest.Seq < inherited {
		return 0 // see listUnnoted
	}
	bound := max(noUnnoted, q.core.OwedBefore(), inherited)
	if q.core.Unacked() > 0 { // they may yet be rejected
		bound = max(bound, min(q.core.Delivered(), q.core.NextSeq()))
	}
	return bound
}

// lettersBefore returns the bound for a replica that may lack notes. If the queue is gone, the command does nothing anyway.
func (q *localQueue) lettersBefore() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return noUnnoted
	}
	return max(noUnnoted, q.core.OwedBefore())
}

// oldestEntry returns the message with the lowest sequence number, or the zero value. REQUIRES mu.
func (q *localQueue) oldestEntry() store.Entry {
	for e := range q.core.Entries() {
		return e
	}
	return store.Entry{}
}

// settingsWith is Broker.settingsOf, with the marked exchange if that applies.
func (r *queueRef) settingsWith(d *meta.Queue, f *match.Result) (policy.Settings, appliedPolicies) {
	s, policies := r.vhost.b.settingsOf(d, f)
	to := d.OwedTo()
	if to.Set && !s.DeadLetter {
		s.DeadLetter, s.DeadLetterExchange, s.DeadLetterStrategy = true, to.Exchange, "at-most-once"
		s.HasDeadLetterKey, s.DeadLetterKey = to.HasKey, to.Key
	}
	return s, policies
}

// markPause is the time between two checks of a mark, in milliseconds.
const markPause = 1000

// markRemover removes a queue's mark once the messages that the mark may be for have left.
type markRemover struct {
	q         *localQueue
	before    uint64 // the entries below it are inherited or restored
	restoring bool   // a restore was unfinished at the last check
}

// watchMark starts a markRemover if the queue has a mark. Call it once for each leader. REQUIRES mu, and that the queue's
// messages are restored.
func (q *localQueue) watchMark() {
	if q.def.Load().OwedTo().Set {
		m := &markRemover{q: q, before: q.inheritedBefore}
		q.b.workers.marks.Add(m.check)
	}
}

// check repeats itself for as long as this node leads the queue and the queue has a mark.
func (m *markRemover) check(*batch) {
	b, d := m.q.b, m.q.def.Load()
	if m.q.isGone() || b.ended() || !d.OwedTo().Set {
		return
	}
	if !m.q.needsMark(m) && !b.node.Isolated() {
		b.awaitDurable(b.store.End()) // the Raft log must not lose the mark before this disk has the targets' entries
		removal := proposal{who: nodeActor, command: d.SetOwedTo(meta.OwedTo{}), internal: true}
		_, _ = b.definitions.agreement.propose(removal) // after an error the next check repeats it
	}
	b.timers.Set(new(timer.New(func(*batch) { b.workers.marks.Add(m.check) })), b.clock()+markPause)
}

// needsMark reports whether the queue may have, or get, a message that the mark is for.
func (q *localQueue) needsMark(m *markRemover) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed() {
		return true
	}
	restoring := q.b.state.View().Restoring()
	if restoring || m.restoring {
		m.before = q.core.NextSeq()
	}
	m.restoring = restoring
	oldest := q.oldestEntry().Seq
	return restoring || (oldest != 0 && oldest < m.before)
}
