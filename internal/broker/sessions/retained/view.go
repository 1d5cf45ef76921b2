package retained

import (
	"slices"

	"amqpd/internal/broker/sessions/lww"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/protocol"
)

// Messages is the retained messages of one virtual host, for one request of an operator.
type Messages struct {
	x       *Table
	scope   string
	written uint64 // sequence number of the last deletion
}

// Messages returns a virtual host's retained messages, once the node has caught up. It does not activate the table:
// the other nodes do that as soon as they have anything.
func (x *Table) Messages(v Vhost) (*Messages, error) {
	if x.node.Witness() {
		return nil, errWitness
	}
	if x.active.Load() {
		x.awaitCurrent()
	}
	return &Messages{x: x, scope: v.scope(KindMessage)}, nil
}

// Usage returns the number and the size of the messages.
func (m *Messages) Usage() lww.Usage { return m.x.entries.Usage(m.scope) }

// Next returns the first message after a topic that has the prefix.
func (m *Messages) Next(prefix, after string) (protocol.Retained, bool) {
	once := func(read func() error) bool {
		_ = read() // a failure is logged
		return true
	}
	return m.x.seekRetained(m.scope, prefix, after, func(string) bool { return true }, nil, once)
}

// Get returns the message of a topic.
func (m *Messages) Get(topic string) (protocol.Retained, bool) {
	message, found, _ := m.x.retained(lww.Key{Scope: m.scope, Name: topic}, steady.Now().UnixNano()) // a failure is logged
	return message, found
}

// Delete deletes the message of a topic.
func (m *Messages) Delete(topic string) {
	m.written = max(m.written, m.x.entries.Clear(lww.Key{Scope: m.scope, Name: topic}, steady.Now().UnixNano()))
}

// Commit waits until the deletions are on disk here and on the live nodes.
func (m *Messages) Commit() error { return m.x.commit(m.written) }

// SessionStamp returns when a client's session state was last written, or 0 if it has none.
func (x *Table) SessionStamp(v Vhost, client string) int64 {
	return x.entries.Stamp(lww.Key{Scope: v.scope(KindSession), Name: client})
}

// Totals counts what a node holds for MQTT, in all virtual hosts.
type Totals struct {
	Messages, Sessions, Wills int
	Tombstones                int    // deletions that are kept until all nodes have them
	Bytes, LargestBytes       int64  // of the messages; in total, and in the virtual host with the most
	MaxBytes                  int64  // the limit of a virtual host; 0 means none
	Refused                   uint64 // messages that were not retained because of the limit, since the start
	Lagging                   int    // live nodes that clients do not wait for
}

// Totals is safe for concurrent use.
func (x *Table) Totals() Totals {
	t := Totals{Refused: x.refused.Load(), MaxBytes: x.host.MaxBytes()}
	for scope, u := range x.entries.Scopes() {
		s := decodeScope(scope)
		if !s.exists(x.node.View()) { // it is the bin's
			continue
		}
		t.Tombstones += u.Tombstones
		switch s.kind {
		case KindMessage:
			t.Messages, t.Bytes, t.LargestBytes = t.Messages+u.Entries, t.Bytes+u.Bytes, max(t.LargestBytes, u.Bytes)
		case KindSession:
			t.Sessions += u.Entries
		case KindWill:
			t.Wills += u.Entries
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, l := range x.links {
		if l.lagging {
			t.Lagging++
		}
	}
	return t
}

// willMemory estimates the bytes of a willWatch.
const willMemory = 300

// Tombstones count towards a quota only beyond freeTombstones bytes, or 1/freeShare of the memory limit if that is less.
// So deleting makes room at once, even while a member is away, and a flood of deletions still has a bound.
const (
	freeTombstones = 1 << 30
	freeShare      = 10
)

// Memory returns the bytes of memory that the entries of some kinds count towards their quota.
func (x *Table) Memory(kinds ...Kind) (sum int64) {
	var tombstones int64
	for scope, u := range x.entries.Scopes() {
		s := decodeScope(scope)
		kind := s.kind
		if !slices.Contains(kinds, kind) || !s.exists(x.node.View()) {
			continue
		}
		sum += u.Memory
		tombstones += u.TombstoneMemory
		if kind == KindWill {
			sum += int64(u.Entries) * willMemory
		}
	}
	return sum - min(tombstones, int64(budget.Fit(freeTombstones, freeShare)))
}

// Share returns the bytes of a virtual host's retained messages on the first node that is up and has the table, and
// 0 on the others, so that a sum over nodes counts them once.
func (x *Table) Share(v Vhost) int64 {
	for n := range x.node.View().Nodes() {
		if n.Alive && !n.Witness && n.ID < x.node.ID() && !x.node.Single() {
			return 0
		}
	}
	return x.entries.Usage(v.scope(KindMessage)).Bytes
}
