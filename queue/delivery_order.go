package queue

import (
	"cmp"
	"slices"

	"amqpd/store"
)

// Messages that return to a quorum queue together keep the order in which they were delivered. Within a level that is
// the order of their numbers. Across levels the numbers say nothing, so the leader lists its deliveries. A queue
// whose messages all have one level needs a single range for that.

// spareRanges is the length from which the list of deliveries is pruned.
const spareRanges = 16

// noteOrder lists the delivery of entry seq, which is already unacknowledged.
func (q *Queue) noteOrder(seq uint64) {
	ls := q.ring.levels
	ls.delivered = appendSeq(ls.delivered, seq)
	if len(ls.delivered) > spareRanges && len(ls.delivered) > spareRanges+2*q.Unacked() {
		q.pruneOrder()
	}
}

// pruneOrder drops the ranges that are settled. A retry keeps its number, so its range can repeat without limit, and
// then the oldest go too.
func (q *Queue) pruneOrder() {
	ls := q.ring.levels
	ls.delivered = slices.DeleteFunc(ls.delivered, func(r store.Range) bool {
		return q.ring.eachUnacked([]store.Range{r}, func(*chunk, uint64) {}) == 0
	})
	ls.delivered = slices.Delete(ls.delivered, 0, max(len(ls.delivered)-q.Unacked()-spareRanges/2, 0))
}

// forgetOrder empties the list when no delivery is left.
func (q *Queue) forgetOrder() {
	if ls := q.ring.levels; ls != nil {
		ls.delivered = emptied(ls.delivered)
	}
}

// inDeliveryOrder is sortByDelivery for unacknowledged entries that are too many to unpack. It reuses sets.
func (q *Queue) inDeliveryOrder(sets []slotSet) []slotSet {
	unlisted := map[uint64]uint64{} // by chunk number
	for _, s := range sets {
		unlisted[s.num] |= s.set
	}
	var listed []slotSet
	q.ring.eachUnacked(q.ring.levels.delivered, func(c *chunk, set uint64) {
		set &= unlisted[c.num]
		if set != 0 {
			unlisted[c.num] &^= set
			listed = append(listed, slotSet{c.num, set})
		}
	})
	for i := range sets {
		sets[i].set &= unlisted[sets[i].num]
	}
	return append(slices.DeleteFunc(sets, func(s slotSet) bool { return s.set == 0 }), listed...)
}

// sortByDelivery sorts entries, which are listed as inOrder needs them, by their latest delivery. Those that an earlier
// leader has delivered go first, in the queue's order.
func (q *Queue) sortByDelivery(list []numbered) {
	if len(list) == 0 || list[0].level == list[len(list)-1].level {
		return
	}
	place, seqs := make(map[uint64]int, len(list)), make([]uint64, 0, len(list))
	q.inOrder(list, 0, func(e *numbered) bool {
		place[e.seq], seqs = len(seqs), append(seqs, e.seq)
		return true
	})
	slices.Sort(seqs)
	next := len(list)
	for _, r := range q.ring.levels.delivered {
		for i, _ := slices.BinarySearch(seqs, r.From); i < len(seqs) && seqs[i] <= r.To; i++ {
			place[seqs[i]] = next
			next++
		}
	}
	slices.SortFunc(list, func(a, b numbered) int { return cmp.Compare(place[a.seq], place[b.seq]) })
}
