package stream

const (
	// chunkBytes limits a chunk, unless a single entry is larger. A full chunk fits into one pooled buffer
	// of the store, and into one of a Reader. An entry has at least four bytes, so the number of entries
	// fits into the 16 bits of the chunk header.
	chunkBytes = readMax - 4<<10
	// smallChunk is the least to which a small segment size reduces chunkBytes.
	smallChunk = 4 << 10
	// recordUpdates is the number of updates at which a record ends.
	recordUpdates = 1024
	// scratchMax is the largest buffer that a Writer keeps.
	scratchMax = 2 << 20
)

// Writer turns messages into records of a stream that this node leads. The zero value is ready for
// Begin, and a Writer can be reused for any Log after End.
type Writer struct {
	l     *Log
	to    Appender
	now   int64
	stamp int64 // the time of new chunks
	limit int   // bytes in a chunk

	// The record that is being built.
	entries    int
	messages   uint32
	flags      uint8
	data       []byte
	notes      noteWriter
	hashes     []uint64 // of the filter values
	updates    []update
	pending    update // from SetSequence, for the record that gets the next message
	hasPending bool
	marked     bool // a record is owed

	front, bloom, encoded []byte // scratch
}

// Begin starts a batch of appends to l. now is the time in Unix milliseconds.
func (w *Writer) Begin(l *Log, to Appender, now int64) {
	w.l, w.to, w.now, w.stamp = l, to, now, now
	l.mu.Lock()
	w.limit = int(min(max(l.retention.segmentBytes(), smallChunk), chunkBytes))
	l.mu.Unlock()
}

// SetStamp gives the batch's chunks a later time than that of Begin, which remains the clock of Deadline.
func (w *Writer) SetStamp(stamp int64) { w.stamp = stamp }

// Add appends a copy of an entry.
func (w *Writer) Add(e *Entry) {
	size := len(e.Data) + len(e.Body)
	if w.entries > 0 && len(w.data)+len(w.notes.b)+size > w.limit {
		w.flush()
	}
	w.add(e)
	w.takePending()
}

func (w *Writer) add(e *Entry) {
	w.data = append(append(w.data, e.Data...), e.Body...)
	w.entries++
	w.messages += uint32(e.Messages)
	if w.notes.add(e) {
		w.hashes = append(w.hashes, hashValue(e.Filter))
	}
	if !e.Filtered {
		w.flags |= flagUnfiltered
	}
}

// Split ends the chunk, so that the next entry begins another.
func (w *Writer) Split() {
	if w.entries > 0 {
		w.flush()
	}
}

// Sequence is like Log.Sequence, but includes what the Writer has been given.
func (w *Writer) Sequence(producer string) (seq uint64, known bool) {
	if w.hasPending && w.pending.name == producer {
		return w.pending.value, true
	}
	for i := len(w.updates) - 1; i >= 0; i-- {
		if u := &w.updates[i]; u.table == sequences && u.name == producer {
			return u.value, true
		}
	}
	return w.l.Sequence(producer)
}

// SetSequence sets a producer's sequence, in the same record as the entry of the next Add.
func (w *Writer) SetSequence(producer string, seq uint64) {
	w.takePending()
	w.pending, w.hasPending = update{table: sequences, name: producer, value: seq}, true
}

func (w *Writer) takePending() {
	if w.hasPending {
		w.hasPending = false
		w.update(w.pending)
	}
}

// StoreOffset stores an offset under a name.
func (w *Writer) StoreOffset(name string, offset uint64) {
	w.update(update{table: storedOffsets, name: name, value: offset})
}

func (w *Writer) update(u update) {
	if n := len(w.updates); n > 0 && w.updates[n-1].table == u.table && w.updates[n-1].name == u.name {
		w.updates[n-1].value = u.value
		return
	}
	if w.updates = append(w.updates, u); len(w.updates) == recordUpdates {
		w.flush()
	}
}

// Mark ensures that End appends a record, even an empty one. A query waits until that is committed.
func (w *Writer) Mark() { w.marked = true }

// End appends what is left. Call Log.Logged afterwards.
func (w *Writer) End() {
	if w.flushOpen(); w.marked {
		w.flush()
	}
	if cap(w.data) > scratchMax || cap(w.notes.b) > scratchMax {
		*w = Writer{}
	}
	w.l, w.to = nil, nil
}

// flushOpen appends the record unless it is empty.
func (w *Writer) flushOpen() {
	if w.takePending(); w.entries > 0 || len(w.updates) > 0 {
		w.flush()
	}
}

// flush appends the record and begins the next.
func (w *Writer) flush() {
	if len(w.updates) > 0 && w.namesFit() {
		w.flags |= flagNamesFit
	}
	d := w.draft()
	w.put(&d, w.stamp)
	w.entries, w.messages, w.flags, w.marked = 0, 0, 0, false
	w.data, w.hashes, w.updates = w.data[:0], w.hashes[:0], w.updates[:0]
	w.notes.reset()
}

// namesFit reports whether the record's updates are sure to displace no name. Only the appends change the log's names,
// so it needs no lock.
func (w *Writer) namesFit() bool {
	for i := range w.updates {
		u := &w.updates[i]
		known := w.l.tracking[u.table].byName
		if u.op == opSet && len(known)+i >= maxNames && known[u.name] == nil {
			return false
		}
	}
	return true
}

// draft returns the record without its place in the stream.
func (w *Writer) draft() draft {
	w.bloom, w.encoded = appendBloom(w.bloom[:0], w.hashes), w.encoded[:0]
	for _, u := range w.updates {
		w.encoded = appendUpdate(w.encoded, u.code(), u.name, u.value)
	}
	d := draft{
		kind: kindTracking, flags: w.flags, entries: w.entries, messages: w.messages,
		bloom: w.bloom, updates: w.encoded, data: w.data, notes: w.notes.b,
	}
	if w.entries > 0 {
		d.kind = kindChunk
	}
	return d
}

// put appends a record at the given time, after beginning a segment if one is due.
func (w *Writer) put(d *draft, now int64) {
	l := w.l
	l.mu.Lock()
	epoch, jumps, due := l.epoch, l.jumps, l.segmentDue(min(now, w.now))
	l.mu.Unlock()
	if d.kind == kindChunk && jumps > l.end.jumps {
		l.beginSegment(w.to, epoch, l.end.offset+uint64(jumps-l.end.jumps)*jumpSize, jumps)
	} else if due {
		l.beginSegment(w.to, epoch, l.end.offset, l.end.jumps)
	}
	d.position, d.epoch, d.first, d.time = l.end.position, epoch, l.end.offset, l.end.time
	if d.kind == kindChunk {
		d.time = max(now, l.end.time, 1)
	}
	w.front = d.appendFront(w.front[:0])
	l.append(w.to, w.front, w.front, d.data, d.notes)
	if d.kind == kindChunk && d.time > w.now {
		l.noteChunkAhead(w.now)
	}
}
