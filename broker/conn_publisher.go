package broker

import "slices"

// publishTargets records the queues that a connection has published to. It is updated where a message is
// routed, so a publish with a cached route pays nothing for it.
type publishTargets struct {
	known map[uint64]struct{} // the elements of ids; only the reader uses it
	// ids is guarded by out.Mu. Its elements never change, so views share it.
	ids     []uint64
	pruneAt int // the length at which deleted queues are next removed
}

// minPruneAt is the least value of publishTargets.pruneAt.
const minPruneAt = 64

// notePublish records that the connection publishes to queues.
func (c *conn) notePublish(queues []*queueRef) {
	t := &c.targets
	for _, q := range queues {
		if _, known := t.known[q.id]; known {
			continue
		}
		ids := t.ids
		if len(ids) >= t.pruneAt { // a server may reply to a new queue for each request
			view := c.b.state.View()
			ids = slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { _, exists := view.QueueByID(id); return !exists })
			t.known, t.pruneAt = make(map[uint64]struct{}, len(ids)), max(2*len(ids), minPruneAt)
			for _, id := range ids {
				t.known[id] = struct{}{}
			}
		}
		t.known[q.id] = struct{}{}
		c.out.Mu.Lock()
		t.ids = append(ids, q.id)
		c.out.Mu.Unlock()
	}
}

// PublisherView lists the queues that an open connection has published to. Queues is shared and must not
// be changed.
type PublisherView struct {
	Connection string
	Queues     []uint64 // IDs, possibly of deleted queues
}

// EachPublisher calls f for every connection that has published to a queue, until f returns false. The
// view is valid only during the call. No lock is held while f runs.
func (b *Broker) EachPublisher(f func(*PublisherView) bool) {
	var v PublisherView
	for _, c := range b.connections() {
		s := c.session.Load()
		if s == nil || c.origin.relayed {
			continue
		}
		c.out.Mu.Lock()
		v = PublisherView{s.id.Name, c.targets.ids}
		c.out.Mu.Unlock()
		if len(v.Queues) > 0 && !f(&v) {
			return
		}
	}
}
