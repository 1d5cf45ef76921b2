package store

import (
	"cmp"
	"io"
	"path/filepath"
	"slices"
	"strconv"

	"amqpd/internal/plumbing/disk"
)

// Inspect is checkDir or, with repair, repairDir, extended to the files in StreamsDir, which the store cannot
// read. streams checks those after the store has checked its own.
func Inspect(dir string, w io.Writer, repair bool, streams func(Inspection) error) error {
	return InspectFS(disk.SystemFS{}, dir, w, repair, streams)
}

// InspectFS is Inspect on any file system.
func InspectFS(fsys disk.FS, dir string, w io.Writer, repair bool, streams func(Inspection) error) error {
	o := Options{Dir: dir, FS: fsys, streams: streams}
	if repair {
		return repairDir(o, w)
	}
	return checkDir(o, w)
}

// Inspection is one pass of Inspect over a locked data directory.
type Inspection struct{ c *checker }

// Progress returns the highest value that was passed to Delivered for a queue, and whether the queue
// was dropped.
func (i Inspection) Progress(queue uint64) (delivered uint64, dropped bool) {
	_, dropped = i.c.s.index.dropped[queue]
	return i.c.s.DeliveredUpTo(queue), dropped
}

// Messages calls f with each intact message of a queue that has a folder in StreamsDir, in order.
func (i Inspection) Messages(queue uint64, f func(message []byte)) error {
	s, entries := i.c.s, i.c.tails[queue]
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Seq, b.Seq) })
	r := s.NewReader()
	defer r.Done()
	for _, e := range entries {
		message, err := r.ReadRetrying(e.Pos)
		if err == nil {
			f(message)
		} else if !Lost(err) {
			return err
		}
	}
	return nil
}

// findTails makes keepTail keep the entries of the queues that have a folder in StreamsDir.
func (c *checker) findTails() error {
	c.tails = map[uint64][]Entry{}
	names, err := c.s.o.FS.List(filepath.Join(c.s.o.Dir, StreamsDir))
	for _, name := range names {
		if queue, err := strconv.ParseUint(name, 10, 64); err == nil {
			c.tails[queue] = nil
		}
	}
	return disk.Unreadable(ignoreMissing(err))
}

// keepTail notes an entry whose message is intact, for Inspection.Messages.
func (c *checker) keepTail(queue uint64, e *Entry) {
	if entries, wanted := c.tails[queue]; wanted {
		c.tails[queue] = append(entries, *e)
	}
}

// Report reports damage.
func (i Inspection) Report(d Damage) { i.c.s.damage(d) }

// Remedy registers a repair for reported damage, which runs only if Inspect is to repair. putAside
// moves a file, whose path is relative to the data directory, to DamagedDir.
func (i Inspection) Remedy(repair func(putAside func(file string) error) error) {
	i.c.remedies = append(i.c.remedies, repair)
}

// Dir returns the data directory and its file system.
func (i Inspection) Dir() (disk.FS, string) { return i.c.s.o.FS, filepath.Clean(i.c.s.o.Dir) }
