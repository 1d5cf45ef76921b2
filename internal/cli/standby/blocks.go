package standby

import (
	"errors"

	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/seqset"
	"amqpd/internal/stream"
)

// The functions of this file store a block and describe it for the index. They check as much of the block as the standby
// itself relies on. The node that restores a block checks the rest.

// addBlock stores data whose content the index need not know.
func (w *fileWriter) addBlock(data []byte) (block, error) {
	f, err := w.add(data)
	return block{frame: f, Plain: int64(len(data))}, err
}

// addRecords stores a block of a queue, and returns its records too.
func (w *fileWriter) addRecords(data []byte) (block, []archive.Record, error) {
	records, err := archive.ParseRecords(w.records[:0], data)
	if err != nil {
		return block{}, nil, err
	}
	w.records = records
	b, err := w.addBlock(data)
	var seqs [archive.Ranks]seqset.Set
	for i := range records {
		r := &records[i]
		seqs[r.Rank].Add(r.Seq)
		b.Details = b.Details || r.HasDetails()
		b.Expires = b.Expires || (r.Time != 0 && r.Rank != archive.RankKey) || r.State == archive.Prepared
	}
	for rank, set := range seqs {
		b.Seqs[rank] = set.Pack()
	}
	return b, records, err
}

// addChunks stores a block that has only chunks of a stream.
func (w *fileWriter) addChunks(data []byte) (block, error) {
	items, messages, err := archive.ParseItems(data)
	if err != nil {
		return block{}, err
	}
	b, err := w.addBlock(data)
	b.Messages = int64(messages)
	for i, it := range items {
		chunk, err := stream.ParseRecord(it.Data)
		if err != nil {
			return b, err
		}
		if !chunk.IsChunk() || chunk.First() < b.Next || chunk.Next()-chunk.First() != it.Value {
			return b, errors.New("the chunks of a stream are malformed or out of order")
		}
		if i == 0 {
			b.First = chunk.First()
		}
		b.Next = chunk.Next()
	}
	return b, err
}
