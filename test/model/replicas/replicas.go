package replicas

import (
	"math/bits"

	"amqpd/test/model/explore"
)

const (
	nodes    = 3
	replicas = 2
	entries  = 3

	allNodes set = 1<<nodes - 1
	nobody       = nodes // the leader of a queue that is down
	restored     = 0     // the node whose disk is restored
	stale        = 1     // in a fork, the node that has been down since the snapshot
)

// The violations.
const (
	lastDeleted   = "a message is deleted from its last disk"
	secondDeleted = "a message is left on one disk"
)

// rule is a rule of the protocol.
type rule string

// The rules.
const (
	addFirst      rule = "a replica is deleted only when the in-sync set is as large as Target without it"
	standIn       rule = "a leaving node stays in Target while no node can replace it"
	trimCovered   rule = "a mirror of a queue that renumbers drops entries first only while two other nodes are in sync"
	lostLeaves    rule = "a restored node leaves an in-sync set that has another member"
	outdatedWaits rule = "a restored node that is the last in sync does not lead until the replicas are compared"
	askAll        rule = "the comparison waits for all nodes"
	furthestLeads rule = "the replica that reaches furthest leads"
	setAside      rule = "a node that knows of commits which the cluster has lost sets its replica aside"
)

// model says what may happen besides stops, starts, moves and one more message.
type model struct {
	leaves    bool // nodes leave, and are revived or removed
	renumbers bool // a requeued message gets a new number, as in a quorum queue
	restores  bool // a disk returns to a snapshot
	forks     bool // the controller returns with it, because it forms a majority with a node that has been down since
	without   rule // the rule that is disabled, or ""
}

// set is a bit set of nodes, sequence numbers or messages.
type set uint8

func (s set) has(n uint8) bool { return s>>n&1 != 0 }
func (s set) size() int        { return bits.OnesCount8(uint8(s)) }

// all iterates over the members in ascending order.
func (s set) all(yield func(uint8) bool) {
	for s != 0 && yield(uint8(bits.TrailingZeros8(uint8(s)))) {
		s &= s - 1
	}
}

type replica struct {
	live set
	end  uint8 // above every number that it has had
}

type placement struct {
	inSync, target set
	leader         uint8
	outdated       bool
}

type snapshot struct {
	taken     bool
	disk      replica
	placement placement // only with model.forks
}

type state struct {
	placement
	members, up, leaving set
	disks                [nodes]replica
	aside                set // messages in recovered queues

	message   [entries]set // by sequence number
	nextSeq   uint8
	published set // messages
	owed      set // those that no consumer has settled

	snapshot    snapshot
	wasRestored bool
	old, forked set // the nodes that will find at their start that their disk is behind the cluster, or ahead of it
	broken      string
}

func (m model) search() explore.Result[step] {
	first := state{placement: placement{inSync: 0b011, target: 0b011}, members: allNodes, up: allNodes}
	first.publish()
	return explore.Search(first, m.next, func(s *state) string { return s.broken })
}

// messagesOn returns the messages in a node's replica.
func (s *state) messagesOn(n uint8) (messages set) {
	for seq := range s.disks[n].live.all {
		messages |= s.message[seq]
	}
	return messages
}

// keepOnly deletes a node's other entries, and checks the invariants.
func (s *state) keepOnly(n uint8, keep set) {
	deleted := s.messagesOn(n) & s.owed
	s.disks[n].live &= keep
	deleted &^= s.messagesOn(n)
	once, twice := s.aside, set(0)
	for other := range s.members.all {
		twice |= once & s.messagesOn(other)
		once |= s.messagesOn(other)
	}
	switch {
	case deleted&^once != 0:
		s.broken = lastDeleted
	case deleted&^twice != 0 && !s.wasRestored:
		s.broken = secondDeleted
	}
}
