package lww

import (
	"cmp"
	"encoding/binary"
	"errors"

	"amqpd/internal/plumbing/varint"
)

// Key names an entry. Entries are sorted and counted by scope.
type Key struct{ Scope, Name string }

// Version orders the writes to a key.
type Version struct {
	Stamp   int64 // about the time of the write, in Unix nanoseconds
	Process uint32
}

func (v Version) compare(w Version) int {
	return cmp.Or(cmp.Compare(v.Stamp, w.Stamp), cmp.Compare(v.Process, w.Process))
}

// Item is a copy of an entry.
type Item struct {
	Key
	Version
	Expires int64  // Unix nanoseconds; 0 means never
	Value   []byte // empty in a tombstone
}

// entry is what memory holds of an Item. It never changes, so a clone of a tree can be read without a lock.
type entry struct {
	name     string
	stamp    int64
	expires  int64
	hash     uint64 // of the key
	seq, pos uint64 // in the Log
	process  uint32
	size     uint32 // of the value; 0 in a tombstone
}

// Overhead is what an entry counts in Usage.Bytes beyond its name and value: about its memory.
const Overhead = 100

func (e *entry) version() Version { return Version{e.stamp, e.process} }

func (e *entry) expired(now int64) bool { return e.expires != 0 && e.expires <= now }

func (e *entry) visible(now int64) bool { return e != nil && e.size > 0 && !e.expired(now) }

func (e *entry) bytes() int64 {
	if e == nil || e.size == 0 {
		return 0
	}
	return int64(len(e.name)) + int64(e.size) + Overhead
}

// buckets is the number of hash ranges that a round compares.
const buckets = 4096

func (e *entry) bucket() uint16 { return uint16(e.hash % buckets) }

// digest identifies a key with its version.
func (e *entry) digest() uint64 { return mix(mix(e.hash^uint64(e.stamp)) + uint64(e.process)) }

// hashOf is FNV-1a with a final mix. Nodes compare the results, so it must never change.
func hashOf(parts ...string) uint64 {
	const prime = 1099511628211
	h := uint64(14695981039346656037)
	for _, s := range parts {
		h = (h ^ uint64(len(s))) * prime
		for i := range len(s) {
			h = (h ^ uint64(s[i])) * prime
		}
	}
	return mix(h)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// A record is an Item as it is stored and sent:
//
//	stamp i64, process u32, expires i64, scope and name (each with a varint length), value
const fixedSize = 8 + 4 + 8

// appendHead appends a record without its value.
func appendHead(b []byte, it *Item) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(it.Stamp))
	b = binary.BigEndian.AppendUint32(b, it.Process)
	b = binary.BigEndian.AppendUint64(b, uint64(it.Expires))
	b = append(binary.AppendUvarint(b, uint64(len(it.Scope))), it.Scope...)
	return append(binary.AppendUvarint(b, uint64(len(it.Name))), it.Name...)
}

// ErrMalformed means that a record or a request cannot be parsed.
var ErrMalformed = errors.New("malformed table record")

// parse decodes a record. The value is a slice of it.
func parse(record []byte) (it Item, err error) {
	if len(record) < fixedSize {
		return it, ErrMalformed
	}
	it.Stamp, it.Process = int64(binary.BigEndian.Uint64(record)), binary.BigEndian.Uint32(record[8:])
	it.Expires = int64(binary.BigEndian.Uint64(record[12:]))
	r := varint.NewReader(record[fixedSize:])
	it.Scope, it.Name, it.Value = string(r.Prefixed()), string(r.Prefixed()), r.Rest()
	if r.Failed() {
		return it, ErrMalformed
	}
	return it, nil
}
