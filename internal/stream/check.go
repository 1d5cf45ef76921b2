package stream

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"path/filepath"
	"slices"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/kv"
	"amqpd/store"
)

// Check verifies a data directory that may have streams. It also reads all their segments.
func Check(dir string, w io.Writer) error { return store.Inspect(dir, w, false, inspect) }

// Repair repairs a data directory that may have streams. It sets each damaged segment
// aside and writes it again, with stand-ins for the damaged records. Readers still get those records
// from other replicas.
func Repair(dir string, w io.Writer) error { return store.Inspect(dir, w, true, inspect) }

// inspector checks the streams of a stopped node.
type inspector struct {
	store.Inspection
	s *Set // not running
}

func inspect(in store.Inspection) error {
	o := Options{Log: slog.New(slog.DiscardHandler)}
	o.FS, o.Dir = in.Dir()
	if kv.Check(filepath.Join(o.Dir, store.StreamsDir, checkpointName)) != nil { // opening would set it aside
		o.checkpoint = noCheckpoint{}
	}
	c := inspector{in, newSet(o)}
	summaries := c.s.summaries()
	c.s.mover.checkpoint.Close()
	numbers, err := c.s.files.replicas()
	if err != nil {
		return err
	}
	defer c.s.files.closeIdle(0)
	for _, number := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(numbers, maps.Keys(summaries))))) {
		if err := c.replica(number, summaries[number]); err != nil {
			return fmt.Errorf("checking %s: %w", c.s.files.folder(number), err)
		}
	}
	return nil
}

// relative returns a path relative to the data directory.
func (c *inspector) relative(path string) string {
	relative, _ := filepath.Rel(c.s.o.Dir, path) // path is below it
	return relative
}

func (c *inspector) replica(number uint64, summary []byte) error {
	synced, dropped := c.Progress(number)
	if dropped || synced == 0 && summary == nil { // deleted, or all its records are in the store
		return nil
	}
	files := &c.s.files
	firsts, err := files.segments(number)
	for i := 0; i < len(firsts) && err == nil; i++ {
		err = files.fs.Reload(files.path(number, firsts[i], segmentSuffix)) // the cache may hide damage
	}
	l := c.s.newLog(number)
	b := rebuild{l: l, files: files, must: synced, stop: math.MaxUint64, readOnly: true}
	var tail []stored
	if err == nil {
		tail, err = c.tail(number, synced)
	}
	b.tail = func() ([]stored, error) { return tail, nil }
	if len(tail) > 0 {
		b.stop = tail[0].front.Position()
	}
	if err == nil {
		err = b.segments(summary)
	}
	if err != nil {
		return err
	}
	for _, loss := range b.losses {
		c.Report(store.Damage{File: c.relative(files.folder(number)), What: loss})
	}
	damaged := len(b.losses) > 0
	for i, g := range l.segments {
		intact := len(l.segments) > 1 // a segment without a file is needed only if no other is left
		if g.start > 0 {
			if intact, err = c.segment(l, g); err != nil {
				return err
			}
		}
		var lost []lostDirect
		if i+1 == len(l.segments) || !hasFile(l.segments[i+1]) {
			if lost, err = c.direct(l, g, tail); err != nil {
				return err
			}
			tail = nil
		}
		if len(lost) > 0 || !intact && (g.start > 0 || damaged) {
			damaged = true
			c.Remedy(func(putAside func(string) error) error {
				return disk.Retry(func() error { return c.rewrite(l, g, lost, putAside) })
			})
		}
	}
	if damaged {
		c.Remedy(func(func(string) error) error { // it describes the old files
			return ignoreMissing(files.fs.Remove(filepath.Join(files.dir, checkpointName)))
		})
	}
	return nil
}

// segment reports the damage in a segment.
func (c *inspector) segment(l *Log, g *segment) (intact bool, err error) {
	file := c.relative(c.s.files.path(l.number, g.first, segmentSuffix))
	err = disk.Retry(func() error {
		_, err := l.headOf(g)
		return err
	})
	if intact = err == nil; errors.Is(err, errDamaged) {
		c.Report(store.Damage{File: file, To: g.start, What: "the head of a stream's segment is corrupt"})
	} else if err != nil {
		return false, err
	}
	r := l.readSegment(g)
	defer r.Done()
	for ; r.c.position < g.end.position; r.position++ {
		from, hole := r.c.point, r.hole
		err := disk.Retry(func() error {
			_, _, err := r.fromSegment(nil, false)
			return err
		})
		if err != nil {
			return false, err
		}
		if r.hole == hole {
			continue
		}
		intact = false
		c.reportHole(file, from, r.hole)
	}
	return intact, nil
}

func (c *inspector) reportHole(file string, from, to point) {
	what := "corrupt; lost: no messages, but maybe sequences or stored offsets of a stream"
	if to.offset > from.offset {
		what = fmt.Sprintf("corrupt; lost: offsets %d to %d of a stream, unless another replica has them", from.offset, to.offset-1)
	}
	c.Report(store.Damage{File: file, From: from.place, To: to.place, What: what})
}

// tail returns the intact records that the store has of a replica, from a position on.
func (c *inspector) tail(number, from uint64) (tail []stored, err error) {
	err = c.Messages(number, func(message []byte) {
		if r := Record(message); r.frontIntact() && r.Position() >= from {
			tail = append(tail, storedOf(r))
		}
	})
	return tail, err
}

// lostDirect is a damaged direct record of the tail.
type lostDirect struct {
	standIn  Record // of the same size
	distance int64  // from the synced end of its segment, in bytes
}

// direct reports and returns the damaged direct records of a tail that continues g. It stops at a record that the
// store has lost, because the places of the later ones depend on its size.
func (c *inspector) direct(l *Log, g *segment, tail []stored) (lost []lostDirect, err error) {
	r, at := l.Records(0), g.end
	defer r.Done()
	for _, s := range tail {
		if s.front.Position() < at.position {
			continue
		}
		if s.front.Position() > at.position {
			break
		}
		from := point{at.position, s.front.First(), s.front.Time(), at.place}
		at.pass(s.front)
		if !s.direct {
			continue
		}
		err := disk.Retry(func() error {
			_, err := r.readDirect(g, from.position, &item{place: from.place, size: uint32(s.front.size())})
			return err
		})
		if errors.Is(err, errDamaged) {
			c.reportHole(c.relative(c.s.files.path(l.number, g.first, segmentSuffix)), from, at)
			lost = append(lost, lostDirect{lostRecord(from, at.offset, s.front.Epoch(), s.front.size()), from.place - g.end.place})
		} else if err != nil {
			return nil, err
		}
	}
	return lost, nil
}

// copyRest copies a file from a place on.
func copyRest(to io.Writer, from io.ReaderAt, place int64) error {
	for b := make([]byte, readMax); ; place += readMax {
		n, err := readAt(from, b, place)
		if err == nil {
			_, err = to.Write(b[:n])
		}
		if err != nil || n < readMax {
			return err
		}
	}
}

// rewrite replaces a segment's file with one that has what a reader gets from it.
func (c *inspector) rewrite(l *Log, g *segment, lost []lostDirect, putAside func(string) error) error {
	files := &c.s.files
	defer files.closeIdle(0)
	head, err := l.headOf(g)
	if errors.Is(err, disk.ErrUnreadable) {
		return err
	}
	if err != nil {
		head = l.substituteHead(g.begin())
	}
	return files.createSegment(l.number, g.first, func(f io.WriterAt) error {
		w := bufio.NewWriterSize(io.NewOffsetWriter(f, 0), writeSize)
		_, _ = w.Write(head) // Flush returns the error
		r, end := l.readSegment(g), int64(len(head))
		defer r.Done()
		for ; r.c.position < g.end.position; r.position++ {
			record, _, err := r.fromSegment(nil, false)
			if err != nil {
				return err
			}
			_, _ = w.Write(record)
			end += int64(len(record))
		}
		if f, err := files.open(l.number, g); err == nil { // the direct records of the tail keep their distance
			defer files.release(f)
			if err := copyRest(w, f.File, g.end.place); err != nil {
				return err
			}
		} else if ignoreMissing(err) != nil {
			return err
		}
		err := w.Flush()
		for i := 0; i < len(lost) && err == nil; i++ {
			_, err = f.WriteAt(lost[i].standIn, end+lost[i].distance)
		}
		return err
	}, func(path string) error {
		if err := ignoreMissing(files.fs.Remove(files.path(l.number, g.first, indexSuffix))); err != nil {
			return err
		}
		return ignoreMissing(putAside(c.relative(path)))
	})
}
