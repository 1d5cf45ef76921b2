package store

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store/permuted"
)

// Sorting
//
// Queues that fill side by side are interleaved in the log, so reading one of them back takes a disk operation for
// each message. The compactor therefore replaces the file of such a segment with one that has the same bytes in
// order of queue and priority (package permuted). Positions, records and checksums stay as they are, so sorting needs
// no memory per message and no checkpoint, and a crash leaves one file or the other. Only a backlog pays the second
// write. scatter.go finds the segments that are worth it.

const (
	// sortAfter is how long a segment must keep its messages to count as a backlog.
	sortAfter = 5 * time.Second
	// sortShare limits sorting to 1/sortShare of the time while others use the disk.
	sortShare = 8
	// sortAtClose limits the sorting in Close, which may be the last time that the page cache has the files.
	sortAtClose = 3 * time.Second
	// laneFiller is the most bytes of other records that stay behind a message, which saves two extents.
	laneFiller = 128
)

// errSortStopped means that the time for sorting is over.
var errSortStopped = errors.New("sorting was stopped")

// sortBacklog sorts one segment, if one is due. The caller holds mu.
func (k *compactor) sortBacklog() error {
	if wait := time.Until(k.nextSort); wait > 0 {
		k.wakeAfter(wait)
		return nil
	}
	g := k.toSort(k.lasts)
	if g == nil {
		return nil
	}
	traffic := func() uint64 { return uint64(k.s.log.end()) + k.s.stats.diskRead.Load() }
	began, before := time.Now(), traffic()
	err := k.sortSegment(g, k.stopped)
	if traffic()-before > uint64(g.size/16) {
		k.nextSort = time.Now().Add((sortShare - 1) * time.Since(began))
	}
	k.nudge()
	return err
}

// sortRest sorts segments for up to sortAtClose. The caller holds mu.
func (k *compactor) sortRest() error {
	end := time.Now().Add(sortAtClose)
	late := func() bool { return time.Now().After(end) }
	for !k.pinned && !late() {
		g := k.toSort(func(*segment) bool { return true })
		if g == nil {
			break
		}
		if err := k.sortSegment(g, late); err != nil {
			return err
		}
	}
	return nil
}

// toSort returns the newest segment that is worth sorting and due, or nil. The newest is the likeliest to be cached,
// and the last to be consumed.
func (k *compactor) toSort(due func(*segment) bool) (chosen *segment) {
	if k.s.Tight() {
		return nil
	}
	k.s.segments.each(func(id uint32, g *segment) bool {
		if id < k.rooted && !g.gone.Load() && g.worthSorting() && due(g) {
			chosen = g
		}
		return id < k.rooted
	})
	return chosen
}

// lasts reports whether g has kept nearly all its messages for sortAfter, or through a restart. If not, it schedules
// another look.
func (k *compactor) lasts(g *segment) bool {
	x, refs := g.scatter, references(g.refs.Load())
	if refs < x.references-x.references/8 {
		x.since, x.references = time.Now(), refs
	}
	wait := sortAfter - time.Since(x.since)
	if wait > 0 {
		k.wakeAfter(wait)
	}
	return wait <= 0
}

// sortSegment replaces the file of g with a sorted one. It gives up if stop returns true. A segment that cannot be read,
// or for which there is no space, stays as it is until the next start.
func (k *compactor) sortSegment(g *segment, stop func() bool) error {
	err := k.writeSorted(g, stop)
	switch {
	case errors.Is(err, errSortStopped):
		return nil
	case err == nil:
		g.sorted, g.trimmed = true, true
		k.s.files.reopen(g)
		k.s.stats.sorted.Add(uint64(g.end.Load()))
		return nil
	case isReadError(err) || isShortage(err):
		*g.scatter = scatter{}
		k.s.logger.Warn("a segment of the message store stays unsorted", "segment", g.id, "err", err)
		return nil
	}
	return fmt.Errorf("sorting log segment %d: %w", g.id, err)
}

func (k *compactor) writeSorted(g *segment, stop func() bool) error {
	path := k.s.files.path(segmentName(g.id))
	from, err := openExactly(k.s.o.FS, path)
	if err != nil {
		return fmt.Errorf("%w: %w", errReading, err)
	}
	defer from.Close()
	plan, err := k.planLanes(g, sortSource{from, stop})
	if err != nil {
		return fmt.Errorf("%w: %w", errReading, err)
	}
	return replaceFile(k.s.o.FS, path, func(to disk.File) error {
		if err := to.Allocate(plan.Size()); err != nil {
			return err
		}
		return plan.Write(&syncingWriter{file: to}, sortSource{from, stop})
	})
}

// planLanes gives each live message of g the lane of its queue and priority. Lane 0 has the rest.
func (k *compactor) planLanes(g *segment, file io.ReaderAt) (*permuted.Plan, error) {
	found := gatherer{index: k.s.index, queues: map[uint64]*gathered{}}
	sc, starts := k.s.scan(file, g.id, g.end.Load()), []uint32{0}
	for sc.skipMessages = true; sc.off < sc.end; {
		r, err := sc.next()
		if err == nil && r.kind == kindEnqueue {
			err = found.enqueue(r.payload)
		}
		if err != nil {
			return nil, err
		}
		starts = append(starts, r.off)
	}
	lanes, numbers, lengths := make([]uint32, len(starts)), map[lane]uint32{}, []int{found.n + 1}
	for queue, entries := range found.queues {
		err := entries.each(func(e *Entry) {
			// A message in several queues goes with the shortest. The longer ones read more of the file anyway.
			i, here := slices.BinarySearch(starts, e.Pos.offset())
			if !here || e.Pos.segment() != g.id || lengths[lanes[i]] <= entries.n {
				return
			}
			l := laneOf(queue, e)
			if numbers[l] == 0 {
				numbers[l], lengths = uint32(len(lengths)), append(lengths, entries.n)
			}
			lanes[i] = numbers[l]
		})
		if err != nil {
			return nil, err
		}
	}
	plan, current, filler := new(permuted.Plan), uint32(0), uint32(0)
	starts = append(starts, sc.end)
	for i, own := range lanes {
		size := starts[i+1] - starts[i]
		filler += size
		if own != 0 || filler > laneFiller {
			current, filler = own, 0
		}
		plan.Add(size, current)
	}
	return plan, nil
}

// sortSource reads the file that is being sorted, until stop returns true.
type sortSource struct {
	file disk.File
	stop func() bool
}

func (s sortSource) ReadAt(p []byte, off int64) (int, error) {
	if s.stop() {
		return 0, errSortStopped
	}
	n, err := s.file.ReadAt(p, off)
	if n < len(p) {
		return n, fmt.Errorf("%w: %w", disk.ErrUnreadable, err)
	}
	return n, nil
}

// syncingWriter syncs after each write, so that a commit never finds more than one ahead of it at the disk.
type syncingWriter struct {
	file disk.File
	at   int64
}

func (w *syncingWriter) Write(p []byte) (int, error) {
	n, err := w.file.WriteAt(p, w.at)
	w.at += int64(n)
	if err != nil {
		return n, err
	}
	return n, w.file.Sync()
}
