package schedule

import (
	"encoding/binary"
	"unsafe"
)

const (
	// blockSize is the size of the blocks of a run. Each block is freed once it has been read.
	blockSize = 4096
	// packedMax is the maximum size of a packed entry: three varints.
	packedMax = 3 * binary.MaxVarintLen64

	entrySize = int(unsafe.Sizeof(Entry{}))
	runSize   = int(unsafe.Sizeof(run{}))
	sliceSize = int(unsafe.Sizeof([]byte(nil)))
)

// run is a list of entries sorted by due time. The entries after next are packed as
//
//	uvarint  Due - previous Due
//	varint   Seq - previous Seq
//	varint   Pos - previous Pos
//
// in blocks. An entry never spans two blocks.
type run struct {
	next   Entry
	left   int      // remaining entries, including next
	blocks [][]byte // the unread packed entries
}

// before reports whether r's next entry comes before o's.
func (r *run) before(o *run) bool { return r.next.before(o.next) }

// newRun packs a sorted, non-empty list of entries.
func newRun(entries []Entry) *run {
	r := &run{next: entries[0], left: len(entries)}
	var block [blockSize]byte
	b := block[:0]
	for i := 1; i < len(entries); i++ {
		if len(b)+packedMax > blockSize {
			r.blocks = append(r.blocks, append([]byte(nil), b...))
			b = b[:0]
		}
		e, last := &entries[i], &entries[i-1]
		b = binary.AppendUvarint(b, uint64(e.Due-last.Due))
		b = binary.AppendVarint(b, int64(e.Seq-last.Seq))
		b = binary.AppendVarint(b, int64(e.Pos-last.Pos))
	}
	if len(b) > 0 {
		r.blocks = append(r.blocks, append([]byte(nil), b...))
	}
	return r
}

// advance unpacks the following entry into next, and reports whether there was one.
func (r *run) advance() bool {
	r.left--
	if r.left == 0 {
		return false
	}
	b := r.blocks[0]
	due, n := binary.Uvarint(b)
	seq, m := binary.Varint(b[n:])
	pos, k := binary.Varint(b[n+m:])
	r.next.Due += int64(due)
	r.next.Seq += uint64(seq)
	r.next.Pos += uint64(pos)
	if r.blocks[0] = b[n+m+k:]; len(r.blocks[0]) == 0 {
		r.blocks[0] = nil
		r.blocks = r.blocks[1:]
	}
	return true
}

// bytes returns the approximate memory use of the run.
func (r *run) bytes() int {
	n := runSize + cap(r.blocks)*sliceSize
	for _, b := range r.blocks {
		n += cap(b)
	}
	return n
}
