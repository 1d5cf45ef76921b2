package broker

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/stream"
)

// pump runs a consumer's work in a goroutine that exists only while there is some. Reading a stream may
// wait for the disk, which neither a connection's reader nor the committer may do for it.
type pump struct {
	state atomic.Uint32
	// work does all that can be done now. It returns false once the consumer has ended and freed its cursors.
	work func() bool
	done func()

	stall    *time.Timer // only work uses it
	stallDue atomic.Bool
	kickDue  atomic.Bool
}

// The states of a pump.
const (
	pumpIdle = iota
	pumpRunning
	pumpAgain // kicked while running
	pumpEnded
)

// newPump returns an idle pump, for which Broker.Stop waits until work has returned false.
func (s *streams) newPump(work func() bool) *pump {
	s.readers.Add(1)
	return &pump{work: work, done: s.readers.Done}
}

// kick makes the pump call work soon. It never blocks.
func (p *pump) kick() {
	for {
		switch state := p.state.Load(); {
		case state >= pumpAgain:
			return
		case p.state.CompareAndSwap(state, state+1):
			if state == pumpIdle {
				go p.run()
			}
			return
		}
	}
}

// kickIn kicks the pump after d, unless such a kick is already due.
func (p *pump) kickIn(d time.Duration) {
	if !p.kickDue.Swap(true) {
		time.AfterFunc(d, func() {
			p.kickDue.Store(false)
			p.kick()
		})
	}
}

func (p *pump) run() {
	for p.work() {
		if p.state.CompareAndSwap(pumpRunning, pumpIdle) {
			return
		}
		p.state.Store(pumpRunning)
	}
	if p.state.Store(pumpEnded); p.stall != nil {
		p.stall.Stop()
	}
	p.done()
}

// stallTimeout is how long a consumer that has no room keeps its read buffer and its file.
const stallTimeout = time.Second

// stalled reports whether the consumer has had no room for stallTimeout. work calls it when it stops for that
// reason, and is called again when the time is up. progress says whether it has delivered anything this time.
func (p *pump) stalled(progress bool) bool {
	switch {
	case p.stall == nil:
		p.stall = time.AfterFunc(stallTimeout, func() {
			p.stallDue.Store(true)
			p.kick()
		})
	case progress:
		p.stallDue.Store(false)
		p.stall.Reset(stallTimeout)
	}
	return p.stallDue.Load()
}

// kickLater kicks p when the batch ends, so that the acknowledgements of one read cause one kick.
func (t *batch) kickLater(p *pump) {
	if n := len(t.pumps); n == 0 || t.pumps[n-1] != p {
		t.pumps = append(t.pumps, p)
	}
}

// streamReader is one stream as read by a consumer of 0-9-1 or a subscription of the stream protocol.
type streamReader struct {
	ref    *streamRef
	c      *conn
	pump   *pump
	cursor streamCursor
	member *groupMember // nil outside a group

	deleted  func()                    // called by the connection's reader after the stream's deletion
	describe func(*StreamConsumerView) // fills in what only the owner knows

	consumed atomic.Uint64 // messages delivered
	next     atomic.Uint64 // the offset after the last of them
}

// start lists the reader with its stream and its connection, and joins its group.
func (k *streamReader) start(id amqp.MethodID) error {
	r := k.ref
	k.cursor.ref, k.cursor.watcher.Wake = r, k.pump.kick
	r.mu.Lock()
	if r.deleted {
		r.mu.Unlock()
		return k.c.noQueue(id, r.name)
	}
	if r.readers == nil {
		r.readers, r.members = map[*streamReader]struct{}{}, map[int64]*groupMember{}
	}
	r.readers[k] = struct{}{}
	r.b.streams.use(r)
	if k.member != nil {
		k.member.join()
	}
	r.reportLocked()
	r.mu.Unlock()
	k.c.out.Mu.Lock()
	k.c.lists.readers = append(k.c.lists.readers, k)
	k.c.out.Mu.Unlock()
	return nil
}

// unlist undoes start, except that a member stays in its group until leave. It may be called twice.
func (k *streamReader) unlist() {
	r := k.ref
	r.mu.Lock()
	delete(r.readers, k)
	r.reportLocked()
	r.mu.Unlock()
	k.c.out.Mu.Lock()
	k.c.lists.readers = slices.DeleteFunc(k.c.lists.readers, func(other *streamReader) bool { return other == k })
	k.c.out.Mu.Unlock()
}

// count records that n messages were delivered, which end before the offset next.
func (k *streamReader) count(n, next uint64) {
	k.consumed.Add(n)
	k.next.Store(next)
	k.ref.delivered.Add(n)
	k.ref.reportSoon()
}

// streamCursor returns a stream's chunks in order, from this node's replica or else from another node.
// Only the pump uses it.
type streamCursor struct {
	ref     *streamRef
	filter  *stream.Filter
	offset  uint64         // the chunk that holds it, or else the following one, is next
	watcher stream.Watcher // its Wake kicks the pump

	log    *stream.Log
	reader *stream.Reader
	remote *remoteChunks
	failed bool // the last read failed, which was logged
	replay replayPace

	local atomic.Bool // it reads this node's replica
	// The offset after the committed messages and the first offset of their last chunk, as last seen.
	end, lastChunk atomic.Uint64
}

// readRetry is the pause after a failed read.
const readRetry = time.Second

// seek makes the chunk that holds offset the next one.
func (k *streamCursor) seek(offset uint64) {
	if offset != k.offset {
		k.close()
		k.offset = offset
	}
}

// close frees the cursor's resources. It stays usable.
func (k *streamCursor) close() {
	if k.log != nil {
		k.log.Unwatch(&k.watcher)
		k.reader.Done()
	}
	if k.remote != nil {
		k.remote.close()
	}
	k.log, k.reader, k.remote = nil, nil, nil
}

// choose switches to this node's replica if that is worth reading, and otherwise to another node's. The pump
// calls it when it starts to work, while it holds no chunk.
func (k *streamCursor) choose() {
	var l *stream.Log
	if k.ref.b.servesStream(k.ref.queueRef) {
		l = k.ref.log.Load()
	}
	k.local.Store(l != nil)
	switch {
	case l != nil && l != k.log:
		k.close()
		k.log, k.reader = l, l.Read(k.offset)
	case l == nil && k.remote == nil && k.ref.b.cluster != nil:
		k.close()
		k.remote = k.ref.readRemote(k.offset, k.watcher.Wake)
	}
}

// next returns the next chunk that the filter does not rule out, which is valid until the next call. With
// extents, the entries of a large chunk may be left in their file. If there is no chunk yet, it returns nil,
// and the pump is kicked when there may be one.
func (k *streamCursor) next(extents bool) (chunk stream.Record, in stream.Extent) {
	if k.log == nil && k.remote == nil {
		k.choose()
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
		if k.offset = chunk.Next(); chunk.Matches(k.filter) {
			return chunk, in
		}
	}
	k.watcher.Wake()
	return nil, stream.Extent{}
}

// chunksSkipped is how many chunks one call of next may skip, so that a rare filter value does not delay a cancel.
const chunksSkipped = 1024

func (k *streamCursor) nextLocal(extents bool) (chunk stream.Record, in stream.Extent) {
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
		if k.reader.Done(); !k.log.Watch(&k.watcher, k.offset) {
			k.watcher.Wake()
		}
	} else {
		k.pace(len(chunk)+in.Size, chunk.Next())
	}
	return chunk, in
}

// retry makes the pump try again after a failed read. If the replica was deleted, there may be another by then.
func (k *streamCursor) retry(err error) {
	if err != stream.ErrDeleted && !k.failed {
		k.failed = true
		k.ref.b.log.Warn("reading a stream failed; retrying", k.ref.logged(slog.Uint64("offset", k.offset), slog.Any("error", err))...)
	}
	k.close()
	time.AfterFunc(readRetry, k.watcher.Wake)
}
