package stream

import (
	"maps"
	"slices"
)

// copyPause is how long, in milliseconds, Tick begins no segment after Writer.AddChunk. Copied chunks
// are old, so the Deadline would otherwise pass again with each.
const copyPause = 10_000

// Chunk holds messages from another broker, for Writer.AddChunk.
type Chunk struct {
	First     uint64 // offset
	Time      int64  // in Unix milliseconds
	Entries   []Entry
	Sequences map[string]uint64 // of producers, to be set together with the messages
	// AnyFilter says that some messages have a filter value that is unknown, so that the chunk must pass
	// every Record.Matches.
	AnyFilter bool
}

// Record encodes the chunk, which must have from 1 to 65,535 entries.
func (c *Chunk) Record() Record {
	var w Writer
	for i := range c.Entries {
		w.add(&c.Entries[i])
	}
	for _, name := range slices.Sorted(maps.Keys(c.Sequences)) {
		w.updates = append(w.updates, update{table: sequences, name: name, value: c.Sequences[name]})
	}
	if c.AnyFilter {
		w.flags |= flagAnyFilter
	}
	d := w.draft()
	d.position, d.first, d.time = 1, c.First, c.Time
	return append(append(d.appendFront(nil), d.data...), d.notes...)
}

// Postponed returns a copy of an intact record whose time is ms later, or r itself unless ms is positive. It keeps a chunk
// from aging when it moves to a clock that is ahead.
func (r Record) Postponed(ms int64) Record {
	if ms <= 0 {
		return r
	}
	r = slices.Clone(r)
	be.PutUint64(r.header()[atTime:], uint64(r.Time()+ms))
	be.PutUint32(r[atFrontSum:], checksum(r[atSize:r.frontSize()]))
	return r
}

// WithoutForgotten returns an intact record itself if the given sequences and offsets have all its names, and otherwise
// a copy without any. Writer.AddChunk would bring a forgotten name back.
func (r Record) WithoutForgotten(producers, offsets map[string]uint64) Record {
	kept, forgotten := [tableCount]map[string]uint64{producers, offsets}, false
	eachUpdate(r.updates(), func(_ operation, t table, name []byte, _ uint64) {
		_, known := kept[t][string(name)]
		forgotten = forgotten || !known
	})
	if !forgotten {
		return r
	}
	r = slices.Concat(r[:prefixSize+len(r.bloom())], r[r.headerAt():])
	be.PutUint32(r[atSize:], uint32(len(r)))
	be.PutUint32(r[atUpdates:], 0)
	be.PutUint32(r[atFrontSum:], checksum(r[atSize:r.frontSize()]))
	return r
}

// IsChunk reports whether the record has messages.
func (r Record) IsChunk() bool { return r.kind() == kindChunk && r.messages() > 0 }

// AddChunk appends a copy of another stream's chunk, at the next offset. It keeps its time, unless the
// stream has a later one. With tracking, its sequences and stored offsets are set too.
func (w *Writer) AddChunk(r Record, tracking bool) {
	w.flushOpen()
	d := draft{
		kind: kindChunk, flags: r[atFlags] &^ flagNamesFit, entries: int(be.Uint16(r.header()[atEntries:])), messages: r.messages(),
		bloom: r.bloom(), data: r.data(), notes: r.notes(),
	}
	if tracking {
		d.updates = r.updates()
	}
	w.l.copiedUntil.Store(w.now + copyPause)
	w.put(&d, min(r.Time(), w.stamp))
}

// SkipTo makes offset that of the next message, unless that is higher already. It begins a segment.
func (w *Writer) SkipTo(offset uint64) {
	l := w.l
	if w.flushOpen(); offset > l.end.offset {
		l.mu.Lock()
		epoch := l.epoch
		l.mu.Unlock()
		l.beginSegment(w.to, epoch, offset, l.end.jumps)
	}
}

// SplitEntries returns the entries of another broker's chunk, and whether they are well formed.
func SplitEntries(data []byte) (entries []Entry, whole bool) {
	s := entryScanner{data: data}
	for e := (Entry{}); s.next(&e); {
		entries = append(entries, e)
	}
	return entries, len(s.data) == 0
}
