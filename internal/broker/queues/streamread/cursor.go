package streamread

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"amqpd/internal/stream"
)

// Cursor returns a stream's chunks in order, from this node's replica or else from another node.
// Only the pump uses it.
type Cursor struct {
	ref     *Stream
	filter  *stream.Filter
	offset  uint64         // the chunk that holds it, or else the following one, is next
	watcher stream.Watcher // its Wake kicks the pump

	log    *stream.Log
	reader *stream.Reader
	remote *remoteChunks
	failed bool // the last read failed, which was logged
	replay replayPace

	local atomic.Pointer[stream.Log] // this node's replica, if it reads that
	// The offset after the committed messages and the first offset of their last chunk, as last seen.
	end, lastChunk atomic.Uint64
}

// Init prepares a zero cursor. filter may be nil. wake is called when there may be another chunk, and must not block.
func (k *Cursor) Init(r *Stream, filter *stream.Filter, wake func()) {
	k.ref, k.filter, k.watcher.Wake = r, filter, wake
}

// Offset returns the offset that is read next.
func (k *Cursor) Offset() uint64 { return k.offset }

// End returns the offset after the committed messages, as last seen. It is safe for concurrent use.
func (k *Cursor) End() uint64 { return k.end.Load() }

// LastChunk returns the first offset of the last committed chunk, as last seen.
func (k *Cursor) LastChunk() uint64 { return k.lastChunk.Load() }

// readRetry is the pause after a failed read.
const readRetry = time.Second

// Seek makes the chunk that holds offset the next one.
func (k *Cursor) Seek(offset uint64) {
	if offset != k.offset {
		k.Close()
		k.offset = offset
	}
}

// Close frees the cursor's resources. It stays usable.
func (k *Cursor) Close() {
	if k.log != nil {
		k.log.Unwatch(&k.watcher)
		k.reader.Done()
	}
	if k.remote != nil {
		k.remote.close()
	}
	k.log, k.reader, k.remote = nil, nil, nil
}

// Choose switches to this node's replica if that is worth reading, and otherwise to another node's. The pump
// calls it when it starts to work, while it holds no chunk.
func (k *Cursor) Choose() {
	l := k.ref.replica.Readable()
	k.local.Store(l)
	switch {
	case l != nil && l != k.log:
		k.Close()
		k.log, k.reader = l, l.Read(k.offset)
	case l == nil && k.remote == nil && !k.ref.set.node.Single():
		k.Close()
		k.remote = k.ref.readRemote(k.offset, k.watcher.Wake)
	}
}

// Next returns the next chunk that the filter does not rule out, which is valid until the next call. With
// extents, the entries of a large chunk may be left in their file. If there is no chunk yet, it returns nil,
// and the pump is kicked when there may be one.
func (k *Cursor) Next(extents bool) (chunk stream.Record, in stream.Extent) {
	if k.log == nil && k.remote == nil {
		k.Choose()
	}
	for range chunksSkipped {
		switch {
		case k.log != nil:
			chunk, in = k.nextLocal(extents)
		case k.remote != nil:
			chunk = k.remote.next()
			k.end.Store(k.remote.batch.end)
			k.lastChunk.Store(k.remote.batch.lastChunk)
		}
		if chunk == nil {
			return nil, in
		}
		k.offset = chunk.Next()
		if chunk.Matches(k.filter) {
			return chunk, in
		}
	}
	k.watcher.Wake()
	return nil, stream.Extent{}
}

// chunksSkipped is how many chunks one call of Next may skip, so that a rare filter value does not delay a cancel.
const chunksSkipped = 1024

func (k *Cursor) nextLocal(extents bool) (chunk stream.Record, in stream.Extent) {
	if k.replay.waits() {
		return nil, in
	}
	var err error
	if extents {
		chunk, in, err = k.reader.NextExtent(k.filter)
	} else {
		chunk, err = k.reader.Next()
	}
	if err != nil {
		k.retry(err)
		return nil, in
	}
	s := k.log.Stats()
	k.failed = false
	k.end.Store(s.NextOffset)
	k.lastChunk.Store(s.LastChunk)
	if chunk == nil {
		k.offset = k.reader.Offset() // it may have skipped chunks
		k.reader.Done()
		if !k.log.Watch(&k.watcher, k.offset) {
			k.watcher.Wake()
		}
	} else {
		k.pace(len(chunk)+in.Size, chunk.Next())
	}
	return chunk, in
}

// retry makes the pump try again after a failed read. If the replica was deleted, there may be another by then.
func (k *Cursor) retry(err error) {
	if err != stream.ErrDeleted && !k.failed {
		k.failed = true
		k.ref.set.node.Log().Warn("reading a stream failed; retrying", k.ref.replica.LogAttrs(slog.Uint64("offset", k.offset), slog.Any("error", err))...)
	}
	k.Close()
	time.AfterFunc(readRetry, k.watcher.Wake)
}

// AwaitOffset waits until readers can see the messages before the offset end.
func AwaitOffset(ctx context.Context, l *stream.Log, end uint64) bool {
	seen := make(chan struct{})
	w := &stream.Watcher{Wake: func() { close(seen) }}
	if end == 0 || !l.Watch(w, end-1) {
		return true
	}
	defer l.Unwatch(w)
	select {
	case <-seen:
		return true
	case <-ctx.Done():
		return false
	}
}
