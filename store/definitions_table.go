package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/varint"
)

// The definitions table is stored in two files with the same pairs. The log does not keep folded
// changes, so a single damaged spot must not lose any. Each file is a sequence of runs sorted by key
// (format.go). A fold appends a run with only the changed keys, and the last run that contains a key
// wins. The runs are merged into one from time to time.

const (
	definitionsName = "definitions.db"
	definitionsCopy = "definitions.copy"
)

const (
	// maxRuns is the number of runs in a definitions file that triggers a merge.
	maxRuns = 64
	// runsSlack is the number of bytes by which the later runs together may exceed the first.
	runsSlack = 64 << 20
)

// definitionsRun is the byte range of one run in a definitions file.
type definitionsRun struct {
	from, to int64
	reach    LSN // the run holds the changes from the previous run's LSN up to this one
}

// definitionsFile is one of the table's two files.
type definitionsFile struct {
	name    string
	runs    []definitionsRun
	torn    bool  // an append failed, so the page cache may differ from the disk; see disk.File.Sync
	damaged error // if not nil, the file must be rebuilt from the other one
}

// end returns the offset at which the next run begins.
func (f *definitionsFile) end() int64 {
	if n := len(f.runs); n > 0 {
		return f.runs[n-1].to
	}
	return 0
}

// reach returns the LSN up to which the file has all changes.
func (f *definitionsFile) reach() LSN {
	if n := len(f.runs); n > 0 {
		return f.runs[n-1].reach
	}
	return 0
}

// full reports whether the runs should be merged into one.
func (f *definitionsFile) full() bool {
	return len(f.runs) == 0 || len(f.runs) >= maxRuns || f.end()-f.runs[0].to > f.runs[0].to+runsSlack
}

// definitionsTable stores the folded definitions in two redundant files.
type definitionsTable struct {
	fs    disk.FS
	dir   string
	files [2]definitionsFile

	// complete is the LSN that both files covered after the last apply or read. A file that covers
	// less has a gap and cannot be extended.
	complete LSN
}

func newDefinitionsTable(fsys disk.FS, dir string) definitionsTable {
	return definitionsTable{fs: fsys, dir: dir, files: [2]definitionsFile{{name: definitionsName}, {name: definitionsCopy}}}
}

// everything is greater than any real LSN. It is used when no checkpoint says how far to read.
const everything = LSN(math.MaxInt64)

// read locates the runs up to upTo, the LSN from the checkpoint. Later bytes are ignored: they may be
// incomplete or, after a failed sync, exist only in the page cache, and the log has their contents. A
// file that ends before upTo is damaged. read returns the error of the better file.
func (t *definitionsTable) read(upTo LSN) error {
	for i := range t.files {
		f := &t.files[i]
		f.runs = nil
		err := t.readRuns(f, upTo)
		if errors.Is(err, disk.ErrUnreadable) {
			return err
		}
		if f.damaged = err; f.reach() >= upTo {
			f.damaged = nil
		} else if missing := errors.Is(err, fs.ErrNotExist); missing && upTo == everything {
			f.damaged = nil
		} else if missing || err == nil && upTo != everything {
			f.damaged = errOlder
		}
	}
	t.complete = t.position()
	return t.best().damaged
}

// readRuns locates the runs of f, stopping after the run that covers upTo.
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
				d := varint.NewReader(b.payload)
				run.reach = LSN(d.Uint64())
				return payloadError(&d)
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

// current reports whether f is up to date and can be extended.
func (t *definitionsTable) current(f *definitionsFile) bool {
	return f.damaged == nil && f.reach() >= t.complete
}

// intact reports whether both files are up to date.
func (t *definitionsTable) intact() bool { return t.current(&t.files[0]) && t.current(&t.files[1]) }

// best returns the file that covers the most, preferring an undamaged one.
func (t *definitionsTable) best() *definitionsFile {
	a, b := &t.files[0], &t.files[1]
	if (a.damaged == nil) == (b.damaged == nil) && b.reach() > a.reach() || a.damaged != nil && b.damaged == nil {
		return b
	}
	return a
}

// position returns the LSN up to which the table has all changes.
func (t *definitionsTable) position() LSN { return t.best().reach() }

// apply makes cs durable in both files, one after the other. cs is sorted by key and covers the log up
// to reach. After an error, apply can be retried with the same changes and any later ones.
func (t *definitionsTable) apply(cs []Change, reach LSN) error {
	for i := range t.files {
		if f := &t.files[i]; t.current(f) {
			err := t.extend(f, cs, reach)
			if destroyed(err) {
				f.damaged = err // the other file is complete
			} else if err != nil {
				return err
			}
		}
	}
	best := t.best()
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

// extend appends a run to f, or rewrites f if it has too many runs.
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
	file, err := disk.Open(t.fs, filepath.Join(t.dir, f.name))
	if err != nil {
		return err
	}
	if f.torn {
		err = file.Reload()
	}
	var bad disk.BadBlocks
	if err == nil { // the write needs the last block, and would wait forever for a bad one
		_, err = bad.Around(file, 0).ReadAt(make([]byte, 1), f.end()-1)
	}
	if bad.Any() {
		err = fmt.Errorf("%s ends in a bad block: %w", f.name, ErrCorrupt)
	}
	if errors.Is(err, io.EOF) {
		err = errOlder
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

// copy rebuilds f from the other file.
func (t *definitionsTable) copy(f, of *definitionsFile) error {
	runs, done, err := t.open(of)
	if err != nil {
		return err
	}
	defer done()
	return t.write(f, of.reach(), runs.each)
}

// write replaces f with a single run of the pairs that all yields.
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

// open returns readers for the runs of f. They are valid until done is called.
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

// eachPair calls f with keys in order, each with its value, or with nil if the key is deleted. The
// arguments are valid only during the call.
type eachPair func(f func(key, value []byte) error) error

// writeRun writes a run at offset at and syncs it. Deleted keys are written only if deleted is set, to
// mask the keys of earlier runs.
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
