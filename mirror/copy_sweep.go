package mirror

import (
	"slices"

	"amqpd/queue"
	"amqpd/store"
)

// One part may settle millions of entries, and the parts of other queues wait behind it. Logging that takes a few
// bytes, but removing the entries from memory takes time. So the log gets all at once, and Core follows in steps.
// Follow and Lead complete those first, so no other node or client learns of an entry that is settled.

// sweepEntries is the number of entries that a replica removes in one step.
const sweepEntries = 2048

// dropGone settles the entries in gone. core is c.Core, or is about to replace it.
func (c *Copy) dropGone(core *queue.Queue, number uint64, gone []store.Range, fx *queue.Effects, in *Copies) {
	var later []store.Range
	if len(c.unswept) > 0 { // a step for every part would hold up the link for as long as a purge lasts
		gone, later = nil, gone
	} else if in.Sweep != nil {
		gone, later = cutRanges(gone, sweepEntries)
	}
	end := core.NextSeq() // the log would take a settled number beyond it as used
	later = slices.DeleteFunc(later, func(r store.Range) bool { return r.From >= end })
	for i := range later {
		later[i].To = min(later[i].To, end-1)
	}
	fx.Reset()
	core.Drop(gone, fx)
	fx.Settled = append(fx.Settled, later...)
	if len(fx.Settled) > 0 {
		in.Log.Settle(number, fx.Settled)
		in.Log.ReleaseAll(fx.Release)
	}
	if len(c.unswept) == 0 && len(later) > 0 {
		in.Sweep(c.Queue)
	}
	c.unswept = append(c.unswept, later...)
}

// Sweep removes some entries from Core that the log has settled, and reports whether more are left.
func (c *Copy) Sweep(in *Copies) (more bool) {
	if len(c.unswept) == 0 {
		return false
	}
	with := scratches.Get().(*scratch)
	defer scratches.Put(with)
	with.fx.Reset()
	var some []store.Range
	some, c.unswept = cutRanges(c.unswept, sweepEntries)
	c.Core.Drop(some, &with.fx)
	in.Log.ReleaseAll(with.fx.Release)
	return len(c.unswept) > 0
}

// sweepAll makes Core agree with the log.
func (c *Copy) sweepAll(in *Copies) {
	for len(c.unswept) > 0 {
		c.Sweep(in)
	}
}

// cutRanges splits rs, whose memory it reuses, after its first n numbers.
func cutRanges(rs []store.Range, n uint64) (first, rest []store.Range) {
	for i, r := range rs {
		switch {
		case n == 0:
			return rs[:i], rs[i:]
		case r.To-r.From >= n:
			rs[i].From += n
			return append(rs[:i:i], store.Range{From: r.From, To: r.From + n - 1}), rs[i:]
		}
		n -= r.To - r.From + 1
	}
	return rs, nil
}
