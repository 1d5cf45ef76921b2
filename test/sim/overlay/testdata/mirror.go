package mirror

import (
	"math/rand/v2"
	"slices"

	"amqpd/internal/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// SimSetMaxLag sets maxLag.
func SimSetMaxLag(entries int) { maxLag = entries }

// SimDetour reports whether to take the named detour now. SimPause also sleeps in that case.
var SimDetour, SimPause func(name string) bool

// simAbdicate hands over without waiting for anything, as leaveCutOff does. It prefers the start of a term.
func (l *Leader) simAbdicate(now int64, fx *Effects) {
	if l.awaited()&^l.caughtUp == 0 && rand.N(4) > 0 {
		return
	}
	others := slices.Collect(l.awaited().All())
	if len(others) > 0 && l.moving == 0 && l.proposed == 0 && l.candidate == 0 {
		l.moving, l.since = others[rand.N(len(others))], now
		l.proposeMove(now, fx)
	}
}

// SimAuditor is the Auditor of test/sim/audit.
var SimAuditor interface {
	Placed(v *meta.View, node string, queue uint64)
	Began(*Leader)
	Inherited(*Leader)
	Abandoned(*Leader)
	Received(l *Leader, origin, number uint64)
	Performed(*Leader, *queue.Effects)
	Delivers(*Leader, *queue.Delivery, *queue.Effects)
	Updated(*Leader)
	Synced(l *Leader, node uint8)
	AwaitedChanges(*Leader)
	Follows(*Copy, Log)
	Deletes(*Copy)
	Takes(*Copy, *Part) func(store.LSN)
	Took(c *Copy, p *Part, taken bool, err error)
	Recovers(v *meta.View, node string, queue uint64, lostData bool)
	QueueDeleted(queue uint64)
	Serves(node uint8, process uint64) func()
	Joined(node uint8, process uint64)
	Judges(l *Leader, node uint8, now int64) func()
	Answered(l *Leader, node uint8, now int64)
	FoundSlow(node uint8, began, now int64)
	Busy(node uint8, now int64)
	Nominates(l *Leader, node uint8, now int64, does bool) bool
}

// simTakes reports a part, and returns the function that reports its outcome.
func (c *Copy) simTakes(p *Part, in *Copies, taken *bool, err *error) func() {
	done := SimAuditor.Takes(c, p)
	return func() {
		SimAuditor.Took(c, p, *taken, *err)
		if *taken {
			done(in.Log.End())
		}
	}
}

func (l *Leader) SimQueue() (*queue.Queue, StreamLog, *Receipts) { return l.core, l.stream, l.receipts }
func (l *Leader) SimPlacement() (p *meta.Placement, self uint8)  { return &l.placement, l.self }
func (l *Leader) SimAwaited() (awaited, proposed meta.NodeSet)   { return l.awaited(), l.proposed }
func (l *Leader) SimHas(node uint8) Place                        { return l.has(node) }
func (l *Leader) SimChanges() uint64                             { return l.changes }
func (l *Leader) SimCandidate() uint8                            { return l.candidate }
func (l *Leader) SimAdded() (process uint64)                     { return l.added }
func (c *Copy) SimWant() (epoch, join uint32)                    { return c.epoch, c.join }

// SimFollower identifies the Want that the leader is answering.
func (l *Leader) SimFollower(node uint8) (process uint64, join uint32) {
	if f := l.follower(node); f != nil {
		return f.process, f.join
	}
	return 0, 0
}

// SimWait describes the wait that is being timed for a mirror.
func (l *Leader) SimWait(node uint8) (began int64, late, slow bool) {
	p := l.probe(node)
	return p.began, p.late != 0, p.slow
}

// SimDemand reports whether the in-sync set lacks a member that answers, and when the queue's latest wait began.
func (l *Leader) SimDemand(now int64) (needsMirror bool, active int64) {
	return l.needsMirror(now), l.active
}

// SimConfirmable returns the end of the entries or records whose confirms would not wait for a mirror, and whether
// nothing waits for a settlement.
func (l *Leader) SimConfirmable() (next uint64, settlements bool) {
	next = l.allowed
	if l.stream == nil && l.enoughInSync() {
		next = min(l.floor().Next, l.core.NextSeq())
	}
	return next, len(l.changed) == 0
}

// SimCovers reports whether s has the receipts of other, or is so full that it may have forgotten some. Both may be nil.
func (s *Receipts) SimCovers(other *Receipts) bool {
	if other == nil || s != nil && len(s.list) > maxReceipts/2 {
		return true
	}
	for _, r := range other.list {
		if s == nil || !s.Has(r.Origin, r.From) || !s.Has(r.Origin, r.To) {
			return false
		}
	}
	return true
}
