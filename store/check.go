package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"amqpd/internal/plumbing/disk"
	"amqpd/store/permuted"
)

// checkDir verifies the data directory of a stopped node. It prints one line to w for each problem, then
// a summary. It reads every byte from the disk and modifies nothing. The error wraps ErrCorrupt if
// there is damage. The segments of streams need Inspect.
func checkDir(o Options, w io.Writer) error {
	o, err := o.withDefaults()
	if err != nil {
		return err
	}
	own, err := readFormat(o.FS, o.Dir)
	if err != nil {
		return fmt.Errorf("%s is not a data directory of amqpd: %w", o.Dir, err)
	}
	if err := own.checkSupported(o.Dir); err != nil {
		return err
	}
	lock, err := lockDir(o.FS, o.Dir)
	if err != nil {
		return err
	}
	c := newChecker(o, w)
	c.format = own.format
	return errors.Join(c.check(), lock.Close())
}

// checker holds the state of one check.
type checker struct {
	w      io.Writer
	s      *Store // not running
	format int    // the directory's format; a check does not upgrade it
	folded LSN    // definitions up to this LSN exist only in the table
	bad    int

	remedies []func(putAside func(file string) error) error // for the damage of streams

	tails map[uint64][]Entry // by queue; see findTails

	places   map[uint32]*places // by segment
	messages int
	bytes    uint64
	entries  int
	lost     map[lostPlace]*lostMessages
}

// places lists the offsets of the intact messages in a segment.
type places struct {
	messages []uint32 // offsets, ascending
	carried  []uint32
}

// lostMessages summarizes the messages of one queue that are missing from one segment.
type lostMessages struct {
	n           int
	first, last uint64 // sequence numbers
}

type lostPlace struct {
	segment uint32
	queue   uint64
}

// newChecker returns a checker. The caller holds the directory's lock.
func newChecker(o Options, w io.Writer) *checker {
	o.Log = slog.New(slog.DiscardHandler)
	c := &checker{w: w, format: len(formats), places: map[uint32]*places{}, lost: map[lostPlace]*lostMessages{}, s: newParts(o)}
	c.s.checking = true
	c.s.damages.report = func(d Damage) {
		c.bad++
		fmt.Fprintln(w, d)
	}
	return c
}

// fromDisk evicts every file from the page cache, which may be intact where the disk is not.
func (c *checker) fromDisk() error {
	dir := c.s.files.dir
	names, err := c.s.o.FS.List(dir)
	if err != nil {
		return err
	}
	paths := []string{filepath.Join(c.s.o.Dir, definitionsName), filepath.Join(c.s.o.Dir, definitionsCopy)}
	for _, name := range names {
		paths = append(paths, filepath.Join(dir, name))
	}
	for _, path := range paths {
		if err := ignoreMissing(c.s.o.FS.Reload(path)); err != nil {
			return err
		}
	}
	return nil
}

// check verifies the definitions, the checkpoint, the log and the runs. The error wraps ErrCorrupt if
// it finds damage.
func (c *checker) check() error {
	if err := c.fromDisk(); err != nil {
		return err
	}
	r := &recovery{s: c.s}
	if err := c.root(r); err != nil {
		return err
	}
	if err := c.definitions(r); err != nil {
		return err
	}
	if err := r.findFiles(); err != nil {
		return err
	}
	used, err := r.used(len(r.root.runs))
	if err != nil {
		return err
	}
	if r.fresh && used {
		c.s.damage(Damage{File: inLog(checkpointNames[0]), What: "missing"})
	}
	if err := r.replay(); err != nil {
		return err
	}
	for _, f := range r.logs {
		if err := c.segment(f); err != nil {
			return err
		}
	}
	c.s.restoreMoves(r.moved)
	if err := disk.Retry(c.findTails); err != nil {
		return err
	}
	if err := c.indexed(r); err != nil {
		return err
	}
	c.reportLost()
	if streams := c.s.o.streams; streams != nil {
		defer c.s.files.closeAll()
		defer c.s.cache.close()
		if err := streams(Inspection{c}); err != nil {
			return err
		}
	}
	fmt.Fprintf(c.w, "%d segments, %d messages of %d bytes, %d queues, %d entries: ",
		len(r.logs), c.messages, c.bytes, len(c.s.index.queues), c.entries)
	if c.bad == 0 {
		fmt.Fprintln(c.w, "no damage")
		return nil
	}
	fmt.Fprintf(c.w, "%d places are damaged\n", c.bad)
	return fmt.Errorf("%d places in %s are damaged: %w", c.bad, c.s.o.Dir, ErrCorrupt)
}

// root reads the checkpoint. If there is no intact checkpoint, the check continues in rebuild mode, as
// repairDir would.
func (c *checker) root(r *recovery) error {
	err := r.readRoot()
	if r.fresh || errors.Is(err, ErrCorrupt) {
		c.s.o.rebuild = true
		return r.readRoot()
	}
	return err
}

// definitions checks both files of the definitions table.
func (c *checker) definitions(r *recovery) error {
	c.folded, r.folded = r.root.folded, r.root.folded
	if c.format > 1 {
		err := r.openDefinitions()
		if errors.Is(err, disk.ErrUnreadable) {
			return err
		}
		if err != nil { // openDefinitions reports the damage
			r.folded, r.from = 0, 0 // a repair would replay the whole log
		}
		return nil
	}
	t := &c.s.definitions.table
	for _, f := range []struct {
		name  string
		check func() error
	}{
		{definitionsName, func() error { _, _, err := readBolt(t.fs, t.dir); return err }},
		{definitionsCopy, func() error { return t.readRuns(&t.files[1], everything) }},
	} {
		if err := f.check(); ignoreMissing(err) != nil {
			c.s.damage(Damage{File: f.name, What: err.Error(), remedy: newDefinitions})
		}
	}
	return nil
}

// segment reads all records of a segment and notes the offsets of its messages. Damage that the replay
// has already reported is not reported again.
func (c *checker) segment(f *logFile) error {
	g := newSegment(f.segmentHeader)
	g.end.Store(f.end)
	c.s.segments.set(g.id, g)
	file, err := openWhole(c.s.o.FS, c.s.files.path(segmentName(f.segment)))
	if err != nil {
		return err
	}
	defer file.Close()
	if sorted, is := file.(*permuted.File); is && !sorted.Redundant() {
		c.s.damage(Damage{File: inLog(segmentName(f.segment)), What: "a copy of the sorted file's table is damaged", remedy: newLayout})
	}
	p := &places{}
	c.places[f.segment] = p
	sc := c.s.scan(file, f.segment, f.end)
	for {
		rec, err := sc.next()
		switch {
		case err == nil:
			c.note(p, rec)
		case errors.Is(err, errReading):
			return err
		case sc.off == sc.end:
			return nil
		default:
			if err := c.s.skipDamage(sc); err != nil {
				return err
			}
		}
	}
}

func (c *checker) note(p *places, rec record) {
	switch rec.kind {
	case kindMessage:
		p.messages = append(p.messages, rec.off)
		c.messages++
		c.bytes += uint64(len(rec.payload))
	case kindCarried:
		p.carried = append(p.carried, rec.off)
	}
}

// indexed checks that every live entry has its message. It covers the entries in the runs and those in
// the replayed segments.
func (c *checker) indexed(r *recovery) error {
	for _, run := range r.root.runs {
		if err := c.run(run); err != nil {
			return err
		}
	}
	g := gatherer{index: c.s.index, queues: map[uint64]*gathered{}}
	for _, f := range r.logs {
		if r.indexed(f.segment) {
			continue
		}
		if err := c.s.compactor.gather(&g, c.s.segments.get(f.segment), f.end); err != nil {
			return err
		}
	}
	for queue, some := range g.queues {
		if err := some.each(func(e *Entry) { c.entry(queue, e) }); err != nil {
			return fmt.Errorf("queue %d: %w", queue, err) // not damage: it was just encoded
		}
	}
	return nil
}

// run checks both files of r, and the entries in an intact one. Open repairs runs, so their damage has no remedy.
func (c *checker) run(r *run) error {
	first, second, err := c.s.verifyRun(r)
	if !first && !second {
		return err
	}
	name := r.name()
	if !first {
		name = r.copyName()
	}
	return c.s.eachBlockOf(r, name, func(b runBlock, payload []byte) error {
		return c.s.eachLive(b, payload, func(e *Entry) { c.entry(b.queue, e) })
	})
}

// intact reports whether the check has found the message at pos, in the place where a Reader looks for it.
func (c *checker) intact(pos Pos) bool {
	g := c.s.segments.get(pos.segment())
	if g == nil {
		return false
	}
	found := false
	if now, carried := g.moved.Load().find(pos.offset()); carried {
		_, found = slices.BinarySearch(c.places[now.segment()].carried, now.offset())
	} else if p := c.places[g.id]; p != nil {
		_, found = slices.BinarySearch(p.messages, pos.offset())
	}
	return found
}

// entry checks that the message of e, if it has one, is intact.
func (c *checker) entry(queue uint64, e *Entry) {
	c.entries++
	if e.Note() {
		return
	}
	if c.intact(e.Pos) {
		c.keepTail(queue, e)
		return
	}
	at := lostPlace{e.Pos.segment(), queue}
	some := c.lost[at]
	if some == nil {
		some = &lostMessages{first: e.Seq}
		c.lost[at] = some
	}
	some.n++
	some.last = e.Seq
}

// reportLost reports the missing messages by segment and queue.
func (c *checker) reportLost() {
	places := slices.SortedFunc(maps.Keys(c.lost), func(a, b lostPlace) int {
		return cmp.Or(cmp.Compare(a.segment, b.segment), cmp.Compare(a.queue, b.queue))
	})
	for _, at := range places {
		some, missing := c.lost[at], ""
		if c.s.segments.get(at.segment) == nil {
			missing = "missing; "
		}
		c.s.damage(Damage{File: inLog(segmentName(at.segment)), What: fmt.Sprintf(
			"%squeue number %d has lost %d messages, of those from %d to %d", missing, at.queue, some.n, some.first, some.last)})
	}
}
