package broker

import (
	"time"

	"amqpd/internal/lww"
	"amqpd/protocol"
)

// tableMessages is the retained messages of one virtual host, for one request of an operator.
type tableMessages struct {
	x       *table
	scope   string
	written uint64 // sequence number of the last deletion
}

// messages returns a virtual host's retained messages, once the node has caught up. It does not activate the table:
// the other nodes do that as soon as they have anything.
func (x *table) messages(v tableVhost) (*tableMessages, error) {
	if x.node.Witness() {
		return nil, errWitness
	}
	if x.active.Load() {
		x.awaitCurrent()
	}
	return &tableMessages{x: x, scope: v.scope(kindRetained)}, nil
}

// Usage returns the number and the size of the messages.
func (m *tableMessages) Usage() lww.Usage { return m.x.entries.Usage(m.scope) }

// Next returns the first message after a topic that has the prefix.
func (m *tableMessages) Next(prefix, after string) (protocol.Retained, bool) {
	return m.x.seekRetained(m.scope, prefix, after, func(string) bool { return true }, nil)
}

// Get returns the message of a topic.
func (m *tableMessages) Get(topic string) (protocol.Retained, bool) {
	return m.x.retained(lww.Key{Scope: m.scope, Name: topic}, time.Now().UnixNano())
}

// Delete deletes the message of a topic.
func (m *tableMessages) Delete(topic string) {
	m.written = max(m.written, m.x.entries.Clear(lww.Key{Scope: m.scope, Name: topic}, time.Now().UnixNano()))
}

// Commit waits until the deletions are on disk here and on the live nodes.
func (m *tableMessages) Commit() error { return m.x.commit(m.written) }

// sessionStamp returns when a client's session state was last written, or 0 if it has none.
func (x *table) sessionStamp(v tableVhost, client string) int64 {
	return x.entries.Stamp(lww.Key{Scope: v.scope(kindSession), Name: client})
}

// tableTotals counts what a node holds for MQTT, in all virtual hosts.
type tableTotals struct {
	Messages, Sessions, Wills int
	Tombstones                int    // deletions that are kept until all nodes have them
	Bytes, LargestBytes       int64  // of the messages; in total, and in the virtual host with the most
	MaxBytes                  int64  // the limit of a virtual host; 0 means none
	Refused                   uint64 // messages that were not retained because of the limit, since the start
	Lagging                   int    // live nodes that clients do not wait for
}

// Totals is safe for concurrent use.
func (x *table) Totals() tableTotals {
	t := tableTotals{Refused: x.refused.Load(), MaxBytes: x.host.MaxBytes()}
	for scope, u := range x.entries.Scopes() {
		switch t.Tombstones += u.Tombstones; decodeScope(scope).kind {
		case kindRetained:
			t.Messages, t.Bytes, t.LargestBytes = t.Messages+u.Entries, t.Bytes+u.Bytes, max(t.LargestBytes, u.Bytes)
		case kindSession:
			t.Sessions += u.Entries
		case kindWill:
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

// memory returns the bytes of memory that the entries of a kind take.
func (x *table) memory(kind tableKind) (sum int64) {
	for scope, u := range x.entries.Scopes() {
		if decodeScope(scope).kind != kind {
			continue
		}
		sum += u.Memory
		if kind == kindWill {
			sum += int64(u.Entries) * willMemory
		}
	}
	return sum
}
