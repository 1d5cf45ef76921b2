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

// unswept lists the entries that are settled in the log, but still in Core. Copy refers to it, and so stays comparable.
type unswept struct{ ranges []store.Range }

// dropGone settles the entries in gone. core is c.Core, or is about to replace it.
func (c *Copy) dropGone(core *queue.Queue, number uint64, gone []store.Range, fx *queue.Effects, in *Copies) {
	var later []store.Range
	if c.unswept != nil { // a step for every part would hold up the link for as long as a purge lasts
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
	if len(later) == 0 {
		return
	}
	if c.unswept == nil {
		c.unswept = new(unswept)
		in.Sweep(c.Queue)
	}
	c.unswept.ranges = append(c.unswept.ranges, later...)
}

// Sweep removes some entries from Core that the log has settled, and reports whether more are left.
func (c *Copy) Sweep(in *Copies) (more bool) {
	if c.unswept == nil {
		return false
	}
	with := scratches.Get().(*scratch)
	defer scratches.Put(with)
	with.fx.Reset()
	var some []store.Range
	some, c.unswept.ranges = cutRanges(c.unswept.ranges, sweepEntries)
	if len(c.unswept.ranges) == 0 {
		c.unswept = nil
	}
	c.Core.Drop(some, &with.fx)
	in.Log.ReleaseAll(with.fx.Release)
	return c.unswept != nil
}

// Sweeping reports whether Core still has entries that the log has settled.
func (c *Copy) Sweeping() bool { return c.unswept != nil }

// sweepAll makes Core agree with the log.
func (c *Copy) sweepAll(in *Copies) {
	for c.unswept != nil {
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
