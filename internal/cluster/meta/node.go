package meta

import (
	"iter"
	"math/bits"
	"slices"
)

// Node is a member of the cluster. A standalone node has no members and no placements.
type Node struct {
	ID   string // generated with the data directory, so a new disk is a new node
	Name string // the user-visible name; "" once a new node has taken it over

	// Number identifies the node in a NodeSet, starting at 1. The state machine assigns it, and may
	// reuse it after the node is forgotten.
	Number uint8

	Process uint64 // increases with each start
	Alive   bool   // registered and not fenced since
	Witness bool   // votes but holds no queues

	Draining bool // gets no new leaders or replicas
	Leaving  bool // its replicas are also to be moved elsewhere
	Replaced bool // down for so long that its replicas are re-created on other nodes

	Zone string // see SetZone; "" if it has none

	StandsIn bool // it is Leaving, but keeps the replicas that no other node can take; see LeaveNode
	KeepsMin bool // it StandsIn by LeaveKeepingMin
}

func (n *Node) code(c *coder) {
	c.str(&n.ID)
	c.str(&n.Name)
	c.uint8(&n.Number)
	c.uint64(&n.Process)
	for _, b := range []*bool{&n.Alive, &n.Witness, &n.Draining, &n.Leaving, &n.Replaced} {
		c.boolean(b)
	}
	if n.Zone != "" || n.StandsIn || c.reading && len(c.buf) > 0 { // releases without zones do not know the field
		c.str(&n.Zone)
	}
	if n.StandsIn || c.reading && len(c.buf) > 0 { // nor do those without LeaveNode know this one
		c.boolean(&n.StandsIn)
	}
	if n.KeepsMin || c.reading && len(c.buf) > 0 {
		c.boolean(&n.KeepsMin)
	}
}

// eligible reports whether the node may hold queues, whether or not it is alive.
func (n *Node) eligible() bool { return n.Name != "" && !n.Witness && !n.Leaving }

// accepting reports whether the node can take new replicas and leaders now.
func (n *Node) accepting() bool { return n.eligible() && n.Alive && !n.Draining }

// MaxNodes is the maximum number of nodes in a cluster.
const MaxNodes = 63

// NodeSet is a bit set of node numbers.
type NodeSet uint64

// Nodes returns the set of the given node numbers. It ignores 0, which means no node.
func Nodes(numbers ...uint8) (s NodeSet) {
	for _, n := range numbers {
		s |= 1 << n
	}
	return s &^ 1
}

// Has reports whether s contains the node with the given number.
func (s NodeSet) Has(number uint8) bool { return s&Nodes(number) != 0 }

// Len returns the number of nodes in s.
func (s NodeSet) Len() int { return bits.OnesCount64(uint64(s)) }

// All iterates over the node numbers in ascending order.
func (s NodeSet) All() iter.Seq[uint8] {
	return func(yield func(uint8) bool) {
		for ; s != 0; s &= s - 1 {
			if !yield(uint8(bits.TrailingZeros64(uint64(s)))) {
				return
			}
		}
	}
}

// list returns the node numbers in ascending order. It is inlined, so the list stays on the caller's stack.
func (s NodeSet) list() []uint8 {
	numbers := make([]uint8, 0, MaxNodes)
	for ; s != 0; s &= s - 1 {
		numbers = append(numbers, uint8(bits.TrailingZeros64(uint64(s))))
	}
	return numbers
}

// RegisterNode records that a process is running on a node. If the process is new, the node's
// non-durable queues are gone, and the queues that the previous process led get a new epoch. Lost
// means that the disk lacks confirmed data; the node then leaves every in-sync set that has another
// member. A new ID with a known name takes over the name, and the old node leaves the in-sync sets in
// the same way. It fails with ErrInUse if a live node has the name, and ErrLimit beyond MaxNodes.
type RegisterNode struct {
	ID, Name string
	Process  uint64
	Witness  bool
	Lost     bool
}

// FenceNode records that a process has timed out. The node leaves every in-sync set that keeps a live
// member and at least Min members. The queues that it led get a new leader, or none. Non-durable
// queues are deleted unless another node has them. The command does nothing if the node has a newer
// process.
type FenceNode struct {
	ID      string
	Process uint64
}

// ReplaceNode records that a node has been down for a long time. Queues whose policy asks for a number
// of replicas get a replacement on another node. The command does nothing if the node is alive.
type ReplaceNode struct{ ID string }

// DrainNode sets a node's Draining and Leaving flags. Draining keeps new leaders and replicas off the
// node and is cleared by a restart. Leaving also moves its replicas elsewhere and, unlike LeaveNode, gives
// up those that no node can take. It fails with ErrNotFound for an unknown node.
type DrainNode struct {
	ID                string
	Draining, Leaving bool
}

// ForgetNode removes a node permanently. It fails with ErrNotFound for an unknown node, and with
// ErrInUse if the node is alive or has the only in-sync replica of a queue. If Queues is set, such
// queues are deleted instead.
type ForgetNode struct {
	ID     string
	Queues bool
}

func (c RegisterNode) code(k *coder) Command {
	k.str(&c.ID)
	k.str(&c.Name)
	k.uint64(&c.Process)
	k.boolean(&c.Witness)
	k.boolean(&c.Lost)
	return c
}

func (c FenceNode) code(k *coder) Command {
	k.str(&c.ID)
	k.uint64(&c.Process)
	return c
}

func (c ReplaceNode) code(k *coder) Command { k.str(&c.ID); return c }

func (c DrainNode) code(k *coder) Command {
	k.str(&c.ID)
	k.boolean(&c.Draining)
	k.boolean(&c.Leaving)
	return c
}

func (c ForgetNode) code(k *coder) Command {
	k.str(&c.ID)
	k.boolean(&c.Queues)
	return c
}

func (c RegisterNode) apply(t *txn) error { return c.register(t, false) }

func (c RegisterNode) register(t *txn, outdated bool) error {
	old, known := t.next.Node(c.ID)
	namesake, taken := t.next.NodeNamed(c.Name)
	taken = taken && namesake.ID != c.ID
	if taken && namesake.Alive {
		return &Error{Err: ErrInUse, Kind: "node", Name: c.Name}
	}
	n := Node{ID: c.ID, Name: c.Name, Process: c.Process, Witness: c.Witness, Alive: true}
	if known {
		n.Number, n.Zone = old.Number, old.Zone
		n.Leaving, n.StandsIn, n.KeepsMin = old.Leaving, old.StandsIn, old.KeepsMin
		n.Draining = old.Draining && old.Process == c.Process
	} else {
		free := t.next.freeNumber()
		if free > MaxNodes {
			return &Error{Err: ErrLimit, Kind: "node", Name: c.Name}
		}
		n.Number = uint8(free)
		if taken { // it takes over replicas now, before its own SetZone
			n.Zone = namesake.Zone
		}
	}
	if known && *old == n {
		return nil
	}
	first := t.next.cluster == nil
	t.putNode(&n)
	if taken {
		t.takeName(namesake)
	}
	restarted := known && old.Process != c.Process
	for _, p := range t.everyPlacement() {
		t.change(p, func(p *Placement) bool {
			if outdated && restarted && p.InSync == Nodes(n.Number) && p.Target&^p.InSync != 0 {
				p.Outdated = true
			}
			return t.onRegister(p, &n, restarted, c.Lost)
		})
	}
	if first {
		t.placeAll(&n)
	}
	if !known || old.Name != n.Name || old.Replaced || old.Witness != n.Witness {
		t.aimAll()
	}
	if n.Zone != "" && (known && old.Replaced || taken && namesake.Replaced) {
		t.refillZone(n.Zone)
	}
	return nil
}

// onRegister updates one queue's placement for a node's registration. It returns false if the queue
// must be deleted.
func (t *txn) onRegister(p *Placement, n *Node, restarted, lost bool) bool {
	if !p.InSync.Has(n.Number) {
		return true
	}
	others := p.InSync &^ Nodes(n.Number)
	if restarted {
		q, _ := t.next.QueueByID(p.Queue)
		switch {
		case !q.Durable && others&t.alive() == 0:
			return false
		case !q.Durable, lost && others != 0:
			p.InSync = others
		case lost:
			p.noteLoss(q)
		}
	}
	if p.Leader == 0 || restarted && p.Leader == n.Number {
		t.elect(p)
	}
	return true
}

// takeName removes the name from a node that has been replaced permanently. It also removes the node,
// unless it has the only in-sync replica of a queue.
func (t *txn) takeName(n *Node) {
	gone := *n
	gone.Name, gone.Replaced = "", true
	t.putNode(&gone)
	if t.leaveAll(&gone) == nil {
		t.dropNode(&gone)
	}
}

// leaveAll removes a node that will not return from every in-sync set that has another member. It
// returns the first queue for which the node is the only member, if any.
func (t *txn) leaveAll(n *Node) (last *Queue) {
	for _, p := range t.everyPlacement() {
		others := p.InSync &^ Nodes(n.Number)
		if others == 0 && last == nil {
			last, _ = t.next.QueueByID(p.Queue)
		}
		if others == 0 || others == p.InSync {
			continue
		}
		t.change(p, func(p *Placement) bool {
			p.InSync = others
			if p.Leader == 0 {
				t.elect(p)
			}
			return true
		})
	}
	return last
}

func (c FenceNode) apply(t *txn) error {
	t.fence(c.ID, c.Process, false)
	return nil
}

// fence marks a process as down and moves its leaderships. keep spares the non-durable queues that have
// no other live replica.
func (t *txn) fence(id string, process uint64, keep bool) {
	old, ok := t.next.Node(id)
	if !ok || !old.Alive || old.Process != process {
		return
	}
	n := *old
	n.Alive = false
	t.putNode(&n)
	for _, p := range t.everyPlacement() {
		if !p.InSync.Has(n.Number) {
			continue
		}
		t.change(p, func(p *Placement) bool {
			others := p.InSync &^ Nodes(n.Number)
			alive := others & t.alive()
			q, _ := t.next.QueueByID(p.Queue)
			if !q.Durable && alive == 0 && !keep {
				return false
			}
			if alive != 0 && others.Len() >= int(p.Min) {
				p.InSync = others
			}
			if p.Leader == n.Number {
				t.elect(p)
			}
			return true
		})
	}
}

func (c ReplaceNode) apply(t *txn) error {
	if old, ok := t.next.Node(c.ID); ok && !old.Alive && !old.Replaced {
		n := *old
		n.Replaced = true
		t.putNode(&n)
		t.aimAll()
	}
	return nil
}

func (c DrainNode) apply(t *txn) error { return c.set(t, false, false) }

func (c DrainNode) set(t *txn, standsIn, keepsMin bool) error {
	old, ok := t.next.Node(c.ID)
	if !ok {
		return noNode(c.ID)
	}
	n := *old
	n.Draining, n.Leaving = c.Draining, c.Leaving
	n.StandsIn = standsIn || old.StandsIn && c.Leaving
	n.KeepsMin = keepsMin || old.KeepsMin && c.Leaving
	if n == *old {
		return nil
	}
	t.putNode(&n)
	if n.Leaving != old.Leaving || n.StandsIn != old.StandsIn || n.KeepsMin != old.KeepsMin {
		t.aimAll()
	}
	return nil
}

func (c ForgetNode) apply(t *txn) error {
	n, ok := t.next.Node(c.ID)
	if !ok {
		return noNode(c.ID)
	}
	if n.Alive {
		return &Error{Err: ErrInUse, Kind: "node", Name: n.Name}
	}
	if !c.Queues {
		for p := range t.next.Placements() {
			if p.InSync == Nodes(n.Number) {
				q, _ := t.next.QueueByID(p.Queue)
				return &Error{Err: ErrInUse, Kind: "queue", Vhost: q.Vhost, Name: q.Name}
			}
		}
	}
	t.leaveAll(n)
	for _, p := range t.everyPlacement() {
		if p.InSync == Nodes(n.Number) {
			t.change(p, func(*Placement) bool { return false })
		}
	}
	t.dropNode(n)
	return nil
}

// delayedPrefix, followed by a node's ID, names the global parameter that exists while that node holds
// delayed messages. It is a parameter because every release can apply and store those.
const delayedPrefix = "internal_delayed_messages_on_"

// RecordDelayed returns the command that records whether the node with the given ID holds delayed
// messages.
func RecordDelayed(node string, holds bool) Command {
	if !holds {
		return DeleteGlobalParameter{Name: delayedPrefix + node}
	}
	return PutGlobalParameter{Parameter: GlobalParameter{Name: delayedPrefix + node, Value: []byte("true")}}
}

// HoldsDelayed reports whether the node with the given ID is recorded as holding delayed messages.
func (v *View) HoldsDelayed(node string) bool {
	_, holds := v.globals.get(delayedPrefix + node)
	return holds
}

func noNode(id string) error { return &Error{Err: ErrNotFound, Kind: "node", Name: id} }

// Nodes iterates over the cluster members in number order.
func (v *View) Nodes() iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for _, m := range v.members() {
			if m.node != nil && !yield(m.node) {
				return
			}
		}
	}
}

// Node looks up a member by ID.
func (v *View) Node(id string) (*Node, bool) {
	return v.findNode(func(n *Node) bool { return n.ID == id })
}

// NodeNamed looks up a member by name.
func (v *View) NodeNamed(name string) (*Node, bool) {
	return v.findNode(func(n *Node) bool { return n.Name == name && name != "" })
}

// NodeNumbered looks up a member by number.
func (v *View) NodeNumbered(number uint8) (*Node, bool) {
	return v.findNode(func(n *Node) bool { return n.Number == number })
}

// freeNumber returns the lowest unused node number.
func (v *View) freeNumber() int {
	for i, m := range v.members() {
		if m.node == nil {
			return i + 1
		}
	}
	return len(v.members()) + 1
}

func (v *View) findNode(f func(*Node) bool) (*Node, bool) {
	i := slices.IndexFunc(v.members(), func(m member) bool { return m.node != nil && f(m.node) })
	if i < 0 {
		return nil, false
	}
	return v.cluster.members[i].node, true
}
