package stream

import (
	"encoding/binary"

	"amqpd/internal/varint"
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

// update sets the value of a name.
type update struct {
	position uint64 // of the record that has it
	table    table
	name     string
	value    uint64
}

// appendUpdate encodes an update as records and heads hold it.
func appendUpdate(b []byte, t table, name string, value uint64) []byte {
	return binary.AppendUvarint(appendBytes(append(b, byte(t)), name), value)
}

// eachUpdate calls f with the updates in b, and reports whether they are well formed.
func eachUpdate(b []byte, f func(t table, name []byte, value uint64)) bool {
	for d := varint.NewReader(b); d.Len() > 0; {
		t, name, value := table(d.Uint8()), d.Prefixed(), d.Uvarint()
		if d.Failed() || t >= tableCount {
			return false
		}
		f(t, name, value)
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
	memory         int64 // sum of MemoryOfName
}

type named struct {
	name         string
	value        uint64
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

// set updates a name. It returns the entry that had to make room, or nil.
func (n *names) set(name string, value uint64) (forgotten *named) {
	if e := n.newest; e != nil && e.name == name {
		e.value = value
		return nil
	}
	e := n.byName[name]
	if e != nil {
		n.unlink(e)
	} else {
		if n.byName == nil {
			n.byName = map[string]*named{}
		}
		if len(n.byName) >= maxNames {
			forgotten = n.oldest
			n.unlink(forgotten)
			delete(n.byName, forgotten.name)
			n.memory -= MemoryOfName(forgotten.name)
		}
		e = &named{name: name}
		n.byName[name] = e
		n.memory += MemoryOfName(name)
	}
	e.value, e.older, e.newer = value, n.newest, nil
	if n.newest != nil {
		n.newest.newer = e
	} else {
		n.oldest = e
	}
	n.newest = e
	return forgotten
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
	for _, u := range updates {
		t[u.table].set(u.name, u.value)
	}
}

func (t *tracking) clone() (c tracking) {
	for i := range t {
		for e := t[i].oldest; e != nil; e = e.newer {
			c[i].set(e.name, e.value)
		}
	}
	return c
}

// appendTo encodes t as the updates that would rebuild it.
func (t *tracking) appendTo(b []byte) []byte {
	for i := range t {
		for e := t[i].oldest; e != nil; e = e.newer {
			b = appendUpdate(b, table(i), e.name, e.value)
		}
	}
	return b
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
