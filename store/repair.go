package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"amqpd/disk"
)

// DamagedDir is where Repair keeps what it takes away, below the data directory.
const DamagedDir = "damaged"

// repairedName is a file that says that Repair has found damage, which no start can see any more. The next start
// takes it for damage that it has found itself (Options.OnDamage), and removes it.
const repairedName = "REPAIRED"

// repairRounds: mending one thing can uncover another.
const repairRounds = 4

// Repair makes the directory of a stopped node usable again after damage. It prints what
// Check would, and what it does about it. Nothing is deleted: damaged files, and damaged
// bytes of files that are otherwise whole, are first copied or moved to DIR/damaged/TIME.
//
//   - Damaged bytes of the log become a blank record, so that the log around them is whole.
//   - Damaged index runs and checkpoints are made anew of the log, see rebuild.go.
//   - A damaged file of definitions is made anew of the other one, or if both are damaged of
//     what is whole in either and of the log.
//   - Messages that cannot be read are settled, so that no queue waits for them.
//
// The error is nil if the directory is whole afterwards.
func Repair(dir string, w io.Writer) error { return repairDir(Options{Dir: dir}, w) }

func repairDir(o Options, w io.Writer) error {
	o, err := o.withDefaults()
	if err != nil {
		return err
	}
	if _, err := readFormat(o.FS, o.Dir); err != nil {
		return fmt.Errorf("%s is not a data directory of amqpd: %w", o.Dir, err)
	}
	r := &repairer{o: o, w: w, aside: filepath.Join(o.Dir, DamagedDir, time.Now().UTC().Format("20060102T150405Z"))}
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
	aside string // where to put things
	made  bool   // it is there
}

func (r *repairer) say(format string, args ...any) { fmt.Fprintf(r.w, format+"\n", args...) }

// repairFiles checks and mends until nothing is found that can be mended. It reports whether
// anything was damaged.
func (r *repairer) repairFiles() (damaged bool, err error) {
	lock, _, err := prepareDir(r.o.FS, r.o.Dir, true)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	for range repairRounds {
		var found []Damage
		c := newChecker(r.o, r.w)
		tell := c.s.damages.tell
		c.s.damages.tell = func(d Damage) {
			found = append(found, d)
			tell(d)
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
		mended := 0
		for _, d := range found {
			if d.remedy == noRemedy {
				continue
			}
			mended++
			if err := r.repair(c, d); err != nil {
				return true, fmt.Errorf("repairing %s: %w", d.File, err)
			}
		}
		if mended == 0 {
			break
		}
	}
	return damaged, nil
}

// noteRepair makes the file repairedName.
func (r *repairer) noteRepair() error {
	if err := replaceFile(r.o.FS, filepath.Join(r.o.Dir, repairedName), disk.File.Sync); err != nil {
		return err
	}
	return r.o.FS.SyncDir(r.o.Dir)
}

// repair does what is to be done about one damage.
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

// path is where something goes that was named name, below the directory.
func (r *repairer) path(name string) (string, error) {
	if !r.made {
		if err := r.o.FS.MkdirAll(r.aside); err != nil {
			return "", err
		}
		r.made = true
	}
	return filepath.Join(r.aside, strings.ReplaceAll(name, "/", "-")), nil
}

// putAside moves a file away.
func (r *repairer) putAside(file string) error {
	to, err := r.path(file)
	if err != nil {
		return err
	}
	from := filepath.Join(r.o.Dir, filepath.FromSlash(file))
	if err := r.o.FS.Rename(from, to); err != nil {
		return ignoreMissing(err)
	}
	r.say("%s: moved to %s", file, to)
	return errors.Join(r.o.FS.SyncDir(r.aside), r.o.FS.SyncDir(filepath.Dir(from)))
}

// keep copies bytes of a file away, and returns them. Bytes behind the file's end are zeros.
func (r *repairer) keep(f disk.File, d Damage) ([]byte, error) {
	p := make([]byte, d.To-d.From)
	n, err := disk.ReadAround(f, p, d.From)
	if err != nil && !errors.Is(err, io.EOF) {
		n = 0 // a disk that does not read it
	}
	path, err := r.path(fmt.Sprintf("%s-%d-%d", d.File, d.From, d.To))
	if err != nil {
		return nil, err
	}
	to, err := r.o.FS.Create(path)
	if err != nil {
		return nil, err
	}
	_, err = to.WriteAt(p[:n], 0)
	if err == nil {
		err = to.Sync()
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return nil, err
	}
	r.say("%s: octets %d to %d are kept in %s", d.File, d.From, d.To, path)
	return p, r.o.FS.SyncDir(r.aside)
}

// blank copies damaged bytes of a segment away and makes one record of the place.
func (r *repairer) blank(d Damage) error {
	id, ok := parseSegmentName(filepath.Base(d.File))
	if !ok || d.To-d.From < recordHeaderSize {
		return fmt.Errorf("%w: no room for a record", ErrCorrupt)
	}
	return r.rewrite(d, func(p []byte) {
		putRecordHeader(p, kindBlank, id, len(p)-recordHeaderSize)
		sealRecord(p, uint32(d.From))
	})
}

// rewrite keeps the bytes of d, and writes what change makes of them.
func (r *repairer) rewrite(d Damage, change func([]byte)) error {
	f, err := r.o.FS.Open(filepath.Join(r.o.Dir, filepath.FromSlash(d.File)))
	if err != nil {
		return err
	}
	p, err := r.keep(f, d)
	if err == nil {
		change(p)
		err = disk.WriteOver(f, p, d.From)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// writeHeader makes the header of a segment anew, of what the ones beside it say.
func (r *repairer) writeHeader(d Damage) error {
	id, _ := parseSegmentName(filepath.Base(d.File))
	f, err := r.o.FS.Open(filepath.Join(r.o.Dir, filepath.FromSlash(d.File)))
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

// segmentEnd returns the header of a segment and the end of the last whole record in it.
func (r *repairer) segmentEnd(id uint32) (h segmentHeader, end uint32, err error) {
	f, err := r.o.FS.Open(filepath.Join(logDir(r.o.Dir), segmentName(id)))
	if err != nil {
		return h, 0, err
	}
	defer f.Close()
	p := make([]byte, segmentHeaderSize)
	if _, err := f.ReadAt(p, 0); err != nil {
		return h, 0, fmt.Errorf("%w: %w", ErrCorrupt, err)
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

// settleLost opens the directory, going on without a checkpoint if need be, and settles the
// entries of messages that cannot be read.
func (r *repairer) settleLost() error {
	o := r.o
	o.rebuild = true
	o.Log = slog.New(slog.DiscardHandler)
	o.Fatal = func(error) {} // Close returns it
	s, err := Open(o)
	if err != nil {
		return err
	}
	reader := s.NewReader()
	for _, queue := range s.recovered.known {
		n := 0
		s.RecoveredEach(queue, func(some []Entry) {
			for i := range some {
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
	return s.Close()
}
