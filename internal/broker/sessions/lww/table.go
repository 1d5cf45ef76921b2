package lww

import (
	"errors"
	"math"
	"strings"
	"sync"

	"github.com/google/btree"
)

// Log stores a table's records. After a crash it must have a prefix of its calls. All methods but Take are
// called under the table's lock and must not block.
type Log interface {
	// Append stores the concatenation of a, b and c under a new, higher sequence number.
	Append(seq uint64, a, b, c []byte) (pos uint64)
	// Remove deletes a record.
	Remove(seq, pos uint64)
	// Hold keeps a record readable until Take, even if it is removed.
	Hold(pos uint64)
	// Take returns a copy of a held record. The error wraps ErrLost if it can never be read again.
	Take(pos uint64) ([]byte, error)
}

var (
	// ErrLost is for Log.Take. The table forgets such an entry, and a peer's next round restores it.
	ErrLost = errors.New("the record is lost")
	// ErrLimit means that a write would have exceeded its Limit.
	ErrLimit = errors.New("the scope is full")
)

// Options configures a table.
type Options struct {
	Log     Log
	Process uint32 // a random number for each start
	// Alone says that the node is in no cluster, and so needs no tombstones.
	Alone bool
	// Changed is called under the table's lock when a key has got a new version.
	Changed func(Key)
}

// Table is one node's replica. It is safe for concurrent use.
type Table struct {
	o Options

	mu      sync.Mutex
	scopes  map[string]*scope
	sums    *[buckets]uint64 // XOR of the digests in each bucket; nil until needed
	seq     uint64           // the last sequence number used
	floor   int64            // the highest stamp of a dropped tombstone, which peers may still have
	soonest int64            // no entry expires before this
	probe   entry            // scratch for lookups
	head    []byte           // scratch for records

	peers    map[string]*peer // the other members, by ID
	members  uint64           // hash of the IDs of all members; 0 until SetMembers
	pulls    uint64           // number of calls of Pull
	departed bool             // see Depart
	stable   stability        // among all members
	buried   uint64           // sequence number of the latest tombstone
	doubt    doubt

	sweeps  uint64 // number of calls of Sweep
	absence Absence
	unseen  *unseenKeys // nil unless the present members agree on absence
}

// scope holds the entries that share a Key.Scope. It exists while it has any.
type scope struct {
	tree  *btree.BTreeG[*entry]
	usage Usage
}

// Usage counts the entries of a scope. Expired entries count until the next Sweep.
type Usage struct {
	Entries         int   // without tombstones
	Bytes           int64 // their names and values, and Overhead for each
	Tombstones      int
	Memory          int64 // MemoryOf all names, including those of tombstones
	TombstoneMemory int64 // the part of Memory that tombstones take
}

// MemoryOf returns the bytes of memory that an entry takes. Its value is only in the Log.
func MemoryOf(name string) int64 { return int64(len(name)) + Overhead }

func (u *Usage) add(e *entry, sign int) {
	u.Memory += int64(sign) * MemoryOf(e.name)
	if u.Bytes += int64(sign) * e.bytes(); e.size == 0 {
		u.Tombstones += sign
		u.TombstoneMemory += int64(sign) * MemoryOf(e.name)
	} else {
		u.Entries += sign
	}
}

// New returns an empty table.
func New(o Options) *Table {
	return &Table{o: o, scopes: map[string]*scope{}, soonest: math.MaxInt64}
}

// Restore adds a record that the Log has recovered.
func (t *Table) Restore(seq, pos uint64, record []byte) error {
	it, err := parse(record)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.find(it.Key); old != nil && old.version().compare(it.Version) > 0 {
		t.o.Log.Remove(seq, pos)
		return nil
	}
	t.insert(&it, len(it.Value), seq, pos)
	return nil
}

// Restored ends the calls of Restore. next is the lowest sequence number that the Log has never had.
func (t *Table) Restored(next uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seq = max(next, 1) - 1
}

// find returns the entry of a key, or nil. REQUIRES mu.
func (t *Table) find(k Key) *entry {
	s := t.scopes[k.Scope]
	if s == nil {
		return nil
	}
	t.probe.name = k.Name
	e, _ := s.tree.Get(&t.probe)
	return e
}

// store logs and inserts an item whose value continues with rest. REQUIRES mu.
func (t *Table) store(it *Item, rest []byte) {
	t.seq++
	t.head = appendHead(t.head[:0], it)
	t.insert(it, len(it.Value)+len(rest), t.seq, t.o.Log.Append(t.seq, t.head, it.Value, rest))
}

// insert puts a logged item in the place of its key's entry. REQUIRES mu.
func (t *Table) insert(it *Item, size int, seq, pos uint64) {
	s := t.scopes[it.Scope]
	if s == nil {
		s = &scope{tree: btree.NewG(32, func(a, b *entry) bool { return a.name < b.name })}
		t.scopes[it.Scope] = s
	}
	e := &entry{
		name: it.Name, stamp: it.Stamp, process: it.Process, expires: it.Expires, hash: hashOf(it.Scope, it.Name),
		seq: seq, pos: pos, size: uint32(size),
	}
	s.usage.add(e, 1)
	t.bucketSums()[e.bucket()] ^= e.digest()
	if size == 0 {
		t.buried = seq
	} else if e.expires != 0 {
		t.soonest = min(t.soonest, e.expires)
	}
	if old, replaced := s.tree.ReplaceOrInsert(e); replaced {
		t.discard(s, old)
		t.unseen.noteReplaced(old)
	}
	t.o.Changed(it.Key)
}

// bucketSums returns sums. REQUIRES mu.
func (t *Table) bucketSums() *[buckets]uint64 {
	if t.sums == nil {
		t.sums = new([buckets]uint64)
	}
	return t.sums
}

// discard uncounts an entry that has left its tree, and removes its record. REQUIRES mu.
func (t *Table) discard(s *scope, e *entry) {
	s.usage.add(e, -1)
	t.sums[e.bucket()] ^= e.digest()
	t.o.Log.Remove(e.seq, e.pos)
}

// drop removes an entry without leaving a tombstone. REQUIRES mu.
func (t *Table) drop(scope string, e *entry) {
	s := t.scopes[scope]
	s.tree.Delete(e)
	if t.discard(s, e); s.tree.Len() == 0 {
		delete(t.scopes, scope)
	}
}

// Write is an argument of Put.
type Write struct {
	Key
	Value, Rest []byte // the value is their concatenation, and must not be empty
	Expires     int64
	Limit       int64 // for the scope's Usage.Bytes; 0 means none
}

// Put sets a key, and returns a sequence number to compare with Acked. A write that would grow its scope
// beyond the limit deletes the key instead, so that no outdated value is left, and returns ErrLimit.
func (t *Table) Put(w *Write, now int64) (seq uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.find(w.Key)
	growth := int64(len(w.Name)+len(w.Value)+len(w.Rest)+Overhead) - old.bytes()
	if w.Limit > 0 && growth > 0 && t.usage(w.Scope).Bytes+growth > w.Limit {
		if old.bytes() > 0 {
			seq = t.bury(w.Key, old, now)
		}
		return seq, ErrLimit
	}
	t.store(&Item{Key: w.Key, Version: t.successor(old, now), Expires: w.Expires, Value: w.Value}, w.Rest)
	return t.announce(w.Key), nil
}

// successor returns the version of a write that replaces old, which may be nil. REQUIRES mu.
func (t *Table) successor(old *entry, now int64) Version {
	if old == nil {
		return Version{max(now, t.floor+1), t.o.Process}
	}
	return Version{max(now, old.stamp+1), t.o.Process}
}

// bury deletes a key, whose entry old may be nil. REQUIRES mu.
func (t *Table) bury(k Key, old *entry, now int64) (seq uint64) {
	switch {
	case !t.o.Alone:
		t.store(&Item{Key: k, Version: t.successor(old, now)}, nil)
	case old == nil:
		return 0
	default:
		t.drop(k.Scope, old)
		t.o.Changed(k)
	}
	return t.announce(k)
}

// Delete deletes a key, also from nodes that have an earlier write which this one has not seen. seq is as
// in Put, or 0 if nothing was written.
func (t *Table) Delete(k Key, now int64) (seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.find(k)
	if old == nil {
		t.unseen.noteBlindDeletion(k)
	}
	return t.bury(k, old, now)
}

// Clear is like Delete, but writes nothing if this node has no value.
func (t *Table) Clear(k Key, now int64) (seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.find(k); old.visible(now) {
		return t.bury(k, old, now)
	}
	return 0
}

// Retire deletes one version of a key. Any later write wins over that, on whichever node it was made.
func (t *Table) Retire(k Key, v Version) (seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.find(k); old != nil && old.version() == v {
		return t.bury(k, old, 0)
	}
	return 0
}

// Seq returns the sequence number of the latest write, of this node or of a peer.
func (t *Table) Seq() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.seq
}

// Stamp returns the stamp of a key's value or tombstone, or 0.
func (t *Table) Stamp(k Key) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.find(k); e != nil {
		return e.stamp
	}
	return 0
}

// Has reports whether a key counts in Usage.Entries.
func (t *Table) Has(k Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.find(k).bytes() > 0
}

// Get returns the value of a key, unless it is deleted, expired or lost.
func (t *Table) Get(k Key, now int64) (it Item, found bool, err error) {
	it, found, err = t.Read(k, now)
	if errors.Is(err, ErrLost) {
		err = nil
	}
	return it, found, err
}

// Read is like Get, but returns ErrLost if it finds the value damaged.
func (t *Table) Read(k Key, now int64) (it Item, found bool, err error) {
	record, err := t.record(k, func(e *entry) bool { return e.visible(now) })
	if record == nil {
		return it, false, err
	}
	it, err = parse(record)
	return it, err == nil, err
}

// record returns the record of a key, or nil if it has none, or one that is not wanted. It drops one that is lost.
func (t *Table) record(k Key, wanted func(*entry) bool) ([]byte, error) {
	t.mu.Lock()
	e := t.find(k)
	if e == nil || !wanted(e) {
		t.mu.Unlock()
		return nil, nil
	}
	t.o.Log.Hold(e.pos)
	t.mu.Unlock()
	record, err := t.o.Log.Take(e.pos)
	if !errors.Is(err, ErrLost) {
		return record, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.find(k) == e {
		t.drop(k.Scope, e)
		t.endAgreement() // or the key would count as new when a peer restores it
	}
	return nil, err
}

// seekTurn is the number of entries that Seek visits under one lock. SeekSkipping visits skipTurn between two skips.
const (
	seekTurn = 512
	skipTurn = 32
)

// Seek returns the first name in a scope that has a value and the prefix, is greater than after, and is
// accepted by match, which is called under the table's lock.
func (t *Table) Seek(scope, prefix, after string, now int64, match func(name string) bool) (name string, found bool) {
	return t.SeekSkipping(scope, prefix, after, now, match, nil)
}

// SeekSkipping is like Seek. Unless skip is nil, it calls that with some of the names that are not accepted, and passes
// over those that are less than the result.
func (t *Table) SeekSkipping(scope, prefix, after string, now int64, match func(name string) bool, skip func(name string) string) (name string, found bool) {
	from, turn := prefix, seekTurn
	if skip != nil {
		turn = skipTurn
	}
	for more := true; more; {
		more = false
		t.mu.Lock()
		if s, left := t.scopes[scope], turn; s != nil {
			t.probe.name = max(from, after)
			s.tree.AscendGreaterOrEqual(&t.probe, func(e *entry) bool {
				switch {
				case e.name == after:
					return true
				case !strings.HasPrefix(e.name, prefix):
					return false
				}
				after, found = e.name, e.visible(now) && match(e.name)
				left--
				more = !found && left == 0
				return !found && !more
			})
		}
		t.mu.Unlock()
		if more && skip != nil {
			from = skip(after)
		}
	}
	return after, found
}

// Usage returns the counts of a scope.
func (t *Table) Usage(scope string) Usage {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.usage(scope)
}

func (t *Table) usage(scope string) Usage {
	if s := t.scopes[scope]; s != nil {
		return s.usage
	}
	return Usage{}
}

// Scopes returns the counts of all scopes that have entries or tombstones.
func (t *Table) Scopes() map[string]Usage {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]Usage, len(t.scopes))
	for name, s := range t.scopes {
		all[name] = s.usage
	}
	return all
}
