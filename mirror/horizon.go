package mirror

import (
	"amqpd/internal/cluster/meta"
	"amqpd/queue"
)

// The horizon is the sequence number below which entries may have been delivered. Mirrors learn it
// before consumers receive those entries, so that the next leader can set the redelivered flag on
// them. A message that is delivered as it is published need not wait, because the horizon advances in
// the same step and is sent with every part.

const (
	// horizonStep is how far beyond the head of the queue the horizon is set. It advances again when
	// half of the step is used.
	horizonStep = 4096
	// Applications of quorum queues rely on the redelivered flag, and a crash sets it on everything below
	// the horizon. So their step is one second's worth of deliveries, up to horizonStep. While that is
	// less than minStep, the horizon covers only what the consumers have room for.
	minStep = 16
	// departureStep is the step for entries that move to other queues.
	departureStep = 256
	// horizonTimeout is how long, in milliseconds, deliveries wait for the horizon before they
	// continue with the redelivered flag.
	horizonTimeout = 1000
)

// Horizon returns the sequence number below which entries may have been delivered. It initializes the
// Copy when this node stops being the leader.
func (l *Leader) Horizon() uint64 { return max(l.horizon, l.core.Delivered()) }

// Term describes a node's time as the leader of a queue, after it has ended.
type Term struct {
	Epoch uint32 // its last epoch
	Taken uint64 // no leader up to that epoch has delivered an entry from this sequence number on
	// Undelivered is a packed seqset.Set of entries below the horizon that no leader up to that epoch has delivered. Unlike
	// Taken, the set also tells which entries were only overtaken.
	Undelivered []byte `json:",omitempty"`
	// CaughtUp holds the mirrors for which Taken is valid. Another may have an entry that an earlier
	// leader delivered as it was published, and that this leader never got.
	CaughtUp meta.NodeSet
}

// Term returns the leader's term. The queue must deliver nothing afterwards.
func (l *Leader) Term() Term {
	return Term{
		Epoch: l.placement.Epoch, CaughtUp: l.caughtUp, Taken: max(l.inherited, l.core.Taken()),
		Undelivered: l.core.Undelivered(l.Horizon()).Pack(),
	}
}

// Inherit makes the leader flag only what was really delivered, and not everything below the horizon.
// It ignores a term that did not end directly before its own.
func (l *Leader) Inherit(before Term) {
	follows := before.Epoch+1 == l.firstEpoch
	if follows && before.CaughtUp.Has(l.self) {
		l.inherited = min(l.inherited, before.Taken)
		l.core.SetSeen(l.Seen())
	}
	if follows && l.core.Suspended() && !l.exact {
		l.Spare(before.Undelivered)
	}
}

// Spare exempts a packed set of entries from the redelivered flag, because no leader has delivered them. The other entries below the
// inherited horizon get a flag of their own. REQUIRES: this leader has delivered nothing yet.
func (l *Leader) Spare(undelivered []byte) {
	if l.core.MarkExactly(l.inherited, undelivered) {
		l.exact = true
		l.core.SetSeen(l.Seen())
	}
}

// Get advances the horizon after a basic.get has found nothing because the queue is Held.
func (l *Leader) Get(now int64, fx *Effects) { l.advanceHorizon(now, 1, fx) }

// advanceHorizon moves the horizon ahead of the deliveries, if the queue has mirrors. gets is the number
// of messages that basic.get waits for.
func (l *Leader) advanceHorizon(now int64, gets int, fx *Effects) {
	head, before := l.core.Head(), l.horizon
	if l.awaited() == 0 || l.core.Delivered() > l.horizon { // deliveries have passed the horizon
		head = max(head, l.core.Delivered())
	}
	if l.pace.step >= minStep && head+l.pace.step/2 > l.horizon { // the consumers may have slowed down
		l.pace.measure(now, head)
	}
	switch {
	case !l.core.CountsDeliveries():
		l.extendHorizon(now, head, horizonStep, fx)
	case l.pace.step >= minStep:
		l.extendHorizon(now, head, l.pace.step, fx)
	case l.core.Delivered() > l.horizon:
		l.extendHorizon(now, l.core.Delivered(), 0, fx)
	case l.core.Held() && head >= l.horizon:
		if wanted := gets + l.core.Demand(horizonStep); wanted > 0 {
			l.extendHorizon(now, min(head+uint64(wanted), l.core.NextSeq()), 0, fx)
		}
	}
	if l.horizon != before {
		l.pace.measure(now, head)
	}
	if awaited := l.core.Awaited(); awaited != 0 {
		l.extendHorizon(now, awaited, 0, fx)
	}
}

// pace estimates the rate of a queue's deliveries from the advances of its horizon.
type pace struct {
	step uint64 // deliveries per second, up to horizonStep
	head uint64 // the queue's head at the last advance
	at   int64  // when that was
}

// measure records an advance. The step at most quadruples, and grows by at most two for each delivery, so a short burst
// keeps it small. A second advance at the same head says nothing about the rate.
func (p *pace) measure(now int64, head uint64) {
	if head == p.head {
		return
	}
	delivered := min(head-p.head, horizonStep)
	rate := delivered * 1000 / uint64(max(now-p.at, 1))
	*p = pace{step: min(rate, 4*p.step+1, p.step+2*delivered, horizonStep), head: head, at: now}
}

// extendHorizon announces a horizon of number plus step, unless the current one is at least half a
// step ahead of number.
func (l *Leader) extendHorizon(now int64, number, step uint64, fx *Effects) {
	if len(l.followers)+l.awaited().Len() > 0 && number+step/2 > l.horizon {
		l.announce(now, number+step, fx)
	}
}

// Known reports whether all awaited replicas know that entry seq may have left the queue, so that the
// next leader would flag it as redelivered.
func (l *Leader) Known(seq uint64) bool { return l.awaited() == 0 || l.floor().Horizon > seq }

// blocked reports whether a delivery, or a move to another queue, is waiting for the horizon.
func (l *Leader) blocked() bool {
	return l.core.Held() || l.core.Awaited() != 0 || l.departed > 0 && !l.Known(l.departed-1)
}

// announce sets a new horizon and schedules it to be logged and sent to the mirrors.
func (l *Leader) announce(now int64, horizon uint64, fx *Effects) {
	l.horizon, l.held = horizon, now
	l.changes++
	fx.Horizon = horizon
	l.wake(fx)
}

// Ceiling returns the sequence number at which deliveries must currently stop. See queue.SetCeiling.
func (l *Leader) Ceiling() uint64 {
	switch {
	case l.moving != 0:
		return 0
	case l.stalled || l.awaited() == 0:
		return queue.NoCeiling
	}
	return l.floor().Horizon
}

// Seen returns the sequence number below which deliveries currently get the redelivered flag. See
// queue.SetSeen.
func (l *Leader) Seen() uint64 {
	if l.stalled {
		return ^uint64(0)
	}
	if l.exact {
		return 0
	}
	return l.inherited
}

// Apply passes Seen, Ceiling and the mirrors' progress to the queue, which may then deliver.
func (l *Leader) Apply(now int64, fx *queue.Effects) {
	l.core.SetSeen(l.Seen())
	if ceiling := l.Ceiling(); ceiling != l.core.Ceiling() {
		l.core.SetCeiling(now, ceiling, fx)
	}
	l.applySafety(now, fx)
	l.updateHeld(now)
}

// updateHeld records whether deliveries are waiting for mirrors to acknowledge the horizon.
func (l *Leader) updateHeld(now int64) {
	switch {
	case !l.stalled && !l.blocked() || !l.horizonUnacked():
		l.held = 0
	case l.held == 0:
		l.held = now
	}
}
