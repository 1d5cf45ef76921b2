// Package groups is a model of how the turn to read a stream passes between the members of a group
// (docs/internals/replication.md §14). Two nodes have one member each, and the stream has two leaders in turn.
//
// Every node applies the controller's decisions at its own pace, and messages arrive in order but at any
// time. Leases expire at any time, and a false refusal fences a node that still has its lease. The
// invariants are:
//
//   - Two members never deliver at the same time.
//   - The stored offset is never set back.
package groups

import (
	"fmt"

	"amqpd/test/model/explore"
)

const (
	nodes   = 2
	epochs  = 2
	offsets = 2
)

// rule is a rule that a search can leave out.
type rule string

const (
	awaitRelease  rule = "the next member is activated only after the previous one has released its turn"
	awaitCensus   rule = "a leader activates nobody until every live node has answered its census"
	awaitLease    rule = "a leader activates nobody until the leases from before the latest fence have expired"
	reportTurn    rule = "the answer to a census says whether the member holds the turn"
	needsLease    rule = "a member delivers only while its node has a lease"
	fenceEnds     rule = "a node that applies its own fence ends its members' turns and its session"
	leaderLease   rule = "after that wait a leader needs a lease, and so knows what was decided before the wait began"
	currentEpoch  rule = "a node listens only to the latest leader that it knows of"
	leaderSession rule = "a leader ignores messages that do not belong to its latest census of their node"
)

// decision is an entry in the controller's log. Only node 0 is ever fenced.
type decision uint8

const (
	newLeader decision = 1 + iota
	fence
	register
)

type kind uint8

const (
	census     kind = 1 + iota // to a node
	activate                   // likewise; value is the stored offset
	deactivate                 // likewise
	counted                    // to a leader; value is 1 if the member holds the turn
	offset                     // likewise
	released                   // likewise
)

// message belongs to a session, which a census begins. The session's number is 1 plus the number of
// decisions that the leader had applied when it sent the census.
type message struct {
	kind           kind
	session, value uint8
}

// channel holds the messages in transit in one direction.
type channel [4]message

func (c *channel) push(m message) {
	for i := range c {
		if c[i].kind == 0 {
			c[i] = m
			return
		}
	}
	panic("a channel is too short")
}

func (c *channel) pop() message {
	m := c[0]
	copy(c[:], c[1:])
	c[len(c)-1] = message{}
	return m
}

// node is a node with its member.
type node struct {
	applied        uint8
	epoch, session uint8 // the latest that it knows; session is 0 until a census of that epoch, and after its fence
	lease          bool
	holds, leaving bool // the member has the turn, and was told to release it
	at             uint8
}

// roll is what a leader knows of a node.
type roll struct {
	session                 uint8 // 0 while the node is fenced
	counted, holds, leaving bool
}

type leader struct {
	started, deposed bool
	applied          uint8
	waits            bool  // for the leases from before a fence
	decided          uint8 // number of decisions when that wait began
	stored           uint8
	rolls            [nodes]roll
	out, in          [nodes]channel
}

type state struct {
	log      [3]decision
	nodes    [nodes]node
	leaders  [epochs]leader
	oldLease bool  // node 0 has a lease that was granted before its fence
	turns    uint8 // activations left
	setBack  bool
}

// index returns the number of decisions up to and including d, or 0 if it has not been made.
func (s *state) index(d decision) uint8 {
	for i, made := range s.log {
		if made == d {
			return uint8(i + 1)
		}
	}
	return 0
}

// knows reports whether d is among the first applied decisions.
func (s *state) knows(applied uint8, d decision) bool {
	return s.index(d) != 0 && s.index(d) <= applied
}

func (s *state) decided() uint8 { return max(s.index(newLeader), s.index(fence), s.index(register)) }

// alive reports whether node n is registered after the first applied decisions.
func (s *state) alive(applied, n uint8) bool {
	return n != 0 || !s.knows(applied, fence) || s.knows(applied, register)
}

// step describes a transition, for the trace.
type step struct {
	what        string
	epoch, node uint8
}

func (s step) String() string {
	return fmt.Sprintf("\n%s (leader %d, node %d)", s.what, s.epoch, s.node)
}

// model is a state that is being changed, and the rule that is left out. Each of its transitions returns
// false, and changes nothing, if it is not possible.
type model struct {
	state
	without rule
}

func (m *model) next(s *state, visit func(*state, step)) {
	m.state = *s
	try := func(what string, e, n uint8, possible bool) {
		if possible {
			visit(&m.state, step{what, e, n})
			m.state = *s
		}
	}
	try("the controller elects", 1, 0, m.decide(newLeader))
	try("the controller fences", 0, 0, m.decide(fence))
	try("the node registers", 0, 0, m.knows(m.nodes[0].applied, fence) && m.decide(register))
	try("the lease expires or is renewed", 0, 0, m.changeLease())
	try("the leader starts", 1, 0, m.knows(m.decided(), newLeader) && m.start(1, m.index(newLeader)))
	for n := range uint8(nodes) {
		try("the node applies a decision", 0, n, m.nodeApplies(n))
		try("the member acknowledges a message", 0, n, m.acknowledge(n))
		try("the member releases its turn", 0, n, m.release(n))
		for e := range uint8(epochs) {
			try("the node receives", e, n, m.nodeReceives(e, n))
			try("the leader receives", e, n, m.leaderReceives(e, n))
			try("the leader activates", e, n, m.activate(e, n))
			try("the leader deactivates", e, n, m.deactivate(e, n))
		}
	}
	for e := range uint8(epochs) {
		try("the leader applies a decision", e, 0, m.leaderApplies(e))
		try("the leader has waited for old leases", e, 0, m.endWait(e))
	}
}

func (m *model) decide(d decision) bool {
	if m.index(d) != 0 {
		return false
	}
	m.log[m.decided()] = d
	if d == fence {
		m.oldLease, m.nodes[0].lease = m.nodes[0].lease, false
	}
	return true
}

func (m *model) changeLease() bool {
	switch n := &m.nodes[0]; {
	case m.oldLease:
		m.oldLease = false
	case n.lease || m.alive(m.decided(), 0) && m.alive(n.applied, 0):
		n.lease = !n.lease
	default:
		return false
	}
	return true
}

func (m *model) nodeApplies(i uint8) bool {
	n := &m.nodes[i]
	if i != 0 || n.applied >= max(m.index(fence), m.index(register)) { // the other decisions do not concern it
		return false
	}
	if n.applied >= m.index(fence) {
		n.applied = m.index(register)
	} else if n.applied = m.index(fence); m.without != fenceEnds {
		n.session, n.holds, n.leaving, n.at = 0, false, false, 0
	}
	if n.epoch == 0 && m.knows(n.applied, newLeader) { // it has passed that decision on its way
		n.epoch, n.session = 1, 0
	}
	return true
}

func (m *model) nodeReceives(e, i uint8) bool {
	n, c := &m.nodes[i], &m.leaders[e].out[i]
	if c[0].kind == 0 || c[0].kind == census && !m.alive(n.applied, i) {
		return false
	}
	switch msg := c.pop(); {
	case msg.kind == census:
		if e < n.epoch && m.without != currentEpoch {
			break
		}
		n.epoch, n.session = e, msg.session
		holds := uint8(0)
		if n.holds && m.without != reportTurn {
			holds = 1
		}
		m.tell(i, counted, holds)
	case e != n.epoch && m.without != currentEpoch, e == n.epoch && msg.session != n.session:
	case msg.kind == activate:
		n.holds, n.leaving, n.at = true, false, msg.value
	case n.holds:
		n.leaving = true
	}
	return true
}

// tell sends a message from node i to the leader of its session.
func (m *model) tell(i uint8, k kind, value uint8) {
	if n := &m.nodes[i]; n.session != 0 && !m.leaders[n.epoch].deposed {
		m.leaders[n.epoch].in[i].push(message{k, n.session, value})
	}
}

// delivers reports whether the member on node i may get messages.
func (m *model) delivers(s *state, i uint8) bool {
	n := &s.nodes[i]
	return n.holds && (n.lease || i == 0 && s.oldLease || m.without == needsLease)
}

func (m *model) acknowledge(i uint8) bool {
	n := &m.nodes[i]
	if !n.holds || n.at == offsets || m.leaders[n.epoch].in[i][1].kind != 0 {
		return false
	}
	n.at++
	m.tell(i, offset, n.at)
	return true
}

func (m *model) release(i uint8) bool {
	n := &m.nodes[i]
	if !n.leaving {
		return false
	}
	n.holds, n.leaving, n.at = false, false, 0
	m.tell(i, released, 0)
	return true
}

// start begins a leader's term. It inherits the stored offset: what the old leader stores later is never
// committed.
func (m *model) start(e, applied uint8) bool {
	l := &m.leaders[e]
	if l.started {
		return false
	}
	l.started, l.applied, l.stored = true, applied, m.leaders[0].stored
	l.waits = m.knows(applied, fence)
	for n := range uint8(nodes) {
		if m.alive(applied, n) {
			l.count(n)
		}
	}
	return true
}

// count sends a census to node n.
func (l *leader) count(n uint8) {
	l.rolls[n] = roll{session: l.applied + 1}
	l.out[n].push(message{census, l.applied + 1, 0})
}

func (m *model) leaderApplies(e uint8) bool {
	l := &m.leaders[e]
	if !l.started || l.deposed || l.applied == m.decided() {
		return false
	}
	switch l.applied++; m.log[l.applied-1] {
	case newLeader:
		*l = leader{started: true, deposed: true, stored: l.stored, out: l.out}
	case fence:
		l.rolls[0], l.waits, l.decided = roll{}, true, m.decided()
	case register:
		l.count(0)
	}
	return true
}

func (m *model) endWait(e uint8) bool {
	l := &m.leaders[e]
	if !l.waits || m.oldLease && m.without != awaitLease || l.applied < l.decided && m.without != leaderLease {
		return false
	}
	l.waits, l.decided = false, 0
	return true
}

func (m *model) leaderReceives(e, n uint8) bool {
	l := &m.leaders[e]
	if l.in[n][0].kind == 0 {
		return false
	}
	switch r, msg := &l.rolls[n], l.in[n].pop(); {
	case msg.session != r.session && (m.without != leaderSession || r.session == 0):
	case msg.kind == counted:
		r.counted, r.holds = true, msg.value == 1
	case msg.kind == released:
		r.holds, r.leaving = false, false
	case r.holds:
		m.setBack = msg.value < l.stored
		l.stored = msg.value
	}
	return true
}

func (m *model) activate(e, n uint8) bool {
	l := &m.leaders[e]
	r, other := &l.rolls[n], &l.rolls[1-n]
	switch {
	case m.turns == 0 || !r.counted || r.holds || l.waits:
		return false
	case other.session != 0 && !other.counted && m.without != awaitCensus:
		return false
	case other.holds && (!other.leaving || m.without != awaitRelease):
		return false
	}
	m.turns--
	r.holds = true
	l.out[n].push(message{activate, r.session, l.stored})
	return true
}

func (m *model) deactivate(e, n uint8) bool {
	l := &m.leaders[e]
	r := &l.rolls[n]
	if !r.holds || r.leaving || m.turns == 0 {
		return false
	}
	r.leaving = true
	l.out[n].push(message{deactivate, r.session, 0})
	return true
}

const (
	twoActive     = "two members deliver at the same time"
	offsetSetBack = "the stored offset is set back"
)

func (m *model) violation(s *state) string {
	switch {
	case m.delivers(s, 0) && m.delivers(s, 1):
		return twoActive
	case s.setBack:
		return offsetSetBack
	}
	return ""
}

// search checks all states with up to the given number of activations.
func search(turns uint8, without rule) explore.Result[step] {
	m := &model{state: state{turns: turns, nodes: [nodes]node{{lease: true}, {lease: true}}}, without: without}
	m.start(0, 0)
	return explore.Search(m.state, m.next, m.violation)
}
