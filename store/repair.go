package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"amqpd/internal/plumbing/disk"
)

// repairedName is a marker file that says that repairDir found damage, which Open can no longer detect.
// The next Open applies Options.OnDamage as if it had found the damage itself, and removes the file.
const repairedName = "REPAIRED"

// repairRounds limits the number of passes. One repair can uncover more damage.
const repairRounds = 4

// repairDir makes the damaged directory of a stopped node usable again. It prints the same report as
// checkDir, and the actions it takes. Nothing is deleted: damaged files and damaged byte ranges are first
// moved or copied to DIR/damaged/TIME.
//
//   - Damaged bytes in the log are replaced with a blank record, so that the records around them can
//     be read.
//   - Damaged index runs and checkpoints are rebuilt from the log; see rebuild.go.
//   - A damaged definitions file is rebuilt from the other one. If both are damaged, they are rebuilt
//     from their intact blocks and the log.
//   - Unreadable messages are settled, so that no queue waits for them.
//
// The error is nil if the directory is intact afterwards.
func repairDir(o Options, w io.Writer) error {
	o, err := o.withDefaults()
	if err != nil {
		return err
	}
	if _, err := readFormat(o.FS, o.Dir); err != nil {
		return fmt.Errorf("%s is not a data directory of amqpd: %w", o.Dir, err)
	}
	r := &repairer{o: o, w: w, aside: newAsideDir(o)}
	damaged, err := r.repairFiles()
	if err != nil || !damaged {
		return err
	}
	if err := r.settleLost(); err != nil {
		return err
	}
	return checkDir(o, w)
}

// repairer repairs one directory.
type repairer struct {
	o     Options
	w     io.Writer
	aside asideDir
	last  *checker // of the last pass
}

func (r *repairer) say(format string, args ...any) { fmt.Fprintf(r.w, format+"\n", args...) }

// repairFiles checks and repairs the files until no repairable damage remains. It reports whether it
// found any damage.
func (r *repairer) repairFiles() (damaged bool, err error) {
	lock, _, err := prepareDir(r.o.FS, r.o.Dir, true)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	for range repairRounds {
		var found []Damage
		c := newChecker(r.o, r.w)
		r.last = c
		report := c.s.damages.report
		c.s.damages.report = func(d Damage) {
			found = append(found, d)
			report(d)
		}
		err := c.check()
		if err == nil {
			return damaged, nil
		}
		if !errors.Is(err, ErrCorrupt) {
			return true, err
		}
		damaged = true
		if err := r.noteRepair(); err != nil {
			return true, err
		}
		repaired := len(c.remedies)
		for _, remedy := range c.remedies {
			if err := remedy(r.putAside); err != nil {
				return true, fmt.Errorf("repairing a stream: %w", err)
			}
		}
		found = slices.DeleteFunc(found, func(d Damage) bool { return d.remedy == noRemedy })
		repaired += len(found)
		if err := r.repairAll(c, found); err != nil {
			return true, err
		}
		if repaired == 0 {
			break
		}
	}
	return damaged, nil
}

// noteRepair creates the repairedName marker.
func (r *repairer) noteRepair() error {
	if err := replaceFile(r.o.FS, filepath.Join(r.o.Dir, repairedName), disk.File.Sync); err != nil {
		return err
	}
	return r.o.FS.SyncDir(r.o.Dir)
}

// repairAll applies the remedies for the damage that one pass has found.
func (r *repairer) repairAll(c *checker, found []Damage) (err error) {
	replaced := map[string]bool{} // the next pass finds what is left in these
	for _, d := range found {
		if !replaced[d.File] && (d.remedy == blankOut || d.remedy == newHeader || d.remedy == newLayout) {
			replaced[d.File], err = r.unsort(d.File, found)
		}
		if !replaced[d.File] && err == nil && !slices.ContainsFunc(found, d.blankedWith) {
			err = r.repair(c, d)
		}
		if err != nil {
			return fmt.Errorf("repairing %s: %w", d.File, err)
		}
	}
	return nil
}

// blankedWith reports whether d is too short for a blank record of its own, and lies within the one for other.
func (d Damage) blankedWith(other Damage) bool {
	return d.remedy == blankOut && other.remedy == blankOut && d.File == other.File &&
		d.To-d.From < recordHeaderSize && other.From < d.From && other.To >= d.To
}

// repair applies the remedy for d.
func (r *repairer) repair(c *checker, d Damage) error {
	switch d.remedy {
	case setAside:
		return r.putAside(d.File)
	case blankOut:
		return r.blank(d)
	case newHeader:
		return r.writeHeader(d)
	case newDefinitions:
		return r.newDefinitions(c)
	}
	return nil
}

// putAside moves a file into the directory for damaged data.
func (r *repairer) putAside(file string) error {
	to, err := r.aside.move(file)
	if err == nil {
		r.say("%s: moved to %s", file, to)
	}
	return ignoreMissing(err)
}

// saveRange saves a copy of the damaged byte range and returns the bytes. Bytes beyond the end of the
// file are zero.
func (r *repairer) saveRange(f disk.File, d Damage) ([]byte, error) {
	p := make([]byte, d.To-d.From)
	n, err := disk.ReadAround(f, p, d.From)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	path, err := r.aside.save(d.File, d.From, p[:n])
	if err != nil {
		return nil, err
	}
	r.say("%s: bytes %d to %d saved in %s", d.File, d.From, d.To, path)
	return p, nil
}

// blank saves the damaged bytes of a segment and replaces them with one blank record.
func (r *repairer) blank(d Damage) error {
	id, ok := parseSegmentName(filepath.Base(d.File))
	if !ok || d.To-d.From < recordHeaderSize {
		return fmt.Errorf("%w: no room for a record", ErrCorrupt)
	}
	return r.rewrite(d, func(p []byte) { putBlank(p, id, uint32(d.From)) })
}

// putBlank makes p, which is at off of a segment, one blank record.
func putBlank(p []byte, segment, off uint32) {
	putRecordHeader(p, kindBlank, segment, len(p)-recordHeaderSize)
	sealRecord(p, off)
}

// rewrite saves the byte range of d, modifies it with change, and writes it back.
func (r *repairer) rewrite(d Damage, change func([]byte)) error {
	f, err := openSegment(r.o.FS, filepath.Join(r.o.Dir, filepath.FromSlash(d.File)))
	if err != nil {
		return err
	}
	p, err := r.saveRange(f, d)
	if err == nil {
		change(p)
		err = disk.WriteOver(f, p, d.From)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// writeHeader reconstructs a segment's header from the previous segment.
func (r *repairer) writeHeader(d Damage) error {
	id, _ := parseSegmentName(filepath.Base(d.File))
	f, err := openSegment(r.o.FS, filepath.Join(r.o.Dir, filepath.FromSlash(d.File)))
	if err != nil {
		return err
	}
	length, err := f.Size()
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	h := segmentHeader{segment: id, size: uint32(length)}
	before, end, err := r.segmentEnd(id - 1)
	switch {
	case err == nil:
		h.previous, h.prevEnd, h.base = before.segment, end, before.base+LSN(end)
	case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrCorrupt):
		return err
	}
	return r.rewrite(d, func(p []byte) { h.put(p) })
}

// segmentEnd returns the header of a segment and the end of its last intact record.
func (r *repairer) segmentEnd(id uint32) (h segmentHeader, end uint32, err error) {
	f, err := openWhole(r.o.FS, filepath.Join(logDir(r.o.Dir), segmentName(id)))
	if err != nil {
		return h, 0, err
	}
	defer f.Close()
	p := make([]byte, segmentHeaderSize)
	if _, err := disk.ReadAround(f, p, 0); errors.Is(err, disk.ErrUnreadable) {
		return h, 0, err
	}
	h, ok := parseSegmentHeader(p)
	if !ok || h.segment != id {
		return h, 0, ErrCorrupt
	}
	end = segmentHeaderSize
	for sc := newScanner(f, id, h.size); sc.off < sc.end; {
		if _, err := sc.next(); err == nil {
			end = sc.off
		} else if errors.Is(err, errReading) {
			return h, 0, err
		} else if err := sc.resync(); err != nil {
			return h, 0, err
		}
	}
	return h, end, nil
}

// settleLost opens the directory, without a checkpoint if necessary, and settles the entries whose
// messages cannot be read.
func (r *repairer) settleLost() error {
	o := r.o
	o.rebuild = true
	o.Log = slog.New(slog.DiscardHandler)
	o.Fatal = func(error) {} // Close returns the error
	s, err := Open(o)
	if err != nil {
		return err
	}
	reader := s.NewReader()
	for _, queue := range s.recovered.known {
		n := 0
		s.RecoveredEach(queue, func(some []Entry) {
			for i := range some {
				if some[i].Note() || r.last.intact(some[i].Pos) {
					continue
				}
				if _, err := reader.Read(some[i].Pos); Lost(err) {
					s.Settle(queue, []Range{{some[i].Seq, some[i].Seq}})
					s.Release(some[i].Pos)
					n++
				}
			}
		})
		if n > 0 {
			r.say("queue number %d: %d messages cannot be read and are settled", queue, n)
		}
	}
	reader.Done()
	s.recovered.mu.Lock()
	s.recovered.closeFiles()
	s.recovered.mu.Unlock()
	return s.Close()
}
