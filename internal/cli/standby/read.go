package standby

import (
	"cmp"
	"math/bits"
	"slices"
	"sort"
	"unsafe"

	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/seqset"
	"amqpd/internal/stream"
)

const (
	// blockRecords limits the blocks that a fold or an export writes, beside archive.FullBlock.
	blockRecords = 4096
	// cacheBytes limits the blocks that a reader keeps. A queue's blocks follow each other, except for those with messages that
	// were sent again after a retry or a commit, so a few are enough.
	cacheBytes = 16 << 20
)

// recordReader reads the records of one copy.
type recordReader struct {
	from   *copied
	cached map[int][]archive.Record // by the index of the piece, sorted by Seq
	order  []cachedPiece            // oldest first
	bytes  int
}

type cachedPiece struct{ index, bytes int }

// each calls use with the records of a rank in the order of their numbers, until use fails.
func (r *recordReader) each(rank archive.Rank, use func(*archive.Record) error) error {
	type placed struct {
		seqset.Word
		piece int
	}
	var words []placed
	for i := range r.from.pieces {
		for _, w := range r.from.pieces[i].live[rank] {
			words = append(words, placed{w, i})
		}
	}
	slices.SortFunc(words, func(a, b placed) int { return cmp.Compare(a.Index, b.Index) })
	for len(words) > 0 {
		var pieceOf [64]int
		merged := seqset.Word{Index: words[0].Index}
		for ; len(words) > 0 && words[0].Index == merged.Index; words = words[1:] {
			merged.Bits |= words[0].Bits
			for left := words[0].Bits; left != 0; left &= left - 1 {
				pieceOf[bits.TrailingZeros64(left)] = words[0].piece
			}
		}
		for seq := range (seqset.Set{merged}).All() {
			record, err := r.find(pieceOf[seq%64], seq)
			if err == nil {
				err = use(record)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *recordReader) find(piece int, seq uint64) (*archive.Record, error) {
	records, isCached := r.cached[piece]
	if !isCached {
		var err error
		records, err = r.load(piece)
		if err != nil {
			return nil, err
		}
	}
	i := sort.Search(len(records), func(i int) bool { return records[i].Seq >= seq })
	if i == len(records) || records[i].Seq != seq {
		return nil, damaged(r.from.pieces[piece].path, "a block lacks a message that the index lists")
	}
	return &records[i], nil
}

// load reads a piece into the cache.
func (r *recordReader) load(piece int) ([]archive.Record, error) {
	p := &r.from.pieces[piece]
	data, err := p.read()
	if err != nil {
		return nil, err
	}
	records, err := archive.ParseRecords(make([]archive.Record, 0, p.records), data)
	if err != nil {
		return nil, damaged(p.path, err.Error())
	}
	slices.SortFunc(records, func(a, b archive.Record) int { return cmp.Compare(a.Seq, b.Seq) })
	for len(r.order) > 0 && r.bytes > cacheBytes {
		delete(r.cached, r.order[0].index)
		r.bytes -= r.order[0].bytes
		r.order = r.order[1:]
	}
	size := len(data) + len(records)*int(unsafe.Sizeof(archive.Record{}))
	if r.cached == nil {
		r.cached = map[int][]archive.Record{}
	}
	r.cached[piece] = records
	r.order = append(r.order, cachedPiece{piece, size})
	r.bytes += size
	return records, nil
}

// eachItem calls use with the items in some pieces of a stream, until use fails. It leaves out the chunks that retention has removed.
func (c *copied) eachItem(pieces []piece, use func(archive.Item) error) error {
	for i := range pieces {
		data, err := pieces[i].read()
		if err != nil {
			return err
		}
		items, _, err := archive.ParseItems(data)
		if err != nil {
			return damaged(pieces[i].path, err.Error())
		}
		for _, it := range items {
			if it.Kind == archive.Chunk && stream.Record(it.Data).First() < c.First {
				continue
			}
			if err := use(it); err != nil {
				return err
			}
		}
	}
	return nil
}

// batcher collects records or items, and passes them on in blocks of a limited size.
type batcher struct {
	data  []byte
	count int
	emit  func(block []byte) error
}

// makeRoom ends the block if it cannot take one more record of the given size. The caller then appends that record to data.
func (b *batcher) makeRoom(size int) (err error) {
	if b.count == blockRecords || len(b.data)+size > archive.FullBlock {
		err = b.flush()
	}
	b.count++
	return err
}

// addItem appends an item of a stream.
func (b *batcher) addItem(it archive.Item) error {
	err := b.makeRoom(len(it.Data))
	b.data = it.Append(b.data)
	return err
}

// flush ends the block, unless it is empty.
func (b *batcher) flush() error {
	if b.count == 0 {
		return nil
	}
	err := b.emit(b.data)
	b.data, b.count = b.data[:0], 0
	return err
}
