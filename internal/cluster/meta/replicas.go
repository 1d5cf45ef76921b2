package meta

import (
	"cmp"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/policy"
)

// Wish is the replication that a queue's arguments and policies ask for: a number of replicas, or
// specific nodes. It is turned into a set of nodes again whenever nodes join or leave.
type Wish struct {
	Named     string // the exact node names, each preceded and followed by a newline
	MinInSync int32  // policy.Settings.HAMinInSync
	Copies    uint8  // number of replicas, unless Named is set; MaxNodes means all nodes
}

func (w *Wish) code(c *coder) {
	least := int(w.MinInSync)
	c.int(&least)
	if c.reading {
		w.MinInSync = int32(least)
	}
	c.uint8(&w.Copies)
	c.name(&w.Named)
}

// groupSize is the default number of replicas of a quorum queue or stream.
const groupSize = 3

// ReplicatedArgument gives a classic queue groupSize replicas, unless a policy has a ha-mode for it.
const ReplicatedArgument = "x-amqpd-replicated"

// replicasArgument carries a node's default number of replicas in a PutQueue. The queue does not keep the argument: the number
// goes into its placement, so that the queue has exactly the arguments that its client has declared.
const replicasArgument = "x-amqpd-default-replicas"

// WithDefaultReplicas returns c with a number of replicas for each quorum queue and each durable classic queue that c
// declares. A queue's own arguments and policies come first. Nodes that do not know a default would place such a queue
// differently, so its number must be 0 until all are upgraded.
func WithDefaultReplicas(c Command, quorum, classic int) Command {
	each := func(commands []Command) []Command {
		commands = slices.Clone(commands)
		for i := range commands {
			commands[i] = WithDefaultReplicas(commands[i], quorum, classic)
		}
		return commands
	}
	switch c := c.(type) {
	case Batch:
		return Batch{each(c.Commands)}
	case Merge:
		return Merge{each(c.Commands)}
	case PutQueue:
		c.Queue.takeDefaultReplicas() // a client's argument of that name means nothing
		replicas := 0
		switch {
		case c.Queue.Kind == policy.Quorum.String() && quorum != groupSize:
			replicas = quorum
		case c.Queue.takesClassicDefault() && classic > 1:
			replicas = classic
		}
		if replicas > 0 {
			c.Queue.Arguments = c.Queue.Arguments.With(replicasArgument, amqp.Long(int64(min(replicas, MaxNodes))))
		}
		return c
	}
	return c
}

// takeDefaultReplicas removes replicasArgument from a new queue, and returns its value or 0.
func (q *Queue) takeDefaultReplicas() uint8 {
	value, has := q.Arguments.Get(replicasArgument)
	if !has {
		return 0
	}
	q.Arguments = q.Arguments.Without(replicasArgument)
	n, _ := value.Int()
	return uint8(min(max(n, 0), MaxNodes))
}

// wishOf derives the Wish from a queue's settings.
func wishOf(s *policy.Settings) Wish {
	w := Wish{Copies: 1, MinInSync: int32(s.HAMinInSync)}
	switch {
	case s.Kind != policy.Classic:
		w.Copies = uint8(cmp.Or(min(s.InitialGroupSize, MaxNodes), groupSize))
	case s.HAMode == "all":
		w.Copies = MaxNodes
	case s.HAMode == "exactly":
		n, _ := s.HAParams.(int64)
		w.Copies = uint8(min(max(n, 1), MaxNodes))
	case s.HAMode == "nodes":
		if names, _ := s.HAParams.([]string); len(names) > 0 {
			w.Named = "\n" + strings.Join(names, "\n") + "\n"
		}
	}
	return w
}

// names reports whether w names node n.
func (w *Wish) names(n *Node) bool { return strings.Contains(w.Named, "\n"+n.Name+"\n") }

// replicaSpec is a Wish resolved against the current nodes.
type replicaSpec struct {
	count     int     // number of replicas, unless named is set
	named     NodeSet // exactly these nodes
	pinned    bool    // the queue is pinned to its connection's node
	minInSync int     // policy.Settings.HAMinInSync
	majority  bool    // Min defaults to a majority even with two replicas
}

// wanted returns the replicas that a queue should have. A quorum queue whose size was set by
// PlaceQueue keeps that size.
func (t *txn) wanted(q *Queue, p *Placement) replicaSpec {
	c := replicaSpec{count: int(p.Wish.Copies), minInSync: int(p.Wish.MinInSync)}
	switch {
	case q.Exclusive:
		c.pinned = true
	case q.Kind != policy.Classic.String():
		c.count, c.majority = cmp.Or(int(p.Copies), c.count), true
	case p.Wish.Named != "":
		c.named = t.nodes(func(n *Node) bool { return n.eligible() && p.Wish.names(n) })
	}
	return c
}

// minFor returns Placement.Min for the given number of replicas.
func (c *replicaSpec) minFor(copies int) uint8 {
	switch {
	case c.minInSync > 0:
		return uint8(min(c.minInSync, copies))
	case c.minInSync == policy.MinInSyncDefault && copies == 2 && !c.majority:
		return 1
	}
	return uint8(copies/2 + 1)
}

// aim sets Target and the fields derived from it.
func (t *txn) aim(p *Placement, want replicaSpec) {
	if want.pinned {
		p.Target, p.Min, p.MinWanted = p.InSync, 1, 1
		return
	}
	target, fit := want.named, t.nodes((*Node).eligible)
	if want.count >= fit.Len() && target == 0 {
		target = fit
	}
	target = t.fill(p, target, want.count, fit)
	var standIns NodeSet
	if target == 0 { // no node is eligible, so the queue stays where it is
		target = cmp.Or(p.Target&t.nodes(func(*Node) bool { return true }), p.InSync)
	} else {
		standIns = t.standIns(p, want, target)
	}
	p.Target = target | standIns
	p.MinWanted = want.minFor(p.Target.Len())
	if t.sparesOne(want, standIns) {
		p.MinWanted = min(p.MinWanted, uint8(p.Target.Len()-1))
	}
	p.updateMin()
}

// fill adds nodes from among to target until that has count members.
func (t *txn) fill(p *Placement, target NodeSet, count int, among NodeSet) NodeSet {
	for rest := among &^ target; target.Len() < count && rest != 0; rest &^= target {
		target |= Nodes(t.next.members().nextReplica(p, count, target.list(), rest.list()))
	}
	return target
}

// placeAll gives every queue a placement on n, a standalone node that is becoming the first member of
// a cluster. Policies are applied later, by AimQueues.
func (t *txn) placeAll(n *Node) {
	for q := range t.next.QueuesByID() {
		own, s := Nodes(n.Number), q.settings(nil, nil)
		p := &Placement{
			Queue: q.ID, Version: 1, Epoch: 1, Leader: n.Number, InSync: own, Target: own, Min: 1, MinWanted: 1, Wish: wishOf(&s),
		}
		t.putPlacement(nil, p)
		t.result.Placed = append(t.result.Placed, p)
	}
}

// place gives a new queue its first placement.
func (t *txn) place(v *vhostState, q *Queue, found Found) { t.placeWith(v, q, found, 0) }

// placeWith is place with a default number of replicas. 0 means groupSize for a quorum queue, and 1 for a classic one.
func (t *txn) placeWith(v *vhostState, q *Queue, found Found, replicas uint8) {
	if t.next.cluster == nil {
		return
	}
	s := q.settings(v.named(found))
	p := &Placement{Queue: q.ID, Version: 1, Wish: wishOf(&s)}
	if s.Kind == policy.Stream { // a later policy's initial-cluster-size does not resize it
		p.Copies = p.Wish.Copies
	}
	if (s.Kind == policy.Quorum && s.InitialGroupSize == 0) || q.takesClassicDefault() {
		p.Copies = replicas
	}
	p.Wish = p.wishFor(&s)
	want := t.wanted(q, p)
	p.Leader = t.locate(q, want, cmp.Or(s.LeaderLocator, s.MasterLocator))
	p.InSync = Nodes(p.Leader)
	t.aim(p, want)
	p.Min = p.MinWanted
	p.InSync = cmp.Or(p.Target&t.alive(), p.Target)
	t.elect(p) // the located node may be down, while a stand-in is not
	t.putPlacement(nil, p)
	t.result.Placed = append(t.result.Placed, p)
}

// locate chooses a queue's first leader: the client's node or, for most locators, the node that leads
// the fewest queues.
func (t *txn) locate(q *Queue, want replicaSpec, locator string) uint8 {
	spread := locator != "" && locator != "client-local"
	if home, ok := t.next.Node(q.Home); ok && want.pinned {
		return home.Number
	}
	among := want.named
	if among == 0 {
		among = t.nodes((*Node).eligible)
	}
	if among == 0 {
		among = t.nodes(func(*Node) bool { return true })
	}
	return t.best(among, func(m *member) rank {
		return rank{no(m.node.accepting()), no(m.node.Alive), no(m.node.ID == q.Home && !spread), m.leads}
	})
}

// aimAll recomputes the targets of all queues after the nodes have changed.
func (t *txn) aimAll() {
	for _, p := range t.everyPlacement() {
		q, _ := t.next.QueueByID(p.Queue)
		t.change(p, func(p *Placement) bool {
			t.aim(p, t.wanted(q, p))
			return true
		})
	}
}
