package broker

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/stats/age"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/mirror/transport"
	"amqpd/store"
)

// A node follows its replicas' leaders over one connection per leader node:
//
//	relocate ─► mirrors.follow ─► leaderNode.run ═══► mirrors.serve on the leader
//	                               └► transport.Receiver ─► follower.copy ─► store

// follower is the local replica of a queue that another node leads. Its mutex has the same place in
// the lock order as a queue's.
type follower struct {
	mu    sync.Mutex
	copy  *mirror.Copy        // guarded by mu; nil after promotion or deletion
	at    *meta.Placement     // guarded by mu: the placement that it follows
	via   *transport.Receiver // guarded by mu: the link that it follows on, or nil
	epoch uint32              // guarded by mu: the epoch that it joined on that link
	asked *meta.Placement     // guarded by mu: the placement of its latest Want, or nil

	arrivals age.Handle // guarded by mu
}

// leaderNode is another node that leads queues with replicas on this node.
type leaderNode struct {
	m    *mirrors
	id   string
	conn atomic.Pointer[transport.Receiver] // nil while disconnected
}

// mirrorPause is the pause before a follower reconnects to a leader node.
const mirrorPause = 100 * time.Millisecond

// Copy implements transport.Follows.
func (m *mirrors) Copy(id uint64, f func(*mirror.Copy)) bool {
	c := m.followerOf(id)
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.copy == nil {
		return false
	}
	if f(c.copy); c.copy.Number == 0 {
		c.copy = nil
		m.closeLog(id)
	} else if c.copy.Stream == nil {
		m.b.stats.ages.Note(&c.arrivals, id, c.copy.Core, m.b.clock(), nil)
	}
	return true
}

// sweep implements mirror.Copies.Sweep.
func (m *mirrors) sweep(id uint64) {
	emptyInSteps(m.b, func() (more bool) {
		m.Copy(id, func(c *mirror.Copy) { more = c.Sweep(&m.in) })
		return more
	})
}

// Deleted implements transport.Follows. It checks the placement again, which may call for a new replica.
//
// If the leader has turned down that very placement, a newer one is on its way. Until then, each new replica would be
// deleted too.
func (m *mirrors) Deleted(id uint64) {
	m.requests.Add(func(t *batch) {
		m.b.definitions.Lock()
		defer m.b.definitions.Unlock()
		if m.turnedDown(id) {
			m.clear(id)
		} else if r := m.b.queueByID(id); r != nil {
			m.b.relocate(t, r)
		}
	})
}

// turnedDown reports whether a replica was deleted in answer to a Want for this node's current placement.
func (m *mirrors) turnedDown(id uint64) bool {
	c := m.followerOf(id)
	p, placed := m.b.state.View().Placement(id)
	if c == nil || !placed {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copy == nil && c.asked != nil && *c.asked == *p
}

// clear forgets a replica that was deleted. A new replica needs a new store number, because the store
// has dropped the old one. REQUIRES definitions.
func (m *mirrors) clear(id uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.followers[id]
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.copy == nil {
		delete(m.followers, id)
		m.known[id] = 0
	}
}

func (m *mirrors) followerOf(id uint64) *follower {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.followers[id]
}

// follow makes a replica follow the leader in p, whenever that node is reachable.
func (m *mirrors) follow(c *follower, p *meta.Placement) {
	if m.b.state.View().Bypassed(p.Queue, m.b.node.ID()) {
		m.holdBypassed(c, p.Queue)
		return
	}
	self, known := m.b.state.View().Node(m.b.node.ID())
	c.mu.Lock()
	c.at = p
	if c.copy != nil {
		c.copy.OutOfSync = !known || !p.InSync.Has(self.Number)
	}
	c.mu.Unlock()
	n, ok := m.b.state.View().NodeNumbered(p.Leader)
	if !ok || n.ID == m.b.node.ID() {
		return
	}
	m.mu.Lock()
	l := m.leaders[n.ID]
	if l == nil && !m.stopped {
		l = &leaderNode{m: m, id: n.ID}
		m.leaders[n.ID] = l
		m.work.Go(l.run)
	}
	m.mu.Unlock()
	if l != nil {
		c.join(l.conn.Load(), n.Number)
	}
}

// join subscribes a replica on the link to a node, if that node leads the queue and the replica has
// not joined this epoch yet.
func (c *follower) join(r *transport.Receiver, node uint8) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r == nil || c.copy == nil || c.at == nil || c.at.Leader != node || c.via == r && c.epoch == c.at.Epoch {
		return
	}
	c.via, c.epoch, c.asked = r, c.at.Epoch, c.at
	r.Follow(c.copy, c.at)
}

// refusalPause is the pause before a replica follows again that had no disk space, or could not apply a part.
const refusalPause = 2 * time.Second

// logRefusal logs why a replica could not apply a part.
func (m *mirrors) logRefusal(id uint64, err error) {
	const text = "a replica does not match its leader, and cannot get in sync"
	d, exists := m.b.state.View().QueueByID(id)
	if exists && m.b.node.MayWarn(id, text) {
		m.b.log.Error(text, slog.String("vhost", d.Vhost), slog.String("queue", d.Name), slog.Any("error", err))
	}
}

// followAgain renews a replica's subscription on a link, unless it has moved on to another link or epoch.
func (m *mirrors) followAgain(id uint64, r *transport.Receiver) {
	c := m.followerOf(id)
	if c == nil || m.b.node.Context().Err() != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.copy != nil && c.via == r && c.epoch == c.at.Epoch {
		c.asked = c.at
		r.Follow(c.copy, c.at)
	}
}

// run keeps a connection to the node for as long as it leads a queue with a replica here.
func (l *leaderNode) run() {
	m := l.m
	for l.wanted() {
		conn, err := l.dial()
		if err == nil {
			err = l.serve(conn)
			m.logEnd(m.b.node.NameOf(l.id), err)
		}
		time.Sleep(mirrorPause)
	}
}

func (l *leaderNode) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.m.b.node.Context(), 3*time.Second)
	defer cancel()
	return l.m.b.node.Dial(ctx, l.id, serviceMirror)
}

// wanted reports whether the node leads a queue with a replica here. If not, it unlists the node, so
// that the next follow starts a new goroutine.
func (l *leaderNode) wanted() bool {
	m := l.m
	n, ok := m.b.state.View().Node(l.id)
	m.mu.Lock()
	defer m.mu.Unlock()
	if ok && !m.stopped {
		for _, c := range m.followers {
			c.mu.Lock()
			led := c.at != nil && c.at.Leader == n.Number
			c.mu.Unlock()
			if led {
				return true
			}
		}
	}
	delete(m.leaders, l.id)
	return false
}

// serve subscribes the node's replicas on a new connection, and runs until it ends.
func (l *leaderNode) serve(conn net.Conn) error {
	m := l.m
	r := transport.NewReceiver(conn, m.b.store, &m.in, m)
	r.OnLarge(m.storesLarge)
	r.Throttle(m.b.streams.set.Load().Throttle)
	followLater := func(id uint64) { time.AfterFunc(refusalPause, func() { m.followAgain(id, r) }) }
	r.OnFull(followLater)
	r.OnError(func(id uint64, err error) {
		m.logRefusal(id, err)
		followLater(id)
	})
	if !m.admit(r) {
		return conn.Close()
	}
	l.conn.Store(r)
	if n, ok := m.b.state.View().Node(l.id); ok {
		m.mu.Lock()
		all := make([]*follower, 0, len(m.followers))
		for _, c := range m.followers {
			all = append(all, c)
		}
		m.mu.Unlock()
		for _, c := range all {
			c.join(r, n.Number)
		}
	}
	err := r.Run()
	l.conn.Store(nil)
	m.dismiss(r)
	return err
}

// admit registers a receiver. It returns false if the broker is stopping.
func (m *mirrors) admit(r *transport.Receiver) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return false
	}
	m.receivers.Store(new(append(slices.Clone(m.list()), r)))
	return true
}

func (m *mirrors) dismiss(r *transport.Receiver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.receivers.Store(new(slices.DeleteFunc(slices.Clone(m.list()), func(other *transport.Receiver) bool { return other == r })))
}

// list returns the current receivers. REQUIRES mu.
func (m *mirrors) list() []*transport.Receiver {
	if list := m.receivers.Load(); list != nil {
		return *list
	}
	return nil
}

// durable tells the receivers that the store has synced, so that they can acknowledge to their
// leaders. It also times the sync.
func (m *mirrors) durable() {
	if m.hasLed.Load() {
		m.speeds.Disk(m.b.clock(), m.b.store)
	}
	if list := m.receivers.Load(); list != nil {
		for _, r := range *list {
			r.Durable()
		}
	}
}

// recoverReplica restores the replica of a queue that another node leads, if the placement assigns one
// to this node or the store has messages for it. REQUIRES definitions.
func (m *mirrors) recoverReplica(r *queueRef, p *recoveryProgress) {
	at, placed := m.b.state.View().Placement(r.id)
	if !placed {
		return
	}
	c := m.newCopy(r, m.number(r.id))
	c.Horizon = r.restoreCore(c.Core, p)
	if !m.hasReplica(at) && c.Core.Since(0) == 0 && (c.Stream == nil || c.Stream.End() == 1) {
		r.log.Store(nil)
		if c.Core.NextSeq() > 1 {
			m.emptied[c.Number] = c.Core.NextSeq()
		}
		return
	}
	m.add(c)
}

// hasReplica reports whether the placement lists this node as a target or as in sync.
func (m *mirrors) hasReplica(p *meta.Placement) bool {
	n, ok := m.b.state.View().Node(m.b.node.ID())
	return ok && (p.InSync | p.Target).Has(n.Number)
}

// add registers a replica.
func (m *mirrors) add(c *mirror.Copy) *follower {
	k := &follower{copy: c}
	m.mu.Lock()
	m.followers[c.Queue] = k
	m.mu.Unlock()
	return k
}

// drop deletes the replica of a deleted queue.
func (m *mirrors) drop(id uint64) {
	m.mu.Lock()
	c := m.followers[id]
	delete(m.followers, id)
	m.mu.Unlock()
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.copy != nil {
		c.copy.Delete(&m.in)
		c.copy = nil
		m.b.store.WriteDefinitions([]store.Change{mirror.ForgetNumber(id)})
	}
}

// take removes a replica for promotion to leader. It returns nil if there is none.
func (m *mirrors) take(id uint64) *mirror.Copy {
	m.mu.Lock()
	k := m.followers[id]
	delete(m.followers, id)
	m.mu.Unlock()
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.copy
	if k.copy = nil; c != nil {
		c.Lead(&m.in)
	}
	return c
}
