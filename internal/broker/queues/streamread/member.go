package streamread

import (
	"sync/atomic"

	"amqpd/internal/plumbing/steady"
	"amqpd/internal/stream"
)

// Member is a reader's membership in a group, on its client's node. The leader's side is in
// group.go.
type Member struct {
	ref       *Stream
	id        stream.MemberID
	name      string
	partition int    // the stream's index in its super stream, or -1
	changed   func() // called after a change of the turn, under the stream's mu; must not block

	paused atomic.Bool // it has a turn, and waits for the node's lease

	// The rest is guarded by ref.mu.
	turn Turn
	// life counts the times that this node was fenced. The leader has dropped the member then, so a delayed
	// order for an earlier life must not activate it.
	life      uint32
	acked     uint64 // the offset up to which this turn has processed everything
	ackedTurn uint64 // the turn that acked is from
	ackedSent bool
}

// Turn is a member's right to deliver.
type Turn struct {
	Number   uint64 // 0 if it has none
	Recalled bool   // it is to be released
	Offset   uint64 // the group's stored offset when it began
	Stored   bool   // offset is valid
}

// NewMemberID returns the ID for a consumer's memberships.
func (s *Set) NewMemberID() stream.MemberID {
	for {
		last := s.joined.Load()
		if next := max(steady.Now().UnixMicro(), last+1); s.joined.CompareAndSwap(last, next) {
			return stream.MemberID{Time: next, Node: s.node.ID()}
		}
	}
}

// NewMember returns a member of a group, which joins when its reader attaches. partition is the stream's index in its
// super stream, or -1. changed is called after each change of the turn, and must not block.
func (r *Stream) NewMember(id stream.MemberID, group string, partition int, changed func()) *Member {
	return &Member{ref: r, id: id, name: group, partition: partition, changed: changed}
}

// Group returns the name of the member's group.
func (m *Member) Group() string { return m.name }

// Partition returns the stream's index in its super stream, or -1.
func (m *Member) Partition() int { return m.partition }

// join lists the member and reports it to the leader, with its turn and its progress. REQUIRES ref.mu.
func (m *Member) join() {
	r := m.ref
	r.members[m.id.Time] = m
	r.tell(r.leader, note{Kind: noteJoin, Name: m.name, Member: m.id, Life: m.life, Partition: m.partition, Turn: m.turn.Number})
	m.ackedSent = false
	m.sendAcked()
}

// joinAll reports all members to the leader. REQUIRES mu.
func (r *Stream) joinAll() {
	for _, m := range r.members {
		m.join()
	}
}

// Leave ends the membership. The member must not deliver any more. It may be called twice.
func (m *Member) Leave() {
	r := m.ref
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members[m.id.Time] == m {
		delete(r.members, m.id.Time)
		m.end(note{Kind: noteLeave, Member: m.id})
	}
}

// Release ends a turn, if that is still the member's. The member must not deliver any more.
func (m *Member) Release(turn uint64) {
	r := m.ref
	r.mu.Lock()
	defer r.mu.Unlock()
	if turn != 0 && turn == m.turn.Number {
		m.end(note{Kind: noteRelease, Turn: turn})
	}
}

// end sends n after the member's last offsets, so that its successor starts behind them. REQUIRES ref.mu.
func (m *Member) end(n note) {
	m.ref.sendOffsets()
	m.sendAcked()
	n.Name, m.turn = m.name, Turn{}
	m.ref.tell(m.ref.leader, n)
}

// Current returns the member's turn.
func (m *Member) Current() Turn {
	m.ref.mu.Lock()
	defer m.ref.mu.Unlock()
	return m.turn
}

// MayDeliver reports whether the member may deliver in the given turn. The lease is checked first: a node
// that has one again has already revoked the turns that it lost meanwhile.
func (m *Member) MayDeliver(turn uint64) bool {
	paused := m.ref.set.node.Isolated()
	m.paused.Store(paused)
	now := m.Current()
	return !paused && turn != 0 && now.Number == turn && !now.Recalled
}

// Ack records that everything up to offset is processed. The leader gets it with the next report.
func (m *Member) Ack(turn, offset uint64) {
	m.ref.mu.Lock()
	defer m.ref.mu.Unlock()
	if turn != m.ackedTurn || offset != m.acked {
		m.acked, m.ackedTurn, m.ackedSent = offset, turn, false
		m.ref.reportSoon()
	}
}

// sendAcked sends the member's progress, if that is new. REQUIRES ref.mu.
func (m *Member) sendAcked() {
	if !m.ackedSent && m.ackedTurn != 0 && m.ackedTurn == m.turn.Number {
		m.ackedSent = true
		m.ref.tell(m.ref.leader, note{Kind: noteAcked, Name: m.name, Turn: m.ackedTurn, Offset: m.acked})
	}
}

// obey handles a note from the leader. REQUIRES mu.
func (r *Stream) obey(n *note) {
	switch m := r.members[n.Member.Time]; {
	case n.Kind == noteCensus:
		r.census = n.Turn
		r.joinAll()
		if len(r.readers) > 0 {
			r.reportLocked()
		}
		r.tell(r.leader, note{Kind: noteCounted})
	case m == nil || m.life != n.Life:
	case n.Kind == noteActivate:
		m.turn = Turn{Number: n.Turn, Offset: n.Offset, Stored: n.Stored}
		m.changed()
	case n.Turn == m.turn.Number:
		m.turn.Recalled = true
		m.changed()
	}
}

// revokeTurns ends the turns of all members, because this node was fenced. REQUIRES mu.
func (r *Stream) revokeTurns() {
	for _, m := range r.members {
		m.life++
		m.turn = Turn{}
		m.join()
		m.changed()
	}
}
