package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"

	"amqpd/internal/plumbing/varint"
)

// bundle is the data of one Raft entry: a batch of proposals that one process made at about the same
// time. Thousands of proposals thus cost a single Raft entry.
//
//	version  uint8
//	node     length uint8, ID
//	process  uint64
//	floor    uvarint   no item with a lower serial will be sent again
//	items:
//	  kind     uint8
//	  serial   uvarint
//	  target   length uint8, ID, process uint64; only in a fence
//	  about    length uvarint, registration as JSON; only in a registration
//	  payload  length uvarint, bytes
type bundle struct {
	node    string
	process uint64
	floor   uint64
	items   []item
}

// item is one proposal in a bundle.
type item struct {
	kind          itemKind
	serial        uint64 // increases within a process; 0 if the item is never resent
	target        string // ID of the node being fenced
	targetProcess uint64
	about         []byte // the encoded registration
	payload       []byte
}

type itemKind uint8

const (
	itemEntry itemKind = iota + 1
	itemRegister
	itemFence
)

// markItem returns an item that records the node's durable position (restored.go). It is encoded as a
// fence without a target, which older releases ignore.
func markItem(mark uint64) item { return item{kind: itemFence, targetProcess: mark} }

// mark returns the position in an item made by markItem, and whether i is such an item.
func (i *item) mark() (uint64, bool) { return i.targetProcess, i.kind == itemFence && i.target == "" }

// bundleVersion is the version of the encoding. A node that receives a newer version must stop.
const bundleVersion = 1

var errBundle = errors.New("this version of amqpd cannot decode an entry in the Raft log")

// appendHead appends the bundle's header.
func (b *bundle) appendHead(to []byte) []byte {
	to = append(to, bundleVersion)
	to = appendName(to, b.node)
	to = binary.LittleEndian.AppendUint64(to, b.process)
	return binary.AppendUvarint(to, b.floor)
}

// appendPrefixed appends what varint.Reader.Prefixed reads.
func appendPrefixed(b, v []byte) []byte { return append(binary.AppendUvarint(b, uint64(len(v))), v...) }

func appendName(to []byte, name string) []byte { return append(append(to, byte(len(name))), name...) }

// append appends the encoded item.
func (i *item) append(to []byte) []byte {
	to = append(to, byte(i.kind))
	to = binary.AppendUvarint(to, i.serial)
	switch i.kind {
	case itemFence:
		to = appendName(to, i.target)
		to = binary.LittleEndian.AppendUint64(to, i.targetProcess)
	case itemRegister:
		to = appendPrefixed(to, i.about)
	case itemEntry:
	}
	return appendPrefixed(to, i.payload)
}

// readBundle decodes a bundle. The payloads alias data.
func readBundle(data []byte) (*bundle, error) {
	r := varint.NewReader(data)
	name := func() string { return string(r.Bytes(uint64(r.Uint8()))) }
	if version := r.Uint8(); version != bundleVersion {
		return nil, fmt.Errorf("version %d: %w", version, ErrLaterRelease)
	}
	b := &bundle{node: name(), process: r.Uint64(), floor: r.Uvarint()}
	for r.Len() > 0 {
		i := item{kind: itemKind(r.Uint8()), serial: r.Uvarint()}
		switch i.kind {
		case itemFence:
			i.target, i.targetProcess = name(), r.Uint64()
		case itemRegister:
			i.about = r.Prefixed()
		case itemEntry:
		default:
			return nil, fmt.Errorf("item of kind %d: %w", i.kind, ErrLaterRelease)
		}
		i.payload = r.Prefixed()
		b.items = append(b.items, i)
	}
	if r.Failed() {
		return nil, fmt.Errorf("%w: the entry is truncated", errBundle)
	}
	return b, nil
}
