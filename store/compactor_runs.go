package store

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"amqpd/internal/plumbing/disk"
)

const (
	// runsPerLevel is the number of similarly sized runs that triggers a merge. Levels are powers of four,
	// so a long-lived entry is rewritten once each time the backlog quadruples.
	runsPerLevel = 4
	// runsMax is the most runs that merging leaves, whatever their sizes. Releases up to 0.6.0 could leave thousands.
	runsMax = 16
	// openRunsMax is the most run files that a merge or a start keeps open.
	openRunsMax = 32
	// mergesAtOnce limits the merges before one checkpoint, so that the compactor's other work and Close do not wait
	// for thousands of runs.
	mergesAtOnce = 32
	// entriesPerTombstone is the number of entries that are worth rewriting to be rid of one tombstone.
	entriesPerTombstone = 64
)

// indexSegments writes the live entries enqueued in gs, if any, to a new run. Damage is reported and
// skipped. The caller holds mu.
func (k *compactor) indexSegments(gs []*segment) error {
	if len(gs) == 0 {
		return nil
	}
	g := gatherer{index: k.s.index, queues: map[uint64]*gathered{}}
	for _, seg := range gs {
		if k.s.index.drained(seg.id) {
			continue
		}
		var err error
		if own := k.s.index.enqueuedIn(seg.id); own != nil {
			err = own.each(g.enqueue)
		} else {
			err = k.gather(&g, seg, seg.end.Load())
		}
		if err != nil {
			return err
		}
	}
	if g.n > 0 {
		r := &run{number: k.nextRun, first: gs[0].id, last: gs[len(gs)-1].id}
		if err := k.writeRun(r, func(f disk.File) error { return g.write(f, r) }); err != nil {
			return err
		}
		k.runs = append(k.runs, r)
		k.measureScatter(&g, r)
	}
	for _, seg := range gs {
		seg.indexed = true
		k.s.index.forgetEnqueued(seg.id)
	}
	return nil
}

// gather adds the live entries enqueued in seg before the offset end to g.
func (k *compactor) gather(g *gatherer, seg *segment, end uint32) error {
	f, err := openSegment(k.s.o.FS, k.s.files.path(segmentName(seg.id)))
	if err != nil {
		return fmt.Errorf("%w: %w", errReading, err)
	}
	defer f.Close()
	if k.started {
		readExactly(f)
	}
	sc := k.s.scan(f, seg.id, end)
	sc.skipMessages = k.s.damageCount() == 0
	for verified := sc.off; ; {
		r, err := sc.next()
		if err == nil && r.kind == kindEnqueue {
			err = g.enqueue(r.payload)
		}
		switch {
		case err == nil && r.kind == kindMessage:
		case err == nil:
			verified = sc.off
		case errors.Is(err, errEnd) && sc.off == sc.end:
			return nil
		case errors.Is(err, errReading):
			return err
		case sc.skipMessages && !errors.Is(err, errPayload): // a damaged length may have skipped intact records
			sc.off, sc.skipMessages = verified, false
		default:
			if err := k.s.skipDamage(sc); err != nil {
				return err
			}
		}
	}
}

// writeRun creates the file of r, fills it by calling write, and makes it durable. r must have the
// next run number.
func (k *compactor) writeRun(r *run, write func(disk.File) error) error {
	k.nextRun++
	path := k.s.files.path(r.name())
	f, err := k.s.o.FS.Create(path)
	if err != nil {
		return fmt.Errorf("creating index run: %w", err)
	}
	err = errors.Join(write(f), f.Close())
	if err == nil {
		err = k.s.o.FS.SyncDir(k.s.files.dir)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("writing index run %d: %w", r.number, err), k.s.o.FS.Remove(path))
	}
	k.s.stats.indexed.Add(uint64(r.bytes))
	r.weight = k.references(r) + r.notes.total
	return nil
}

// weigh estimates the number of live entries in a run.
func (k *compactor) weigh(r *run) int { return k.references(r) + r.notes.live(k.s.index) }

// references counts the references to messages in the segments of a run.
func (k *compactor) references(r *run) int {
	n := 0
	k.s.segments.eachIn(r.first, r.last, func(_ uint32, g *segment) bool {
		n += references(g.refs.Load())
		return true
	})
	return n
}

// compact merges runs of similar size and rewrites runs that have few live entries left. The caller
// holds mu.
func (k *compactor) compact() error {
	k.mergesLeft = false
	if k.pinned {
		return nil
	}
	for range mergesAtOnce {
		from, to := k.chooseRuns()
		if from == to {
			return nil
		}
		merged, err := k.mergeRuns(k.runs[from:to])
		if err != nil {
			return err
		}
		k.garbage = append(k.garbage, k.runs[from:to]...)
		if merged.entries == 0 {
			k.garbage = append(k.garbage, merged)
			k.runs = slices.Delete(k.runs, from, to)
			continue
		}
		k.runs = slices.Replace(k.runs, from, to, merged)
	}
	k.mergesLeft = true
	k.nudge()
	return nil
}

// chooseRuns returns the range of runs to merge. A range of one run means a rewrite, and an empty
// range means that there is nothing to do.
func (k *compactor) chooseRuns() (from, to int) {
	if excess := len(k.runs) - runsMax; excess > 0 {
		return smallestNeighbours(k.runs, min(max(excess+1, runsPerLevel), openRunsMax))
	}
	for i, r := range k.runs {
		if k.worthRewriting(r) {
			return i, i + 1
		}
	}
	for i := range k.runs {
		highest, n := 0, 0
		for j, r := range k.runs[i:] {
			switch level := bits.Len(uint(r.entries)) / 2; {
			case level > highest:
				highest, n = level, 1
			case level == highest:
				n++
			}
			if n == runsPerLevel {
				return i, i + j + 1
			}
		}
	}
	return 0, 0
}

// worthRewriting reports whether r has lost half of its live entries, or keeps many tombstones.
func (k *compactor) worthRewriting(r *run) bool {
	live := k.weigh(r)
	if live < r.weight/2 || (r.weight == 1 && live == 0) {
		return true
	}
	return len(k.s.index.droppedAmong(r.queues))*entriesPerTombstone >= r.entries
}

// smallestNeighbours returns the range of n runs that has the fewest entries.
func smallestNeighbours(runs []*run, n int) (from, to int) {
	sum, least := 0, math.MaxInt
	for i, r := range runs {
		sum += r.entries
		if i >= n {
			sum -= runs[i-n].entries
		}
		if i+1 >= n && sum < least {
			least, to = sum, i+1
		}
	}
	return to - n, to
}

// mergeRuns writes the live entries of neighbouring runs into a new one.
func (k *compactor) mergeRuns(runs []*run) (*run, error) {
	sources := make([]*blockReader, 0, len(runs))
	for _, r := range runs {
		f, err := disk.Open(k.s.o.FS, k.s.files.path(r.name()))
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errReading, err)
		}
		defer f.Close()
		readExactly(f)
		b, err := openRun(f, r)
		if err != nil {
			return nil, err
		}
		sources = append(sources, b)
	}
	into := &run{number: k.nextRun, first: runs[0].first, last: runs[len(runs)-1].last}
	err := k.writeRun(into, func(f disk.File) error { return mergeRuns(k.s.index, sources, f, into) })
	return into, err
}

// removeRuns removes the runs that the root no longer lists. The caller holds mu.
func (k *compactor) removeRuns() error {
	for len(k.garbage) > 0 {
		r := k.garbage[0]
		for _, name := range []string{r.copyName(), r.name()} {
			var err error
			if r.damaged {
				err = k.s.setAside(name)
			} else {
				err = k.s.o.FS.Remove(k.s.files.path(name))
			}
			if ignoreMissing(err) != nil {
				return fmt.Errorf("removing index run: %w", err)
			}
		}
		k.garbage = k.garbage[1:]
	}
	k.garbage = nil
	return nil
}
