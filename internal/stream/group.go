package stream

import (
	"cmp"
	"slices"
)

// MemberID identifies a member of a group. Members are sorted by it, so that the groups of all partitions
// of a super stream agree on their order.
type MemberID struct {
	Time int64  // when it subscribed, in unix microseconds; unique on its node
	Node string // the node of its client
}

func (m MemberID) compare(o MemberID) int {
	return cmp.Or(cmp.Compare(m.Time, o.Time), cmp.Compare(m.Node, o.Node))
}

// Group decides which of the consumers that share a name reads a stream. That member holds a turn, whose
// number is never used again, so that a delayed message about an earlier turn has no effect. The next
// turn begins only after the holder has released its own or has left.
//
// A Group is a pure state machine, kept by the stream's leader.
type Group struct {
	// Partition is the stream's index in its super stream. Member number Partition mod members is chosen.
	Partition int

	members []MemberID // sorted
	holder  MemberID
	turn    uint64 // the holder's; 0 if there is none
	recall  bool   // the holder was asked to release its turn
}

// Order tells a member to begin or to end a turn.
type Order struct {
	Member MemberID
	Turn   uint64
	Active bool
}

// Join adds a member or updates it. turn is the one that it holds, which may be from an earlier leader,
// or 0.
func (g *Group) Join(m MemberID, turn uint64) {
	if i, known := slices.BinarySearchFunc(g.members, m, MemberID.compare); !known {
		g.members = slices.Insert(g.members, i, m)
	}
	if turn != 0 {
		g.holder, g.turn, g.recall = m, turn, false
	}
}

// Leave removes the members for which gone returns true. They must have stopped reading.
func (g *Group) Leave(gone func(MemberID) bool) {
	g.members = slices.DeleteFunc(g.members, gone)
	if gone(g.holder) {
		g.turn = 0
	}
}

// Release ends a turn, unless it has already ended.
func (g *Group) Release(turn uint64) {
	if g.turn == turn {
		g.turn = 0
	}
}

// Holds reports whether turn is the current one. Only its holder may store the group's offset.
func (g *Group) Holds(turn uint64) bool { return turn != 0 && g.turn == turn }

// Holder returns the member whose turn it is.
func (g *Group) Holder() (m MemberID, ok bool) { return g.holder, g.turn != 0 }

// Members returns the members in order. The slice is valid until the next change.
func (g *Group) Members() []MemberID { return g.members }

// Next returns the order that moves the group towards its chosen member, if one is due. A turn that it
// begins has the given number. Call it after each change, but only while every node's members are known.
func (g *Group) Next(turn uint64) (o Order, due bool) {
	if len(g.members) == 0 {
		return o, false
	}
	switch chosen := g.members[max(g.Partition, 0)%len(g.members)]; {
	case g.turn == 0:
		g.holder, g.turn, g.recall = chosen, turn, false
		return Order{chosen, turn, true}, true
	case g.holder != chosen && !g.recall:
		g.recall = true
		return Order{g.holder, g.turn, false}, true
	}
	return o, false
}
