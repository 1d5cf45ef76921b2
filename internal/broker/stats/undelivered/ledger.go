package undelivered

import "sync"

// Traffic holds the totals of a queue that its discards are compared with.
type Traffic struct {
	Accepted, Consumed uint64
	Unrouted           uint64 // dead letters for which the exchange had no queue
}

// Account is the state of a queue that has discarded something. The queue's lock guards it.
type Account struct {
	Discards
	Traffic Traffic // as of the last Update

	// A queue counts a refusal by reject-publish-dlx under MaxLen too. These say how many there were, and for how
	// many of them the dead-letter exchange existed.
	RefusedDead, RefusedSent uint64
}

// Forget takes the losses for some reasons out of the recent ones. The totals stay.
func (a *Account) Forget(reasons ...int) {
	for _, reason := range reasons {
		a.Lost = max(a.Lost-a.ByReason[reason], 0)
		a.ByReason[reason] = 0
	}
	a.Unrouted = min(a.Unrouted, a.Lost)
}

// Ledger sums the discards of a node's queues, including deleted ones. It is safe for concurrent use.
type Ledger struct {
	mu  sync.Mutex
	sum Discards
}

// Sum returns the counts of all queues.
func (l *Ledger) Sum() Discards {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sum
}

// Update brings an account and the sum up to a queue's current totals.
func (l *Ledger) Update(a *Account, now int64, all, deadLettered Counts, t Traffic, hasConsumers bool) {
	all[MaxLen] -= a.RefusedDead
	deadLettered[MaxLen] -= a.RefusedSent
	deadLettered[Refused] = a.RefusedSent
	l.mu.Lock()
	for i := range all {
		l.sum.All[i] += all[i] - a.All[i]
		l.sum.DeadLettered[i] += deadLettered[i] - a.DeadLettered[i]
	}
	l.mu.Unlock()
	a.Advance(now, all, deadLettered, t.Consumed-a.Traffic.Consumed, hasConsumers)
	a.Accepted += float64(t.Accepted - a.Traffic.Accepted)

	unrouted := float64(t.Unrouted - a.Traffic.Unrouted)
	a.Unrouted += unrouted
	if passedOn := a.Unrouted - a.Lost; passedOn > 0 { // Advance took them for consumed
		a.Lost += passedOn
		a.Consumed = max(a.Consumed-passedOn, 0)
	}
	a.Traffic = t
}
