package store

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"amqpd/internal/plumbing/disk"
)

func logDir(dir string) string { return filepath.Join(dir, logDirName) }

// Open opens the data directory, creating it if necessary, and recovers its contents. The caller then
// reads Definitions, claims its queues with Recovered, and calls RecoveryDone.
//
// Recovery has these steps:
//
//  1. The directory is locked and its format is checked.
//  2. The queue states and the list of index runs are loaded from the checkpoint.
//  3. The log after the checkpoint is replayed. Only complete records and groups count. They are read
//     from the disk, not the page cache, because new data will depend on them. A torn write in the
//     last segment ends the log. Any other invalid data is damage, which is reported and skipped.
//  4. The log continues in a new segment, whose header records the end of the previous one. Nothing is
//     ever appended after a torn write.
//  5. The entries of the replayed segments are written to a run, message references are counted, and a
//     new checkpoint is written.
//
// Errors that the user can fix are worded as complete sentences.
//
// A failed read ends an attempt as a crash would, and Open begins again, for up to disk.RetryTimeout.
func Open(o Options) (s *Store, err error) {
	err = disk.Retry(func() error {
		s, err = tryOpen(o)
		return err
	})
	return s, err
}

func tryOpen(o Options) (*Store, error) {
	start := time.Now()
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	lock, own, err := prepareDir(o.FS, o.Dir, false)
	if err != nil {
		return nil, err
	}
	if err := o.fitSegments(); err != nil {
		return nil, fmt.Errorf("opening data directory %s: %w", o.Dir, errors.Join(err, lock.Close()))
	}
	s := newParts(o)
	s.lock, s.node, s.past = lock, own.node, own.past
	if err := errors.Join(removeSpill(o.FS, o.Dir), s.recover()); err != nil {
		if noSpace(err) {
			err = fmt.Errorf("%w: free some space there and start again", err)
		}
		s.files.closeAll()
		return nil, fmt.Errorf("opening data directory %s: %w", o.Dir, errors.Join(err, lock.Close()))
	}
	s.stats.recovery = time.Since(start)
	go s.committer.run()
	go s.compactor.run()
	s.committer.kick() // write the header of the new segment
	return s, nil
}

// recovery holds the state of Open while it runs.
type recovery struct {
	s    *Store
	root *checkpoint
	logs []*logFile // in segment order

	folded  LSN             // definitions up to this LSN are in the table
	moved   []movedMessage  // carried messages, in log order
	group   groupStart      // start of the unfinished group
	pending []pendingRecord // records of the unfinished group
	highest uint32          // the highest segment number seen
	synced  LSN             // highest synced LSN found in a mark

	from    uint32 // the first segment that is replayed
	fresh   bool   // there is no checkpoint
	scanned bool   // the checkpoint was reconstructed from the runs; see rebuild.go

	returned bool // a missing segment is back, so replicas have messages that their leaders do not expect

	unused    []string // files that are named for a segment but hold none of its data
	cutOff    []string // segment files with records after the end of the log
	spares    []string // reusable files
	leftovers []string // leftovers from a crash
}

// logFile is a segment file found during recovery.
type logFile struct {
	segmentHeader
	length int64 // file size
	end    uint32
	sorted bool
	bad    bool // the header is damaged, so only segment is known
}

// groupStart is the location of a group's first record. The zero value means no group.
type groupStart struct{ segment, off uint32 }

// recover implements Open, except for locking the directory and starting the goroutines.
func (s *Store) recover() error {
	r := &recovery{s: s}
	steps := []func() error{
		s.findKept, r.readRoot, r.openDefinitions, r.findFiles, r.replay, r.tidy, r.startLog,
		s.compactor.restoreRuns, r.indexReplayed, r.count, r.finish,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// openDefinitions reads the definitions table up to the LSN in the checkpoint. One intact file of the
// two is enough.
func (r *recovery) openDefinitions() error {
	t := &r.s.definitions.table
	upTo := r.root.folded
	if r.scanned {
		upTo = everything
	}
	for _, f := range t.files {
		if err := r.reload(filepath.Join(t.dir, f.name)); err != nil {
			return err
		}
	}
	err := t.read(upTo)
	if errors.Is(err, disk.ErrUnreadable) {
		return err
	}
	for i := range t.files {
		if f := &t.files[i]; f.damaged != nil {
			what := f.damaged.Error()
			if err == nil {
				what += "; the other definitions file is intact"
			}
			r.s.damage(Damage{File: f.name, What: what, remedy: newDefinitions})
		}
	}
	if r.folded = t.position(); err != nil {
		return fmt.Errorf("%s and %s are damaged, missing or older than the log: restore them from the same backup as the rest "+
			"of the directory, or run amqpd check --repair: %w", definitionsName, definitionsCopy, err)
	}
	return nil
}

// findFiles classifies the files in the log directory: segments with data, preallocated but unused
// segments, spares, runs, and leftovers from a crash.
func (r *recovery) findFiles() error {
	files := r.s.files
	names, err := files.fs.List(files.dir)
	if err != nil {
		return err
	}
	slices.Sort(names)
	runs, newest := 0, true
	unlisted := r.unlistedRuns()
	for _, name := range slices.Backward(names) {
		if strings.HasSuffix(name, runSuffix) {
			runs++
		}
		switch id, isLog := parseSegmentName(name); {
		case isLog:
			if newest {
				if err := r.reload(files.path(name)); err != nil {
					return err
				}
			}
			f, err := r.readHeader(name, id)
			if err != nil {
				return err
			}
			r.highest = max(r.highest, id) // never reuse the number: stale records may carry it
			if f == nil {
				r.unused = append(r.unused, name)
				continue
			}
			r.logs = append(r.logs, f)
			newest = false
		case name == reserveName:
			files.reserved = true
		case strings.HasPrefix(name, sparePrefix):
			r.spares = append(r.spares, name)
		case strings.HasSuffix(name, unfinished), unlisted(strings.TrimSuffix(name, copySuffix)):
			r.leftovers = append(r.leftovers, name)
		}
	}
	slices.Reverse(r.logs)
	r.reportMisnamed()
	return errors.Join(r.mustBeFresh(runs), r.checkHeaders())
}

// reload evicts a file from the page cache after an unclean stop. If the previous process exited
// because a sync failed, the cache holds data that the disk does not.
//
// Only definitions files and segments are written in place. Each segment is synced before the next
// header is written, so only the newest segment and the preallocated ones after it need reloading.
func (r *recovery) reload(path string) error {
	if !r.s.unclean {
		return nil
	}
	return ignoreMissing(r.s.o.FS.Reload(path))
}

// reportMisnamed reports the files that do not hold the segment they are named for, although a later
// segment was started. Such files are left alone; only the files of future segments may be reused.
func (r *recovery) reportMisnamed() {
	r.unused = slices.DeleteFunc(r.unused, func(name string) bool {
		id, _ := parseSegmentName(name)
		if !r.hadRecords(id) && (len(r.logs) == 0 || id > r.logs[len(r.logs)-1].segment) {
			return false
		}
		r.s.damage(Damage{File: inLog(name), What: "holds the wrong segment; the original is lost", remedy: setAside})
		return true
	})
}

// checkHeaders reports damaged segment headers. A power cut may lose the header of the newest segment
// while keeping some later bytes. In that case nothing in the segment was ever synced, and the segment
// is discarded.
func (r *recovery) checkHeaders() error {
	for i, f := range r.logs {
		if !f.bad {
			continue
		}
		if i == len(r.logs)-1 && !r.hadRecords(f.segment) {
			synced, err := r.everSynced(f)
			if err != nil {
				return err
			}
			if !synced {
				r.cutOff = append(r.cutOff, segmentName(f.segment))
				r.logs = r.logs[:i]
				break
			}
		}
		r.s.damage(Damage{File: inLog(segmentName(f.segment)), To: segmentHeaderSize,
			What: "damaged segment header; no data is lost", remedy: newHeader})
		if i > 0 {
			before := r.logs[i-1]
			f.base = before.base + LSN(before.size) // an upper bound, which is sufficient
		}
	}
	return nil
}

// everSynced reports whether the marks in a headerless segment show that part of it was synced. All
// marks written before the segment's first sync have the same value.
func (r *recovery) everSynced(f *logFile) (bool, error) {
	file, err := openSegment(r.s.o.FS, r.s.files.path(segmentName(f.segment)))
	if err != nil {
		return false, err
	}
	defer file.Close()
	sc := r.s.scan(file, f.segment, uint32(min(f.length, int64(f.size))))
	sc.off = 0
	lowest, highest, err := sc.marksLater()
	return lowest != highest, err
}

// tidy removes or recycles the files that hold no data. Files that were cut off are removed, not
// recycled: if this start crashes before writing its checkpoint, the next start may reuse their
// numbers and must not mistake their records for its own. They are removed from last to first, so that
// a crash in between leaves no gap.
func (r *recovery) tidy() error {
	files := r.s.files
	slices.Sort(r.cutOff)
	slices.Reverse(r.cutOff)
	for _, name := range slices.Concat(r.leftovers, r.cutOff) {
		if err := files.fs.Remove(files.path(name)); err != nil {
			return err
		}
	}
	files.adopt(r.spares)
	for _, name := range r.unused {
		if err := files.adoptUnused(name); err != nil {
			return err
		}
	}
	return nil
}

// unlistedRuns returns a function that reports whether a name is that of a run which the root does not list.
func (r *recovery) unlistedRuns() func(name string) bool {
	listed := make(map[string]bool, len(r.root.runs))
	for _, run := range r.root.runs {
		listed[run.name()] = true
	}
	return func(name string) bool { return strings.HasSuffix(name, runSuffix) && !listed[name] }
}

// hadRecords reports whether the root knows of records in a segment, so that its file cannot be an unused one.
func (r *recovery) hadRecords(id uint32) bool { return r.root.ends[id] > segmentHeaderSize }

// readHeader reads the header of a segment file. It returns nil if nothing was written to the file
// since it was renamed.
func (r *recovery) readHeader(name string, id uint32) (*logFile, error) {
	f, err := openSegment(r.s.o.FS, r.s.files.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	length, err := f.Size()
	if err != nil {
		return nil, err
	}
	p := make([]byte, segmentHeaderSize)
	if _, err := disk.ReadAround(f, p, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w the header of log segment %d: %w", errReading, id, err)
	}
	if h, ok := parseSegmentHeader(p); ok && h.segment == id {
		return &logFile{segmentHeader: h, length: length, sorted: isSorted(f)}, nil
	}
	whole := r.s.scan(f, id, uint32(min(length, maxSegmentLength)))
	sc := r.s.scan(f, id, min(whole.end, max(headerSearch, r.root.ends[id])))
	sc.off = 0
	if err := sc.resync(); err != nil {
		return nil, err
	}
	if sc.off == sc.end && !whole.atIntactRecord() {
		return nil, whole.err
	}
	return &logFile{
		segmentHeader: segmentHeader{segment: id, size: uint32(max(length, int64(r.s.o.SegmentSize)))},
		length:        length,
		sorted:        isSorted(f),
		bad:           true,
	}, nil
}

const (
	// headerSearch is how far a file without a header is searched for records of its segment. Finding
	// one distinguishes a damaged header from an unused file. A longer record would start directly
	// after the header, which is checked separately.
	headerSearch = 4 << 20
	// maxSegmentLength limits how much of a file is read, because offsets have 32 bits.
	maxSegmentLength = 1<<32 - 1
)

// replay applies the records after the checkpoint to the index and finds the end of each segment.
func (r *recovery) replay() error {
	x := r.s.index
	x.mu.Lock()
	defer x.mu.Unlock()
	x.replay = true
	x.definitions = func(lsn LSN, cs []Change) {
		if lsn > r.folded {
			r.s.definitions.recovered(lsn, cs)
		}
	}
	x.carried = func(pos, now Pos) { r.moved = append(r.moved, movedMessage{pos, now}) }
	defer func() { x.replay, x.definitions, x.carried = false, nil, nil }()
	if !r.s.o.rebuild {
		r.checkChain()
	}
	progress := NewProgress(r.s.logger, "log")
	for i, f := range r.logs {
		progress.Tell(Count{"segments", i, len(r.logs)})
		last := i == len(r.logs)-1
		if f.segment < r.from {
			f.end = r.endOfIndexed(i)
			r.checkIndexed(f)
		} else if err := r.replaySegment(f, last); err != nil {
			return err
		}
		if err := r.takeBack(f); err != nil {
			return err
		}
	}
	r.dropTail()
	return nil
}

// takeBack handles an old segment that the root does not list, because it was missing at an earlier start. Its indexed
// entries are still live, but the root has forgotten which messages were carried into it. Messages that were never
// indexed cannot return, since their numbers count as settled, so the file is set aside in the end.
func (r *recovery) takeBack(f *logFile) error {
	if _, listed := r.root.ends[f.segment]; listed || r.scanned || f.segment >= r.root.replay {
		return nil
	}
	file, err := openWhole(r.s.o.FS, r.s.files.path(segmentName(f.segment)))
	if err != nil {
		return err
	}
	defer file.Close()
	r.s.logger.Warn("a missing segment is back", "file", inLog(segmentName(f.segment)))
	r.s.keepSegment(f.segment)
	r.returned = true
	sc := r.s.scan(file, f.segment, f.end)
	for f.end = sc.off; sc.off < sc.end && sc.err == nil; {
		rec, err := sc.next()
		if err != nil {
			_ = sc.resync() // sc keeps the error
			continue
		}
		f.end = sc.off
		if rec.kind == kindCarried {
			r.apply(pendingRecord{rec, f.segment, f.base})
		}
	}
	return sc.err
}

// checkChain reports gaps in the sequence of segments to replay.
func (r *recovery) checkChain() {
	previous := uint32(0)
	for _, f := range r.logs {
		if f.segment < r.root.replay {
			previous = f.segment
			continue
		}
		if f.previous >= max(r.root.replay, 1) && f.previous != previous && !f.bad {
			r.s.damage(Damage{File: inLog(segmentName(f.previous)), What: "missing, along with its enqueue and settle records"})
		}
		previous = f.segment
	}
}

// endOfIndexed returns the end offset of r.logs[i], a segment that is not replayed.
func (r *recovery) endOfIndexed(i int) uint32 {
	f := r.logs[i]
	if end, ok := r.root.ends[f.segment]; ok {
		return end
	}
	if i+1 < len(r.logs) && r.logs[i+1].previous == f.segment {
		return r.logs[i+1].prevEnd
	}
	return uint32(min(f.length, int64(f.size)))
}
