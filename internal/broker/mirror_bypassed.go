package broker

import (
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// A bypassed replica (see internal/cluster/meta) follows no leader. It becomes a queue of its own while the node runs:
//
//	follow ─► holdBypassed ─► setAsideBypassed ═══► Raft ─► addQueue ─► inherit
//	                                └► meta.EndBypass, and then a new replica follows
//
// The mark is removed last, so after a crash the node begins again.

// inheritance says that the recovered queue with the ID to gets the replica of the queue with the ID from.
type inheritance struct{ from, to uint64 }

// bypassPause is the pause after a proposal of setAsideBypassed has failed.
const bypassPause = time.Second

// holdBypassed keeps a replica as it is until it has been set aside.
func (m *mirrors) holdBypassed(c *follower, id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at, c.via = nil, nil
	if c.copy != nil {
		c.copy.Lead(&m.in)
	}
	m.bypassed.Add(func(*batch) { m.setAsideBypassed(id) })
}

// setAsideBypassed returns when the replica of a queue is no longer bypassed, or the node stops.
func (m *mirrors) setAsideBypassed(id uint64) {
	b := m.b
	for b.state.View().Bypassed(id, b.node.ID()) && b.node.Context().Err() == nil {
		if err := m.advanceBypassed(id); err != nil {
			b.node.Sleep(bypassPause)
		}
	}
	m.Deleted(id)
}

// advanceBypassed proposes the recovered queue, or the end of the bypass if the replica has no messages any more.
func (m *mirrors) advanceBypassed(id uint64) error {
	b, view := m.b, m.b.state.View()
	origin, exists := view.QueueByID(id)
	if !exists {
		return nil
	}
	vhost := origin.Vhost // the users of another one must not get the messages
	next := view.LastID() + 1
	var define meta.Command
	var messages, epoch uint64
	m.Copy(id, func(c *mirror.Copy) {
		if c.Stream == nil {
			define = meta.RecoverQueues{Vhost: vhost, Home: b.node.ID(), IDs: []uint64{next}}
			messages, epoch = uint64(c.Core.Since(0)), mirror.EpochOf(c.Core.NextSeq())
			return
		}
		define, messages = m.recoverStream(vhost, next, c.Stream)
	})
	if messages == 0 {
		b.awaitDurable(b.store.End())
		return b.Apply(meta.EndBypass(id, b.node.ID()))
	}
	m.inheritance.Store(&inheritance{from: id, to: next})
	if err := b.Apply(view.Recovery(vhost, b.node.ID(), define)); err != nil {
		return err
	}
	q, exists := b.state.View().QueueByID(next)
	if !exists || !meta.Recovered(q) || q.Home != b.node.ID() { // another queue got the ID
		return nil
	}
	if led := b.ledQueue(next); led != nil { // counts and backups ignore the inherited notes until then
		t := b.acquire()
		led.resume(t)
		b.release(t)
	}
	m.noteSetAside(id, q, messages)
	return m.raiseEpochs(map[uint64]uint64{next: epoch}) // a policy may give it replicas
}

// firstCore returns the state machine of a queue that has just been added on this node. REQUIRES definitions.
func (m *mirrors) firstCore(r *queueRef) *queue.Queue {
	due := m.inheritance.Load()
	if due != nil && due.to == r.id && meta.Recovered(r.def.Load()) && m.b.state.View().Bypassed(due.from, m.b.node.ID()) {
		if old := m.take(due.from); old != nil {
			return m.inherit(r, old)
		}
	}
	return r.newCore(m.number(r.id))
}

// inherit gives r the store number of a replica, and its entries with their references. REQUIRES definitions.
func (m *mirrors) inherit(r *queueRef, old *mirror.Copy) *queue.Queue {
	m.renumber(map[uint64]uint64{old.Queue: 0, r.id: old.Number})
	m.closeLog(old.Queue)
	core := r.newCore(old.Number)
	var entries []store.Entry
	for word, set := range old.Core.Live(0) {
		entries = old.Core.AppendEntries(entries[:0], word, set)
		keepMessages(entries)
		core.Restore(entries, 0)
	}
	core.Restore(nil, old.Core.NextSeq())
	return core
}
