package mirror

import (
	"math/bits"

	"amqpd/store"
)

// An out-of-sync mirror normally catches up automatically. If the operator disables that, the mirror
// receives only new entries and has a gap: older entries that it was not sent. Its acknowledgements do
// not count until the queue no longer holds any of those entries, or until it is told to catch up.
// Catching up then requires a rebuild, because the store accepts sequence numbers only in ascending
// order.

// gap is a range of entries that were not sent to a mirror.
type gap struct {
	first uint64 // first skipped entry; 0 if none has been skipped yet
	end   uint64 // entries below this are skipped; 0 means no gap
	mixed bool   // some entries between first and end were sent
}

// SetSync applies the policy's sync settings. If manual is set, new mirrors receive only new entries.
// batch limits the entries sent at a time to a mirror that is catching up; 0 means no limit.
func (l *Leader) SetSync(manual bool, batch int, fx *Effects) {
	l.manual, l.batch = manual, batch
	l.steer(fx)
}

// staysBehind reports whether a mirror should not catch up. An operator's override takes precedence
// over the policy. A stream's mirrors always catch up, because its log can have no gap.
func (l *Leader) staysBehind(node uint8) bool {
	return l.stream == nil && (l.placement.StayBehind.Has(node) || l.manual && !l.placement.CatchUp.Has(node))
}

// Steered reports whether an operator has overridden the sync policy for any mirror.
func (l *Leader) Steered() bool { return l.placement.CatchUp|l.placement.StayBehind != 0 }

// steer starts or stops each mirror's catch-up to match the policy and overrides.
func (l *Leader) steer(fx *Effects) {
	for i := range l.followers {
		f := &l.followers[i]
		if f.retried = false; l.staysBehind(f.node) {
			l.cut(f)
		} else if f.gap.end != 0 {
			l.fillGap(f)
		}
	}
	l.wake(fx)
}

// cut stops the catch-up of a lagging mirror if an operator has cancelled it. The mirror then receives
// only new entries. The policy alone affects only new mirrors.
func (l *Leader) cut(f *follower) {
	if !l.placement.StayBehind.Has(f.node) {
		return
	}
	if f.again = false; l.catchesUp(f) {
		f.gap.end = l.core.NextSeq()
	}
}

// Unsent records that entry seq of part p could not be sent, because its message is unreadable here
// but may be intact on another node. The mirror now has a gap, and the entry is retried later. The
// mirror's acknowledgement of p does not count. Settlements are withheld until the gap is closed,
// because the mirror may hold the same message under an earlier sequence number.
func (l *Leader) Unsent(now int64, node uint8, p *Part, seq uint64) {
	p.Receipts = nil // one of them may be for that message
	f := l.follower(node)
	if f == nil || f.join != p.Join {
		return
	}
	l.resendReceipts(f)
	f.until = l.core.NextSeq() // the entry may have got a successor since p was made
	f.gap.mixed = f.gap.first != 0
	if !f.gap.mixed || seq < f.gap.first {
		f.gap.first = seq
	}
	f.gap.end = max(f.gap.end, seq+1)
	if f.later = now + unreadableFirstRetry; f.retried {
		f.later = now + unreadableRetry
	}
	for _, gone := range []*Numbers{&p.Gone, &f.due.gone, &f.gone} {
		f.kept.AddAll(gone)
		*gone = Numbers{}
	}
	if p.Anew && p.Level && l.placement.InSync.Has(node) { // the rebuilt replica must not replace the old one yet; see partial
		p.Level, f.rebuilding, f.sent.Changes = false, true, 0
	}
}

// close ends a gap. The withheld settlements are sent after all current entries, in a separate notice
// if one is already pending.
func (f *follower) close() {
	f.gap = gap{}
	if !f.kept.Empty() {
		f.gone.AddAll(&f.kept)
		f.kept, f.due.changes, f.sent.Changes = Numbers{}, 0, 0
	}
}

func (l *Leader) fillGap(f *follower) {
	f.again, f.later = false, 0
	switch {
	case !l.gapped(f):
		f.close()
	case f.sent.Next <= f.gap.end && f.end <= f.gap.first && !f.gap.mixed && !f.rebuilding: // nothing after the gap has been sent yet
		f.sent.Next = f.gap.first
		f.close()
	case l.partial(f):
		f.sent, f.due, f.gone, f.kept, f.gap, f.first = Place{}, notice{}, Numbers{}, Numbers{}, gap{}, true
	case f.rebuilding: // the rebuild has a gap too, and must finish before another starts
		f.again = true
	default:
		f.restart()
	}
}

// restart starts sending from the beginning, for a rebuild. The mirror keeps the entries that it was
// already sent.
func (f *follower) restart() {
	f.held, f.end, f.rebuilding = Numbers{}, f.sent.Next, true
	f.held.Add(store.Range{From: 0, To: f.gap.first - 1})
	if f.gap.end < f.end {
		f.held.Add(store.Range{From: f.gap.end, To: f.end - 1})
	}
	f.sent, f.due, f.gone, f.kept, f.gap = Place{}, notice{}, Numbers{}, Numbers{}, gap{}
}

// holdBack sets the gap for an out-of-sync mirror that is joining, and reports whether it stays
// behind. lacks is the first entry that the mirror is missing below its highest sequence number, or 0.
func (l *Leader) holdBack(f *follower, lacks uint64) (held bool) {
	if !l.staysBehind(f.node) {
		return false
	}
	f.gap.first = lacks           // a catch-up must rebuild, even if it is ordered before a part has skipped that entry
	switch first := f.end <= 1; { // the mirror's replica is new
	case l.placement.StayBehind.Has(f.node) && l.core.Since(f.end) > maxLag, first:
		f.gap.end = l.core.NextSeq()
	case lacks != 0:
		f.gap.end = f.end
	}
	return true
}

// partial reports whether a mirror's rebuilt replica has a gap, and so must not replace the old one.
// The old replica may hold the missing message under a sequence number that the queue no longer uses.
// Only in-sync mirrors are relied on for that.
func (l *Leader) partial(f *follower) bool {
	return f.rebuilding && l.placement.InSync.Has(f.node) && l.gapped(f)
}

// pass removes the entries in the gap from lacks, the bitmap of the entries that a mirror is missing
// in one word.
func (g *gap) pass(word, lacks uint64) (left uint64) {
	if word<<wordBits >= g.end {
		return lacks
	}
	passed := lacks & below(word, g.end)
	if passed != 0 && g.first == 0 {
		g.first = word<<wordBits | uint64(bits.TrailingZeros64(passed))
	}
	return lacks &^ passed
}

// gapped reports whether the queue still holds entries in the mirror's gap. If not, it closes the gap.
func (l *Leader) gapped(f *follower) bool {
	if f.gap.first == 0 {
		return false
	}
	for word, set := range l.core.Live(f.gap.first) {
		if set &^= below(word, f.gap.first); set != 0 {
			if set&below(word, f.gap.end) != 0 {
				return true
			}
			break
		}
	}
	f.close()
	return false
}

// heldBack reports whether a mirror has a gap or is about to have one.
func (l *Leader) heldBack(f *follower) bool { return f.gap.end > f.sent.Next || l.gapped(f) }

// catchesUp reports whether a mirror is far behind, is catching up, and is not awaited.
func (l *Leader) catchesUp(f *follower) bool {
	return !l.awaited().Has(f.node) && !l.heldBack(f) && l.log.Since(f.sent.Next) > maxLag
}

// CatchesUp reports whether a mirror is far behind and not awaited, so that it can be served at low
// priority. most is the number of entries to send at a time; 0 means no limit.
func (l *Leader) CatchesUp(node uint8) (most int, does bool) {
	f := l.follower(node)
	return l.batch, f != nil && l.catchesUp(f)
}
