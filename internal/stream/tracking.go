package stream

import (
	"encoding/binary"
	"strings"

	"amqpd/internal/plumbing/varint"
)

// maxNames is the number of producer sequences that a stream keeps, and that of stored offsets.
const maxNames = 65536

// table selects one of a stream's two sets of names.
type table uint8

const (
	sequences table = iota
	storedOffsets
	tableCount
)

func (t table) String() string { return [tableCount]string{"producer sequences", "stored offsets"}[t] }

// operation is what an update does. It is encoded in one byte with the table. Release 0.6.0 knows only opSet: it
// ignores the others in its own files, but refuses them from a leader.
type operation uint8

const (
	opSet          operation = iota
	opForget                 // removes the name
	opForgetPrefix           // removes the names with that prefix whose named.needs is at most the value
	operationCount
)

// update changes one of the tables.
type update struct {
	position uint64 // of the record that has it
	last     uint64 // offset of the stream's last message after that record
	fits     bool   // that record has flagNamesFit
	op       operation
	table    table
	name     string
	value    uint64
}

// code returns the first byte of the encoded update.
func (u *update) code() table { return u.table + table(u.op)*tableCount }

// appendUpdate encodes an update as records and heads hold it.
func appendUpdate(b []byte, t table, name string, value uint64) []byte {
	return binary.AppendUvarint(appendBytes(append(b, byte(t)), name), value)
}

// eachUpdate calls f with the updates in b, and reports whether they are well formed.
func eachUpdate(b []byte, f func(op operation, t table, name []byte, value uint64)) bool {
	for d := varint.NewReader(b); d.Len() > 0; {
		t, name, value := table(d.Uint8()), d.Prefixed(), d.Uvarint()
		op := operation(t / tableCount)
		if d.Failed() || op >= operationCount {
			return false
		}
		f(op, t%tableCount, name, value)
	}
	return true
}

// tracking holds the sequences and stored offsets at one position. The zero value is empty.
type tracking [tableCount]names

// names maps names to values, and lists them in the order of their last update. That order depends
// only on the records, so every replica forgets the same name.
type names struct {
	byName         map[string]*named
	oldest, newest *named
	memory         int64  // sum of MemoryOfName
	text           int64  // sum of the names' lengths
	lowest         uint64 // no name needs a lower offset; it saves searches for expired names
}

type named struct {
	name         string
	value        uint64
	needs        uint64 // offset of a consumer's next message, or of a producer's last one or a later one
	older, newer *named
}

func (n *names) get(name string) (uint64, bool) {
	if e := n.byName[name]; e != nil {
		return e.value, true
	}
	return 0, false
}

// intern returns name as a string, which allocates only if the name is new.
func (n *names) intern(name []byte) string {
	if e := n.byName[string(name)]; e != nil {
		return e.name
	}
	return string(name)
}

// set updates or adds a name.
func (n *names) set(name string, value, needs uint64) {
	n.lowest = min(n.lowest, needs)
	if e := n.newest; e != nil && e.name == name {
		e.value, e.needs = value, needs
		return
	}
	e := n.byName[name]
	if e != nil {
		n.unlink(e)
	} else {
		if n.byName == nil {
			n.byName = map[string]*named{}
		}
		e = &named{name: name}
		n.byName[name] = e
		n.memory += MemoryOfName(name)
		n.text += int64(len(name))
	}
	e.needs = needs
	e.value, e.older, e.newer = value, n.newest, nil
	if n.newest != nil {
		n.newest.newer = e
	} else {
		n.oldest = e
	}
	n.newest = e
}

func (n *names) remove(e *named) {
	n.unlink(e)
	delete(n.byName, e.name)
	n.memory -= MemoryOfName(e.name)
	n.text -= int64(len(e.name))
}

// removePrefix carries out opForgetPrefix. It builds a new map, because a map never shrinks.
func (n *names) removePrefix(prefix string, upTo uint64) {
	var kept names
	for e := n.oldest; e != nil; e = e.newer {
		if e.needs > upTo || !strings.HasPrefix(e.name, prefix) {
			kept.set(e.name, e.value, e.needs)
		}
	}
	*n = kept
}

func (n *names) unlink(e *named) {
	if e.older != nil {
		e.older.newer = e.newer
	} else {
		n.oldest = e.newer
	}
	if e.newer != nil {
		e.newer.older = e.older
	} else {
		n.newest = e.older
	}
}

func (n *names) values() map[string]uint64 {
	all := make(map[string]uint64, len(n.byName))
	for name, e := range n.byName {
		all[name] = e.value
	}
	return all
}

func (t *tracking) apply(updates []update) {
	for i := range updates {
		t.applyOne(&updates[i])
	}
}

// applyOne reports whether the name that was unused for longest had to make room.
func (t *tracking) applyOne(u *update) (displaced bool) {
	n := &t[u.table]
	before := len(n.byName)
	switch {
	case u.op == opForgetPrefix:
		n.removePrefix(u.name, u.value)
	case u.op == opForget:
		if e := n.byName[u.name]; e != nil {
			n.remove(e)
		}
	case u.table == storedOffsets:
		n.set(u.name, u.value, u.value+1)
	default:
		n.set(u.name, u.value, u.last)
	}
	displaced = len(n.byName) > max(before, maxNames) && !u.fits
	if displaced {
		n.remove(n.oldest)
	}
	return displaced
}

// lastBefore returns the offset of the message before next, or 0.
func lastBefore(next uint64) uint64 { return max(next, 1) - 1 }

func (t *tracking) clone() (c tracking) {
	for i := range t {
		for e := t[i].oldest; e != nil; e = e.newer {
			c[i].set(e.name, e.value, e.needs)
		}
	}
	return c
}

// appendTo encodes t as the updates that would rebuild it. A producer comes twice, first with named.needs as its
// value. Release 0.6.0 writes only the second update, and reads both correctly, because the second replaces the first.
func (t *tracking) appendTo(b []byte) []byte {
	for i := range t {
		for e := t[i].oldest; e != nil; e = e.newer {
			if table(i) == sequences {
				b = appendUpdate(b, sequences, e.name, e.needs)
			}
			b = appendUpdate(b, table(i), e.name, e.value)
		}
	}
	return b
}

// parse is the inverse of appendTo, for a stream whose next message has the given offset.
func (t *tracking) parse(b []byte, next uint64) bool {
	return eachUpdate(b, func(op operation, in table, name []byte, value uint64) {
		u := update{last: lastBefore(next), fits: true, op: op, table: in, name: t[in].intern(name), value: value}
		if needs, twice := t[in].get(u.name); twice {
			u.last = needs
		}
		t.applyOne(&u)
	})
}

// Sequence returns the number of a named producer's last message, whether it is committed or not.
func (l *Log) Sequence(producer string) (uint64, bool) { return l.tracked(sequences, producer) }

// Offset returns the offset that is stored under a name, whether it is committed or not.
func (l *Log) Offset(name string) (uint64, bool) { return l.tracked(storedOffsets, name) }

func (l *Log) tracked(t table, name string) (uint64, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tracking[t].get(name)
}

// Tracked returns copies of all producer sequences and stored offsets.
func (l *Log) Tracked() (producers, offsets map[string]uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tracking[sequences].values(), l.tracking[storedOffsets].values()
}

// MemoryOfName estimates the bytes of memory for the name of a producer or a stored offset. A log has its names twice:
// as of its end, and as of its last sync.
func MemoryOfName(name string) int64 {
	const overhead = 100
	return 2 * int64(len(name)+overhead)
}

// NameMemory returns the sum of MemoryOfName over the log's names.
func (l *Log) NameMemory() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tracking[sequences].memory + l.tracking[storedOffsets].memory
}

// NameMemory returns the sum over all replicas.
func (s *Set) NameMemory() (sum int64) {
	for _, l := range s.all() {
		sum += l.NameMemory()
	}
	return sum
}
