package broker

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/cluster/meta"
	"amqpd/mirror"
	"amqpd/mirror/link"
	"amqpd/store"
)

// This node follows the leaders of the queues that it has copies of, on one connection to each node
// that leads some:
//
//	relocate ─► mirrors.follow ─► leaderNode.run ═══► mirrors.serve on the other node
//	                               └► link.Receiver ─► follower.copy ─► log

// follower is the copy of a queue that another node leads. Its lock comes where a queue's does.
type follower struct {
	mu    sync.Mutex
	copy  *mirror.Copy    // guarded by mu; nil: it leads by now, or was given up
	at    *meta.Placement // guarded by mu: what it follows
	via   *link.Receiver  // guarded by mu: on which it follows; nil: it does not yet
	epoch uint32          // guarded by mu: which it follows on that
}

// leaderNode is another node as the leader of queues that have copies here.
type leaderNode struct {
	m    *mirrors
	id   string
	conn atomic.Pointer[link.Receiver] // nil: not connected
}

// mirrorPause is how long a node waits before it connects again to one that leads queues.
const mirrorPause = 100 * time.Millisecond

// Copy implements link.Follows.
func (m *mirrors) Copy(id uint64, f func(*mirror.Copy)) bool {
	c := m.copyOf(id)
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
	}
	return true
}

// Deleted implements link.Follows. The queue's placement may want a copy here again.
func (m *mirrors) Deleted(id uint64) {
	m.asks.add(func(t *batch) {
		m.b.definitions.Lock()
		defer m.b.definitions.Unlock()
		if r := m.b.queueByID(id); r != nil {
			m.b.relocate(t, r)
		}
	})
}

// clear forgets the copy of a queue if that was given up. The next one needs another number: what is logged
// under the old one is lost. REQUIRES definitions.
func (m *mirrors) clear(id uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.copies[id]
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.copy == nil {
		delete(m.copies, id)
		m.known[id] = 0
	}
}

func (m *mirrors) copyOf(id uint64) *follower {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.copies[id]
}

// follow has a copy follow the node that leads the queue, when and as long as that can be
// reached.
func (m *mirrors) follow(c *follower, p *meta.Placement) {
	c.mu.Lock()
	c.at = p
	c.mu.Unlock()
	n, ok := m.b.state.View().NodeNumbered(p.Leader)
	if !ok || n.ID == m.b.id {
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

// join has a copy follow on a connection to a node, if that leads the queue and the copy does
// not follow yet.
func (c *follower) join(r *link.Receiver, node uint8) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r == nil || c.copy == nil || c.at == nil || c.at.Leader != node || c.via == r && c.epoch == c.at.Epoch {
		return
	}
	c.via, c.epoch = r, c.at.Epoch
	r.Follow(c.copy, c.at)
}

// run keeps a connection to the node as long as it leads something that has a copy here.
func (l *leaderNode) run() {
	m := l.m
	for l.wanted() {
		conn, err := l.dial()
		if err == nil {
			err = l.serve(conn)
			m.lost(m.b.nodeNamed(l.id), err)
		}
		time.Sleep(mirrorPause)
	}
}

func (l *leaderNode) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.m.b.ending, 3*time.Second)
	defer cancel()
	return l.m.b.cluster.Dial(ctx, l.id, serviceMirror)
}

// wanted tells whether the node leads something that has a copy here. If not, the next one that
// it leads begins anew.
func (l *leaderNode) wanted() bool {
	m := l.m
	n, ok := m.b.state.View().Node(l.id)
	m.mu.Lock()
	defer m.mu.Unlock()
	if ok && !m.stopped {
		for _, c := range m.copies {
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

// serve has all copies follow on a new connection until it ends.
func (l *leaderNode) serve(conn net.Conn) error {
	m := l.m
	r := link.NewReceiver(conn, m.b.store, &m.in, m)
	if !m.admit(r) {
		return conn.Close()
	}
	l.conn.Store(r)
	if n, ok := m.b.state.View().Node(l.id); ok {
		m.mu.Lock()
		all := make([]*follower, 0, len(m.copies))
		for _, c := range m.copies {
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

// admit lists a receiver; false: the broker stops.
func (m *mirrors) admit(r *link.Receiver) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return false
	}
	m.receivers.Store(new(append(slices.Clone(m.list()), r)))
	return true
}

func (m *mirrors) dismiss(r *link.Receiver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.receivers.Store(new(slices.DeleteFunc(slices.Clone(m.list()), func(other *link.Receiver) bool { return other == r })))
}

// list are the receivers there are. REQUIRES mu.
func (m *mirrors) list() []*link.Receiver {
	if list := m.receivers.Load(); list != nil {
		return *list
	}
	return nil
}

// durable is told how far the log is on disk: who leads is waiting for that.
func (m *mirrors) durable() {
	if list := m.receivers.Load(); list != nil {
		for _, r := range *list {
			r.Durable()
		}
	}
}

// recoverCopy takes over what the log kept of a queue that another node leads, if this one is to
// have a copy or has something. REQUIRES definitions.
func (m *mirrors) recoverCopy(r *queueRef, p *recovering) {
	at, placed := m.b.state.View().Placement(r.id)
	if !placed {
		return
	}
	c := &mirror.Copy{Queue: r.id, Number: m.number(r.id)}
	c.Core = r.newCore(c.Number)
	c.Horizon = r.restoreCore(c.Core, p)
	if !m.mine(at) && c.Core.Ready() == 0 {
		return
	}
	m.add(c)
}

// mine tells whether this node is to have a copy, or may not lose the one that it has.
func (m *mirrors) mine(p *meta.Placement) bool {
	n, ok := m.b.state.View().Node(m.b.id)
	return ok && (p.InSync | p.Target).Has(n.Number)
}

// add notes a copy that this node has from now on.
func (m *mirrors) add(c *mirror.Copy) *follower {
	k := &follower{copy: c}
	m.mu.Lock()
	m.copies[c.Queue] = k
	m.mu.Unlock()
	return k
}

// drop gives up the copy of a queue that is deleted.
func (m *mirrors) drop(id uint64) {
	m.mu.Lock()
	c := m.copies[id]
	delete(m.copies, id)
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

// take gives the copy of a queue to who leads it from now on, nil if there is none.
func (m *mirrors) take(id uint64) *mirror.Copy {
	m.mu.Lock()
	k := m.copies[id]
	delete(m.copies, id)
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
