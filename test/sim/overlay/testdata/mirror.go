package mirror

import (
	"amqpd/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// SimSetMaxLag sets maxLag.
func SimSetMaxLag(entries int) { maxLag = entries }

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
}

// simTakes reports a part, and returns the function that reports its outcome.
func (c *Copy) simTakes(p *Part, in *Copies, taken *bool) func() {
	done := SimAuditor.Takes(c, p)
	return func() {
		if *taken {
			done(in.Log.End())
		}
	}
}

func (l *Leader) SimQueue() (*queue.Queue, StreamLog, *Receipts) { return l.core, l.stream, l.receipts }
func (l *Leader) SimPlacement() (p *meta.Placement, self uint8)  { return &l.placement, l.self }
func (l *Leader) SimAwaited() (awaited, proposed meta.NodeSet)   { return l.awaited(), l.proposed }
func (l *Leader) SimHas(node uint8) Place                        { return l.has(node) }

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
