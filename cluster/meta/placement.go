package meta

import (
	"iter"
	"slices"

	"amqpd/policy"
)

// Placement says which nodes have a queue. Each queue of a cluster has one, also
// those with a single copy.
type Placement struct {
	Queue   uint64 // Queue.ID
	Version uint64 // one more with each change of the placement

	// InSync are the nodes whose disks have every confirmed message. It is never
	// empty, and only its members lead.
	InSync NodeSet
	Target NodeSet // the nodes that are to have a copy

	Epoch  uint32 // one more with each leader, and when the leader's process restarts
	Leader uint8  // number of the node; 0: no member of InSync is alive

	// Min is how small InSync may get, and nothing is confirmed while it is smaller.
	// A queue that gets more copies goes on meanwhile: Min follows InSync up to MinWanted.
	Min, MinWanted uint8

	Copies uint8 // of a quorum queue: what PlaceQueue has made of its group size, or 0

	// CatchUp and StayBehind are nodes of Target that are not in sync, for which SyncQueue has
	// decided in place of the policy.
	CatchUp, StayBehind NodeSet
	Ordered             uint64 // queuePolicies when it did: it ends with them

	Wish Wish // what policies said when they were looked at last
}

// MaxEpoch is the last epoch of a queue: sequence numbers have 22 bits for it.
const MaxEpoch = 1<<22 - 1

func (p *Placement) code(c *coder) {
	for _, n := range []*uint64{&p.Queue, &p.Version, (*uint64)(&p.InSync), (*uint64)(&p.Target)} {
		c.uint64(n)
	}
	c.uint32(&p.Epoch)
	for _, b := range []*uint8{&p.Leader, &p.Min, &p.MinWanted, &p.Copies} {
		c.octet(b)
	}
	c.uint64((*uint64)(&p.CatchUp))
	c.uint64((*uint64)(&p.StayBehind))
	c.uint64(&p.Ordered)
	p.Wish.code(c)
}

// raiseMin has Min follow InSync. It falls at once with what is wanted.
func (p *Placement) raiseMin() { p.Min = min(p.MinWanted, max(p.Min, uint8(p.InSync.Len()))) }

// SetInSync changes who is in sync. The leaders ask for it.
type SetInSync struct{ Changes []InSyncChange }

// InSyncChange is taken if Epoch and Version are those of the placement, the
// leader stays, at least Min members do or as many as there were, and the one
// that comes, if any, is a living node of Target that runs the process Added. If
// only the version was right the placement gets another one, as it is: who asked
// learns that it is decided, and what was asked twice is refused twice.
type InSyncChange struct {
	Queue   uint64
	Epoch   uint32
	Version uint64
	InSync  NodeSet
	Added   uint64 // Node.Process of the new member; 0: there is none
}

// MoveLead gives queues another leader, or the same one in a new epoch. The
// leaders ask for it, when they have answered everything that they have taken.
type MoveLead struct{ Moves []LeadMove }

// LeadMove is taken if Epoch and Version are those of the placement, and To is a
// living node in sync. It is refused as an InSyncChange is.
type LeadMove struct {
	Queue   uint64
	Epoch   uint32
	Version uint64
	To      uint8 // Node.Number
}

// ForceLead makes a node the leader and the only one in sync, whatever it has.
// Messages that it does not have are lost. ErrNotFound for the queue, and when no
// living node has the name; ErrInUse while a node in sync is alive and To is none.
type ForceLead struct {
	Vhost, Name string
	ID          uint64 // of the queue; 0: whichever has the name
	To          string // Node.Name
}

// PlaceQueue says which nodes are to have a copy of a queue: as many as its policy
// wants, of a quorum queue any number. ErrNotFound for the queue and for each node;
// ErrInvalid if the policy wants other copies.
type PlaceQueue struct {
	Vhost, Name string
	ID          uint64   // of the queue; 0: whichever has the name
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
		k.octet(&x.To)
	}
	return c
}

// version codes what names a version of a placement.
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
				p.raiseMin()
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
			t.decide(p, (p.InSync&t.living()).Has(x.To) && p.Epoch < MaxEpoch, func(p *Placement) {
				p.Leader = x.To
				p.Epoch++
			})
		}
	}
	return nil
}

// current gives the placement of a queue if it is that version.
func (t *txn) current(queue uint64, epoch uint32, version uint64) (*Placement, bool) {
	p, ok := t.next.Placement(queue)
	return p, ok && p.Epoch == epoch && p.Version == version
}

// decide changes a placement as its leader has asked, or refuses that. Either way it
// has a new version.
func (t *txn) decide(old *Placement, taken bool, f func(*Placement)) {
	p := *old
	if p.Version++; taken {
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
	p, _ := t.next.Placement(q.ID) // there is one, because there is a node
	if living := p.InSync & t.living(); living != 0 && !living.Has(n.Number) {
		return &Error{Err: ErrInUse, Kind: "queue", Vhost: c.Vhost, Name: c.Name}
	}
	t.change(p, func(p *Placement) bool {
		p.InSync, p.Min = Nodes(n.Number), 1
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

// elect begins an epoch. The leader stays if it can; else it is the living member
// of InSync that leads the fewest queues, one that is to keep its copy first.
func (t *txn) elect(p *Placement) {
	living := p.InSync & t.living() // any of them will do
	if p.Epoch >= MaxEpoch {
		living = 0
	} else {
		p.Epoch++
	}
	if living.Has(p.Leader) {
		return
	}
	p.Leader = t.best(living, func(m *member) rank {
		return rank{no(p.Target.Has(m.node.Number)), no(m.node.takes()), m.leads}
	})
}

// rank orders nodes for a purpose: the lowest one comes first.
type rank [6]int

// best gives the node whose rank comes first, 0 for none. Of equals it is the one
// with the lower number.
func (t *txn) best(among NodeSet, rankOf func(*member) rank) (best uint8) {
	var least rank
	for number := range among.All() {
		r := rankOf(&t.next.cluster.members[number-1])
		if best == 0 || slices.Compare(r[:], least[:]) < 0 {
			best, least = number, r
		}
	}
	return best
}

// no is 1 for false, so that true comes first.
func no(b bool) int {
	if b {
		return 0
	}
	return 1
}

// cluster is what nodes agree on about themselves. It is no part of what a single
// node stores: a snapshot of the cluster's log has it.
type cluster struct {
	owner      *owner           // the transaction that may change it in place
	members    []member         // the node with number n at n-1
	placements tree[*Placement] // by queue
}

// member is a node, with how much it has.
type member struct {
	node   *Node // nil: the number is free
	leads  int   // queues that it leads
	copies int   // queues that are to have a copy there
}

func lessPlacement(a, b *Placement) bool { return a.Queue < b.Queue }

// agreed gives the cluster for the transaction to change, a new one if there is
// none.
func (t *txn) agreed() *cluster {
	c := t.next.cluster
	if c != nil && c.owner == t.owner {
		return c
	}
	own := &cluster{placements: newTree(lessPlacement)}
	if c != nil {
		*own = *c
		own.members = slices.Clone(c.members)
	}
	own.owner = t.owner
	t.next.cluster = own
	return own
}

func (t *txn) putNode(n *Node) {
	c := t.agreed()
	if missing := int(n.Number) - len(c.members); missing > 0 {
		c.members = append(c.members, make([]member, missing)...)
	}
	c.members[n.Number-1].node = n
	t.nodeChanged(n.ID)
}

// dropNode forgets a node that is in no set in sync.
func (t *txn) dropNode(n *Node) {
	t.agreed().members[n.Number-1].node = nil
	t.nodeChanged(n.ID)
	t.aimAll()
}

func (t *txn) nodeChanged(id string) {
	if !slices.Contains(t.result.Nodes, id) {
		t.result.Nodes = append(t.result.Nodes, id)
	}
}

// nodes is the set of nodes that f picks.
func (t *txn) nodes(f func(*Node) bool) (s NodeSet) {
	for n := range t.next.Nodes() {
		if f(n) {
			s |= Nodes(n.Number)
		}
	}
	return s
}

func (t *txn) living() NodeSet { return t.nodes(func(n *Node) bool { return n.Alive }) }

// change puts what f makes of a placement in its place, under a new version. If f
// reports false the queue is deleted.
func (t *txn) change(old *Placement, f func(*Placement) bool) {
	p := *old
	if !f(&p) {
		q, _ := t.next.QueueByID(p.Queue)
		v, _ := t.vhost(q.Vhost)
		t.dropQueue(v, q)
		return
	}
	if p != *old {
		p.Version++
		t.putPlacement(old, &p)
		t.result.Placed = append(t.result.Placed, &p)
	}
}

// putPlacement replaces old by p, either of which may be nil.
func (t *txn) putPlacement(old, p *Placement) {
	c := t.agreed()
	if p != nil {
		p.endOrders()
	}
	c.count(old, -1)
	c.count(p, 1)
	if p != nil {
		c.placements.put(t.owner, p)
	} else {
		c.placements.remove(t.owner, old)
	}
}

// count adds by to the counts of the nodes in p.
func (c *cluster) count(p *Placement, by int) {
	if p == nil {
		return
	}
	if p.Leader != 0 {
		c.members[p.Leader-1].leads += by
	}
	for n := range p.Target.All() {
		c.members[n-1].copies += by
	}
}

// unplace is called for a queue that goes.
func (t *txn) unplace(q *Queue) {
	if p, ok := t.next.Placement(q.ID); ok {
		t.putPlacement(p, nil)
	}
}

// everyPlacement lists the placements as they are, so that they can be changed on
// the way.
func (t *txn) everyPlacement() []*Placement { return slices.Collect(t.next.Placements()) }

func (v *View) members() []member {
	if v.cluster == nil {
		return nil
	}
	return v.cluster.members
}

// Placement gives the placement of a queue. There is none on a node that runs
// alone.
func (v *View) Placement(queue uint64) (*Placement, bool) {
	if v.cluster == nil {
		return nil, false
	}
	return v.cluster.placements.items.Get(&Placement{Queue: queue})
}

// HomeOf finds the node that leads a queue, or will when it is back. placed is false on a
// node that runs alone.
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

// Minority tells whether too few of a queue's several copies are in sync, on nodes that are there, for a
// message to be confirmed.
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

// Placements walks the placements of all queues in the order in which these were
// declared.
func (v *View) Placements() iter.Seq[*Placement] {
	if v.cluster == nil {
		return func(func(*Placement) bool) {}
	}
	return v.cluster.placements.all()
}
