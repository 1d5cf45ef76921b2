package store

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/store/permuted"
)

const (
	// mergeGap is the most bytes that are read in vain to save a read. A cloud volume transfers about as many in the
	// time of one operation.
	mergeGap = 32 << 10
	// scatteredGap replaces mergeGap for a scattered window, whose reads mostly come from the page cache. Copying so many bytes costs
	// about as much as a system call.
	scatteredGap = 4 << 10
	// usualExtra is what a record is expected to add to its message's body, in bytes, until a fetch has seen more.
	usualExtra = 256
)

// fetch reads a set of messages into memory, in as few ranges as pays, and those in parallel. Whatever is unusual
// about a message, such as damage or a move meanwhile, it leaves to a Reader.
//
// It has a reference to each message while it runs. It keeps those to transient messages to its end, because their
// positions are reused.
type fetch struct {
	s         *Store
	items     []fetchItem // sorted by pos once it runs
	first     Pos         // the message that is needed first
	extra     int         // see usualExtra
	expected  int         // bytes
	oversized bool        // it has one message, which exceeds its share of memory
	scattered bool        // see Window.Scattered
	reserved  int64       // of fetchPool.oversized

	owners   atomic.Int32 // the window and the run; the last frees the memory
	finished atomic.Bool  // the fields belong to the window from then on
	loaded   atomic.Int64 // bytes of payloads
	misses   int          // ranges that were not in the page cache

	failing atomic.Bool           // a message could not be read now, so only the first is still worth an attempt
	failure atomic.Pointer[error] // why the first could not be read now, or nil
	pause   time.Duration         // by which a failure delays the end of the fetch, and so the next attempt

	mu     sync.Mutex
	chunks []*chunk // held for the items; guarded by mu until finished

	cursor, used int // the item that was found last, and the number of those that were read
}

// fetchItem is one message of a fetch. It was left out if it has neither a payload nor an error.
type fetchItem struct {
	pos     Pos
	size    uint32 // of the body
	payload []byte
	c       *chunk // has the payload; nil if that is the garbage collector's
	err     error  // only if the message is Lost
}

// located is the place of an item's record.
type located struct {
	item     *fetchItem
	now      Pos   // differs from the item's position if the message was carried
	from, to int64 // in the file as it is stored; to is an estimate
}

// fetchRange is what one read brings.
type fetchRange struct {
	file     *pooledFile // nil if the records are left to a Reader
	from, to int64
	records  []located
}

func (f *fetch) abandoned() bool { return f.owners.Load() < 2 }

// run reads the messages.
func (f *fetch) run() {
	running := f.s.fetches.running.Add(1)
	defer f.s.fetches.running.Add(-1)
	slices.SortFunc(f.items, func(a, b fetchItem) int { return cmp.Compare(a.pos, b.pos) })
	var missed []fetchRange
	for rest := f.places(); len(rest) > 0 && !f.abandoned(); {
		n := 1
		for n < len(rest) && rest[n].now.segment() == rest[0].now.segment() {
			n++
		}
		file := f.locate(rest[:n])
		if file != nil {
			file.g.fetches.Add(1)
			defer file.g.fetches.Add(-1)
		}
		missed, rest = f.readCached(missed, file, rest[:n]), rest[n:]
	}
	var next atomic.Int64
	var helpers sync.WaitGroup
	work := func() {
		for i := next.Add(1); i <= int64(len(missed)) && !f.abandoned(); i = next.Add(1) {
			f.read(&missed[i-1], true)
		}
	}
	for range min(len(missed), readsInFlight/int(running)) - 1 {
		helpers.Go(work)
	}
	work()
	helpers.Wait()
	f.misses = len(missed)
	f.eachSegment(func(p Pos, n int) {
		if !p.Transient() {
			f.s.release(p.segment(), n)
		}
	})
}

// eachSegment calls do for each series of n items in one segment, with the position of the first.
func (f *fetch) eachSegment(do func(p Pos, n int)) {
	for i, n := 0, 0; i < len(f.items); i += n {
		for n = 1; i+n < len(f.items) && f.items[i+n].pos.segment() == f.items[i].pos.segment(); {
			n++
		}
		do(f.items[i].pos, n)
	}
}

// places returns where the records are in the log, in its order.
func (f *fetch) places() []located {
	list, carried := make([]located, len(f.items)), false
	for i := range list {
		it := &f.items[i]
		now := it.pos
		if !now.Transient() {
			if to, moved := f.s.segmentOf(now).moved.Load().find(now.offset()); moved {
				now, carried = to, true
			}
		}
		list[i] = located{it, now, int64(now.offset()), int64(now.offset()) + int64(it.size) + int64(f.extra)}
	}
	if carried {
		slices.SortFunc(list, func(a, b located) int { return cmp.Compare(a.now, b.now) })
	}
	return list
}

// locate opens the file of records in one segment, and sorts them by their place there. It returns nil if it cannot.
func (f *fetch) locate(records []located) *pooledFile {
	g := f.s.segments.get(records[0].now.segment())
	if g == nil || f.s.Resident(records[0].now) { // transient, or just carried, so there may be no file yet
		return nil
	}
	open, err := f.s.files.openForRead(g)
	if err != nil {
		return nil
	}
	sorted, is := open.File.(*permuted.File)
	if !is {
		return &pooledFile{s: f.s, g: g, file: open.File, scattered: f.scattered}
	}
	file, offsets := &pooledFile{s: f.s, g: g, file: sorted.File, sorted: true, scattered: f.scattered}, make([]uint32, len(records))
	for i := range records {
		offsets[i] = records[i].now.offset()
	}
	cursor := sorted.Cursor(file)
	defer cursor.Close()
	for i := range records {
		at, size, err := cursor.Locate(offsets[i], offsets[i+1:])
		if err != nil {
			return nil
		}
		r := &records[i]
		r.from, r.to = at, at+min(r.to-r.from, int64(size))
	}
	slices.SortFunc(records, func(a, b located) int { return cmp.Compare(a.from, b.from) })
	return file
}

// readCached joins records to ranges, reads those that need no disk, and appends the others to missed.
func (f *fetch) readCached(missed []fetchRange, file *pooledFile, records []located) []fetchRange {
	gap := int64(mergeGap)
	if f.scattered {
		gap = scatteredGap
	}
	for len(records) > 0 {
		r, n := fetchRange{file: file, from: records[0].from, to: records[0].to}, 1
		for ; n < len(records) && records[n].from-r.to <= gap && records[n].to-r.from <= readMax; n++ {
			r.to = max(r.to, records[n].to)
		}
		r.records, records = records[:n], records[n:]
		if !f.read(&r, false) {
			missed = append(missed, r)
		}
	}
	return missed
}

// read loads the items of a range. Without wait it reports whether the page cache had it.
func (f *fetch) read(r *fetchRange, wait bool) bool {
	if r.file != nil && !f.readFile(r, wait) || r.file == nil && !wait {
		return false
	}
	reader := Reader{s: f.s}
	defer reader.Done()
	for i := range r.records {
		it := r.records[i].item
		if it.payload != nil || f.skips(it) || f.failing.Load() && it.pos != f.first {
			continue
		}
		f.s.fetches.atDisk(int(it.size), func() { it.payload, it.err = reader.Read(it.pos) })
		if it.err != nil && !Lost(it.err) {
			f.failing.Store(true)
			if it.pos == f.first {
				f.failure.Store(new(it.err))
			}
			it.err = nil
		}
		f.loaded.Add(int64(len(it.payload)))
		if c := reader.c; c != nil && c.disk != nil && len(it.payload) >= len(c.mem.b)/2 {
			it.c = f.keep(c)
		} else {
			it.payload = slices.Clone(it.payload)
		}
	}
	return true
}

// skips reports whether an item is left out, because headers have taken far more memory than was expected.
func (f *fetch) skips(it *fetchItem) bool {
	return f.loaded.Load() > int64(2*f.expected+readMax) && it.pos != f.first
}

// readFile loads the items whose records are intact and within the range.
func (f *fetch) readFile(r *fetchRange, wait bool) bool {
	n := int(r.to - r.from)
	c := &chunk{mem: f.s.memory.getExact(n), disk: &diskRead{}}
	c.word.Store(oneHold)
	defer f.s.cache.drop(c)
	if wait {
		n, _ = r.file.ReadAt(c.mem.b[:n], r.from) // the Reader meets an error again, and reports it
	} else if !r.file.cached(c.mem.b[:n], r.from) {
		return false
	}
	bytes, messages := 0, uint64(0)
	for i := range r.records {
		if at := &r.records[i]; !f.skips(at.item) {
			at.item.payload = at.parse(c.mem.b[min(int(at.from-r.from), n):n])
			bytes += len(at.item.payload)
			if at.item.payload != nil {
				messages++
			}
		}
	}
	f.loaded.Add(int64(bytes))
	f.s.stats.diskMessages.Add(messages)
	var own []byte
	if bytes < len(c.mem.b)/2 {
		own = make([]byte, 0, bytes)
	} else {
		f.keep(c)
	}
	for i := range r.records {
		switch it := r.records[i].item; {
		case it.payload == nil:
		case own == nil:
			it.c = c
		default:
			own = append(own, it.payload...)
			it.payload = slices.Clip(own[len(own)-len(it.payload):])
		}
	}
	return true
}

// parse returns the message of the record at the start of p, or nil if that is not the expected one.
func (l *located) parse(p []byte) []byte {
	rec, err := parseRecord(p, l.now.segment(), l.now.offset(), len(p))
	switch {
	case err != nil:
	case rec.kind == kindMessage && l.now == l.item.pos:
		return slices.Clip(rec.payload)
	case rec.kind == kindCarried:
		if was, message, err := parseCarried(rec.payload); err == nil && was == l.item.pos {
			return slices.Clip(message)
		}
	}
	return nil
}

// keep takes a hold on c until the fetch ends.
func (f *fetch) keep(c *chunk) *chunk {
	c.hold()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.chunks = append(f.chunks, c)
	return c
}

// find returns the item for p if it was loaded, or nil. f is nil or finished.
func (f *fetch) find(p Pos) *fetchItem {
	if f == nil || len(f.items) == 0 || p < f.items[0].pos || p > f.items[len(f.items)-1].pos {
		return nil
	}
	if f.cursor+1 < len(f.items) && f.items[f.cursor+1].pos == p {
		f.cursor++
	} else if f.items[f.cursor].pos != p {
		f.cursor, _ = slices.BinarySearchFunc(f.items, p, func(it fetchItem, p Pos) int { return cmp.Compare(it.pos, p) })
	}
	if it := &f.items[f.cursor]; it.pos == p && (it.payload != nil || it.err != nil) {
		return it
	}
	return nil
}

// release ends one owner's use of f, which may be nil.
func (f *fetch) release() {
	if f == nil || f.owners.Add(-1) > 0 {
		return
	}
	for _, c := range f.chunks {
		f.s.cache.drop(c)
	}
	f.eachSegment(func(p Pos, n int) {
		if p.Transient() {
			f.s.release(p.segment(), n)
		}
	})
	f.s.fetches.oversized.Release(f.reserved)
}
