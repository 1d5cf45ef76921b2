package mirror

import "slices"

// waiting is a waiter and its condition. Lists of them are sorted by need.
type waiting struct {
	need   uint64 // the Place.Next or Place.Changes that all awaited mirrors must reach
	at     int64  // when the wait began
	waiter Waiter
}

// AwaitPublished adds w to Effects.Done once all awaited replicas have every current entry. If they
// already do, it returns false instead.
func (l *Leader) AwaitPublished(now int64, w Waiter) bool {
	need := l.log.NextSeq()
	l.startProbes(now, Place{Next: need})
	if l.enoughInSync() && len(l.published) == 0 && l.floor().Next >= need {
		return false
	}
	l.published = append(l.published, waiting{need, now, w})
	return true
}

// AwaitChanges adds w to Effects.Done once all awaited replicas have the current settlements and
// horizon. If they already do, it returns false instead. Otherwise the caller treats all mirrors as Effects.Urgent.
func (l *Leader) AwaitChanges(now int64, w Waiter) bool {
	if l.enoughInSync() && len(l.changed) == 0 && l.floor().Changes >= l.changes {
		return false
	}
	l.startProbes(now, Place{Changes: l.changes})
	l.changed = append(l.changed, waiting{l.changes, now, w})
	return true
}

// SettlementsPending reports whether a connected in-sync mirror has yet to acknowledge a settlement or the horizon.
func (l *Leader) SettlementsPending() bool {
	return slices.ContainsFunc(l.followers, func(f follower) bool {
		return l.placement.InSync.Has(f.node) && f.has.Changes < l.changes
	})
}

// enoughInSync reports whether the in-sync set is large enough to confirm anything.
func (l *Leader) enoughInSync() bool { return l.placement.InSync.Len() >= int(l.placement.Min) }

// answered adds the satisfied waiters to fx.Done and returns the rest.
func answered(list []waiting, has uint64, fx *Effects) []waiting {
	n := 0
	for n < len(list) && list[n].need <= has {
		fx.Done = append(fx.Done, list[n].waiter)
		n++
	}
	if n == 0 {
		return list
	}
	return slices.Delete(list, 0, n)
}

// Overdue removes and returns the publish waiters that began to wait before the given time. Their
// outcome is unknown.
func (l *Leader) Overdue(before int64) (left []Waiter) {
	n := 0
	for ; n < len(l.published) && l.published[n].at < before; n++ {
		left = append(left, l.published[n].waiter)
	}
	l.published = slices.Delete(l.published, 0, n)
	return left
}

// Abandon ends this node's leadership and returns the remaining waiters. Their outcome is unknown.
func (l *Leader) Abandon() (left []Waiter) {
	for _, w := range slices.Concat(l.published, l.changed) {
		left = append(left, w.waiter)
	}
	l.published, l.changed, l.followers = nil, nil, nil
	return left
}
