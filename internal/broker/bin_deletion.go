package broker

import (
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// The removal for a deleted queue begins while the change of definitions is applied, because only then is the earlier view at
// hand. The messages follow in steps. The store keeps the queue's remaining entries until the last step, so after a stop the next
// start finishes the move.

// deletionID returns the ID of the removal for a deleted queue or delayed exchange.
func (b *Broker) deletionID(vhost, name string, id uint64) string {
	return bin.IDOf(api.Deleted, b.ClusterID(), vhost, name, id)
}

// vhostDeletionID is deletionID for a virtual host.
func (b *Broker) vhostDeletionID(v *meta.Vhost) string {
	return bin.IDOf(api.Deleted, b.ClusterID(), v.Name, v.Birth)
}

// deleted names something that a change has deleted, in the words of the audit log.
type deleted struct{ action, vhost, object string }

// beginDeletions begins the removals for what a change deletes. Call it before the objects are removed. REQUIRES definitions.
func (b *Broker) beginDeletions(t *batch, c *applied, removed *meta.Objects, todo *followUp) {
	if len(removed.Vhosts)+len(removed.Queues)+len(removed.Exchanges) == 0 || b.BinTime() == 0 {
		return
	}
	todo.removals = map[deleted]string{}
	for _, name := range removed.Vhosts {
		v, _ := c.before.Vhost(name)
		r := bin.Record{
			ID: b.vhostDeletionID(v), Reason: api.Deleted, At: b.clock(), User: c.who.User,
			Cluster: b.ClusterID(), Vhost: name, Birth: v.Birth, Kind: api.RemovedVhost, InVhost: true, Durable: true,
		}
		r.Definitions, r.Bare = bin.DeletedVhost(v, c.before), b.keepsNoRetained(name, c.before)
		for d := range c.before.Queues(name) {
			r.Queues = append(r.Queues, d.ID)
		}
		todo.vhostFills = append(todo.vhostFills, b.beginVhostDeletion(t, r, c.before))
		todo.removals[deleted{"vhost.delete", name, name}] = r.ID
	}
	begin := func(q *localQueue) string {
		q.mu.Lock()
		defer q.mu.Unlock()
		withVhost := slices.Contains(removed.Vhosts, q.vhost.name)
		if q.led != nil {
			return q.beginStreamDeletion(c.who, c.before, withVhost)
		}
		return q.beginDeletion(c.who, c.before, withVhost).ID()
	}
	for _, d := range removed.Queues {
		if v := b.vhost(d.Vhost); v != nil {
			if r := v.queueOf(d); r != nil && r.here() != nil {
				todo.removals[deleted{"queue.delete", d.Vhost, d.Name}] = begin(r.here())
			}
		}
	}
	for _, x := range removed.Exchanges {
		if v := b.vhost(x.Vhost); v != nil && v.delayedExchange(x.Name) != nil {
			begin(v.delayedExchange(x.Name).own)
			todo.removals[deleted{"exchange.delete", x.Vhost, x.Name}] = b.deletionID(x.Vhost, x.Name, x.ID)
		}
	}
}

// beginVhostDeletion writes the record of a deleted virtual host together with the edits for its links and permissions, so that a
// crash leaves both or neither. It returns nil if the bin has no room. REQUIRES definitions.
func (b *Broker) beginVhostDeletion(t *batch, r bin.Record, before *meta.View) *bin.Fill {
	fill := b.bin.Begin(r, bin.Size{})
	if fill == nil {
		return nil
	}
	edits := bin.LostWithVhost(r.Vhost, before)
	r.Definitions, r.Queues, r.Durable = nil, nil, false // the second part lasts for as long as it has edits
	t.inGroup(func(g *store.Group) {
		fill.Add(g, nil)
		b.bin.KeepEdits(g, r, edits)
	})
	return fill
}

// keepsNoRetained reports whether a policy keeps the messages of an exchange out of the bin, so that a virtual host's retained
// messages, which may have come through any exchange, stay out too.
func (b *Broker) keepsNoRetained(vhost string, before *meta.View) bool {
	v := b.vhost(vhost)
	for x := range before.Exchanges(vhost) {
		if v == nil || v.keepsNothingOf(x.Name) {
			return true
		}
	}
	return false
}

// beginDeletion returns the fill for a queue that leaves the definitions or is retired, and begins the removal if necessary. It
// returns nil if the bin does not keep the queue. REQUIRES mu.
func (q *localQueue) beginDeletion(who Actor, before *meta.View, withVhost bool) *bin.Fill {
	if q.removals != nil && q.removals.deletion != nil {
		return q.removals.deletion
	}
	b, after := q.b, q.b.state.View()
	endsByItself := q.endReason != 0 && q.endReason != undelivered.Retired
	if !bin.Keeps(q.endReason) || !q.usesBin() || q.led != nil || (endsByItself && (!q.durable || q.isPrivate())) {
		return nil
	}
	r := q.binRecord(b.deletionID(q.vhost.name, q.name, q.id), api.Deleted, who)
	r.Bare, r.Queues = !q.binsMessages(), []uint64{q.id}
	r.Durable, r.Stale = q.durable, q.bySnapshot || after.Restoring() || q.isHeld() // a restore deletes a delayed exchange to load it again
	if d, existed := before.QueueByID(q.id); existed && q.delays == nil {
		// Nobody misses an empty queue that has ended by itself, and the first deletion of a retired queue has kept its definitions.
		r.Durable = q.durable && !endsByItself && !d.Retired()
		r.Definitions = bin.DeletedQueue(d, before, after)
	}
	if q.delays != nil {
		x, existed := before.Exchange(q.vhost.name, q.delays.name)
		if !existed {
			return nil
		}
		r.ID, r.Kind, r.Name = b.deletionID(x.Vhost, x.Name, x.ID), api.RemovedExchange, x.Name
		r.Durable = x.Durable && (q != q.delays.own || !before.UsesDelayQueues()) // each node has an own one, which is usually empty
		r.Definitions = bin.DeletedExchange(x, before, after)
	}
	if v, existed := before.Vhost(q.vhost.name); existed && withVhost {
		r.ID, r.InVhost, r.Durable = b.vhostDeletionID(v), true, false
	}
	messages, bytes := q.core.Total()
	if (messages == 0 || r.Bare) && !r.Durable {
		return nil
	}
	q.useRemovals().deletion = b.bin.BeginDeletion(r, bin.Size{Messages: messages, Bodies: bytes}, q.storeNumber())
	return q.removals.deletion
}

// purgeRetired purges a retired queue, whose messages belong to the removal of its deletion. REQUIRES mu.
func (q *localQueue) purgeRetired(t *batch) int {
	if q.core.Ready()+q.core.Waiting() > 0 && q.beginDeletion(nodeActor, q.b.state.View(), false) != nil {
		return q.core.PurgeListed(t.now, &t.fx)
	}
	return q.core.Purge(t.now, &t.fx)
}

// storeNumber returns the number under which the store has the queue's entries, or 0 if it has none. REQUIRES mu.
func (q *localQueue) storeNumber() uint64 {
	if q.led != nil || (!q.durable && q.leader == nil) {
		return 0
	}
	return q.core.ID()
}

// recordDeletion writes the record of a deletion, even if no message has reached the bin yet.
func (t *batch) recordDeletion(fill *bin.Fill) {
	if fill != nil {
		t.inGroup(func(g *store.Group) { fill.Add(g, nil) })
		t.keptUpTo = t.b.store.End()
	}
}

// dropRemains removes the messages of a deleted queue from the store, and moves them to the bin if that keeps them. It takes the
// first step itself, together with the batch's other effects, and leaves the other steps to the background. REQUIRES mu.
func (q *localQueue) dropRemains(t *batch, rest *queue.Remains) {
	m := &remainsMove{store: q.b.store, rest: rest, number: q.storeNumber()}
	if q.removals != nil {
		m.fill, q.removals.deletion = q.removals.deletion, nil
	}
	if m.fill != nil {
		m.keepSome()
		t.keptUpTo = m.store.End()
	}
	rest.Release(&t.fx)
	t.perform(q)
	if m.fill != nil && !rest.Empty() {
		emptyInSteps(q.b, m.step)
		return
	}
	m.end()
	releaseRemains(q.b, rest)
}

// remainsMove moves the messages of a deleted queue to the bin.
type remainsMove struct {
	store  *store.Store
	fill   *bin.Fill
	rest   *queue.Remains
	number uint64 // of the queue in the store, or 0

	entries []store.Entry
	fx      queue.Effects
}

// keepSome moves the entries whose references rest will release next. A crash leaves them either in the bin or under their number.
func (m *remainsMove) keepSome() {
	m.entries = m.rest.List(m.entries[:0])
	var moved []store.Range
	if len(m.entries) > 0 && m.number != 0 {
		moved = []store.Range{{From: m.entries[0].Seq, To: m.entries[len(m.entries)-1].Seq}}
	}
	g := m.store.Begin()
	defer g.End()
	m.fill.Add(g, m.entries)
	g.Update(m.number, nil, moved)
}

// step moves one step's messages, and reports whether more are left.
func (m *remainsMove) step() bool {
	m.keepSome()
	m.fx.Reset()
	m.rest.Release(&m.fx)
	m.store.ReleaseAll(m.fx.Release)
	if m.rest.Empty() {
		m.end()
	}
	return !m.rest.Empty()
}

func (m *remainsMove) end() {
	if m.number != 0 {
		m.store.DropQueue(m.number)
	}
	m.fill.Finish(true)
}
