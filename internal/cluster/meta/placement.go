package meta

import (
	"iter"
	"slices"

	"amqpd/internal/policy"
)

// Placement says which nodes hold a queue. In a cluster every queue has one, even if it is not
// replicated.
type Placement struct {
	Queue   uint64 // Queue.ID
	Version uint64 // incremented with each change of the placement

	// InSync is the in-sync set: the nodes whose disks have every confirmed message. It is never
	// empty, and only its members can be the leader.
	InSync NodeSet
	Target NodeSet // the nodes that should have a replica

	Epoch  uint32 // incremented for each new leader, and when the leader's process restarts
	Leader uint8  // the leader's node number; 0 if no member of InSync is alive

	// Min is the minimum size of InSync, below which no publish is confirmed. A queue stays available
	// while it gains replicas, because Min rises with InSync up to MinWanted.
	Min, MinWanted uint8

	// Copies is a quorum queue's or stream's number of replicas as set by PlaceQueue or at its creation, or 0. For a classic
	// queue it is the number that counts without a ha-mode; see MirrorQueues.
	Copies uint8

	// CatchUp and StayBehind are out-of-sync nodes of Target for which SyncQueue has overridden the
	// policy.
	CatchUp, StayBehind NodeSet
	Ordered             uint64 // queuePolicies at the time of the override, which ends when they change

	Wish Wish // the replication settings from the last policy match

	// Jumps counts the times that a stream may have lost committed records. Its offsets jump ahead each
	// time, so that none names two messages. It is 0 for other queues.
	Jumps uint32

	// Incoming has the nodes of Target that replace in-sync replicas and are not in sync yet. The leader
	// keeps the replaced replicas until it is empty. It is set only in a cluster with zones.
	Incoming NodeSet

	// Outdated means that the only member of InSync has returned with an older copy of its disk. The queue has no
	// leader until a ForceLead, because that one would make the other replicas drop what it lacks.
	Outdated bool
}

// MaxEpoch is the highest epoch of a queue, because sequence numbers have 22 bits for it.
const MaxEpoch = 1<<22 - 1

func (p *Placement) code(c *coder) {
	for _, n := range []*uint64{&p.Queue, &p.Version, (*uint64)(&p.InSync), (*uint64)(&p.Target)} {
		c.uint64(n)
	}
	c.uint32(&p.Epoch)
	for _, b := range []*uint8{&p.Leader, &p.Min, &p.MinWanted, &p.Copies} {
		c.uint8(b)
	}
	c.uint64((*uint64)(&p.CatchUp))
	c.uint64((*uint64)(&p.StayBehind))
	c.uint64(&p.Ordered)
	p.Wish.code(c)
	if p.Jumps != 0 || p.Incoming != 0 || p.Outdated || c.reading && len(c.buf) > 0 { // releases without streams do not know the field
		c.uint32(&p.Jumps)
	}
	if p.Incoming != 0 || p.Outdated || c.reading && len(c.buf) > 0 { // nor do those without zones know this one
		c.uint64((*uint64)(&p.Incoming))
	}
	if p.Outdated || c.reading && len(c.buf) > 0 { // nor those without RegisterOutdated this one
		c.boolean(&p.Outdated)
	}
}

// updateMin raises Min towards the size of InSync, and caps it at MinWanted.
func (p *Placement) updateMin() { p.Min = min(p.MinWanted, max(p.Min, uint8(p.InSync.Len()))) }

// SetInSync changes in-sync sets. Queue leaders propose it.
type SetInSync struct{ Changes []InSyncChange }

// InSyncChange is accepted if Epoch and Version match the placement, the leader stays in the set, the
// set keeps at least Min members or does not shrink, and any new member is a live node in Target that
// runs process Added. If the version matches but the change is refused, the version is still
// incremented. The proposer thereby learns the outcome, and a duplicate is refused as well.
type InSyncChange struct {
	Queue   uint64
	Epoch   uint32
	Version uint64
	InSync  NodeSet
	Added   uint64 // Node.Process of the new member; 0 if there is none
}

// MoveLead gives queues a new leader, or the same leader in a new epoch. A leader proposes it once it
// has answered every request that it accepted.
type MoveLead struct{ Moves []LeadMove }

// LeadMove is accepted if Epoch and Version match the placement and To is a live in-sync node. A
// refusal is handled as for an InSyncChange.
type LeadMove struct {
	Queue   uint64
	Epoch   uint32
	Version uint64
	To      uint8 // Node.Number
}

// ForceLead makes a node the leader and the only in-sync member, whatever data it has. Messages that
// it lacks are lost. It fails with ErrNotFound if the queue is missing or no live node has the name,
// and with ErrInUse if an in-sync node is alive and To is not in sync, unless the placement is Outdated.
type ForceLead struct {
	Vhost, Name string
	ID          uint64 // the queue's ID; 0 matches any queue with the name
	To          string // Node.Name
}

// PlaceQueue sets the nodes that should hold a queue's replicas. Their number must match the policy,
// except for a quorum queue or stream. It fails with ErrNotFound for a missing queue or node, and ErrInvalid if
// the policy requires different replicas.
type PlaceQueue struct {
	Vhost, Name string
	ID          uint64   // the queue's ID; 0 matches any queue with the name
	Target      []string // Node.Name
}

func (c SetInSync) code(k *coder) Command {
	listLength(k, &c.Changes)
	for i := range c.Changes {
		x := &c.Changes[i]
		k.version(&x.Queue, &x.Epoch, &x.Version)
		k.uint64((*uint64)(&x.InSync))
		k.uint64(&x.Added)
	}
	return c
}

func (c MoveLead) code(k *coder) Command {
	listLength(k, &c.Moves)
	for i := range c.Moves {
		x := &c.Moves[i]
		k.version(&x.Queue, &x.Epoch, &x.Version)
		k.uint8(&x.To)
	}
	return c
}

// version codes the fields that identify a version of a placement.
func (c *coder) version(queue *uint64, epoch *uint32, version *uint64) {
	c.uint64(queue)
	c.uint32(epoch)
	c.uint64(version)
}

func (c ForceLead) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.uint64(&c.ID)
	k.str(&c.To)
	return c
}

func (c PlaceQueue) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.uint64(&c.ID)
	k.strs(&c.Target)
	return c
}

func (c SetInSync) apply(t *txn) error {
	for _, x := range c.Changes {
		if p, ok := t.current(x.Queue, x.Epoch, x.Version); ok {
			t.decide(p, t.allows(p, &x), func(p *Placement) {
				p.InSync = x.InSync
				p.updateMin()
			})
		}
	}
	return nil
}

func (t *txn) allows(p *Placement, x *InSyncChange) bool {
	size := x.InSync.Len()
	if !x.InSync.Has(p.Leader) || size < int(p.Min) && size < p.InSync.Len() {
		return false
	}
	added := x.InSync &^ p.InSync
	if added == 0 {
		return true
	}
	for number := range added.All() {
		n, ok := t.next.NodeNumbered(number)
		if !ok || !n.Alive || n.Process != x.Added || !p.Target.Has(number) {
			return false
		}
	}
	return true
}

func (c MoveLead) apply(t *txn) error {
	for _, x := range c.Moves {
		if p, ok := t.current(x.Queue, x.Epoch, x.Version); ok {
			t.decide(p, (p.InSync&t.alive()).Has(x.To) && p.Epoch < MaxEpoch, func(p *Placement) {
				p.Leader = x.To
				p.Epoch++
			})
		}
	}
	return nil
}

// current returns a queue's placement, and whether it has the given epoch and version.
func (t *txn) current(queue uint64, epoch uint32, version uint64) (*Placement, bool) {
	p, ok := t.next.Placement(queue)
	return p, ok && p.Epoch == epoch && p.Version == version
}

// decide applies a leader's requested change if accepted is set. The placement gets a new version
// either way.
func (t *txn) decide(old *Placement, accepted bool, f func(*Placement)) {
	p := *old
	if p.Version++; accepted {
		f(&p)
	}
	t.putPlacement(old, &p)
	t.result.Placed = append(t.result.Placed, &p)
}

func (c ForceLead) apply(t *txn) error {
	_, q, err := t.queue(c.Vhost, c.Name, c.ID)
	if err != nil {
		return err
	}
	n, ok := t.next.NodeNamed(c.To)
	if !ok || !n.Alive || n.Witness {
		return noNode(c.To)
	}
	p, _ := t.next.Placement(q.ID) // the state has nodes, so every queue has a placement
	if alive := p.InSync & t.alive(); alive != 0 && !alive.Has(n.Number) && !p.Outdated {
		return &Error{Err: ErrInUse, Kind: "queue", Vhost: c.Vhost, Name: c.Name}
	}
	t.change(p, func(p *Placement) bool {
		if !p.InSync.Has(n.Number) {
			p.noteLoss(q)
		}
		p.InSync, p.Min = Nodes(n.Number), 1
		p.Outdated = false
		p.Target |= p.InSync
		t.elect(p)
		t.aim(p, t.wanted(q, p))
		return true
	})
	return nil
}

func (c PlaceQueue) apply(t *txn) error {
	_, q, err := t.queue(c.Vhost, c.Name, c.ID)
	if err != nil {
		return err
	}
	var target NodeSet
	for _, name := range c.Target {
		n, ok := t.next.NodeNamed(name)
		if !ok {
			return noNode(name)
		}
		target |= Nodes(n.Number)
	}
	if target != 0 {
		old, _ := t.next.Placement(q.ID)
		p := *old
		p.Target = target
		if q.Kind != policy.Classic.String() {
			p.Copies = uint8(target.Len())
		}
		if t.aim(&p, t.wanted(q, &p)); p.Target == target {
			t.change(old, func(changed *Placement) bool { *changed = p; return true })
			return nil
		}
	}
	return &Error{Err: ErrInvalid, Kind: "queue", Vhost: c.Vhost, Name: c.Name}
}

// elect starts a new epoch. The leader stays if it can. Otherwise the live in-sync member that leads
// the fewest queues is chosen, preferring nodes that will keep their replica.
func (t *txn) elect(p *Placement) {
	alive := p.InSync & t.alive() // any of these is a safe choice
	if p.Outdated {
		alive = 0
	}
	if p.Epoch >= MaxEpoch {
		alive = 0
	} else {
		p.Epoch++
	}
	if alive.Has(p.Leader) {
		return
	}
	p.Leader = t.best(alive, func(m *member) rank {
		return rank{no(p.Target.Has(m.node.Number)), no(m.node.accepting()), m.leads}
	})
}

// best returns the node with the lowest rank, or 0 if among is empty. Ties go to the lower node
// number.
func (t *txn) best(among NodeSet, rankOf func(*member) rank) uint8 {
	return t.next.members().best(among.list(), rankOf)
}

// cluster holds the nodes, the placements and the owners of links. It is stored in Raft snapshots, not
// in a node's message store.
type cluster struct {
	owner      *owner           // the transaction that may modify this struct in place
	members    []member         // node number n is at index n-1
	placements tree[*Placement] // ordered by queue ID
	links      tree[*Link]
	linkEpoch  linkEpoch
}

// member is a node with its queue counts.
type member struct {
	node     *Node // nil if the number is free
	leads    int   // number of queues that the node leads
	replicas int   // number of queues with the node in Target
}

func lessPlacement(a, b *Placement) bool { return a.Queue < b.Queue }

// ownCluster returns the cluster state for modification by t, creating it if necessary.
func (t *txn) ownCluster() *cluster {
	c := t.next.cluster
	if c != nil && c.owner == t.owner {
		return c
	}
	own := &cluster{placements: newTree(lessPlacement), links: newTree(lessLink)}
	if c != nil {
		*own = *c
		own.members = slices.Clone(c.members)
	}
	own.owner = t.owner
	t.next.cluster = own
	return own
}

func (t *txn) putNode(n *Node) {
	c := t.ownCluster()
	if missing := int(n.Number) - len(c.members); missing > 0 {
		c.members = append(c.members, make([]member, missing)...)
	}
	c.members[n.Number-1].node = n
	t.nodeChanged(n.ID)
}

// dropNode removes a node, which must not be in any in-sync set.
func (t *txn) dropNode(n *Node) {
	t.ownCluster().members[n.Number-1].node = nil
	t.nodeChanged(n.ID)
	t.aimAll()
}

func (t *txn) nodeChanged(id string) {
	if !slices.Contains(t.result.Nodes, id) {
		t.result.Nodes = append(t.result.Nodes, id)
	}
}

// nodes returns the set of nodes for which f returns true.
func (t *txn) nodes(f func(*Node) bool) (s NodeSet) {
	for n := range t.next.Nodes() {
		if f(n) {
			s |= Nodes(n.Number)
		}
	}
	return s
}

func (t *txn) alive() NodeSet { return t.nodes(func(n *Node) bool { return n.Alive }) }

// change modifies a copy of a placement with f, and stores it under a new version if it differs. If f
// returns false, the queue is deleted.
func (t *txn) change(old *Placement, f func(*Placement) bool) {
	p := *old
	if !f(&p) {
		q, _ := t.next.QueueByID(p.Queue)
		v, _ := t.vhost(q.Vhost)
		t.dropQueue(v, q)
		return
	}
	if added := p.Target &^ old.Target; added != 0 && p.InSync&^p.Target != 0 && t.next.UsesZones() {
		p.Incoming |= added
	}
	if p != *old {
		p.Version++
		t.putPlacement(old, &p)
		t.result.Placed = append(t.result.Placed, &p)
	}
}

// putPlacement replaces old with p. Either may be nil.
func (t *txn) putPlacement(old, p *Placement) {
	c := t.ownCluster()
	if p != nil {
		p.pruneOverrides()
		p.Incoming &= p.Target &^ p.InSync
	}
	c.count(old, -1)
	c.count(p, 1)
	if p != nil {
		c.placements.put(t.owner, p)
	} else {
		c.placements.remove(t.owner, old)
	}
}

// count adds by to the queue counts of the nodes in p.
func (c *cluster) count(p *Placement, by int) {
	if p == nil {
		return
	}
	if p.Leader != 0 {
		c.members[p.Leader-1].leads += by
	}
	for n := range p.Target.All() {
		c.members[n-1].replicas += by
	}
}

// unplace removes the placement of a deleted queue.
func (t *txn) unplace(q *Queue) {
	if p, ok := t.next.Placement(q.ID); ok {
		t.putPlacement(p, nil)
	}
}

// everyPlacement returns the placements as a slice, so that the caller can modify them while
// iterating.
func (t *txn) everyPlacement() []*Placement { return slices.Collect(t.next.Placements()) }

func (v *View) members() roster {
	if v.cluster == nil {
		return nil
	}
	return v.cluster.members
}

// Placement looks up the placement of a queue. A standalone node has none.
func (v *View) Placement(queue uint64) (*Placement, bool) {
	if v.cluster == nil {
		return nil, false
	}
	return v.cluster.placements.items.Get(&Placement{Queue: queue})
}

// HomeOf returns a queue's leader. If the queue has none, led is false and n is a node that will lead
// it on its return. placed is false on a standalone node.
func (v *View) HomeOf(queue uint64) (n *Node, led, placed bool) {
	p, placed := v.Placement(queue)
	if !placed {
		return nil, false, false
	}
	number := p.Leader
	if number == 0 {
		for number = range p.InSync.All() {
			break
		}
	}
	n, _ = v.NodeNumbered(number)
	return n, p.Leader != 0, true
}

// Minority reports whether a replicated queue has too few live in-sync replicas to confirm a message.
func (v *View) Minority(queue uint64) bool {
	p, placed := v.Placement(queue)
	if !placed || (p.InSync|p.Target).Len() < 2 {
		return false
	}
	ready := 0
	for number := range p.InSync.All() {
		if n, there := v.NodeNumbered(number); there && n.Alive {
			ready++
		}
	}
	return ready < int(p.Min)
}

// Placements iterates over the placements of all queues in declaration order.
func (v *View) Placements() iter.Seq[*Placement] {
	if v.cluster == nil {
		return func(func(*Placement) bool) {}
	}
	return v.cluster.placements.all()
}
