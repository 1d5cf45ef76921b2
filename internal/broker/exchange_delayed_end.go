package broker

import (
	"slices"

	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/broker/timer"
	"amqpd/internal/cluster/meta"
)

// An auto-delete delayed exchange outlasts its last binding for as long as it holds messages, because a queue may be bound
// again before they are due (meta.View.DefersAutoDelete). Every node watches it meanwhile, since any may come to lead its
// delay queue. If all nodes restart, it counts as one that has never had a binding.

// noteUnbound records that d, which may be nil, has lost a binding.
func (todo *followUp) noteUnbound(d *delayedExchange) {
	if d != nil && d.unbound() && !slices.Contains(todo.unbound, d) {
		todo.unbound = append(todo.unbound, d)
	}
}

// unbound reports whether the exchange exists only for the messages that it may hold.
func (d *delayedExchange) unbound() bool {
	view, vhost := d.own.b.state.View(), d.own.vhost.name
	for range view.BindingsFrom(vhost, d.name) {
		return false
	}
	x, exists := view.Exchange(vhost, d.name)
	return exists && x.ID == d.own.id && view.DefersAutoDelete(x)
}

// endIfUnbound deletes an unbound exchange if it is empty and this node leads its delay queue. Otherwise it tries again later.
func (d *delayedExchange) endIfUnbound(t *batch) {
	b, q := t.b, d.queue().here()
	if q != nil && d.unbound() && d.isOnlyIn(q) && !b.node.Isolated() {
		todo, _, _ := b.proposeDeleteAll([]*localQueue{q}, t, condition{ifEmpty: true, reason: undelivered.AutoDeleted})
		b.finish(t, todo, nil)
	}
	if d.unbound() && !d.ending.Swap(true) {
		b.timers.Set(new(timer.New(d.retryEnd)), t.now+deleteRetry)
	}
}

func (d *delayedExchange) retryEnd(t *batch) {
	d.ending.Store(false)
	t.b.workers.deletions.Add(d.endIfUnbound)
}

// isOnlyIn reports whether no delay queue but q can have messages of the exchange.
func (d *delayedExchange) isOnlyIn(q *localQueue) bool {
	view := q.b.state.View()
	for n := range view.Nodes() {
		if q == d.own || view.HoldsDelayed(n.ID) {
			return false
		}
	}
	return true
}

// deferAutoDeletes switches meta.View.DefersAutoDelete on, if an exchange needs that.
func (u *clusterMonitor) deferAutoDeletes() {
	view := u.b.state.View()
	needs := func(d *delayedExchange) bool {
		x, exists := view.Exchange(d.own.vhost.name, d.name)
		return exists && x.AutoDelete
	}
	if !view.UsesQueueEnds() && slices.ContainsFunc(u.b.delayedExchanges(), needs) {
		u.b.maintain(meta.EndQueues{})
	}
}
