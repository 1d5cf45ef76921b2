package queue

import (
	"cmp"
	"slices"

	"amqpd/store"
)

// A queue that gets a new leader has all its entries ready, including those that consumers still hold.
// The new leader therefore suspends it, lets the consumers subscribe again and claim their deliveries,
// and then resumes it.

// Suspend stops all deliveries, expiry and dropping until Resume. The queue must have no consumers.
func (q *Queue) Suspend() { q.suspended = true }

// Suspended reports whether the queue is between Suspend and Resume.
func (q *Queue) Suspended() bool { return q.suspended }

// Resume ends a suspension and starts delivering. The consumers are ordered by Since. The single active
// consumer is one that has claimed deliveries, or else one that has WasActive set.
func (q *Queue) Resume(now int64, fx *Effects) {
	if !q.suspended || q.deleted {
		return
	}
	q.suspended = false
	q.Touch(now)
	consumers := slices.SortedStableFunc(q.consumers.All, func(a, b *Consumer) int { return cmp.Compare(a.Since, b.Since) })
	for _, c := range slices.Backward(consumers) {
		q.consumers.MoveToFront(&c.link, c)
	}
	i := slices.IndexFunc(consumers, func(c *Consumer) bool { return c.unacked > 0 })
	if i < 0 {
		i = slices.IndexFunc(consumers, func(c *Consumer) bool { return c.WasActive })
	}
	switch {
	case !q.singleActive:
		for _, c := range consumers {
			q.activate(c)
		}
	case i >= 0:
		q.activate(consumers[i])
	case len(consumers) > 0:
		q.activate(consumers[0])
	}
	q.preempt()
	q.ResumeOverflow()
	q.serveAgain(now, fx)
}

// Claim makes ready entries unacknowledged deliveries to c, because an earlier leader has delivered
// them. c is nil for deliveries made by Get, and must not be subscribed yet. The argument and the
// result are those of Withhold, except that expired and delayed entries are taken too. REQUIRES: Begin.
func (q *Queue) Claim(c *Consumer, seqs []uint64) (taken []uint64) {
	if q.tables != nil {
		q.readyToWithhold(0, seqs, true)
	}
	kept := q.reclaim(c, seqs)
	taken = append(q.withhold(0, seqs), kept...)
	slices.Sort(taken)
	if n := len(taken); n > 0 {
		q.handed = max(q.handed, taken[n-1]+1)
		q.reached = max(q.reached, taken[n-1]+1)
	}
	for i := 0; q.tables != nil && i < len(taken); i++ {
		q.claimInGroup(taken[i])
		q.stick(c, taken[i])
	}
	if c != nil {
		c.unacked += len(taken)
	}
	return taken
}

// Taken returns a sequence number above all entries that this Queue has delivered or that have left
// for other queues. Unlike Delivered, it does not run ahead of the deliveries, and it leaves out entries
// that had the redelivered flag already, such as those that a quorum queue has renumbered.
func (q *Queue) Taken() uint64 { return max(q.taken, q.departed) }

// SettleAgain settles the ready entries in ranges. It returns false if another of them is still in the
// queue, because a consumer has got it meanwhile. A dead letter counts as settled.
func (q *Queue) SettleAgain(now int64, ranges []store.Range, how Settlement, fx *Effects) (all bool) {
	live := slices.DeleteFunc(q.LiveIn(ranges), q.ring.isDead)
	n := len(live)
	taken := q.Claim(nil, live)
	if len(taken) > 0 {
		var settle []store.Range
		for _, seq := range taken {
			settle = appendSeq(settle, seq)
		}
		q.Settle(now, nil, settle, how, fx)
	}
	return len(taken) == n
}

// LiveIn returns the sequence numbers in ranges that are entries of the queue, ascending and without
// duplicates.
func (q *Queue) LiveIn(ranges []store.Range) (seqs []uint64) {
	for _, r := range ranges {
		for block, set := range q.Live(r.From) {
			if block<<6 > r.To {
				break
			}
			for seq := max(r.From, block<<6); seq <= min(r.To, block<<6|63); seq++ {
				if set>>(seq&63)&1 != 0 {
					seqs = append(seqs, seq)
				}
			}
		}
	}
	slices.Sort(seqs)
	return slices.Compact(seqs)
}
