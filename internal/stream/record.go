package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"amqpd/internal/plumbing/rollback"
	"amqpd/internal/plumbing/varint"
)

// kind says what a record holds.
type kind uint8

const (
	kindChunk    kind = iota // messages
	kindTracking             // only updates of sequences and stored offsets, or nothing
	kindBegin                // the start of a segment; its data is the number of offset jumps, a u32
	kindLost                 // stands in for a damaged record that no replica could supply
	kindCount
)

// The layout of a record's prefix. doc.go shows the whole record.
const (
	atFrontSum = 0  // u32: CRC-32C of the rest of the front
	atSize     = 4  // u32: size of the whole record
	atPosition = 8  // u64
	atMagic    = 16 // u8
	atKind     = 17 // u8
	atFlags    = 18 // u8
	atBloom    = 19 // u8: size of the bloom filter
	atUpdates  = 20 // u32: size of the updates
	atNotesSum = 24 // u32: CRC-32C of the notes
	prefixSize = 28

	recordMagic    = 0xa7
	flagUnfiltered = 1 // some message has no filter value
	flagAnyFilter  = 2 // see Chunk.AnyFilter
	// flagNamesFit says that the updates displaced no name on the leader. A replica that starts from a substitute head
	// has more names until it has caught up, and must not displace one either.
	flagNamesFit = 4
)

// The layout of a chunk header, which the stream protocol defines.
const (
	atEntries  = 2  // u16
	atMessages = 4  // u32
	atTime     = 8  // i64
	atEpoch    = 16 // u64
	atFirst    = 24 // u64
	atDataSum  = 32 // u32: CRC-32 (IEEE) of the entries
	atDataSize = 36 // u32
	headerSize = 48

	chunkMagic = 0x50
)

// minRecord is the size of an empty record.
const minRecord = prefixSize + headerSize

var (
	be         = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// errDamaged is wrapped by errors about bytes that differ from what was written.
var errDamaged = errors.New("stream data is damaged")

// Record is one record of a stream, with the same bytes in the store, in a segment and on every
// replica. Its front is everything up to the end of the chunk header.
type Record []byte

// ParseRecord checks the checksums and the structure of a record that came from another node.
func ParseRecord(b []byte) (Record, error) {
	r := Record(b)
	if !r.intact() {
		return nil, fmt.Errorf("%w: a record has the wrong size or checksum", errDamaged)
	}
	if err := r.checkKind(); err != nil {
		return nil, err
	}
	if !r.wellFormed() {
		return nil, fmt.Errorf("%w: record %d is malformed", errDamaged, r.Position())
	}
	return r, nil
}

// Lost reports whether r stands in for a damaged record that no replica could supply.
func (r Record) Lost() bool { return r.kind() == kindLost }

// Position returns the record's number in its stream.
func (r Record) Position() uint64 { return be.Uint64(r[atPosition:]) }

// Epoch returns the epoch of the leader that made the record.
func (r Record) Epoch() uint64 { return be.Uint64(r.header()[atEpoch:]) }

// First returns the offset of the record's first message. Without messages it equals Next.
func (r Record) First() uint64 { return be.Uint64(r.header()[atFirst:]) }

// Next returns the offset after the record's last message.
func (r Record) Next() uint64 { return r.First() + uint64(r.messages()) }

// Time returns the chunk's time in Unix milliseconds. Other records repeat that of the chunk before.
func (r Record) Time() int64 { return int64(be.Uint64(r.header()[atTime:])) }

// Chunk returns the chunk as the stream protocol delivers it. Of a record that came with an Extent it
// returns only the chunk header.
func (r Record) Chunk() []byte { return r[r.headerAt():min(r.dataEnd(), len(r))] }

func (r Record) kind() kind       { return kind(r[atKind]) }
func (r Record) size() int        { return int(be.Uint32(r[atSize:])) }
func (r Record) messages() uint32 { return be.Uint32(r.header()[atMessages:]) }
func (r Record) bloom() []byte    { return r[prefixSize : prefixSize+int(r[atBloom])] }
func (r Record) updates() []byte  { return r[prefixSize+int(r[atBloom]) : r.headerAt()] }
func (r Record) header() []byte   { return r[r.headerAt():] }
func (r Record) headerAt() int    { return prefixSize + int(r[atBloom]) + int(be.Uint32(r[atUpdates:])) }
func (r Record) frontSize() int   { return r.headerAt() + headerSize }
func (r Record) dataSize() int    { return int(be.Uint32(r.header()[atDataSize:])) }
func (r Record) dataEnd() int     { return r.frontSize() + r.dataSize() }
func (r Record) data() []byte     { return r[r.frontSize():r.dataEnd()] }
func (r Record) notes() []byte    { return r[r.dataEnd():] }

// plausible reports whether r starts with what could be a prefix. No checksum has been compared yet.
func (r Record) plausible() bool {
	return len(r) >= prefixSize && r[atMagic] == recordMagic && r.frontSize() <= r.size()
}

// frontIntact reports whether r starts with an undamaged front.
func (r Record) frontIntact() bool {
	return r.plausible() && r.frontSize() <= len(r) &&
		be.Uint32(r[atFrontSum:]) == checksum(r[atSize:r.frontSize()]) && r.dataEnd() <= r.size()
}

// restIntact reports whether the data and notes of a record with an intact front are undamaged.
func (r Record) restIntact() bool {
	return len(r) == r.size() && be.Uint32(r.header()[atDataSum:]) == crc32.ChecksumIEEE(r.data()) &&
		be.Uint32(r[atNotesSum:]) == checksum(r.notes())
}

func (r Record) intact() bool { return r.frontIntact() && r.restIntact() }

// checkKind returns an error if a record with an intact front is of a kind that this release does not know.
func (r Record) checkKind() error {
	if r.kind() >= kindCount {
		return fmt.Errorf("stream record %d of kind %d: %w", r.Position(), r.kind(), rollback.ErrLaterRelease)
	}
	return nil
}

// wellFormed reports whether the parts of an intact record agree with each other.
func (r Record) wellFormed() bool {
	if r.Position() == 0 || r.Next() < r.First() || !eachUpdate(r.updates(), func(operation, table, []byte, uint64) {}) {
		return false
	}
	switch r.kind() {
	case kindBegin:
		return r.dataSize() == 4 && r.messages() == 0
	case kindTracking:
		return r.messages() == 0
	case kindLost:
		return true
	}
	var e Entry
	entries, messages, s := 0, 0, entryScanner{data: r.data(), notes: varint.NewReader(r.notes())}
	for s.next(&e) {
		entries, messages = entries+1, messages+e.Messages
	}
	return !s.notes.Failed() && len(s.data) == 0 && entries == int(be.Uint16(r.header()[atEntries:])) &&
		messages == int(r.messages())
}

// draft holds the parts of a record.
type draft struct {
	kind                        kind
	flags                       uint8
	entries                     int
	messages                    uint32
	position, epoch, first      uint64
	time                        int64
	bloom, updates, data, notes []byte
}

// appendFront appends the front of the record, which data and notes must follow.
func (d *draft) appendFront(b []byte) []byte {
	start := len(b)
	b = be.AppendUint32(b, 0)
	b = be.AppendUint32(b, uint32(minRecord+len(d.bloom)+len(d.updates)+len(d.data)+len(d.notes)))
	b = be.AppendUint64(b, d.position)
	b = append(b, recordMagic, byte(d.kind), d.flags, byte(len(d.bloom)))
	b = be.AppendUint32(b, uint32(len(d.updates)))
	b = be.AppendUint32(b, checksum(d.notes))
	b = append(append(b, d.bloom...), d.updates...)

	b = append(b, chunkMagic, byte(min(d.kind, kindTracking)))
	b = be.AppendUint16(b, uint16(d.entries))
	b = be.AppendUint32(b, d.messages)
	b = be.AppendUint64(b, uint64(d.time))
	b = be.AppendUint64(b, d.epoch)
	b = be.AppendUint64(b, d.first)
	b = be.AppendUint32(b, crc32.ChecksumIEEE(d.data))
	b = be.AppendUint32(b, uint32(len(d.data)))
	b = be.AppendUint64(b, 0) // no trailer and no bloom filter follow the entries
	be.PutUint32(b[start+atFrontSum:], checksum(b[start+atSize:]))
	return b
}

// lostRecord returns the stand-in for the record at from, whose messages ended before the offset next. It is
// padded to size bytes, which is at least minRecord.
func lostRecord(from point, next, epoch uint64, size int) Record {
	d := draft{kind: kindLost, position: from.position, epoch: epoch, first: from.offset, time: from.time}
	if next-from.offset <= math.MaxUint32 { // otherwise an offset jump was lost too
		d.messages = uint32(next - from.offset)
	}
	d.data = make([]byte, size-minRecord)
	return append(d.appendFront(nil), d.data...)
}

// beginRecord returns the record that begins a segment.
func beginRecord(at point, epoch uint64, jumps uint32) Record {
	d := draft{kind: kindBegin, position: at.position, epoch: epoch, first: at.offset, time: at.time}
	d.data = be.AppendUint32(nil, jumps)
	return append(d.appendFront(nil), d.data...)
}
