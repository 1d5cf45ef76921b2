package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The data of a Raft entry is a bundle of items: proposals that one process made at about the same
// time. So thousands of proposals cost one entry of Raft's.
//
//	version  uint8
//	node     length uint8, ID
//	process  uint64
//	floor    uvarint   no item below this serial will be sent (again)
//	items:
//	  kind     uint8
//	  serial   uvarint
//	  target   length uint8, ID, process uint64; of a fence only
//	  about    length uvarint, JSON of about; of a registration only
//	  payload  length uvarint, bytes
type bundle struct {
	node    string
	process uint64
	floor   uint64
	items   []item
}

// item is something that was proposed.
type item struct {
	kind          itemKind
	serial        uint64 // ascends for each process; 0 if the item is never sent again
	target        string // who is fenced
	targetProcess uint64
	about         []byte // who registers
	payload       []byte
}

type itemKind uint8

const (
	itemEntry itemKind = iota + 1
	itemRegister
	itemFence
)

// markItem says how far the node's disk has got (restored.go). It is a fence of nobody, which releases
// without marks pass over.
func markItem(mark uint64) item { return item{kind: itemFence, targetProcess: mark} }

// mark returns what markItem was given, and whether the item is such a one.
func (i *item) mark() (uint64, bool) { return i.targetProcess, i.kind == itemFence && i.target == "" }

// bundleVersion is of the layout. A node that gets a later one cannot go on.
const bundleVersion = 1

var errBundle = errors.New("this version of the program does not understand an entry of the cluster's log")

// appendHead appends what comes before the items.
func (b *bundle) appendHead(to []byte) []byte {
	to = append(to, bundleVersion)
	to = appendName(to, b.node)
	to = binary.LittleEndian.AppendUint64(to, b.process)
	return binary.AppendUvarint(to, b.floor)
}

func appendName(to []byte, name string) []byte { return append(append(to, byte(len(name))), name...) }

// append appends the item.
func (i *item) append(to []byte) []byte {
	to = append(to, byte(i.kind))
	to = binary.AppendUvarint(to, i.serial)
	switch i.kind {
	case itemFence:
		to = appendName(to, i.target)
		to = binary.LittleEndian.AppendUint64(to, i.targetProcess)
	case itemRegister:
		to = binary.AppendUvarint(to, uint64(len(i.about)))
		to = append(to, i.about...)
	case itemEntry:
	}
	to = binary.AppendUvarint(to, uint64(len(i.payload)))
	return append(to, i.payload...)
}

// readBundle returns a bundle whose payloads are parts of data.
func readBundle(data []byte) (*bundle, error) {
	r := &bundleReader{rest: data}
	if version := r.octet(); version != bundleVersion {
		return nil, fmt.Errorf("%w: version %d", errBundle, version)
	}
	b := &bundle{node: r.name(), process: r.uint64(), floor: r.uvarint()}
	for len(r.rest) > 0 && !r.short {
		i := item{kind: itemKind(r.octet()), serial: r.uvarint()}
		switch i.kind {
		case itemFence:
			i.target, i.targetProcess = r.name(), r.uint64()
		case itemRegister:
			i.about = r.take(r.uvarint())
		case itemEntry:
		default:
			return nil, fmt.Errorf("%w: kind %d", errBundle, i.kind)
		}
		i.payload = r.take(r.uvarint())
		b.items = append(b.items, i)
	}
	if r.short {
		return nil, fmt.Errorf("%w: it ends too early", errBundle)
	}
	return b, nil
}

// bundleReader cuts fields off; short says that there were too few bytes.
type bundleReader struct {
	rest  []byte
	short bool
}

func (r *bundleReader) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.rest, r.short = nil, true
		return nil
	}
	field := r.rest[:n:n]
	r.rest = r.rest[n:]
	return field
}

func (r *bundleReader) octet() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *bundleReader) name() string { return string(r.take(uint64(r.octet()))) }

func (r *bundleReader) uint64() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *bundleReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.rest, r.short = nil, true
		return 0
	}
	r.rest = r.rest[n:]
	return v
}
