package cluster

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// A Raft log file is a sequence of batches followed by zeros. A batch is the data written and synced
// by one append:
//
//	 0  magic    uint32
//	 4  file     uint32   number of the file
//	 8  offset   uint32   of the batch in the file
//	12  length   uint32   of the records
//	16  checksum uint32   of the preceding 16 bytes
//	20  records
//
// A record:
//
//	0  checksum uint32   of the rest of the record
//	4  length   uint32   of the body
//	8  kind     uint8
//	9  body
//
// Integers are little-endian, and checksums are CRC-32C. A batch contains its own location, so that
// other data cannot be mistaken for one.
const (
	batchMagic  = 0x676f4c52 // "RLog"
	batchHeader = 20
	recordHead  = 9
)

// recordKind is the type of a record.
type recordKind uint8

const (
	// recordEntry is a Raft entry: index uint64, term uint64, type uint8, time int64 (Unix
	// nanoseconds), length of the extensions uint32, extensions, data.
	recordEntry recordKind = iota + 1
	// recordCut holds an index as uint64, and deletes the entries from that index on.
	recordCut
	// recordFirst holds an index as uint64, and deletes the entries below that index.
	recordFirst
	// recordSet is a stable-store value: key length uint8, key, value.
	recordSet
)

const entryHead = 29 // size of an entry's body before the extensions

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// beginBatch appends room for the header of a batch.
func beginBatch(b []byte) []byte { return append(b, make([]byte, batchHeader)...) }

// endBatch fills in the header of a batch that begins at b[0].
func endBatch(b []byte, file uint32, offset int64) {
	binary.LittleEndian.PutUint32(b, batchMagic)
	binary.LittleEndian.PutUint32(b[4:], file)
	binary.LittleEndian.PutUint32(b[8:], uint32(offset))
	binary.LittleEndian.PutUint32(b[12:], uint32(len(b)-batchHeader))
	binary.LittleEndian.PutUint32(b[16:], crc32.Checksum(b[:16], castagnoli))
}

// batchAt reports whether b starts with a valid batch header for this file and offset, and returns the
// length of its records.
func batchAt(b []byte, file uint32, offset int64) (int, bool) {
	if len(b) < batchHeader || binary.LittleEndian.Uint32(b) != batchMagic ||
		binary.LittleEndian.Uint32(b[4:]) != file || binary.LittleEndian.Uint32(b[8:]) != uint32(offset) ||
		binary.LittleEndian.Uint32(b[16:]) != crc32.Checksum(b[:16], castagnoli) {
		return 0, false
	}
	return int(binary.LittleEndian.Uint32(b[12:])), true
}

// appendRecord appends a record whose body is the concatenation of parts.
func appendRecord(b []byte, kind recordKind, parts ...[]byte) []byte {
	at := len(b)
	b = append(b, make([]byte, recordHead)...)
	for _, p := range parts {
		b = append(b, p...)
	}
	binary.LittleEndian.PutUint32(b[at+4:], uint32(len(b)-at-recordHead))
	b[at+8] = byte(kind)
	binary.LittleEndian.PutUint32(b[at:], crc32.Checksum(b[at+4:], castagnoli))
	return b
}

// cutRecord returns the first record in b and its size. The size is 0 if the record is incomplete or
// damaged.
func cutRecord(b []byte) (kind recordKind, body []byte, size int) {
	if len(b) < recordHead {
		return 0, nil, 0
	}
	n := int64(binary.LittleEndian.Uint32(b[4:]))
	if n > int64(len(b)-recordHead) {
		return 0, nil, 0
	}
	size = recordHead + int(n)
	if binary.LittleEndian.Uint32(b) != crc32.Checksum(b[4:size], castagnoli) {
		return 0, nil, 0
	}
	return recordKind(b[8]), b[recordHead:size], size
}

func appendIndex(b []byte, kind recordKind, index uint64) []byte {
	return appendRecord(b, kind, binary.LittleEndian.AppendUint64(nil, index))
}

func appendEntry(b []byte, l *raft.Log) []byte {
	var head [entryHead]byte
	binary.LittleEndian.PutUint64(head[0:], l.Index)
	binary.LittleEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	if !l.AppendedAt.IsZero() {
		binary.LittleEndian.PutUint64(head[17:], uint64(l.AppendedAt.UnixNano()))
	}
	binary.LittleEndian.PutUint32(head[25:], uint32(len(l.Extensions)))
	return appendRecord(b, recordEntry, head[:], l.Extensions, l.Data)
}

// readEntry decodes the body of an entry record into l, which aliases body. It reports whether the
// body is valid.
func readEntry(body []byte, l *raft.Log) bool {
	if len(body) < entryHead {
		return false
	}
	extensions := int64(binary.LittleEndian.Uint32(body[25:]))
	if extensions > int64(len(body)-entryHead) {
		return false
	}
	*l = raft.Log{
		Index: binary.LittleEndian.Uint64(body),
		Term:  binary.LittleEndian.Uint64(body[8:]),
		Type:  raft.LogType(body[16]),
		Data:  body[entryHead+extensions:],
	}
	if extensions > 0 {
		l.Extensions = body[entryHead : entryHead+extensions]
	}
	if at := int64(binary.LittleEndian.Uint64(body[17:])); at != 0 {
		l.AppendedAt = time.Unix(0, at)
	}
	return true
}

func appendSet(b []byte, key string, value []byte) []byte {
	return appendRecord(b, recordSet, []byte{byte(len(key))}, []byte(key), value)
}

// readSet decodes the body of a recordSet.
func readSet(body []byte) (key string, value []byte, ok bool) {
	if len(body) == 0 || int(body[0]) > len(body)-1 {
		return "", nil, false
	}
	n := 1 + int(body[0])
	return string(body[1:n]), body[n:], true
}
