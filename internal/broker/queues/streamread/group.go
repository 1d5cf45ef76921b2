package streamread

import (
	"maps"
	"time"

	"amqpd/internal/plumbing/steady"
	"amqpd/internal/stream"
)

// The groups of a stream are in the memory of its leader, and each member is on its client's node
// (member.go). Two members of a group never deliver at the same time, because the leader begins a
// turn only if
//
//   - the last holder has released its turn, has left, or is on a node that was fenced,
//   - every live node has answered a census, so that no turn from an earlier leader is unknown,
//   - the latest fence is older than a lease, because a member delivers only while its node has one, and
//   - it has a lease itself, so that it knows of every node that has returned.

// leaseLength is the longest time for which a node keeps its lease after another has learned of its fence.
const leaseLength = 2 * time.Second

// groupLeader is the leader's state of a stream's groups in one epoch. Guarded by Stream.mu.
type groupLeader struct {
	groups    map[string]*stream.Group
	lives     map[stream.MemberID]uint32 // see Member.life
	census    map[string]uint64          // by ID of a live node: the number of its latest census
	uncounted map[string]struct{}        // the nodes that have yet to answer it
	numbers   uint64                     // the last number of a turn or census
	postponed bool                       // some group may be waiting for assign
}

// number returns a number for a turn or census that no other leader uses.
func (l *groupLeader) number() uint64 {
	l.numbers++
	return l.numbers
}

// lead handles a note from a member's node. REQUIRES mu.
func (r *Stream) lead(from string, n *note) {
	if r.groups == nil {
		r.beginGroups()
	}
	l := r.groups
	g := l.groups[n.Name]
	switch {
	case !r.isCurrent(from, n):
		return
	case n.Kind == noteCounted:
		delete(l.uncounted, from)
		r.assignAll()
		return
	case n.Kind == noteJoin:
		if g == nil {
			g = &stream.Group{Partition: n.Partition}
			l.groups[n.Name] = g
		}
		if life, known := l.lives[n.Member]; known && life != n.Life { // it ignores the orders for its last life
			g.Leave(func(m stream.MemberID) bool { return m == n.Member })
		}
		l.lives[n.Member] = n.Life
		g.Join(n.Member, n.Turn)
	case g == nil:
		return
	case n.Kind == noteLeave:
		delete(l.lives, n.Member)
		g.Leave(func(m stream.MemberID) bool { return m == n.Member })
	case n.Kind == noteRelease:
		g.Release(n.Turn)
	}
	r.assign(n.Name, g)
}

// beginGroups starts the census of an epoch. REQUIRES mu.
func (r *Stream) beginGroups() {
	r.groups = &groupLeader{
		groups: map[string]*stream.Group{}, lives: map[stream.MemberID]uint32{}, census: map[string]uint64{},
		uncounted: map[string]struct{}{}, numbers: uint64(r.epoch) << 40,
	}
	r.set.use(r)
	for n := range r.set.node.View().Nodes() {
		if n.Alive { // a witness may have clients too
			r.count(n.ID)
		}
	}
}

// count asks a node for its members. REQUIRES mu.
func (r *Stream) count(node string) {
	number := r.groups.number()
	r.groups.census[node], r.groups.uncounted[node] = number, struct{}{}
	r.tell(node, note{Kind: noteCensus, Turn: number})
}

// assign sends the order that is due in a group, or postpones it. REQUIRES mu.
func (r *Stream) assign(name string, g *stream.Group) {
	l, log := r.groups, r.replica.Led()
	if len(g.Members()) == 0 {
		delete(l.groups, name)
		return
	}
	if log == nil || len(l.uncounted) > 0 || steady.Now().UnixMilli()-r.set.fencedAt.Load() <= leaseLength.Milliseconds() || r.set.node.Isolated() {
		l.postponed = true
		return
	}
	o, due := g.Next(l.number())
	if !due {
		return
	}
	n := note{Kind: noteDeactivate, Member: o.Member, Life: l.lives[o.Member], Turn: o.Turn}
	if o.Active {
		n.Kind = noteActivate
		n.Offset, n.Stored = log.Offset(name)
	}
	r.tell(o.Member.Node, n)
}

// assignAll repeats the postponed calls of assign. REQUIRES mu.
func (r *Stream) assignAll() {
	if l := r.groups; l != nil && l.postponed {
		l.postponed = false
		for name, g := range l.groups {
			r.assign(name, g)
		}
	}
}

// isCurrent reports whether a node sent a note after its latest census. An earlier one may claim a turn that
// has ended with a fence since, and the census makes the node repeat whatever still holds. REQUIRES mu.
func (r *Stream) isCurrent(from string, n *note) bool {
	census, alive := r.groups.census[from]
	return r.set.node.Single() || alive && n.Census == census
}

// isCurrentTurn reports whether a note is from the holder of its group's turn.
func (r *Stream) isCurrentTurn(n *note) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.group(n.Name)
	return n.Epoch == r.epoch && g != nil && g.Holds(n.Turn)
}

// group returns a group that has members, or nil. REQUIRES mu.
func (r *Stream) group(name string) *stream.Group {
	if r.groups == nil {
		return nil
	}
	return r.groups.groups[name]
}

// GroupPartition returns the partition that a group's members have named, or false if it has none.
func (r *Stream) GroupPartition(name string) (partition int, hasMembers bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.group(name); g != nil {
		return g.Partition, true
	}
	return 0, false
}

// CountGroups reports whether this node leads the stream and knows the members on all nodes. A new leader does not, so
// it begins a census.
func (r *Stream) CountGroups() (counted bool) {
	if r.set.node.Single() {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.deleted || r.leader != r.set.node.ID() {
		return false
	}
	if r.groups == nil {
		r.beginGroups()
	}
	return len(r.groups.uncounted) == 0
}

// EachGroup calls f for each group that has members, under the stream's lock.
func (r *Stream) EachGroup(f func(name string, g *stream.Group)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.groups != nil {
		for name, g := range r.groups.groups {
			f(name, g)
		}
	}
}

// FollowNodes applies the fences and starts of nodes. With all, every node may have been fenced and be back.
// REQUIRES definitions.
func (s *Set) FollowNodes(all bool) {
	now := map[string]nodeState{}
	for n := range s.node.View().Nodes() {
		now[n.ID] = nodeState{n.Process, n.Alive}
	}
	either := maps.Clone(s.nodes)
	maps.Copy(either, now)
	for id := range either {
		was, known := s.nodes[id]
		if is := now[id]; all || is != was {
			if !is.alive && (was.alive || !known) || all {
				s.fencedAt.Store(steady.Now().UnixMilli())
			}
			for _, r := range s.list() {
				r.nodeChanged(id, is.alive)
			}
		}
	}
	s.nodes = now
}

// nodeChanged forgets the members and readers of a node that was fenced or has registered.
func (r *Stream) nodeChanged(node string, alive bool) {
	if node != r.set.node.ID() {
		r.replica.Forget(node)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if node == r.set.node.ID() {
		if !alive { // a leader that has yet to learn of the fence must not take the members back
			r.census = 0
		}
		r.revokeTurns()
	}
	l := r.groups
	if l == nil {
		return
	}
	ofNode := func(m stream.MemberID) bool { return m.Node == node }
	for _, g := range l.groups {
		g.Leave(ofNode)
	}
	maps.DeleteFunc(l.lives, func(m stream.MemberID, _ uint32) bool { return ofNode(m) })
	delete(l.census, node)
	delete(l.uncounted, node)
	if alive {
		r.count(node)
	}
	l.postponed = true
}
