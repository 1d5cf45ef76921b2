package backup

import (
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/stream"
)

// chunkReader reads the chunks of a stream's snapshot, including those that the stream has not committed.
type chunkReader struct {
	committed   *stream.Reader // nil once that reader has caught up
	uncommitted *stream.Reader // nil if the whole snapshot is committed
	offset      uint64         // the reader returns the chunks that end after this offset
}

// read returns a reader that begins with the chunk which holds an offset, or follows it.
func (s *streamSnapshot) read(offset uint64) *chunkReader {
	r := &chunkReader{committed: s.log.Read(offset), offset: offset}
	if s.isWaiting {
		r.uncommitted = s.log.Records(s.commit)
	}
	return r
}

// next returns the next chunk, which is valid until the next call, or nil at the end of the stream.
func (r *chunkReader) next() (chunk stream.Record, err error) {
	err = disk.Retry(func() (err error) {
		chunk, err = r.tryNext()
		return err
	})
	if chunk != nil {
		r.offset = chunk.Next()
	}
	return chunk, err
}

func (r *chunkReader) tryNext() (stream.Record, error) {
	if r.committed != nil {
		chunk, err := r.committed.Next()
		if chunk != nil || err != nil || r.uncommitted == nil {
			return chunk, err
		}
		r.committed.Done()
		r.committed = nil
	}
	for {
		record, err := r.uncommitted.Next()
		if record == nil || err != nil {
			return nil, err
		}
		if record.IsChunk() && record.Next() > r.offset {
			return record, nil
		}
	}
}

// done releases the reader's memory and files.
func (r *chunkReader) done() {
	for _, reader := range []*stream.Reader{r.committed, r.uncommitted} {
		if reader != nil {
			reader.Done()
		}
	}
}
