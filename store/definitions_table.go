package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"

	"amqpd/disk"
)

// The table of definitions is two files with the same pairs, so that no damaged place loses
// any: the log does not keep what was folded. A file is a sequence of runs, each in the order of
// its keys (format.go). A fold appends a run with what has changed, and costs as much as that; a
// key counts as the last run that has it says. From time to time the runs are made one.

const (
	definitionsName = "definitions.db"
	definitionsCopy = "definitions.copy"
)

const (
	// runsMost is how many runs a file of definitions has before they are made one.
	runsMost = 64
	// runsSlack is how many bytes the runs behind the first may have more than that one.
	runsSlack = 64 << 20
)

// definitionsRun is a stretch of a file of definitions.
type definitionsRun struct {
	from, to int64
	reach    LSN // it has the changes up to here that the runs before do not have
}

// definitionsFile is one of the two files.
type definitionsFile struct {
	name    string
	runs    []definitionsRun
	torn    bool  // an append failed: memory may have what the disk does not have, see disk.File.Sync
	damaged error // it does not have what it should: it is made anew of the other one
}

// end is where the next run begins.
func (f *definitionsFile) end() int64 {
	if n := len(f.runs); n > 0 {
		return f.runs[n-1].to
	}
	return 0
}

// reach is up to where the file has all changes.
func (f *definitionsFile) reach() LSN {
	if n := len(f.runs); n > 0 {
		return f.runs[n-1].reach
	}
	return 0
}

// full reports whether it is time to make one run of all.
func (f *definitionsFile) full() bool {
	return len(f.runs) == 0 || len(f.runs) >= runsMost || f.end()-f.runs[0].to > f.runs[0].to+runsSlack
}

// definitionsTable is the two files.
type definitionsTable struct {
	fs    disk.FS
	dir   string
	files [2]definitionsFile

	// complete is up to where both files had all changes after the last apply, or when they
	// were read. One that has less cannot go on with what came since.
	complete LSN
}

func newDefinitionsTable(fsys disk.FS, dir string) definitionsTable {
	return definitionsTable{fs: fsys, dir: dir, files: [2]definitionsFile{{name: definitionsName}, {name: definitionsCopy}}}
}

// everything is beyond all positions: there is no checkpoint that says what to read.
const everything = LSN(math.MaxInt64)

// read finds the runs that reach upTo, which is what the checkpoint says. The bytes behind
// them were not finished, or a failed sync may have left them in the system's memory alone; the
// log has their contents. A file that does not reach so far is damaged. The error is that of
// the better file.
func (t *definitionsTable) read(upTo LSN) error {
	for i := range t.files {
		f := &t.files[i]
		f.runs = nil
		err := t.readRuns(f, upTo)
		if f.damaged = err; f.reach() >= upTo {
			f.damaged = nil
		} else if missing := errors.Is(err, fs.ErrNotExist); missing && upTo == everything {
			f.damaged = nil
		} else if missing || err == nil && upTo != everything {
			f.damaged = errOlder
		}
	}
	t.complete = t.position()
	return t.sound().damaged
}

// readRuns finds the runs of a file up to the one that reaches upTo.
func (t *definitionsTable) readRuns(f *definitionsFile, upTo LSN) error {
	if upTo == 0 {
		return nil
	}
	b, file, err := openBlocks(t.fs, filepath.Join(t.dir, f.name))
	if err != nil {
		return err
	}
	defer file.Close()
	for f.reach() < upTo && f.end() < b.size {
		run := definitionsRun{from: f.end()}
		b.off, b.blocks = run.from, 0
		err := b.each(func(int64) error {
			if (b.blocks == 1) != (b.typ == blockReach) {
				return errPayload
			}
			if b.typ == blockReach {
				d := decoder{p: b.payload}
				run.reach = LSN(d.uint64())
				return d.done()
			}
			return nil
		})
		if err != nil {
			return err
		}
		if run.reach <= f.reach() {
			return b.damaged(run.from)
		}
		run.to = b.off + blockHeaderSize
		f.runs = append(f.runs, run)
	}
	return nil
}

var errOlder = fmt.Errorf("%w: missing or older than the log", ErrCorrupt)

// current reports whether a file can go on with changes since the last apply.
func (t *definitionsTable) current(f *definitionsFile) bool {
	return f.damaged == nil && f.reach() >= t.complete
}

// whole reports whether both files have all there is.
func (t *definitionsTable) whole() bool { return t.current(&t.files[0]) && t.current(&t.files[1]) }

// sound is the file that has most, of those that are not damaged if there is one.
func (t *definitionsTable) sound() *definitionsFile {
	a, b := &t.files[0], &t.files[1]
	if (a.damaged == nil) == (b.damaged == nil) && b.reach() > a.reach() || a.damaged != nil && b.damaged == nil {
		return b
	}
	return a
}

// position is up to where the table has all changes.
func (t *definitionsTable) position() LSN { return t.sound().reach() }

// apply makes changes up to reach, in the order of their keys, durable in both files, one after
// the other. After an error it can be called again with the same changes, and later ones.
func (t *definitionsTable) apply(cs []Change, reach LSN) error {
	for i := range t.files {
		if f := &t.files[i]; t.current(f) {
			err := t.extend(f, cs, reach)
			if ofReading(err) {
				f.damaged = err // the other one has it all
			} else if err != nil {
				return err
			}
		}
	}
	best := t.sound()
	if best.damaged != nil {
		return best.damaged
	}
	for i := range t.files {
		if f := &t.files[i]; f.damaged != nil || f.reach() < reach {
			if err := t.copy(f, best); err != nil {
				return err
			}
		}
	}
	t.complete = reach
	return nil
}

// extend adds a run to a file, or makes it anew if it has too many.
func (t *definitionsTable) extend(f *definitionsFile, cs []Change, reach LSN) error {
	own := mergedRuns{{list: cs}}
	if !f.full() && reach > f.reach() {
		return t.append(f, reach, own.each)
	}
	older, done, err := t.open(f)
	if err != nil {
		return err
	}
	defer done()
	return t.write(f, reach, append(older, own...).each)
}

func (t *definitionsTable) append(f *definitionsFile, reach LSN, changes eachPair) error {
	file, err := t.fs.Open(filepath.Join(t.dir, f.name))
	if err != nil {
		return err
	}
	if f.torn {
		err = file.Reload()
	}
	var run definitionsRun
	if err == nil {
		f.torn = true
		run, err = writeRun(file, f.end(), reach, true, changes)
	}
	if err = errors.Join(err, file.Close()); err == nil {
		f.runs, f.torn = append(f.runs, run), false
	}
	return err
}

// copy makes a file anew of the other one.
func (t *definitionsTable) copy(f, of *definitionsFile) error {
	runs, done, err := t.open(of)
	if err != nil {
		return err
	}
	defer done()
	return t.write(f, of.reach(), runs.each)
}

// write makes a file of one run, with what all puts.
func (t *definitionsTable) write(f *definitionsFile, reach LSN, all eachPair) error {
	var run definitionsRun
	err := replaceFile(t.fs, filepath.Join(t.dir, f.name), func(file disk.File) (err error) {
		run, err = writeRun(file, 0, reach, false, all)
		return err
	})
	if err == nil {
		err = t.fs.SyncDir(t.dir)
	}
	if err == nil {
		f.runs, f.torn, f.damaged = []definitionsRun{run}, false, nil
	}
	return err
}

// open gives the runs of a file to read, until done is called.
func (t *definitionsTable) open(f *definitionsFile) (runs mergedRuns, done func(), err error) {
	if len(f.runs) == 0 {
		return nil, func() {}, nil
	}
	_, file, err := openBlocks(t.fs, filepath.Join(t.dir, f.name))
	if err != nil {
		return nil, nil, fmt.Errorf("%w %s: %w", errReading, f.name, err)
	}
	for i, run := range f.runs {
		b := newBlockReader(file, f.name, run.to)
		b.off = run.from
		runs = append(runs, &runReader{b: b, age: len(f.runs) - i})
	}
	return runs, func() { _ = file.Close() }, nil
}

// eachPair calls f with keys in their order, each with its value, or with nil if it is deleted.
// Both are valid during the call.
type eachPair func(f func(key, value []byte) error) error

// writeRun writes a run that begins at at, and syncs it. Deleted keys are left out unless they
// are to hide those of earlier runs.
func writeRun(file disk.File, at int64, reach LSN, deleted bool, all eachPair) (definitionsRun, error) {
	w := newBlockWriter(file)
	w.off = at
	w.p = binary.LittleEndian.AppendUint64(w.p, uint64(reach))
	w.flush(blockHeader{typ: blockReach})
	var pairs []byte
	n := 0
	flush := func() {
		w.p = append(binary.AppendUvarint(w.p, uint64(n)), pairs...)
		w.flush(blockHeader{typ: blockDefinitions, count: uint32(n)})
		pairs, n = pairs[:0], 0
	}
	err := all(func(key, value []byte) error {
		if value == nil && !deleted {
			return nil
		}
		pairs = appendDefinition(pairs, key, value)
		if n++; len(pairs) >= blockTarget {
			flush()
		}
		return w.err
	})
	if err != nil {
		return definitionsRun{}, err
	}
	if n > 0 {
		flush()
	}
	end, err := w.finish()
	return definitionsRun{from: at, to: end, reach: reach}, err
}
