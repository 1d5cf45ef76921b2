package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"amqpd/internal/plumbing/varint"
)

// This file documents every on-disk layout. All numbers are little endian. "varint" is the base-128
// encoding of encoding/binary, and "zigzag" is its signed form. All checksums are CRC32C. Changing a
// layout requires a new row in version.go.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Segment files are named log/NNNNNNNN.log, with the segment number in hexadecimal:
//
//	+--------+---------+---------+-----+---------+------------------------------+
//	| header | record  | record  | ... | record  | nothing, zeros or stale data |
//	+--------+---------+---------+-----+---------+------------------------------+
//	0        48                                 end                          size
//
// Files are recycled, so the bytes after the end may be records of an earlier segment. The segment
// number in each record distinguishes them.
//
// A segment's end is stored in the header of the next segment. That header is written only after
// everything before the end is synced. An invalid record before the end of any segment but the last is
// therefore damage, never a torn write.
//
//	 0        8         12     16        24        28         32            44    48
//	+--------+---------+------+---------+---------+----------+-------------+-----+
//	| magic  | segment | size | base    | previous| previous | zeros       | crc |
//	| 8      | u32     | u32  | LSN u64 | u32     | end u32  | 12          | u32 |
//	+--------+---------+------+---------+---------+----------+-------------+-----+
//
// size is the capacity of the file. base is the LSN of its first byte, and is at least the previous
// segment's base plus its end. previous is 0 in the first segment. crc covers the 44 bytes before it.
//
// A sorted segment has the same bytes up to its end, in the layout of package permuted.
const (
	segmentMagic      = "amqdlog1"
	segmentHeaderSize = 48
)

// segmentHeader is the decoded header of a segment file.
type segmentHeader struct {
	segment  uint32
	size     uint32
	base     LSN
	previous uint32
	prevEnd  uint32
}

// put writes the header into the first bytes of p.
func (h segmentHeader) put(p []byte) {
	clear(p[:segmentHeaderSize])
	copy(p, segmentMagic)
	binary.LittleEndian.PutUint32(p[8:], h.segment)
	binary.LittleEndian.PutUint32(p[12:], h.size)
	binary.LittleEndian.PutUint64(p[16:], uint64(h.base))
	binary.LittleEndian.PutUint32(p[24:], h.previous)
	binary.LittleEndian.PutUint32(p[28:], h.prevEnd)
	binary.LittleEndian.PutUint32(p[44:], crc32.Checksum(p[:44], castagnoli))
}

// parseSegmentHeader decodes a header. ok is false if the header is missing or damaged.
func parseSegmentHeader(p []byte) (h segmentHeader, ok bool) {
	if len(p) < segmentHeaderSize || string(p[:8]) != segmentMagic ||
		binary.LittleEndian.Uint32(p[44:]) != crc32.Checksum(p[:44], castagnoli) {
		return h, false
	}
	return segmentHeader{
		segment:  binary.LittleEndian.Uint32(p[8:]),
		size:     binary.LittleEndian.Uint32(p[12:]),
		base:     LSN(binary.LittleEndian.Uint64(p[16:])),
		previous: binary.LittleEndian.Uint32(p[24:]),
		prevEnd:  binary.LittleEndian.Uint32(p[28:]),
	}, true
}

// Records follow each other without padding:
//
//	 0     4        8      9         12
//	+-----+--------+------+---------+----------------+
//	| crc | length | kind | life    | payload        |
//	| u32 | u32    | u8   | 3       | length bytes   |
//	+-----+--------+------+---------+----------------+
//
// crc covers the rest of the record and is seeded with the record's file offset, so a record is valid
// only where it was written. life is the low three bytes of the segment number: a stale record in a
// recycled file marks the end and is not an error. The top bit of kind is set in every record of a
// group except the last, and a group without its last record is discarded.
const (
	recordHeaderSize = 12
	lifeMask         = 1<<24 - 1
	groupBit         = 0x80
)

// kind is the type of a record.
type kind uint8

// Record kinds. The values are stored on disk.
const (
	kindMessage     kind = 1 + iota // a message payload
	kindEnqueue                     // queue entries
	kindSettle                      // ranges of settled entries
	kindDelivered                   // entries below a sequence number may have been delivered
	kindDrop                        // a queue was deleted
	kindDefinitions                 // changes to the definitions
	kindMark                        // the synced LSN at the time of writing
	kindCarried                     // a message moved here from another segment
	kindBlank                       // filler over damaged bytes, which repairDir has saved elsewhere
	kindCount
)

var kindNames = [kindCount]string{"", "message", "enqueue", "settle", "delivered", "drop",
	"definitions", "mark", "carried message", "blank"}

func (k kind) String() string {
	if k >= kindCount {
		return fmt.Sprintf("kind %d", uint8(k))
	}
	return kindNames[k]
}

var (
	// errEnd means that the current segment wrote nothing at this offset.
	errEnd = errors.New("end of log")
	// errBad means that the record is damaged or incomplete.
	errBad = errors.New("invalid record")
	// errSum is an errBad caused by a checksum mismatch.
	errSum = fmt.Errorf("%w: checksum mismatch", errBad)
	// errShort means that the input ends before the record does.
	errShort = errors.New("record cut short")
	// errPayload means that the record has a valid checksum but cannot be decoded.
	errPayload = errors.New("malformed record")
)

// putRecordHeader writes a record header without the checksum. The committer adds the checksum in
// sealRecord, outside the log's lock.
func putRecordHeader(p []byte, k kind, segment uint32, n int) {
	binary.LittleEndian.PutUint32(p[4:], uint32(n))
	binary.LittleEndian.PutUint32(p[8:], uint32(k)|segment&lifeMask<<8)
}

// recordLength returns the payload length from the header at p.
func recordLength(p []byte) int { return int(binary.LittleEndian.Uint32(p[4:])) }

// sealRecord adds the checksum to the complete record p, which starts at file offset off.
func sealRecord(p []byte, off uint32) {
	binary.LittleEndian.PutUint32(p, crc32.Update(off, castagnoli, p[4:]))
}

// record is a parsed record. payload aliases the parser's buffer.
type record struct {
	off     uint32
	kind    kind
	more    bool // another record of the same group follows
	payload []byte
}

// size returns the record's size in the file.
func (r record) size() int { return recordHeaderSize + len(r.payload) }

// parseRecordHeader decodes the record header at p and validates everything except the checksum. max
// is the largest payload that fits at this offset.
func parseRecordHeader(p []byte, segment uint32, max int) (k kind, more bool, n int, err error) {
	if len(p) < recordHeaderSize {
		return 0, false, 0, errShort
	}
	word := binary.LittleEndian.Uint32(p[8:])
	if word>>8 != segment&lifeMask || word&0xff == 0 {
		return 0, false, 0, errEnd
	}
	k, more = kind(word&^groupBit&0xff), word&groupBit != 0
	n = recordLength(p)
	if k == 0 || k >= kindCount || n > max {
		return k, more, n, errBad
	}
	return k, more, n, nil
}

// parseRecord decodes the record at p, which starts at offset off of a segment file. It returns
// errShort if p ends too early. With errSum it also returns the unverified record.
func parseRecord(p []byte, segment, off uint32, max int) (record, error) {
	k, more, n, err := parseRecordHeader(p, segment, max)
	if err != nil {
		return record{}, err
	}
	if len(p) < recordHeaderSize+n {
		return record{}, errShort
	}
	p = p[:recordHeaderSize+n]
	r := record{off: off, kind: k, more: more, payload: p[recordHeaderSize:]}
	if binary.LittleEndian.Uint32(p) != crc32.Update(off, castagnoli, p[4:]) {
		return r, errSum
	}
	return r, nil
}

// A message's payload is the caller's bytes. The other kinds have these payloads:
//
//	enqueue      queue varint, count varint, count entries (entry.go)
//	settle       queue varint, count varint, count × { from zigzag - previous to, to - from varint }
//	delivered    queue varint, up to varint
//	drop         queue varint
//	definitions  count × { key length varint, key, 0 to delete or 1 + value length varint, value }
//	mark         synced LSN u64
//	carried      original position u64, the message
//	blank        arbitrary bytes; only repairDir writes it, over damaged data

func appendSettle(p []byte, queue uint64, ranges []Range) []byte {
	p = binary.AppendUvarint(p, queue)
	p = binary.AppendUvarint(p, uint64(len(ranges)))
	previous := uint64(0)
	for _, r := range ranges {
		p = binary.AppendVarint(p, int64(r.From-previous))
		p = binary.AppendUvarint(p, r.To-r.From)
		previous = r.To
	}
	return p
}

// eachSettled calls f with each range of a settle payload. p starts after the queue number.
func eachSettled(p []byte, f func(Range)) error {
	d := varint.NewReader(p)
	previous := uint64(0)
	for n := d.Count(2); n > 0 && !d.Failed(); n-- {
		from := previous + uint64(d.Varint())
		to := from + d.Uvarint()
		if d.Failed() || to < from {
			return errPayload
		}
		f(Range{from, to})
		previous = to
	}
	return payloadError(&d)
}

func appendDelivered(p []byte, queue, upTo uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(p, queue), upTo)
}

func appendDrop(p []byte, queue uint64) []byte { return binary.AppendUvarint(p, queue) }

func appendDefinitions(p []byte, cs []Change) []byte {
	p = binary.AppendUvarint(p, uint64(len(cs)))
	for _, c := range cs {
		p = appendDefinition(p, c.Key, c.Value)
	}
	return p
}

// appendDefinition appends a key and its value. A nil value encodes a deletion.
func appendDefinition[K string | []byte](p []byte, key K, value []byte) []byte {
	p = binary.AppendUvarint(p, uint64(len(key)))
	p = append(p, key...)
	if value == nil {
		return append(p, 0)
	}
	p = binary.AppendUvarint(p, uint64(len(value))+1)
	return append(p, value...)
}

// readDefinition decodes the output of appendDefinition. The results alias the input.
func readDefinition(d *varint.Reader) (key, value []byte) {
	key = d.Prefixed()
	if size := d.Uvarint(); size > 0 {
		value = d.Bytes(size - 1)
	}
	return key, value
}

// parseDefinitions returns a copy of the changes in a definitions payload.
func parseDefinitions(p []byte) ([]Change, error) {
	d := varint.NewReader(p)
	n := d.Count(2)
	cs := make([]Change, 0, n)
	for ; n > 0 && !d.Failed(); n-- {
		key, value := readDefinition(&d)
		c := Change{Key: string(key)}
		if value != nil {
			c.Value = append([]byte{}, value...)
		}
		cs = append(cs, c)
	}
	return cs, payloadError(&d)
}

// markSize is the payload size of a mark. Marks distinguish a torn write from damage: an invalid
// record below the synced LSN of any later mark was once intact.
const markSize = 8

func parseMark(p []byte) (LSN, error) {
	if len(p) != markSize {
		return 0, errPayload
	}
	return LSN(binary.LittleEndian.Uint64(p)), nil
}

// carriedHead is the number of bytes before the message in a carried payload.
const carriedHead = 8

func parseCarried(p []byte) (Pos, []byte, error) {
	if len(p) < carriedHead {
		return 0, nil, errPayload
	}
	return Pos(binary.LittleEndian.Uint64(p)), p[carriedHead:], nil
}

// Index runs (log/NNNNNNNN.idx) and the checkpoint (log/checkpoint and its copy) are sequences of
// blocks:
//
//	 0     4        8       12     16      24
//	+-----+--------+-------+------+-------+----------------+
//	| crc | length | count | type | queue | payload        |
//	| u32 | u32    | u32   | u32  | u64   | length bytes   |
//	+-----+--------+-------+------+-------+----------------+
//
// crc covers the rest of the block. The last block is an end block, whose count is the number of
// blocks before it; a file without one is incomplete. queue is 0 except in entries blocks, and in queues and dropped
// blocks, where it is the first segment that may have a record of those queues (dropped.go).
//
// A run holds the entries that were enqueued in segments first to last and were still live when the
// run was written:
//
//	run      first u32, last u32
//	entries  count entries (entry.go) of queue; blocks are sorted by queue, then by Seq
//	end
//
// The checkpoint is the root. A run that it does not list is ignored.
//
//	root     version u32, first segment to replay u32, its base LSN u64, clean u8,
//	         serial u64, LSN covered by the definitions table u64
//	segments count × { segment varint, its end varint }, for the segments before the replay
//	runs     count × { number varint, first varint, last varint, bytes varint, entries varint }
//	queues   count × { queue varint - previous, next varint, delivered varint, settled set (settled.go) }
//	dropped  count × { queue varint, last segment with a record of it varint }
//	moved    count × { position zigzag - previous, current location zigzag - previous }
//	end
//
// The definitions files (definitions.db and definitions.copy) are sequences of runs made of the same
// blocks. The first run has all pairs, and later runs have the changes since.
//
//	reach        LSN u64 covered by the run
//	definitions  count pairs in key order, encoded as in a record
//	end
const (
	blockHeaderSize = 24
	blockMax        = 1 << 30 // a longer block is treated as damage
)

// Block types. The values are stored on disk.
const (
	blockRun uint32 = 1 + iota
	blockEntries
	blockRoot
	blockSegments
	blockRuns
	blockQueues
	blockDropped
	blockMoved
	blockEnd
	blockReach
	blockDefinitions
)

// blockHeader is the decoded header of a block.
type blockHeader struct {
	count uint32
	typ   uint32
	queue uint64
}

// sealBlock fills in the header of block, whose payload starts at blockHeaderSize.
func sealBlock(block []byte, h blockHeader) {
	binary.LittleEndian.PutUint32(block[4:], uint32(len(block)-blockHeaderSize))
	binary.LittleEndian.PutUint32(block[8:], h.count)
	binary.LittleEndian.PutUint32(block[12:], h.typ)
	binary.LittleEndian.PutUint64(block[16:], h.queue)
	binary.LittleEndian.PutUint32(block, crc32.Checksum(block[4:], castagnoli))
}

// parseBlockHeader decodes a header and its payload length without validating them.
func parseBlockHeader(p []byte) (h blockHeader, n int) {
	return blockHeader{
		count: binary.LittleEndian.Uint32(p[8:]),
		typ:   binary.LittleEndian.Uint32(p[12:]),
		queue: binary.LittleEndian.Uint64(p[16:]),
	}, int(binary.LittleEndian.Uint32(p[4:]))
}

// blockIntact reports whether a block's checksum matches.
func blockIntact(block []byte) bool {
	return binary.LittleEndian.Uint32(block) == crc32.Checksum(block[4:], castagnoli)
}

// payloadError returns an error if a read of d has failed or input remains.
func payloadError(d *varint.Reader) error {
	if !d.Done() {
		return errPayload
	}
	return nil
}
