package store

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sort"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/varint"
)

// run is an immutable file of the entries that were enqueued in a range of segments and were live when
// it was written. New runs are built from sealed segments, and runs of similar size are merged. This
// keeps the number of runs low and writes each entry a few times, rather than once per checkpoint.
type run struct {
	number      uint32
	first, last uint32 // range of segments covered
	bytes       int64
	entries     int
	copied      bool // it needs no new copy; see run_copy.go
	damaged     bool // its files are set aside instead of being removed

	// weight estimates the live entries when the run was written: the segments' reference count, plus the
	// notes. When few of those remain, the run is rewritten.
	weight int
	notes  noteSample

	queues []uint64 // those with entries in the file, ascending; see dropped.go
}

// runBlock locates one block of a queue's entries in a run.
type runBlock struct {
	run   *run
	queue uint64
	off   int64
	size  uint32 // in bytes, including the header
	n     uint32 // number of entries
}

func (r *run) name() string { return fmt.Sprintf("%08x%s", r.number, runSuffix) }

// gathered holds the encoded entries of one queue for a new run.
type gathered struct {
	p    []byte
	w    entryWriter
	n    int
	cuts []blockCut // end of each block except the last
}

// blockCut is the end of a block, as byte and entry counts from the start of the queue.
type blockCut struct{ end, n int }

// add appends an entry.
func (g *gathered) add(e *Entry) {
	start := 0
	if len(g.cuts) > 0 {
		start = g.cuts[len(g.cuts)-1].end
	}
	if len(g.p)-start >= blockTarget {
		g.cuts = append(g.cuts, blockCut{len(g.p), g.n})
		g.w = entryWriter{}
	}
	g.p = g.w.append(g.p, e)
	g.n++
}

// write writes the blocks of queue.
func (g *gathered) write(w *blockWriter, queue uint64) {
	from := blockCut{}
	for _, to := range append(g.cuts, blockCut{len(g.p), g.n}) {
		w.p = append(w.p, g.p[from.end:to.end]...)
		w.flush(blockHeader{count: uint32(to.n - from.n), typ: blockEntries, queue: queue})
		from = to
	}
}

// each calls f with every entry.
func (g *gathered) each(f func(*Entry)) error {
	from := blockCut{}
	for _, to := range append(g.cuts, blockCut{len(g.p), g.n}) {
		d := varint.NewReader(g.p[from.end:to.end])
		if err := readEntries(d, to.n-from.n, f); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// gatherer collects the live entries from the enqueue records of segments.
type gatherer struct {
	index  *index
	queues map[uint64]*gathered
	n      int
	notes  noteSample

	entries entryReader // reads the current record; a field to avoid an allocation
}

// enqueue collects the live entries of an enqueue record.
func (g *gatherer) enqueue(payload []byte) error {
	d := varint.NewReader(payload)
	queue := d.Uvarint()
	g.index.mu.Lock()
	defer g.index.mu.Unlock()
	live := g.index.filter(queue)
	if live.gone {
		return nil
	}
	var to *gathered
	r := &g.entries
	*r = entryReader{left: d.Count(2)}
	for r.Reader = d; r.next(); {
		if !live.live(r.last.Seq) {
			continue
		}
		if to == nil {
			to = g.queue(queue)
		}
		to.add(&r.last)
		g.notes.see(queue, &r.last)
		g.n++
	}
	return payloadError(&r.Reader)
}

// queue returns the entries collected for a queue, creating the buffer if necessary.
func (g *gatherer) queue(id uint64) *gathered {
	to := g.queues[id]
	if to == nil {
		to = &gathered{}
		g.queues[id] = to
	}
	return to
}

// write writes the collected entries to f as run r.
func (g *gatherer) write(f disk.File, r *run) error {
	w := newBlockWriter(f)
	writeRunHeader(w, r)
	r.queues = slices.Sorted(maps.Keys(g.queues))
	for _, id := range r.queues {
		g.queues[id].write(w, id)
	}
	r.entries, r.notes = g.n, g.notes
	var err error
	r.bytes, err = w.finish()
	return err
}

func writeRunHeader(w *blockWriter, r *run) {
	w.p = binary.LittleEndian.AppendUint32(w.p, r.first)
	w.p = binary.LittleEndian.AppendUint32(w.p, r.last)
	w.flush(blockHeader{typ: blockRun})
}

var errOtherRun = fmt.Errorf("holds a different run: %w", ErrCorrupt)

// openRun reads the first block of a run file and checks that it matches r.
func openRun(f disk.File, r *run) (*blockReader, error) {
	b := newBlockReader(f, r.name(), r.bytes)
	if ok, err := b.next(); err != nil || !ok {
		return nil, fmt.Errorf("%s: %w", r.name(), orCorrupt(err))
	}
	d := varint.NewReader(b.payload)
	if b.typ != blockRun || d.Uint32() != r.first || d.Uint32() != r.last || !d.Done() {
		return nil, fmt.Errorf("%s %w", r.name(), errOtherRun)
	}
	return b, nil
}

// eachBlock calls f with every block of a run. The payload is valid only during the call.
func (s *Store) eachBlock(r *run, f func(b runBlock, payload []byte) error) error {
	return s.eachBlockOf(r, r.name(), f)
}

// eachBlockOf is eachBlock for one of the run's two files.
func (s *Store) eachBlockOf(r *run, name string, f func(b runBlock, payload []byte) error) error {
	file, err := disk.Open(s.o.FS, s.files.path(name))
	if err != nil {
		return fmt.Errorf("%w index run %s: %w", errReading, r.name(), err)
	}
	defer file.Close()
	readExactly(file)
	b, err := openRun(file, r)
	if err != nil {
		return err
	}
	return b.each(func(at int64) error {
		return f(runBlock{r, b.queue, at, uint32(b.off - at), b.count}, b.payload)
	})
}

// eachLive calls f with the live entries of a block.
func (s *Store) eachLive(b runBlock, payload []byte, f func(*Entry)) error {
	s.index.mu.Lock()
	defer s.index.mu.Unlock()
	live := s.index.filter(b.queue)
	if live.gone {
		return nil
	}
	r := entryReader{Reader: varint.NewReader(payload), left: int(b.n)}
	for r.next() {
		if live.live(r.last.Seq) {
			f(&r.last)
		}
	}
	return payloadError(&r.Reader)
}

func orCorrupt(err error) error {
	if err == nil {
		return ErrCorrupt
	}
	return err
}

// mergeRuns writes the live entries of sources to f. The sources must be adjacent runs in segment
// order.
func mergeRuns(x *index, sources []*blockReader, f disk.File, into *run) error {
	w := newBlockWriter(f)
	writeRunHeader(w, into)
	m := merger{index: x, w: w}
	for i := range sources {
		if err := m.advance(sources, i); err != nil {
			return err
		}
	}
	for {
		queue, ok := lowestQueue(sources)
		if !ok {
			break
		}
		before := m.n
		for i := range sources {
			if err := m.copyQueue(sources, i, queue); err != nil {
				return err
			}
		}
		m.endBlock(queue)
		if m.n > before {
			into.queues = append(into.queues, queue)
		}
	}
	into.entries, into.notes = m.n, m.notes
	var err error
	into.bytes, err = w.finish()
	return err
}

// merger copies live entries from runs into another.
type merger struct {
	index *index
	w     *blockWriter
	block entryWriter // encodes the current block
	count int         // entries in the current block
	n     int         // total entries
	live  []Entry     // of the block that is being copied
	notes noteSample
}

// advance moves source i to its next block, and sets it to nil at its end.
func (m *merger) advance(sources []*blockReader, i int) error {
	ok, err := sources[i].next()
	if err == nil && ok && sources[i].typ != blockEntries {
		err = sources[i].damaged(sources[i].off)
	}
	if !ok {
		sources[i] = nil
	}
	return err
}

// lowestQueue returns the lowest queue number among the sources' current blocks.
func lowestQueue(sources []*blockReader) (queue uint64, ok bool) {
	for _, s := range sources {
		if s != nil && (!ok || s.queue < queue) {
			queue, ok = s.queue, true
		}
	}
	return queue, ok
}

// copyQueue copies the entries of queue from source i.
func (m *merger) copyQueue(sources []*blockReader, i int, queue uint64) error {
	for sources[i] != nil && sources[i].queue == queue {
		if err := m.copyBlock(sources[i]); err != nil {
			return fmt.Errorf("%s: %w", sources[i].name, err)
		}
		if err := m.advance(sources, i); err != nil {
			return err
		}
	}
	return nil
}

func (m *merger) copyBlock(s *blockReader) error {
	err := m.readLive(s)
	for i := range m.live {
		if m.w.size() >= blockTarget {
			m.endBlock(s.queue)
		}
		m.w.p = m.block.append(m.w.p, &m.live[i])
		m.notes.see(s.queue, &m.live[i])
		m.count++
		m.n++
	}
	return err
}

// readLive fills m.live. Every commit needs the index's lock, so no file is written under it.
func (m *merger) readLive(s *blockReader) error {
	m.live = m.live[:0]
	m.index.mu.Lock()
	defer m.index.mu.Unlock()
	filter := m.index.filter(s.queue)
	if filter.gone {
		return nil
	}
	return readEntries(varint.NewReader(s.payload), int(s.count), func(e *Entry) {
		if filter.live(e.Seq) {
			m.live = append(m.live, *e)
		}
	})
}

// endBlock ends the current block unless it is empty.
func (m *merger) endBlock(queue uint64) {
	if m.count > 0 {
		m.w.flush(blockHeader{count: uint32(m.count), typ: blockEntries, queue: queue})
	}
	m.block, m.count = entryWriter{}, 0
}

// firstRunFrom returns the index of the first of the sorted runs that ends at or after a segment, or len(runs).
func firstRunFrom(runs []*run, segment uint32) int {
	return sort.Search(len(runs), func(i int) bool { return runs[i].last >= segment })
}
